"""Checks for recovery.sh. All files have the output of `sluice get --format json`."""

import json
import sys
from collections import Counter
from typing import Any


def load(path: str) -> list[dict[str, Any]]:
    with open(path) as file:
        return [json.loads(line) for line in file if line.endswith("\n")]


def check_records(seen_path: str, restored_path: str, recovery_ms: str) -> bool:
    """Records that were read before the loss are restored, or were put after the recovery point."""
    seen = {r["sequence"]: r for r in load(seen_path)}
    restored = {r["sequence"]: r for r in load(restored_path)}
    lost = [r for number, r in seen.items() if number not in restored]
    # A record's time is taken shortly before it is acknowledged.
    early = [r for r in lost if r["time_ms"] < int(recovery_ms) - 1000]
    changed = [r for number, r in restored.items() if seen.get(number, r) != r]
    print(f"{len(seen)} seen, {len(restored)} now, {len(lost)} lost, {len(early)} of them early")
    return len(seen) > len(lost) and not early and not changed


def check_copies(input_path: str, output_path: str) -> bool:
    copies = Counter(json.loads(r["data"])["number"] for r in load(output_path))
    return all(copies[json.loads(r["data"])["number"]] == 1 for r in load(input_path))


def check_counts(seen_path: str, input_path: str, output_path: str, loss_ms: str) -> bool:
    """Each second has its count. Only a result from before the loss may include lost records."""
    expected = Counter(r["time_ms"] // 1000 for r in load(input_path))
    earlier = {r["time_ms"] // 1000 for r in load(seen_path)}
    counted = set()
    for record in load(output_path):
        row = json.loads(record["data"])
        second, n = int(row["second"]), row["n"]
        with_lost = record["time_ms"] < int(loss_ms) and second in earlier and n > expected[second]
        if n != expected[second] and not with_lost and record["time_ms"] >= int(loss_ms):
            print(f"second {second}: {n} instead of {expected[second]}")
            return False
        if n >= expected[second]:
            counted.add(second)
    return counted >= {second for second, n in expected.items() if n > 0}


if __name__ == "__main__":
    checks: dict[str, Any] = {
        "records": check_records,
        "copies": check_copies,
        "counts": check_counts,
    }
    sys.exit(not checks[sys.argv[1]](*sys.argv[2:]))
