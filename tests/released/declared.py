"""Lists the flags, settings, metrics and symbols that the programs and libraries declare."""

import re
import subprocess

OPTION = re.compile(r"^\| `(--?[\w-]+)( ?)", re.MULTILINE)


def output(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def list_cli(build):
    """A flag that takes a value ends in "=". Former spellings have the suffix "?"."""
    manual = output(build / "sluice", "help", "manual")
    found = {}
    for title, text in re.findall(r"^###? (.*)\n((?:(?!#).*\n)*)", manual, re.MULTILINE):
        if title.startswith("sluice ") or title == "Global options":
            subject = title if title.startswith("sluice ") else "sluice"
            found["flag", subject] = {name + "=" * len(gap) for name, gap in OPTION.findall(text)}
        elif title == "Environment":
            found["setting", "sluice"] = set(re.findall(r"^\| `(\w+)`", text, re.MULTILINE))
    commands = {subject.removeprefix("sluice ") for _, subject in found if subject != "sluice"}
    for name, former in re.findall(r"^\| `([a-z -]+)` \| `(--[\w-]+)` \|", manual, re.MULTILINE):
        for command in commands:
            if f"{command} ".startswith(f"{name} "):
                found["flag", f"sluice {command}"].add(f"{former}?")
    found["command", "sluice"] = {command.replace(" ", "_") for command in commands}
    return found, commands


def list_flags(text):
    return set(re.findall(r"^  (?:sluice-agent )?(--[\w-]+)", text, re.MULTILINE))


def list_node(build):
    text = output(build / "sluiced", "--manual", "settings")
    rows = re.findall(r"^\| `([\w-]+)` \| `(\w+)`", text, re.MULTILINE)
    metrics = set()
    text = output(build / "sluiced", "--manual", "metrics")
    for name, kind, labels in re.findall(
        r"^\| `(\w+)` \| (\w+) \|.*?\|(.*?)\|", text, re.MULTILINE
    ):
        metrics |= {f"{name}:{kind}", *(f"{name}{{{x}}}" for x in re.findall(r"`(\w+)`", labels))}
    return {
        ("flag", "sluiced"): list_flags(
            output(build / "sluiced", "--help").split("\nSettings:")[0]
        ),
        ("setting", "sluiced"): {name for row in rows for name in row},
        ("metric", "sluiced"): metrics,
    }


def list_agent_settings(tree):
    text = (tree / "client/agent/settings_list.c").read_text()
    return {
        ("setting", f"sluice-agent, {name}"): set(
            re.findall(r'^    [A-Z]+\("(.*?)"', rows, re.MULTILINE)
        )
        for name, rows in re.findall(r"struct agent_setting (\w+)\[\] = (.*?)\};", text, re.DOTALL)
    }


def list_publisher_metrics(tree):
    text = (tree / "client/publisher/counts.c").read_text()
    pairs = re.findall(r'append_metric\(&\w+, "(\w+)",\s*"(\w+)"', text)
    pairs += re.findall(r"# TYPE sluice_publisher_(\w+) (\w+)", text)
    found = {f"sluice_publisher_{name}:{kind}" for name, kind in pairs}
    for name, labels in re.findall(r"(sluice_publisher_\w+)\{(.*?)\}", text):
        found.update(f"{name}{{{label}}}" for label in re.findall(r"(\w+)=", labels))
    return found


def list_symbols(build):
    """Returns the symbols that both libraries have."""
    found = []
    for name, option in (("libsluice.a", "--extern-only"), ("libsluice.so", "--dynamic")):
        text = output("nm", option, "--defined-only", build / "client" / name)
        found.append(set(re.findall(r"^\w+ \w (\w+)", text, re.MULTILINE)))
    return found[0] & found[1]


def list_all(build, tree):
    """Returns the items by their kind and subject, and the CLI's commands."""
    found, commands = list_cli(build)
    found |= list_node(build) | list_agent_settings(tree)
    for program in ("sluice-worker", "sluice-agent"):
        text = output(build / program, "--help")
        found["flag", program] = list_flags(text) | set(re.findall(r"\[(--[a-z]+) [A-Z]+\]", text))
    usage = subprocess.run(
        [build / "sluice-query", "--help"], capture_output=True, text=True, check=False
    )
    found["command", "sluice-query"] = set(
        re.findall(r"sluice-query (\w+)", usage.stdout + usage.stderr)
    )
    found["metric", "the library's publisher"] = list_publisher_metrics(tree)
    found["symbol", "libsluice.a and libsluice.so"] = list_symbols(build)
    return found, commands
