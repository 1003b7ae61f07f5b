"""Fails if the product has a destructive operation that losses_table.py lacks, or the reverse.

An operation counts as destructive by its name, or if it has a way to accept a loss.
"""

import re

import source
from checks import check, finish
from losses_table import NAMED, OPERATIONS

DESTRUCTIVE = re.compile(
    "abort|clear|decrease|delet|deregister|destroy|discard|drop|exclude|hand.over|purge|recover|"
    "remove|reset|restore|resync|skip|take.over|trim|truncate",
    re.IGNORECASE,
)


def list_operations():
    """Returns {operation: whether it is destructive}."""
    found = {}
    for name in source.native_operations():  # the JSON API has the same names
        label, _, variant = name.partition(".")
        request = source.REQUESTS[label]
        has_force = not variant and "force" in source.MESSAGES[request.message]
        is_offered = request.sender == "CALL" and label not in (
            "position",
            "compaction",
        )
        name = "native " + ".".join(name.split(".")[:2])
        found[name] = is_offered and bool(has_force or DESTRUCTIVE.search(name))
    for section in source.read("deploy/manual/reference/commands.md").split("\n### ")[
        1:
    ]:
        name = section.partition("\n")[0]
        found[name] = bool(DESTRUCTIVE.search(name)) or "| `--yes` |" in section
    others = [f"{front} {name}" for front, all_ in source.aws_operations().items()
              for name, is_served in all_.items() if is_served]  # fmt: skip
    others += [f"kafka {name}" for name in source.kafka_apis()]
    others += [f"console {route}" for route in source.console_routes()]
    return found | {name: bool(DESTRUCTIVE.search(name)) for name in others}


operations = list_operations()
listed = {name for row in OPERATIONS for name in row.covers.split(", ")}
listed |= {name for names in NAMED.values() for name in names.split(", ")}
for operation in sorted(operations):
    if operations[operation]:
        check(f"{operation} is in losses_table.py", operation in listed, "add it")
for operation in sorted(listed):
    check(f"{operation} of losses_table.py exists", operation in operations)
finish("destructive operations")
