"""Runs clang-tidy for tests/lint/check, with the checks of /.clang-tidy."""

import json
import os
import re
import shlex
import subprocess
import sys
import sysconfig
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

FINDING = re.compile(r"^(\S+?):\d+:\d+: warning: ")
INCLUDE = re.compile(r'^#include "(.+)"', re.M)
# The compiler's warnings belong to the build.
COMMON_FLAGS = ["-xc", "-std=gnu11", "-w", "-I.", "-isystem", "tests/lint/include"]
PYTHON_FLAGS = ["-DPy_LIMITED_API=0x030A0000", "-isystem", sysconfig.get_path("include")]


def read_build_flags(build: Path) -> dict[str, list[str]]:
    """Returns the macros and include directories of each source that the build compiles."""
    database = build / "compile_commands.json"
    if not database.exists():
        sys.exit(f"FAIL: {database} is missing; build the tree first, or set SLUICE_BUILD")
    flags = {}
    for entry in json.loads(database.read_text()):
        options = re.findall(r" (-[DI]\S+|-isystem \S+)", entry["command"])
        kept = " ".join(option for option in options if "_FORTIFY_SOURCE" not in option)
        flags[os.path.relpath(os.path.realpath(entry["file"]))] = shlex.split(kept)
    return flags


def make_commands(units: list[str], build: Path) -> list[dict[str, object]]:
    """Headers, and sources that are built elsewhere, get the flags of all sources together."""
    known = read_build_flags(build)
    system = {flag for flags in known.values() for flag in flags if flag.startswith("/")}
    fallback = ["-D_GNU_SOURCE", '-DSLUICE_GOLDEN_DIR=""']
    fallback += [f"-I{build}/proto", *(f"-isystem{path}" for path in sorted(system))]
    commands: list[dict[str, object]] = []
    for path in units:
        extra = PYTHON_FLAGS if path.startswith("client/python/") else []
        arguments = ["cc", *COMMON_FLAGS, *known.get(path, fallback), *extra, "-c", path]
        commands.append({"directory": os.getcwd(), "file": path, "arguments": arguments})
    return commands


def select_units(files: list[str]) -> list[str]:
    """Returns the sources, and the headers that none of the files includes."""
    included = set()
    for path in files:
        for name in INCLUDE.findall(Path(path).read_text()):
            included |= {name, os.path.join(os.path.dirname(path), name)}
    return [path for path in files if path.endswith(".c") or path not in included]


def parse_findings(output: str, exempt: set[str]) -> dict[str, str]:
    """Maps the first line of each finding outside the exempt files to its whole text."""
    findings = {}
    output = output.replace(os.getcwd() + "/", "")
    for text in re.split(r"^(?=\S+:\d+:\d+: (?:warning|error): )", output, flags=re.M):
        match = FINDING.match(text)
        if text and not (match and os.path.normpath(match[1]) in exempt):
            text = re.sub(r"^\./", "", text, flags=re.M)
            findings[text.partition("\n")[0]] = text
    return findings


def run(program: str, files: list[str], analyzer: bool) -> bool:
    """Runs either the path-sensitive checks or all others. Returns whether the files are clean."""
    build = Path(os.environ.get("SLUICE_BUILD", "build"))
    exempt = set(Path("tests/lint/exempt.list").read_text().splitlines())
    units = select_units(files)
    checks = "-bugprone-*,-cert-*,-misc-*,-readability-*" if analyzer else "-clang-analyzer-*"
    # The analyzer keeps state between the files of one process, which changes its findings.
    size = 1 if analyzer else 16
    clean = True
    reported = set()
    with tempfile.TemporaryDirectory() as directory:
        commands = make_commands(units, build)

        def run_batch(start: int) -> subprocess.CompletedProcess[str]:
            database = Path(directory, str(start))
            database.mkdir()
            (database / "compile_commands.json").write_text(json.dumps(commands[start:][:size]))
            options = ["--quiet", f"-p={database}", f"--checks={checks}"]
            command = [program, *options, *units[start:][:size]]
            return subprocess.run(command, capture_output=True, text=True, errors="replace")

        with ThreadPoolExecutor(int(os.environ.get("SLUICE_JOBS", "2"))) as pool:
            for result in pool.map(run_batch, range(0, len(units), size)):
                for line, text in parse_findings(result.stdout, exempt).items():
                    if line not in reported:
                        print(text, end="", flush=True)
                    reported.add(line)
                if result.returncode != 0:
                    print(f"{result.stderr}clang-tidy exited with status {result.returncode}")
                    clean = False
    return clean and not reported
