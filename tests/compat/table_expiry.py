"""The client of table_expiry.sh."""

import json
import os
import re
import subprocess
import time
import urllib.request

from checks import equal
from harness import run, soon
from table_helpers import cli, client, create, db, fill

TABLES = "expiring-1", "expiring-2", "expiring-3"  # so that each node is likely to lead one
KEPT = ["ancient", "future", "never", "string"]
EXPIRED = 1100  # more than one log entry removes


def set_ttl(name: str, *, enabled: bool) -> None:
    client.update_time_to_live(
        TableName=name, TimeToLiveSpecification={"Enabled": enabled, "AttributeName": "t"}
    )


def keys(name: str) -> list[str]:
    return [item["p"] for item in db.Table(name).scan(Limit=10)["Items"]]


def expired_total() -> int:
    total = 0
    for url in os.environ["ADMIN_ENDPOINTS"].split(",")[:2]:
        with urllib.request.urlopen(f"{url}/metrics", timeout=30) as page:
            total += sum(
                map(
                    int,
                    re.findall(rb"\nsluice_lease_table_items_expired_total\S* (\d+)", page.read()),
                )
            )
    return total


def delete_tables() -> None:
    """Deletes a table that is alone, one with a sibling, and one named like a consumer group."""
    cli("stream", "create", "orders", "--shards", "1")
    cli("put", "orders", lines="1\n")
    with subprocess.Popen(
        [os.environ["COMPAT_SLUICE"], "consume", "group", "orders"], stdout=subprocess.PIPE
    ) as consumer:
        consumer.stdout.readline()
        consumer.terminate()
    create("sibling-CoordinatorState")
    for name in "sibling", "group", "alone":
        create(name).delete()


def interrupt_deletion() -> None:
    """Leaves a table as a node does that fails after the first step of DeleteTable."""
    fill(create("interrupted"), [{"p": str(n)} for n in range(EXPIRED)])
    key, value = (b.hex() for b in (b"t/interrupted", b'{"Deleting":true}'))
    body = {"stream": "@interrupted", "writes": [{"key": key, "value": value, "any": True}]}
    url = os.environ["ADMIN_ENDPOINTS"].split(",")[0] + "/api/items"
    request = urllib.request.Request(url, json.dumps(body).encode(), {"X-Sluice": "1"})
    urllib.request.urlopen(request, timeout=30).close()


def expiry() -> None:
    now = int(time.time())
    kept = [{"t": 1}, {"t": now + 86400}, {}, {"t": str(now - 1)}]
    for name in TABLES:
        table = create(name, {"p": "S", "s": "N"})
        fill(table, [{"p": p, "s": -1} | t for p, t in zip(KEPT, kept, strict=True)])
        fill(table, [{"p": "due", "s": n, "t": now - 1} for n in range(EXPIRED)])
    disabled = create("disabled")
    set_ttl("disabled", enabled=True)
    set_ttl("disabled", enabled=False)
    disabled.put_item(Item={"p": "due", "t": now - 1})
    delete_tables()
    interrupt_deletion()
    subprocess.run(
        [os.environ["COMPAT_CLUSTER"], "kill", "3", "--dir", os.environ["COMPAT_DIR"]], check=True
    )
    for name in TABLES:
        equal(f"{name} survives the node", keys(name)[:2], ["ancient", "due"])
        set_ttl(name, enabled=True)
    for name in TABLES:
        soon(f"{name} keeps only live items", lambda n=name: keys(n), KEPT, 20)
    soon("the metric", expired_total, EXPIRED * len(TABLES))
    soon(
        "only the empty applications are removed",
        applications,
        ["disabled", *TABLES, "group", "sibling"],
        20,
    )
    equal("nothing expires without time to live", keys("disabled"), ["due"])
    equal("the name can be used again", create("alone").scan()["Count"], 0)


def applications() -> list[str]:
    try:
        return [application["name"] for application in cli("app", "list")]
    except subprocess.CalledProcessError:  # one was deleted during the command
        return []


def restored() -> None:
    equal("the items", keys(TABLES[0]), KEPT)
    equal("by key", db.Table(TABLES[0]).get_item(Key={"p": "ancient", "s": -1})["Item"]["t"], 1)
    ttl = client.describe_time_to_live(TableName=TABLES[0])["TimeToLiveDescription"]
    equal("time to live", ttl, {"TimeToLiveStatus": "ENABLED", "AttributeName": "t"})


run("table expiry", expiry, restored)
