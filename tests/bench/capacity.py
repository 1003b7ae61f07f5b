"""See tests/bench/capacity."""

import argparse
import importlib
import re
import tempfile
from pathlib import Path

import capacity_lanes

parser = argparse.ArgumentParser()
for name in "current", "baseline", "work", "data":
    parser.add_argument(name, type=Path)
parser.add_argument("--only", default="")
parser.add_argument("--rounds", type=int)
parser.add_argument("--seconds", type=int)
args = parser.parse_args()
builds = {"current": args.current.resolve(), "baseline": args.baseline}


def print_rows(current: dict[str, str], baseline: dict[str, str]) -> None:
    for label, figure in current.items():
        print(f"| {label} | {figure} | {baseline.get(label, '')} |", flush=True)


with capacity_lanes.Clusters(args.work, args.data, builds, args.seconds) as clusters:
    for part in filter(re.compile(args.only).search, capacity_lanes.PARTS):
        print_rows(*clusters.compare(part, args.rounds))
for part in filter(re.compile(args.only).search, ("disks", "links")):
    measure = importlib.import_module(f"capacity_{part}").measure
    print_rows(*(measure(b, Path(tempfile.mkdtemp(dir=args.data))) for b in builds.values()))
