"""Sends the same random conditions, projections and updates to Sluice and to dynalite."""

import atexit
import os
import random
import re
import subprocess
from decimal import Decimal
from typing import Any

import boto3
from botocore.exceptions import ClientError

from checks import check, equal
from harness import run
from table_helpers import create, key_schema

CASES = 600
SCALARS = [["a", "ab", "b"], [-3, 0, 2, 10, Decimal("0.25")], [b"a", b"ab", b"\x7f"]]
OTHERS = [True, None, {"a"}, {"a", "b"}, {2, 10}, {b"a"}]
TYPES = ["S", "N", "B", "SS", "NS", "BS", "L", "M", "BOOL", "NULL"]
SERVER = """const server = require("dynalite")({ createTableMs: 0 });
server.listen(0, "127.0.0.1", () => console.log(server.address().port));"""
rng = random.Random(int(os.environ.get("SEED", "1")))
constants: dict[str, Any] = {}


def reference_table() -> Any:
    server = subprocess.Popen([os.environ["COMPAT_NODE"], "-e", SERVER], stdout=subprocess.PIPE)
    atexit.register(server.kill)
    db = boto3.resource(
        "dynamodb", endpoint_url=f"http://127.0.0.1:{int(server.stdout.readline())}"
    )
    table = db.create_table(
        TableName="random",
        KeySchema=key_schema("p"),
        AttributeDefinitions=[{"AttributeName": "p", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    table.wait_until_exists(WaiterConfig={"Delay": 1})
    return table


def scalar() -> Any:
    return rng.choice(rng.choice(SCALARS))


def value() -> Any:
    return scalar() if rng.random() < 0.7 else rng.choice(OTHERS)


def item(key: str) -> dict[str, Any]:
    nested = {"m": {"a": value(), "l": [value()]}, "l": [value(), {"a": value()}, scalar()]}
    return {"p": key, "a": value(), "n": rng.choice(SCALARS[1]), "t": {"a", "b"}} | nested


def path() -> str:
    return rng.choice("a n t x x.y m m.a m.x m.l m.l[0] l l[0] l[1].a l[2] l[7]".split())


def constant(v: Any) -> str:
    name = f":v{len(constants)}"
    constants[name] = v
    return name


def predicate() -> str:
    low, high = sorted(rng.sample(rng.choice(SCALARS), 2))
    order = rng.choice(["<", "<=", ">", ">="])
    return rng.choice(
        [
            f"{path()} {rng.choice(['=', '<>'])} {constant(value())}",
            f"{path()} {order} {constant(scalar())}",
            f"size({path()}) {order} {constant(2)}",
            f"{path()} BETWEEN {constant(low)} AND {constant(high)}",
            f"{path()} IN ({constant(scalar())}, {constant(scalar())})",
            f"attribute_{rng.choice(['', 'not_'])}exists({path()})",
            f"attribute_type({path()}, {constant(rng.choice(TYPES))})",
            f"{rng.choice(['begins_with', 'contains'])}({path()}, {constant(scalar())})",
        ]
    )


def action() -> str:
    target, source = path(), path()
    while target != source and target.startswith(source):  # dynalite builds a cycle and crashes
        source = path()
    number, elements = constant(rng.choice(SCALARS[1])), constant([value()])
    return rng.choice(
        [
            f"SET {target} = {rng.choice([source, constant(value())])}",
            f"SET {target} = {rng.choice(['n', source])} {rng.choice('+-')} {number}",
            f"SET {target} = if_not_exists({source}, {constant(value())})",
            f"SET {target} = list_append({elements}, {rng.choice(['m.l', source])})",
            f"REMOVE {target}",
            f"ADD {target} {constant(rng.choice([2, {'a', 'c'}]))}",
            f"DELETE {rng.choice(['t', target])} {constant(rng.choice(OTHERS))}",
        ]
    )


def result(table: Any, method: str, request: dict[str, Any]) -> Any:
    try:
        response = getattr(table, method)(**request)
    except ClientError as e:
        return e.response["Error"]["Code"]
    if "Items" in response:
        return {found["p"]: found for found in response["Items"]}
    return response.get("Attributes")


def compare(method: str, **request: Any) -> bool:
    """Returns whether the request succeeded with a result that is not empty."""
    if used := re.findall(r":v\d+", str(request)):
        request["ExpressionAttributeValues"] = {name: constants[name] for name in used}
    ours, theirs = (result(table, method, request) for table in tables)
    equal(str(request), ours, theirs)
    return isinstance(ours, dict) and len(ours) > 0


def put(new: dict[str, Any]) -> None:
    for table in tables:
        table.put_item(Item=new)


def scans() -> None:
    for n in range(12):
        put(item(str(n)))
    useful = 0
    for _ in range(CASES):
        form = rng.choice(["{}", "NOT {}", "{} OR {} AND {}", "({} OR {}) AND NOT {}"])
        condition = form.format(predicate(), predicate(), predicate())
        useful += compare(
            "scan", FilterExpression=condition, ProjectionExpression=f"p, {path()}, {path()}"
        )
    check("many scans find items", useful > CASES / 4, useful)


def updates() -> None:
    useful = 0
    for _ in range(CASES):
        put(item("0"))
        useful += compare(
            "update_item", Key={"p": "0"}, UpdateExpression=action(), ReturnValues="ALL_NEW"
        )
    check("many updates succeed", useful > CASES / 4, useful)


tables = create("random"), reference_table()
run("expressions", scans, updates)
