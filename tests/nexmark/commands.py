"""Runs the `sluice` command and workers against the cluster that the environment names."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import suite
from events import COLUMNS


class Sluice:
    """`build` has the programs. Logs and other files go to `work`."""

    def __init__(self, build: Path, work: Path) -> None:
        self._build, self._work = build, work

    def run(self, *arguments: object, stdin: str = "") -> str:
        words = [str(word) for word in (self._build / "sluice", *arguments)]
        done = subprocess.run(words, input=stdin, capture_output=True, text=True)
        if done.returncode != 0:
            raise RuntimeError(f"sluice {' '.join(words[1:4])}: {done.stderr.strip()}")
        return done.stdout

    def create_source(self, stream: str, shards: int) -> None:
        self.run("stream", "create", stream, "--shards", shards)
        self.run("stream", "columns", stream, COLUMNS[stream])

    def create_query(self, query: suite.Query, *options: object) -> None:
        """Creates the query, and a stream of the same name for its results."""
        if query.reads_labels:
            options += ("--table", f"labels={self.write_labels()}")
        self.run("stream", "create", query.name, "--shards", 2)
        self.run("query", "create", query.name, f"INSERT INTO {query.name} {query.sql}", *options)

    def write_labels(self) -> Path:
        path = self._work / "labels.csv"
        path.write_text(suite.labels_csv())
        return path

    def describe_query(self, name: str) -> dict[str, Any]:
        return json.loads(self.run("-o", "json", "query", "describe", name))

    def get_records(self, stream: str) -> list[tuple[bytes, bytes]]:
        """Returns the partition key and data of each record."""
        records = map(json.loads, self.run("get", stream, "--format", "json").splitlines())
        return [(r["key"].encode(), r["data"].encode()) for r in records]

    def start_worker(self, name: str) -> subprocess.Popen[bytes]:
        words = [str(self._build / "sluice-worker"), "--name", name, "--metrics", ""]
        words += ["--endpoints", os.environ["SLUICE_ENDPOINTS"]]
        words += ["--ca", os.environ.get("SLUICE_CA", "")]
        with open(self._work / f"{name}.log", "ab") as log:
            return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
