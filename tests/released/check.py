"""Compares the programs' interface with that of the last release. See README.md."""

import argparse
import re
import sys
import textwrap
from pathlib import Path

import declared
from running import Run, format_table, read_scenario
from sources import Sources

HERE = Path(__file__).resolve().parent
RECORDED = HERE / "interface.txt"
# What each kind is called, why it must stay, and what to do.
KINDS = {
    "command": ("command", "Scripts run it. Keep the old name, too."),
    "flag": ("flag", "Scripts pass it. Keep it; the CLI has old spellings in former.c."),
    "setting": ("setting", "Configurations have it. Keep accepting the old name."),
    "metric": ("metric", "Dashboards and alerts use its name, type and labels. Keep them."),
    "table": ("table", "Scripts read columns by position. Keep them, and put new ones last."),
    "key": ("JSON key", "Scripts read it. Keep it, and add the new key next to it."),
    "json": ("JSON field", "Scripts read it. Keep its path and type, and add a new field instead."),
    "symbol": ("symbol", "C programs link with it. Keep it in the installed headers."),
}
# The source does not spell the keys in these files or functions, and they are not Sluice's names.
DATA_KEYS = (
    "client/cli/migrate/",  # Kafka's properties and groups
    "client/cli/cluster/bug_report.c",  # the protocol's fields, which released_programs.sh compares
    "message_to_json",  # likewise
    "load_deleted_streams",  # the rest are internal maps
    "query_edits_check_letter",
    "app items",  # the user's items
)


def is_kept(kind, item, items):
    if kind == "table":
        return any(f"{table}|".startswith(f"{item}|") for table in items)
    if kind == "flag":
        name = item.rstrip("=?")
        return item in items or f"{name}?" in items or (item != name and f"{name}=" in items)
    return item in items


def describe_break(kind, subject, item, items):
    noun, reason = KINDS[kind]
    if kind == "table":
        shared = {t: len(set(t.split("|")) & set(item.split("|"))) for t in sorted(items)}
        similar = [max(shared, key=shared.get)] if any(shared.values()) else []
    else:
        name = re.split(r"[:=?]", item)[0]
        similar = sorted(other for other in items if re.split(r"[:=?]", other)[0] == name)[-1:]
    change = f"has become {similar[0]}" if similar else "is missing"
    return f"{subject}: the released {noun} {item} {change}. {reason}"


def list_breaks(recorded, found):
    return [
        describe_break(kind, subject, item, found.get((kind, subject), set()))
        for (kind, subject), items in recorded.items()
        for item in sorted(items)
        if not is_kept(kind, item, found.get((kind, subject), set()))
    ]


def list_printed(sources, commands, run_commands):
    """Returns the keys and tables in the source, and what neither it nor the scenario covers."""
    found, gaps, used, observed = {}, [], set(), set()
    for command in sorted(commands):
        if command not in sources.commands:
            gaps.append(f"sluice {command}: sources.py does not find its struct cli_command")
            continue
        reached = sources.reach(command)
        used |= reached
        observed |= reached if command in run_commands else set()
        keys = found["key", f"sluice {command}"] = {k for d in reached for k in d.keys}
        if any(d.name == "stream_flags_add_json" for d in reached):
            keys |= sources.stream_settings
        found["table", f"sluice {command}"] = {format_table(t) for d in reached for t in d.tables}
        prints_json = any(d.name == "cli_print_json" for d in reached)
        if prints_json and not keys and command not in (*run_commands, *DATA_KEYS):
            gaps.append(f"sluice {command}: the source has no keys for its JSON")
    found["key", "sluice"] = {k for d in sources.definitions if d not in used for k in d.keys}
    for d in sources.definitions:
        is_data = d.name in DATA_KEYS or d.file.startswith(DATA_KEYS)
        if d.has_computed_output and d in used and d not in observed and not is_data:
            gaps.append(f"{d.file}: {d.name}() computes JSON keys or headings")
    advice = "so its output is not compared. Run the command in tests/released/scenario.txt."
    return found, [f"{gap}, {advice}" for gap in gaps]


def read_recorded():
    recorded = {}
    for kind, subject, items in re.findall(
        r"^(\w+): (.*)\n((?: .*\n)*)", RECORDED.read_text(), re.MULTILINE
    ):
        recorded[kind, subject] = set(items.split())
    return recorded


def write_recorded(found, version):
    lines = [f"# The interface of {version}. README.md explains how to record it.\n"]
    for (kind, subject), items in sorted(found.items()):
        if items:
            text = textwrap.wrap(
                " ".join(sorted(items)), 98, break_long_words=False, break_on_hyphens=False
            )
            lines += [f"{kind}: {subject}\n", *(f"  {line}\n" for line in text)]
    RECORDED.write_text("".join(lines))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("work", type=Path)
    parser.add_argument("--record", metavar="RELEASE", help="record the list for this release")
    parser.add_argument("--tree", type=Path, default=HERE.parents[1], help="the build's source")
    parser.add_argument("--wait", type=int, default=60, help="seconds to wait for missing items")
    options = parser.parse_args()
    recorded = {} if options.record else read_recorded()

    def is_complete(kind, subject, items):
        return all(is_kept(kind, item, items) for item in recorded.get((kind, subject), ()))

    found, commands = declared.list_all(options.build, options.tree)
    steps = read_scenario(commands)
    printed, gaps = list_printed(Sources(options.tree), commands, {step[0] for step in steps})
    run = Run(options.build, options.work, is_complete, 15 if options.record else 0, options.wait)
    run.run(steps)
    found |= printed | run.found
    problems = gaps + run.errors + list_breaks(recorded, found)
    for problem in problems:
        print(f"FAIL: {problem}")
    if options.record and not problems:
        write_recorded(found, options.record)
    n_items = sum(map(len, (recorded or found).values()))
    print(f"{n_items} items of {len(commands)} commands and the programs, {len(problems)} problems")
    return bool(problems)


if __name__ == "__main__":
    sys.exit(main())
