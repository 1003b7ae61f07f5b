"""Measures Sluice and Flink on the same streams. Started by tests/bench/nexmark; see README.md."""

from __future__ import annotations

import argparse
import collections
import json
import os
import statistics
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import suite
from checks import wait_for
from commands import Sluice
from events import Event, Generator
from flink import Flink

RATE = 2500  # events per second of event time, at 1 times the keys
SHARDS = 2  # also Flink's parallelism and the query's partitions
BUSY_SHARE = 0.4  # of a core; below it, a system may have finished. An idle Flink uses up to 0.2
SETTLE_S = 2.5  # longer than Flink's mini-batch latency
MIB = 1 << 20


def list_processes(pids: list[int]) -> list[Path]:
    """Returns the /proc directories of these processes and their descendants."""
    found = []
    for pid in pids:
        found.append(Path(f"/proc/{pid}"))
        if (found[-1] / "comm").read_text() != "java\n":  # it has many threads, and no children
            children = "".join(f.read_text() for f in found[-1].glob("task/*/children"))
            found += list_processes([int(child) for child in children.split()])
    return found


def read_usage(pids: list[int]) -> tuple[float, int]:
    """Returns the CPU seconds and resident bytes of these processes and their descendants."""
    while True:
        try:
            stats = [(p / "stat").read_text().rpartition(")")[2] for p in list_processes(pids)]
            break
        except (FileNotFoundError, ProcessLookupError):  # a thread or child has just exited
            if not all(Path(f"/proc/{pid}").exists() for pid in pids):
                raise
    fields = [stat.split() for stat in stats]
    ticks = sum(int(n) for f in fields for n in f[11:15])
    pages = sum(int(f[21]) for f in fields)
    return ticks / os.sysconf("SC_CLK_TCK"), pages * os.sysconf("SC_PAGE_SIZE")


@dataclass
class System:
    """A running query in Sluice or Flink."""

    pids: list[int]
    get_counts: Callable[[], tuple[int, int]]  # records read, and results written
    peak_bytes: int = 0
    results: int = 0

    def sample(self) -> float:
        seconds, resident = read_usage(self.pids)
        self.peak_bytes = max(self.peak_bytes, resident)
        return seconds

    def await_end(self, records: int, settle_s: float, is_put: threading.Event) -> float:
        """Returns the CPU time at which `records` were read and the last result was written."""
        deadline = time.monotonic() + 900
        counts, since, end = (0, 0), 0.0, 0.0
        while counts[0] < records or time.monotonic() - since < settle_s:
            if time.monotonic() > deadline:
                raise TimeoutError(f"only {counts[0]} of {records} records were read")
            before = self.sample()
            for _ in range(5):
                time.sleep(0.1)
                now = self.sample()
            if now - before > 0.5 * BUSY_SHARE or not is_put.is_set():
                since = time.monotonic()  # requests for the counts would add to the CPU time
            elif (latest := self.get_counts()) != counts:
                counts, since, end = latest, time.monotonic(), now
        self.results = counts[1]
        return end


@dataclass
class Phase:
    """The input of a warm-up or measurement: a file for each stream."""

    files: dict[str, Path]
    counts: collections.Counter[str]


def write_phases(work: Path, events: int, warm_up: int, keys: int) -> list[Phase]:
    generator = Generator(1, RATE, keys)
    source = generator.generate(warm_up + events * keys)
    # Records without a key are spread evenly, so each shard gets closing events.
    closing: list[Event] = generator.closing_events(warm_up + events * keys) * 16 * SHARDS
    phases = []
    for name, count, last in (("warm-up", warm_up, []), ("measured", events * keys, closing)):
        phase = Phase({s: work / f"{name}-{s}" for s in suite.COLUMNS}, collections.Counter())
        files = {stream: path.open("w") for stream, path in phase.files.items()}
        for part in ((next(source) for _ in range(count)), last):
            for event in part:
                files[event.stream].write(event.json + "\n")
                phase.counts[event.stream] += 1
        for file in files.values():
            file.close()
        phases.append(phase)
    return phases


