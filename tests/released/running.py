"""Runs scenario.txt against a node, and reads the metrics of a worker and an agent."""

import json
import os
import re
import shlex
import socket
import subprocess
import time
import urllib.request
from pathlib import Path
from string import Template

from checks import until

POLICY = {"Effect": "Allow", "Action": "kinesis:GetRecords", "Resource": "*"}
FILES = {
    "records": '{"id":1}\n{"id":2.5}\n',
    "passphrase": "the passphrase of a test",
    "policy.json": json.dumps({"Version": "2012-10-17", "Statement": [POLICY]}),
}
TYPES = {bool: "boolean", int: "number", float: "number", str: "string", list: "array"}
HEADING = re.compile(r"[A-Z][A-Z0-9 %/-]*")


def read_scenario(commands):
    """Returns the command, the arguments and whether it only reads, for each line."""
    steps = []
    for line in Path(__file__).with_name("scenario.txt").read_text().splitlines():
        if words := shlex.split(line.removeprefix("?"), comments=True):
            names = [" ".join(words[:n]) for n in (3, 2, 1)]
            command = next((name for name in names if name in commands), names[1])
            steps.append((command, words, line.startswith("?")))
    return steps


def list_paths(value, path=""):
    """Yields each path, and again with its type unless the value is null."""
    yield path or "."
    if value is not None:
        yield f"{path or '.'}:{TYPES.get(type(value), 'object')}"
    if isinstance(value, dict):
        for key, member in value.items():
            yield from list_paths(member, f"{path}.{key}")
    elif isinstance(value, list):
        for element in value:
            yield from list_paths(element, f"{path}[]")


def list_metrics(text):
    found = {f"{name}:{kind}" for name, kind in re.findall(r"# TYPE (\w+) (\w+)", text)}
    for name, labels in re.findall(r"^(\w+)\{(.*)\} ", text, re.MULTILINE):
        found.update(f"{name}{{{label}}}" for label in re.findall(r'(\w+)="', labels))
    return found


def format_table(headings):
    return "|".join(headings).replace(" ", "_")


def bind_port():
    s = socket.socket()
    s.bind(("127.0.0.1", 0))
    return s


class Run:
    """`is_complete(kind, subject, items)` decides whether it is worth waiting for more."""

    def __init__(self, build, work, is_complete, settle_s, wait_s):
        self.build, self.work = build, work
        self.is_complete, self.settle_s = is_complete, settle_s
        self.found, self.errors = {}, []
        self.values = {"STORE": work / "store" / "one"}
        self.deadline = time.monotonic() + wait_s  # for all waits together

    def sluice(self, *arguments):
        command = [self.build / "sluice", *arguments]
        return subprocess.run(
            command,
            cwd=self.work,
            input="",
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )

    def observe(self, command, words, only_reads):
        """Runs a step. Returns the items by their kind and subject, and an error or None."""
        subject = f"sluice {' '.join(words) if only_reads else command} (run)"
        done = self.sluice("-o", "json", *words)
        lines = [line for line in done.stdout.splitlines() if line.startswith(("{", "["))]
        documents = [json.loads(line) for line in lines]
        self.values.update(pair for d in documents if isinstance(d, dict) for pair in d.items())
        paths = {path for d in documents for path in list_paths(d)}
        # A step that runs only once may find a null where the release had a value.
        found = {("json", subject): {path for path in paths if only_reads or ":" not in path}}
        if only_reads:
            rows = [
                re.split(r"  +", line.strip()) for line in self.sluice(*words).stdout.split("\n")
            ]
            tables = {format_table(row) for row in rows if all(map(HEADING.fullmatch, row))}
            found["table", subject] = tables
        error = f"'sluice {shlex.join(words)}' failed: {done.stderr.strip()}"
        return found, error if done.returncode != 0 else None

    def poll(self, observe, may_repeat=True):
        result = []

        def is_done():
            result[:] = found, error = observe()
            complete = all(self.is_complete(*key, items) for key, items in found.items())
            return (
                not may_repeat or (error is None and complete) or time.monotonic() > self.deadline
            )

        until(60, is_done, pause_s=0.2)
        for key, items in result[0].items():
            self.found.setdefault(key, set()).update(items)
        self.errors += filter(None, result[1:])

    def poll_metrics(self, program, read):
        def observe():
            try:
                return {("metric", program): list_metrics(read())}, None
            except OSError as error:
                return {}, f"cannot read the metrics of {program}: {error}"

        self.poll(observe)

    def start(self, program, *arguments):
        environment = {k: v for k, v in os.environ.items() if k != "SLUICE_ENDPOINTS"}
        command = [self.build / program, "--endpoints", os.environ["SLUICE_ENDPOINTS"], *arguments]
        with open(self.work / f"{program}.log", "w") as log:
            return subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def run_steps(self, steps, metrics_port):
        with bind_port() as closed:
            self.values["CLOSED_PORT"] = closed.getsockname()[1]
            was_reading = False
            for command, words, only_reads in steps:
                if only_reads and not was_reading:
                    time.sleep(self.settle_s)
                was_reading = only_reads
                step = (
                    command,
                    [Template(w).safe_substitute(self.values) for w in words],
                    only_reads,
                )
                self.poll(lambda step=step: self.observe(*step), may_repeat=only_reads)
                if command == "query describe":  # all jobs exist
                    self.poll_metrics("sluice-worker", lambda: self.fetch_metrics(metrics_port))

    def fetch_metrics(self, port):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
            return response.read().decode()

    def run(self, steps):
        work = self.work
        for name, text in FILES.items():
            (work / name).write_text(text)
        (work / "files").mkdir()
        settings = {
            "metricsFile": str(work / "agent.prom"),
            "checkpointFile": str(work / "checkpoints"),
            "flows": [{"filePattern": str(work / "absent*"), "kinesisStream": "results"}],
        }
        (work / "agent.json").write_text(json.dumps(settings))
        with bind_port() as free:
            port = free.getsockname()[1]
        options = ["--functions", "unprotected", "--queries", "unprotected"]
        options += ["--function-folder", work / "code", "--file-directory", work / "files"]
        programs = [
            self.start("sluice-worker", "--metrics", f"127.0.0.1:{port}", *options),
            self.start("sluice-agent", "--config", work / "agent.json"),
        ]
        try:
            self.run_steps(steps, port)
            self.poll_metrics("sluice-agent", (work / "agent.prom").read_text)
        finally:
            for program in programs:
                program.terminate()
            for program in programs:
                program.wait()
