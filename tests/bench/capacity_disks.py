"""Measures the space that a move and a deletion return on disks that are 70% full.

Every node has two lanes and an ext4 file system of its own on a loop device. Its segments and its
reserve are smaller than by default, because so small a disk would otherwise count as nearly full.
In the move, a fourth node takes a quarter of the 24 shards of three nodes. In a deletion, a single
node loses a stream with a quarter of its records, which were written at the same time as the rest.
The records of 4 KiB are written a few at a time, so that holes may not suffice for them.
A row gives the share of the released bytes that the file system has back, the time until that
passed 80%, and the bytes that were copied for each live byte. A measurement ends once the share has
stopped growing, or after five minutes.
"""

import json
import os
import re
import shutil
import subprocess
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from checks import wait_for

DISK_BYTES = 1 << 30
FILL = 0.70
SHARDS = 24
LIMIT_S = 300
FIRST_PROGRESS_S = 75
FURTHER_PROGRESS_S = 15


class Cluster(ExitStack):
    def __init__(self, build: Path, work: Path, port: int) -> None:
        super().__init__()
        self.build, self.work, self.port = build, work / str(port), port
        self.environment = {"PATH": os.environ["PATH"], "SLUICE_ENDPOINTS": self.address(1)}

    def address(self, node: int, offset: int = 0) -> str:
        return f"127.0.0.1:{self.port + 10 * node + offset}"

    def start(self, node: int, members: int, *options: str) -> None:
        disk, image = self.work / str(node), self.work / f"{node}.img"
        disk.mkdir(parents=True)
        with image.open("wb") as file:
            file.truncate(DISK_BYTES)
        self.callback(image.unlink)
        subprocess.run(["mkfs.ext4", "-q", "-m0", "-b4096", image], check=True)
        subprocess.run(["mount", "-o", "loop", image, disk], check=True)
        self.callback(subprocess.run, ["umount", disk], check=True)
        cluster = ",".join(f"{i}={self.address(i)}" for i in range(1, members + 1))
        command = [str(self.build / "sluiced"), f"--data={disk}/data", f"--node-id={node}"]
        command += [f"--listen={self.address(node)}", f"--kinesis={self.address(node, 1)}"]
        command += [f"--admin={self.address(node, 2)}", f"--cluster={cluster}", "--lanes=2"]
        command += ["--segment-max=16MiB", "--disk-reserve=8MiB"]
        log = self.enter_context((self.work / f"{node}.log").open("w"))
        process = subprocess.Popen([*command, *options], env=self.environment, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)

    def get(self, node: int, path: str) -> str:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.address(node, 2)}/{path}", timeout=30) as response:
            return str(response.read().decode())

    def is_ready(self, node: int) -> bool:
        try:
            self.get(node, "health/ready")
        except OSError:
            return False
        return True

    def metric(self, nodes: list[int], name: str) -> float:
        pages = "".join(self.get(node, "metrics") for node in nodes)
        return sum(map(float, re.findall(rf"^sluice_{name} (\S+)$", pages, re.MULTILINE)))

    def run(self, *words: object) -> Any:
        command = [str(self.build / "sluice"), "-o", "json", *map(str, words)]
        return subprocess.run(command, env=self.environment, capture_output=True, check=True).stdout

    def used(self, nodes: list[int]) -> int:
        return sum(shutil.disk_usage(self.work / str(node)).used for node in nodes)

    def fill(self, shares: dict[str, float], record_bytes: int) -> None:
        """Writes to all streams at once, in rounds, until node 1 has reached FILL."""
        size = shutil.disk_usage(self.work / "1").total

        def put(stream: str, total_bytes: float) -> None:
            records = round(total_bytes * shares[stream] / record_bytes)
            options = [f"--stream={stream}", f"--shards={round(SHARDS * shares[stream])}"]
            options += [f"--records={records}", f"--record-size={record_bytes}B"]
            rate = round((24 << 20) * shares[stream] / record_bytes)
            depth = round((48 if record_bytes <= 4096 else 256) * shares[stream])
            self.run("bench", "put", *options, f"--rate={rate}", f"--depth={depth}")

        while (missing := FILL * size - self.used([1])) > size / 200:
            with ThreadPoolExecutor() as pool:
                list(pool.map(put, shares, [max(missing * 0.8, size / 100)] * len(shares)))

    def watch(self, nodes: list[int], release: Callable[[], float]) -> str:
        """Calls `release`, which returns the share of the records that the nodes have released."""
        time.sleep(5)
        used, stored = self.used(nodes), self.metric(nodes, "journal_segment_bytes")
        payload = self.metric(nodes, "journal_payload_bytes_total")
        carried = self.metric(nodes, "journal_carried_bytes_total")
        payload -= carried
        share = release()
        began = time.monotonic()
        deadline, best, freed, reached = (began + FIRST_PROGRESS_S, 0.0, 0.0, "not reached")
        while time.monotonic() < min(deadline, began + LIMIT_S):
            time.sleep(1)
            # A pool that shrinks frees no released bytes, and one that grows takes them.
            segments = self.metric(nodes, "journal_segment_bytes")
            freed = max(min(used - self.used(nodes), stored - segments), 0) / (share * payload)
            if freed >= 0.8 and best < 0.8:
                reached = f"after {time.monotonic() - began:.0f} s"
            if freed > best + 0.01 or freed >= 0.8 > best:
                best = freed
                pause = FURTHER_PROGRESS_S if freed >= 0.8 else FIRST_PROGRESS_S
                deadline = time.monotonic() + pause
        copied = self.metric(nodes, "journal_carried_bytes_total") - carried
        per_live_byte = copied / ((1 - share) * payload)
        # A copy also removes padding, so it can free more than was released.
        return f"{min(freed, 1):.0%}; 80% {reached}; {per_live_byte:.2f} copies"


