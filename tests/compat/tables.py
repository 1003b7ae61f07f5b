"""Tests what consumer libraries other than the KCL, and Terraform, need of lease tables."""

import threading
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from boto3.dynamodb.conditions import Attr, Key

from checks import equal, until
from harness import run
from table_helpers import cli, client, create, db, error_of, fill, key_schema


def sort_keys(read: Callable[..., Any], **request: Any) -> list[Any]:
    """Returns the attribute s of the items of all pages."""
    found = []
    while True:
        page = read(**request)
        found += [item["s"] for item in page["Items"]]
        if "LastEvaluatedKey" not in page:
            return found
        request["ExclusiveStartKey"] = page["LastEvaluatedKey"]


def queries() -> None:
    index = {
        "IndexName": "owners",
        "KeySchema": key_schema("o", "r"),
        "Projection": {"ProjectionType": "KEYS_ONLY"},
    }
    table = create(
        "sorted", {"p": "B", "s": "N", "o": "S", "r": "N"}, GlobalSecondaryIndexes=[index]
    )
    numbers = [Decimal(n) for n in ("-10", "-1.25", "-1.2", "0", "0.001", "2", "10", "1e30")]
    fill(table, [{"p": b"a", "s": n, "o": "me", "r": -n, "v": 1} for n in numbers])
    fill(table, [{"p": p, "s": 5} for p in (b"ab", b"a\0", b"a\0\1")])
    partition, owned = Key("p").eq(b"a"), Key("o").eq("me")
    for what, condition, more, wanted in (
        ("ascending", partition, {}, numbers),
        ("descending", partition, {"ScanIndexForward": False}, numbers[::-1]),
        ("a range", partition & Key("s").between(0, 2), {}, numbers[3:6]),
        ("a filter", partition, {"FilterExpression": Attr("r").gt(0)}, numbers[:3]),
        ("an index", owned, {"IndexName": "owners"}, numbers[::-1]),
    ):
        equal(
            what, sort_keys(table.query, KeyConditionExpression=condition, Limit=3, **more), wanted
        )
    equal("a sparse index", table.scan(IndexName="owners", Select="COUNT")["Count"], 8)
    equal("its attributes", set(table.scan(IndexName="owners")["Items"][0]), set("psor"))
    key = {"s": Decimal("2.00"), "p": b"a"}
    equal("a key in another form", table.get_item(Key=key)["Item"]["r"], -2)
    batch = {"sorted": {"Keys": [key, key | {"s": 3}], "ProjectionExpression": "r"}}
    equal("a batch", db.batch_get_item(RequestItems=batch)["Responses"], {"sorted": [{"r": -2}]})
    equal("half a key", error_of(table.get_item, Key={"p": b"a"}), "Validation")
    equal(
        "no partition", error_of(table.query, KeyConditionExpression=Key("s").eq(1)), "Validation"
    )
    bad = [{"p": b"new", "s": 1}, {"p": b"new", "s": 2, "o": 7}]
    equal("an index key of another type", error_of(fill, table, bad), "Validation")
    equal("the refused batch changes nothing", table.scan()["Count"], 11)


def large_pages() -> None:
    table = create("large", {"p": "S", "s": "N"})
    fill(table, [{"p": "a", "s": n, "v": "x" * 400_000} for n in range(10)], batch=2)
    request = {"KeyConditionExpression": Key("p").eq("a"), "ProjectionExpression": "s"}
    equal("forward", sort_keys(table.query, **request), list(range(10)))
    equal(
        "backward",
        sort_keys(table.query, ScanIndexForward=False, **request),
        list(range(9, -1, -1)),
    )
    grow = {"Key": {"p": "a", "s": 0}, "UpdateExpression": "SET w = v"}
    equal("an item that grows too large", error_of(table.update_item, **grow), "Validation")


