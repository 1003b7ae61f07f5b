"""The Python package reads in the zone that SLUICE_ZONE names; python.sh runs it."""

import itertools
import logging.handlers
import os
import re
import urllib.request
from collections.abc import Callable

import sluice
from checks import check, equal, finish, until

RECORDS = 60
applications = (f"zoned-{number}" for number in itertools.count())


def count_fetched_bytes() -> list[int]:
    counts = []
    for address in re.findall(r"[\w.]+:\d+", os.environ["ADMIN_ENDPOINTS"]):
        with urllib.request.urlopen(f"http://{address}/metrics") as page:
            text = page.read().decode()
        counts.append(int(re.findall(r"^sluice_fetch_bytes_total (\d+)", text, re.M)[0]))
    return counts


def read_with_client() -> int:
    with sluice.Client() as client:
        return len(client.read("zoned"))


def read_with_consumer() -> int:
    with sluice.Consumer(next(applications), "zoned") as consumer:
        return len(list(itertools.islice(consumer, RECORDS)))


def uses_only_node_2(read: Callable[[], int]) -> bool:
    before = count_fetched_bytes()
    assert read() == RECORDS
    after = count_fetched_bytes()
    return [node + 1 for node in range(3) if after[node] > before[node]] == [2]


with sluice.Client() as admin, sluice.Producer() as producer:
    admin.create_stream("zoned", shards=3)
    for key in range(RECORDS):
        producer.put("zoned", str(key), b"data")

log = logging.handlers.BufferingHandler(1000)
logging.getLogger("sluice").addHandler(log)
os.environ["SLUICE_ZONE"] = "z2"
check("a client reads in its zone", until(10, lambda: uses_only_node_2(read_with_client)))
check("a consumer reads in its zone", until(10, lambda: uses_only_node_2(read_with_consumer)))

os.environ["SLUICE_ZONE"] = "Z2"
with sluice.Consumer(next(applications), "zoned") as misplaced:
    equal("an unknown zone gets records", len(list(itertools.islice(misplaced, RECORDS))), RECORDS)
    check(
        "an unknown zone is logged",
        until(10, lambda: any("zone 'Z2'" in line.getMessage() for line in log.buffer)),
    )
with sluice.Client() as admin:
    admin.delete_stream("zoned")
finish("zones")