def measure_move(build: Path, work: Path, record_bytes: int) -> str:
    old = [1, 2, 3]
    with Cluster(build, work, 31000) as cluster:

        def count_replicas() -> list[int]:
            return [n["replicas"] for n in json.loads(cluster.run("cluster", "status"))["nodes"]]

        def has_moved() -> bool:
            replicas = count_replicas()
            return sum(replicas) == 3 * SHARDS and sum(replicas[3:]) >= 3 * SHARDS // 4 - 2

        def add_node() -> float:
            cluster.start(4, 4, "--join=true")
            wait_for("node 4", 120, lambda: cluster.is_ready(4))
            cluster.run("cluster", "rebalance")
            wait_for("the moves", 120, has_moved)
            return count_replicas()[3] / (3 * SHARDS)

        for node in old:
            cluster.start(node, len(old))
        wait_for("the cluster", 120, lambda: all(map(cluster.is_ready, old)))
        cluster.fill({"orders": 1}, record_bytes)
        return cluster.watch(old, add_node)


def measure_deletion(build: Path, work: Path, port: int, record_bytes: int) -> str:
    with Cluster(build, work, port) as cluster:

        def delete() -> float:
            cluster.run("stream", "delete", "clicks", "--yes")
            return 0.25

        cluster.start(1, 1)
        wait_for("the node", 120, lambda: cluster.is_ready(1))
        cluster.fill({"orders": 0.75, "clicks": 0.25}, record_bytes)
        return cluster.watch([1], delete)


def measure(build: Path, work: Path) -> dict[str, str]:
    with ThreadPoolExecutor() as pool:
        rows = {
            "a move, records of 16 KiB": pool.submit(measure_move, build, work, 16 << 10),
            "a deletion, 4 KiB": pool.submit(measure_deletion, build, work, 31100, 4 << 10),
            "a deletion, 64 KiB": pool.submit(measure_deletion, build, work, 31200, 64 << 10),
        }
    return {f"space freed after {label}": row.result() for label, row in rows.items()}