def documents() -> None:
    table, key = create("documents"), {"p": "a"}
    table.put_item(Item=key | {"m": {"n": 1, "l": [0, 1, 2, 3]}, "t": {"x", "y"}, "o": None})
    changed = table.update_item(
        Key=key,
        UpdateExpression="SET m.n = m.n + :n, m.#d = if_not_exists(m.#d, m.n), m.l[9] = :n, "
        "c = list_append(m.l, m.l) REMOVE m.l[0], m.l[2] ADD u :x DELETE t :x",
        ConditionExpression="attribute_type(o, :null) AND size(m.l) < :n",
        ExpressionAttributeNames={"#d": "a.b"},
        ExpressionAttributeValues={":n": 7, ":x": {"x"}, ":null": "NULL"},
        ReturnValues="UPDATED_OLD",
    )
    equal("the old values", changed["Attributes"], {"m": {"n": 1, "l": [0, 2]}, "t": {"x", "y"}})
    wanted = key | {"m": {"n": 8, "a.b": 1, "l": [1, 3, 7]}, "c": [0, 1, 2, 3] * 2}
    wanted |= {"t": {"y"}, "u": {"x"}, "o": None}
    for update in ("SET v = o, x.y = o", "REMOVE p", "SET m = o, m.n = o", "SET x" + "é" * 30):
        equal(update, error_of(table.update_item, Key=key, UpdateExpression=update), "Validation")
    equal("the item", table.get_item(Key=key)["Item"], wanted)
    equal("sluice app items", cli("app", "items", "documents")["u"], {"SS": ["x"]})
    part = table.get_item(Key=key, ProjectionExpression="m.l[2], m.l[0], x.y")["Item"]
    equal("a projection", part, {"m": {"l": [1, 7]}})


def settings() -> None:
    table = create("settings", Tags=[{"Key": "a", "Value": "1"}])
    arn = {"ResourceArn": table.table_arn}
    client.tag_resource(Tags=[{"Key": "b", "Value": "2"}], **arn)
    client.untag_resource(TagKeys=["a"], **arn)
    many = [{"Key": str(n), "Value": ""} for n in range(50)]
    equal("too many tags", error_of(client.tag_resource, Tags=many, **arn), "Validation")
    equal("tags", client.list_tags_of_resource(**arn)["Tags"], [{"Key": "b", "Value": "2"}])
    foreign = table.table_arn.replace("0" * 12, "1" * 12)
    equal("another account's ARN", error_of(client.delete_table, TableName=foreign), "AccessDenied")
    stream = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
    equal("streams", error_of(create, "streamed", StreamSpecification=stream), "Validation")


def listing() -> None:
    names = ["zzz", "zzz-CoordinatorState", "zzz-D", "zzz-WorkerMetricStats", "zzza"]
    for name in names:
        create(name)
    for size in 1, 2, 100:
        pages = client.get_paginator("list_tables").paginate(
            ExclusiveStartTableName="zzy", Limit=size
        )
        equal(f"pages of {size}", [name for page in pages for name in page["TableNames"]], names)
    db.Table("zzz").delete()
    equal("sluice app tables", [t["name"] for t in cli("app", "tables", "zzz")], names[1::2])


def deletion() -> None:
    table = create("deleted")
    fill(table, [{"p": str(n)} for n in range(1100)])
    equal("its size", cli("app", "tables", "deleted")[0]["items"], 1100)
    costly = table.scan(FilterExpression=Attr("p").is_in(["x" * 5000] * 100))
    equal("a costly filter gets shorter pages", "LastEvaluatedKey" in costly, True)
    errors: list[str | None] = [None]

    def write() -> None:
        while errors[-1] is None:
            errors.append(error_of(table.put_item, Item={"p": f"+{len(errors)}"}))

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    until(10, lambda: len(errors) > 1)
    equal("the status", table.delete()["TableDescription"]["TableStatus"], "DELETING")
    writer.join()
    equal("a concurrent writer", errors[-1], "ResourceNotFound")
    equal("deleted twice", error_of(table.delete), "ResourceNotFound")
    equal("no item outlives its table", create("deleted").scan()["Items"], [])


run("tables", queries, large_pages, documents, settings, listing, deletion)
