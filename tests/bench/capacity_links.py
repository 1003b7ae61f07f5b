"""Measures puts and copies during a repair on links that are 30% used.

Four nodes have network namespaces of their own, behind token buckets of 50 Mbit/s in each
direction. One node is killed, and the others rebuild its replicas while the puts continue. Needs
root, and a private network namespace.
"""

import contextlib
import json
import os
import re
import subprocess
import threading
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from checks import wait_for

NODES = (1, 2, 3, 4)
LINK_BYTES_PER_S = 50_000_000 // 8
PUT_BYTES = 16384
PUTS_PER_S = 115  # each of the three remaining nodes receives all of them
OLD_RECORDS = 26000  # their repair lasts longer than the measurement, even at the full spare rate
MEASURE_S = 20
TIMEOUT_S = 60
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def address(node: int, port: int = 0) -> str:
    return f"10.9.0.{node}:{28000 + port}"


def shell(line: str) -> None:
    subprocess.run(line, shell=True, check=True)


def fetch(node: int, path: str) -> str | None:
    try:
        with OPENER.open(f"http://{address(node, 2)}/{path}", timeout=10) as response:
            return str(response.read().decode())
    except OSError:
        return None


@contextlib.contextmanager
def run_process(words: list[str], log: Path) -> Iterator[subprocess.Popen[bytes]]:
    env = {k: v for k, v in os.environ.items() if not k.startswith(("SLUICE_", "AWS_"))}
    with log.open("ab") as file, subprocess.Popen(words, stderr=file, env=env) as process:
        try:
            yield process
        finally:
            process.kill()


class Cluster:
    """The nodes and their network. `stack` removes both."""

    def __init__(self, build: Path, work: Path, stack: contextlib.ExitStack) -> None:
        self.build = build
        self.enter: dict[int, str] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        shell("ip link add hub type bridge && ip addr add 10.9.0.100/24 dev hub")
        stack.callback(shell, "ip link delete hub")
        shell("ip link set hub up")
        for node in NODES:
            self.add_host(node, work, stack)
            self.start_node(node, work, stack)
        wait_for(
            "start", TIMEOUT_S, lambda: all(fetch(n, "health/ready") is not None for n in NODES)
        )

    def add_host(self, node: int, work: Path, stack: contextlib.ExitStack) -> None:
        words = ["unshare", "--net", "sleep", "infinity"]
        pid = stack.enter_context(run_process(words, work / "hosts.log")).pid
        own = Path("/proc/self/ns/net").readlink()
        wait_for(
            "network namespace", TIMEOUT_S, lambda: Path(f"/proc/{pid}/ns/net").readlink() != own
        )
        enter = self.enter[node] = f"nsenter -t {pid} -n"
        shell(f"ip link add v{node} type veth peer name eth0 netns {pid}")
        stack.callback(shell, f"ip link delete v{node}")
        shell(f"ip link set v{node} master hub up && {enter} ip link set lo up")
        shell(f"{enter} ip addr add 10.9.0.{node}/24 dev eth0 && {enter} ip link set eth0 up")

    def start_node(self, node: int, work: Path, stack: contextlib.ExitStack) -> None:
        words = [*self.enter[node].split(), str(self.build / "sluiced")]
        words += ["--data", str(work / f"links-{node}"), "--node-id", str(node)]
        words += ["--listen", address(node), "--kinesis", address(node, 1)]
        words += ["--admin", address(node, 2), "--tls", "off", "--lanes", "2", "--pool-max", "0"]
        words += ["--limits", "off", "--replace-after-s", "2"]
        words += ["--cluster", ",".join(f"{n}={address(n)}" for n in NODES)]
        self.processes[node] = stack.enter_context(run_process(words, work / f"links-{node}.log"))

    def limit_links(self) -> None:
        bucket = f"root tbf rate {LINK_BYTES_PER_S * 8} burst 64k latency 50ms"
        for node in NODES:
            shell(f"tc qdisc add dev v{node} {bucket}")
            shell(f"{self.enter[node]} tc qdisc add dev eth0 {bucket}")

    def run(self, command: str) -> str:
        env = {"SLUICE_ENDPOINTS": ",".join(address(n) for n in NODES[:-1])}
        words = [str(self.build / "sluice"), *command.split()]
        return subprocess.run(words, env=env, check=True, stdout=subprocess.PIPE, text=True).stdout

    def put_steadily(self, seconds: int) -> dict[str, Any]:
        options = f"--record-size {PUT_BYTES} --rate {PUTS_PER_S} --duration {seconds}s"
        return dict(json.loads(self.run(f"bench put --stream live {options}").splitlines()[-1]))


def stored_bytes() -> float:
    """Returns the payload that the remaining nodes have appended to their journals."""
    pattern = re.compile(r"^sluice_journal_payload_bytes_total (\S+)", re.MULTILINE)
    return sum(float(pattern.findall(fetch(n, "metrics") or "")[0]) for n in NODES[:-1])


def measure(build: Path, work: Path) -> dict[str, str]:
    """Returns the figures of one build, by the label of their row."""
    with contextlib.ExitStack() as stack:
        cluster = Cluster(build, work, stack)
        options = f"--records {OLD_RECORDS} --record-size {PUT_BYTES} --depth 256"
        cluster.run(f"bench put --stream old --shards 48 {options}")
        cluster.run("stream create live --shards 12")
        cluster.limit_links()
        failure = threading.Timer(5, cluster.processes[NODES[-1]].kill)
        failure.start()
        cluster.put_steadily(8)
        failure.join()

        stored, began = stored_bytes(), time.monotonic()
        puts = cluster.put_steadily(MEASURE_S)
        copied = (stored_bytes() - stored) / 3 - puts["records"] * PUT_BYTES
        spare = (time.monotonic() - began) * LINK_BYTES_PER_S - puts["records"] * PUT_BYTES
    return {
        "Puts during a repair on links that are 30% used, p50": f"{puts['p50_ms']:.0f} ms",
        "Puts during a repair on links that are 30% used, p99": f"{puts['p99_ms']:.0f} ms",
        "Share of the spare rate that the repair uses": f"{copied / spare:.0%}",
    }
