"""The parts of tests/bench/capacity that compare one lane with eight.

Each cluster has three nodes with TLS, on a loop device each. The other clusters are suspended.

- flushes: a default librdkafka producer writes 5,000 events/s to 24 partitions, and one consumer
  reads them. A write and its flush count as two requests.
- waiting: librdkafka producers that wait for each reply, alone or in threads that share one.
- saturated: one librdkafka or native producer writes as fast as it can.
"""

import itertools
import json
import os
import signal
import time
from collections import defaultdict
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path
from statistics import median

from workloads_systems import Cluster, Devices, Result

PARTS = ("flushes", "waiting", "saturated")
LANES = (1, 8)
SHARDS = 24
stream_names = (f"s{number}" for number in itertools.count())


def format_samples(samples: list[float]) -> str:
    digits = 0 if median(samples) >= 100 else 2
    return "{:,.{d}f} ({:,.{d}f}–{:,.{d}f})".format(
        median(samples), min(samples), max(samples), d=digits
    )


class Clusters(AbstractContextManager["Clusters"]):
    """The clusters that tests/bench/capacity has started. They are killed at the end."""

    def __init__(self, work: Path, data: Path, builds: dict[str, Path], seconds: int) -> None:
        self.devices, self.builds, self.seconds = Devices(data, "disk"), builds, seconds
        self.all = {
            (version, lanes): Cluster(path)
            for lanes in LANES
            for version in builds
            if (path := work / f"{version}-{lanes}.env").exists()
        }

    def __exit__(self, *_: object) -> None:
        for cluster in self.all.values():
            for pid in cluster.pids:
                os.kill(pid, signal.SIGKILL)

    def run_load(self, cluster: Cluster, stream: str, words: str) -> Result:
        words += f" --stream {stream} --streams {SHARDS} --size 500 --seconds {self.seconds}"
        return cluster.run_kafka_load(words)

    def measure_flushes(self, cluster: Cluster, _: str, stream: str) -> Result:
        load = partial(self.run_load, cluster, stream, "steady --rate 5000 --depth 1000000")
        result = self.devices.count_writes(load)
        return {
            "write requests/s on a node": result["disk_writes"] / result["seconds"],
            "bytes written per byte": result["disk_bytes"] / (500 * result["records"]),
            "CPU seconds per second": result["server_cpu_s"] / result["seconds"],
            "p50 to the consumer, ms": result["p50_ms"],
            "p99 to the consumer, ms": result["p99_ms"],
        }

    def measure_waiting(self, cluster: Cluster, _: str, stream: str) -> Result:
        clients = {"1 client": "1", "16 clients": "16", "8 threads of one client": "8 --shared"}
        rates = {}
        for label, depth in clients.items():
            result = self.run_load(cluster, stream, f"wait --depth {depth}")
            rates[f"{label}, records/s"] = result["records"] / result["seconds"]
        return rates

    def measure_saturated(self, cluster: Cluster, sluice: str, stream: str) -> Result:
        kafka = self.run_load(cluster, stream, "put --depth 16384")
        cluster.settle()
        words = f"bench put --stream {stream} --record-size 500 --seconds {self.seconds}"
        native = json.loads(cluster.run(sluice, *words.split()).splitlines()[-1])
        return {
            "librdkafka, records/s": kafka["records"] / kafka["seconds"],
            "native, records/s": native["records"] / native["seconds"],
        }

    def measure(self, part: str, version: str, lanes: int) -> Result:
        cluster, stream = self.all[version, lanes], next(stream_names)
        sluice = str(self.builds[version] / "sluice")
        for other in self.all.values():
            other.set_suspended(other is not cluster)
        time.sleep(2)  # the nodes find each other again
        cluster.run(sluice, "stream", "create", stream, f"--shards={SHARDS}", "--limits=off")
        cluster.spread_leaders(sluice, stream)
        cluster.settle()
        result: Result = getattr(self, f"measure_{part}")(cluster, sluice, stream)
        cluster.run(sluice, "stream", "delete", stream, "--force")
        cluster.settle()
        return result

    def compare(self, part: str, rounds: int) -> list[dict[str, str]]:
        """Returns each version's medians and ranges."""
        samples: dict[str, dict[str, list[float]]] = {v: defaultdict(list) for v in self.builds}
        for number in range(rounds):
            for version, lanes in list(self.all)[:: 1 if number % 2 == 0 else -1]:
                for label, value in self.measure(part, version, lanes).items():
                    samples[version][f"{part}, lanes={lanes}: {label}"].append(value)
        return [{k: format_samples(v) for k, v in rows.items()} for rows in samples.values()]
