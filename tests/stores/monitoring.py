"""Checks that the metrics have every name and label that the rules and the dashboard use.

Usage: monitoring.py METRICS RULES DASHBOARD (run by monitoring.sh)

The arguments are the Prometheus metrics text, rules.yml and dashboard.json. Prints what is missing,
and exits with status 1 if anything is.
"""

import json
import re
import sys
from collections import defaultdict

OURS = re.compile(r"\b((?:sluice|process)_\w+)(?:\{([^}]*)\})?")
LABEL = re.compile(r'(\w+)\s*(?:=~|!=|!~|=)\s*"')
OF_PROMETHEUS = {"job", "instance"}


def told(path: str) -> dict[str, set[str]]:
    """Returns {metric: labels}."""
    found: dict[str, set[str]] = defaultdict(set)
    with open(path, encoding="utf-8") as text:
        for line in text:
            sample = OURS.match(line)
            if sample:
                labels = set(LABEL.findall(sample[2] or ""))
                assert not labels & OF_PROMETHEUS, f"Prometheus would rename a label: {line}"
                found[sample[1]] |= labels | OF_PROMETHEUS
    return found


def expressions(rules: str, dashboard: str) -> list[tuple[str, set[str]]]:
    """Returns a list of (expression, labels that are used with it)."""
    with open(rules, encoding="utf-8") as text:
        found = [
            (line.partition("expr: ")[2].strip(), set[str]()) for line in text if "expr: " in line
        ]
    with open(dashboard, encoding="utf-8") as text:
        board = json.load(text)
    for panel in board["panels"]:
        found += [
            (t["expr"], set(re.findall(r"\{\{(\w+)\}\}", t["legendFormat"])))
            for t in panel.get("targets", [])
        ]
    for variable in board["templating"]["list"]:
        values = re.fullmatch(r"label_values\((.*), (\w+)\)", variable.get("definition", ""))
        if values:
            found.append((values[1], {values[2]}))
    return found


def main() -> int:
    metrics = told(sys.argv[1])
    dashboard, rules = sorted(sys.argv[2:])
    missing, names = set(), set()
    for expression, labels in expressions(rules, dashboard):
        for by in re.findall(r"\bby \(([^)]*)\)", expression):
            labels |= set(re.split(r",\s*", by))
        for name, selector in OURS.findall(expression):
            names.add(name)
            if name not in metrics:
                missing.add(f"{name}: nobody tells it")
            else:
                missing |= {
                    f"{name}: has no label {label}"
                    for label in (labels | set(LABEL.findall(selector))) - metrics[name]
                }
    print("\n".join(sorted(missing)) or f"{len(names)} metrics are there")
    return len(missing) > 0 or len(names) < 40


if __name__ == "__main__":
    sys.exit(main())
