"""Prints the results of the benchmark `workloads` as Markdown tables of medians and ranges."""

import argparse
import json
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Any

Result = dict[str, Any]
Metric = Callable[[Result], float]

TITLES = {
    "put-1": "Puts, 1 partition",
    "put-12": "Puts, 12 partitions",
    "put-100": "Puts, 100 partitions",
    "catch-up": "Catch-up",
    "groups": "Five groups",
    "native-catch-up": "Native catch-up",
    "kinesis-put": "PutRecords",
    "kinesis-get": "GetRecords",
}
THROUGHPUT: dict[str, Metric] = {
    "records/s": lambda r: r["records"] / r["seconds"] / 1000,
    "records per server CPU second": lambda r: r["records"] / server_seconds(r) / 1000,
}
LATENCY: dict[str, Metric] = {
    "1,000 records/s": THROUGHPUT["records/s"],
    "p50 (ms)": lambda r: r["p50_ms"],
    "p99 (ms)": lambda r: r["p99_ms"],
}
TRANSACTIONS: dict[str, Metric] = {
    "commits/s": lambda r: r["records"] / r["seconds"],
    "commits per server CPU second": lambda r: r["records"] / server_seconds(r),
    "p50 (ms)": LATENCY["p50 (ms)"],
    "p99 (ms)": LATENCY["p99 (ms)"],
}


def server_seconds(result: Result) -> float:
    """Excludes Java's compiler, which a broker that has run for days no longer needs."""
    return float(result["server_cpu_s"] * (1 - result.get("compiler_share", 0)))


def select_sides(workload: str, metric: Metric) -> list[list[float]]:
    """Returns the values of the subject and of its baseline, by round."""
    own = [r for r in results if r["workload"] == workload and r["round"] > 0]
    return [[metric(r) for r in own if r["baseline"] == side] for side in (False, True)]


def format_cells(workload: str, metric: Metric) -> str:
    sides = select_sides(workload, metric)
    cells = [f"{median(v):,.0f} ({min(v):,.0f}\N{EN DASH}{max(v):,.0f})" for v in sides]
    return " | ".join([*cells, f"{median(sides[0]) / median(sides[1]):.2f}"])


def format_title(workload: str) -> str:
    kind, *codec = workload.split("/")
    return ", ".join([TITLES[kind], *codec])


def draw_chart(workloads: list[str], path: Path) -> None:
    from matplotlib import pyplot

    pyplot.rcParams |= {"svg.fonttype": "none", "svg.hashsalt": "sluice"}
    figure, panels = pyplot.subplots(
        1, 2, sharey=True, figsize=(9, 5), layout="constrained"
    )
    for panel, (unit, metric) in zip(panels, THROUGHPUT.items(), strict=True):
        for workload in reversed(workloads):
            own, baseline = select_sides(workload, metric)
            title = format_title(workload)
            panel.barh(title, median(own) / median(baseline), color="#7fb3d5")
            ratios = [a / b for a, b in zip(own, baseline, strict=False)]
            panel.plot(ratios, [title] * len(ratios), "k.", markersize=4)
        panel.axvline(1, color="#b03a2e")
        panel.set_title(unit[0].upper() + unit[1:])
    figure.supxlabel(
        "Sluice relative to Apache Kafka; the dots are single rounds", size="medium"
    )
    figure.savefig(path, metadata={"Date": None, "Creator": None})
    path.write_text(path.read_text().replace(" \n", " "))


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("results", type=argparse.FileType())
parser.add_argument(
    "--chart", type=Path, help="an SVG file to write; needs python3-matplotlib"
)
args = parser.parse_args()
results = [json.loads(line) for line in args.results]
measured = dict.fromkeys(r["workload"] for r in results)
complete = [
    name for name in measured if all(select_sides(name, THROUGHPUT["records/s"]))
]
rows = [name for kind in TITLES for name in complete if name.split("/")[0] == kind]

if rows:
    print("| Workload |", *(f"1,000 {unit} | Baseline | Ratio |" for unit in THROUGHPUT))
    print("|---|" + "--:|" * 6)
for row in rows:
    print(
        f"| {format_title(row)} |",
        *(f"{format_cells(row, m)} |" for m in THROUGHPUT.values()),
    )
if "latency" in complete:
    print("\n| End to end | Sluice | Kafka | Ratio |\n|---|--:|--:|--:|")
    for label, percentile in LATENCY.items():
        print(f"| {label} | {format_cells('latency', percentile)} |")
if transactions := [name for name in complete if name.startswith("transactions/")]:
    print("\n| Transactions | Producers | Sluice | Kafka | Ratio |\n|---|--:|--:|--:|--:|")
    for label, metric in TRANSACTIONS.items():
        for name in transactions:
            print(f"| {label} | {name.split('/')[1]} | {format_cells(name, metric)} |")
if args.chart:
    draw_chart(
        [row for row in rows if not row.startswith(("native", "kinesis"))], args.chart
    )