def run_phases(
    sluice: Sluice, query: suite.Query, systems: dict[str, System], phases: list[Phase]
) -> dict[str, float]:
    """Puts the phases' records. Returns each system's CPU seconds in the last phase."""
    records = 0
    for phase in phases:
        records += sum(phase.counts[stream] for stream in query.streams)
        settle_s = SETTLE_S + (10 if query.name == "q12" else 0)  # its windows follow the clock
        begin, is_put = {name: s.sample() for name, s in systems.items()}, threading.Event()
        with ThreadPoolExecutor() as pool:
            ends = {
                n: pool.submit(s.await_end, records, settle_s, is_put) for n, s in systems.items()
            }
            try:
                list(pool.map(lambda s: sluice.run("put", s, phase.files[s]), query.streams))
            finally:
                is_put.set()
            seconds = {name: end.result() - begin[name] for name, end in ends.items()}
    return seconds


def measure(
    options: argparse.Namespace, flink: Flink | None, query: suite.Query, phases: list[Phase]
) -> dict[str, Any]:
    sluice = Sluice(options.build, options.work)
    streams, systems, worker = list(query.streams), {}, None
    for stream in streams:
        sluice.create_source(stream, SHARDS)

    def get_sluice_counts() -> tuple[int, int]:
        status = sluice.describe_query(query.name)
        if status["state"] == "stuck":
            raise RuntimeError(f"{query.name} is stuck: {status['reason']}")
        shards = json.loads(sluice.run("-o", "json", "shard", "list", query.name))
        return status["records_in"] or 0, sum(shard["next"] for shard in shards)

    try:
        if "sluice" in options.systems:
            sluice.create_query(query, "--partitions", SHARDS, "--memory", 4096)
            streams.append(query.name)
            worker = sluice.start_worker("worker")
            systems["sluice"] = System([worker.pid], get_sluice_counts)
        if flink:
            sink = "flink" if options.sink == "stream" and not query.updating else None
            if sink:
                sluice.run("stream", "create", sink, "--shards", 2)
                streams.append(sink)
            flink.submit(query, sluice.write_labels(), sink)
            systems["flink"] = System(flink.pids, flink.get_counts)
        seconds = run_phases(sluice, query, systems, phases)
    finally:
        if worker:
            worker.kill()
            worker.wait()

    events = sum(phases[-1].counts[stream] for stream in query.streams)
    line: dict[str, Any] = {"events": events}
    for name, system in systems.items():
        line[name] = {
            "events_per_cpu_second": round(events / max(seconds[name], 0.01)),
            "peak_mib": system.peak_bytes // MIB,
            "results": system.results,
        }
    if flink:
        line["flink"]["live_heap_mib"] = flink.measure_live_heap() // MIB
        flink.cancel()
    if worker:
        sluice.run("query", "delete", query.name)
    for stream in streams:
        sluice.run("stream", "delete", stream, "--force")
    wait_for(
        "none is left", 60, lambda: json.loads(sluice.run("-o", "json", "stream", "list")) == []
    )
    if len(systems) == 2:
        line["ratio"] = round(seconds["flink"] / max(seconds["sluice"], 0.01), 2)
        if not query.updating and query.name != "q12":
            line["same_count"] = systems["sluice"].results == systems["flink"].results
    return line


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("build", "work", "flink"):
        parser.add_argument(name, type=Path)
    for name in ("queries", "keys", "systems"):
        parser.add_argument(f"--{name}", required=True)
    parser.add_argument("--events", type=int, required=True)
    parser.add_argument("--sink", choices=("stream", "blackhole"), required=True)
    options = parser.parse_args()
    if not set(options.systems.split(",")) <= {"sluice", "flink"}:
        parser.error("--systems takes sluice, flink or both")
    queries = suite.load_queries("sluice.sql", options.queries)
    flink = Flink(options.flink, options.work, SHARDS) if "flink" in options.systems else None
    if flink:  # Flink cannot run q6, and q7w is a second wording of q7
        queries = {name: q for name, q in queries.items() if name not in ("q6", "q7w")}
    agree = True
    try:
        if flink:
            flink.start()
        for keys in map(int, options.keys.split(",")):
            phases, ratios = write_phases(options.work, options.events, options.events, keys), []
            for name, query in queries.items():
                line = {"query": name, "keys": keys} | measure(options, flink, query, phases)
                print(json.dumps(line), flush=True)
                ratios += [line["ratio"]] if "ratio" in line else []
                agree = agree and line.get("same_count", True)
            if ratios:
                mean = round(statistics.geometric_mean(ratios), 2)
                print(json.dumps({"keys": keys, "geometric_mean": mean, "lowest": min(ratios)}))
    finally:
        if flink:
            flink.stop()
    sys.exit(0 if agree else "the systems wrote different numbers of results: see same_count")


if __name__ == "__main__":
    main()
