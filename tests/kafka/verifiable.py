"""Compares the events that VerifiableProducer and VerifiableConsumer printed.

Usage: verifiable.py CONSUMER_LOG PRODUCER_LOG... Each producer's values have the form PREFIX.N.
"""

import json
import sys
from collections import defaultdict
from pathlib import Path


def records(path: str, event: str) -> list[tuple[int, int, str]]:
    complete_lines = Path(path).read_text().split("\n")[:-1]
    events = (json.loads(line) for line in complete_lines if line.startswith("{"))
    return [(e["partition"], e["offset"], e["value"]) for e in events if e["name"] == event]


acknowledged = {r for path in sys.argv[2:] for r in records(path, "producer_send_success")}
partitions: dict[int, list[str]] = defaultdict(list)
consumed = records(sys.argv[1], "record_data")
for partition, offset, value in consumed:
    # After a rebalance, a consumer may read uncommitted offsets again.
    log = partitions[partition]
    assert offset <= len(log), f"partition {partition} skips to offset {offset}"
    if offset == len(log):
        log.append(value)
    assert log[offset] == value, f"partition {partition} has two records at offset {offset}"

values = [value for log in partitions.values() for value in log]
assert len(values) == len(set(values)), "a record is stored twice"
for partition, log in partitions.items():
    last: dict[str, int] = {}
    for producer, number in (value.split(".") for value in log):
        assert int(number) > last.get(producer, -1), f"{producer}.{number} is out of order"
        last[producer] = int(number)
lost = acknowledged.difference(consumed)
assert acknowledged and not lost, f"{len(lost)} of {len(acknowledged)} records were not read"
print(f"{len(acknowledged)} acknowledged, {len(values)} read from {len(partitions)} partitions")
