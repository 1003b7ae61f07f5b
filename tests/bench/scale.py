"""See tests/bench/scale."""

import argparse
import itertools
import json
import re
import select
import socket
import statistics
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checks import until, wait_for

STREAMS_MAX, SHARDS_MAX, STREAM_SHARDS_MAX = 50000, 200000, 10000
ROUNDS = 5
IDLE_S, TIMEOUT_S = 5, 600
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Node:
    def __init__(self):
        self.directory = Path(tempfile.mkdtemp(dir=options.work))
        self.numbers = itertools.count()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def start(self):
        """Returns the CPU seconds until the node is ready."""
        command = [f"{options.build}/sluiced", "--data", self.directory / "data"]
        command += ["--lanes", "1", "--pool-max", "0"]
        for i, listener in enumerate(["listen", "kinesis", "admin", "kafka"]):
            command += [f"--{listener}", f"127.0.0.1:{options.port + i}"]
        with open(self.directory / "log", "a") as log:
            self.process = subprocess.Popen(command, stderr=log)
        assert until(TIMEOUT_S, self.is_ready, 0.02), "the node is not ready"
        return self.cpu()

    def is_ready(self):
        assert self.process.poll() is None, (self.directory / "log").read_text()[-2000:]
        try:
            self.get("health/ready")
        except OSError:
            return False
        return True

    def restart(self):
        self.process.terminate()
        self.process.wait()
        return self.start()

    def cpu(self):
        threads = Path(f"/proc/{self.process.pid}/task").glob("*/schedstat")
        return sum(int(path.read_text().split()[0]) for path in threads) / 1e9

    def get(self, path, body=None):
        url = f"http://127.0.0.1:{options.port + 2}/{path}"
        with opener.open(urllib.request.Request(url, body, {"X-Sluice": "1"}), timeout=120) as r:
            return r.read().decode()

    def call(self, request, **message):
        try:
            return json.loads(self.get(f"api/{request}", json.dumps(message).encode()))
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{request}: {error.read().decode()}") from None

    def metric(self, name):
        values = re.findall(rf"^sluice_{name}(?:{{.*}})? (\d+)", self.get("metrics"), re.M)
        return sum(map(int, values))

    def create(self, shards):
        name = f"s{next(self.numbers)}"
        self.call("stream_create", name=name, shards=shards)
        return name

    def fill(self, widths):
        with ThreadPoolExecutor(32) as pool:
            list(pool.map(self.create, widths))
        self.wait_for_leaders()

    def wait_for_leaders(self):
        def are_led():
            return not int(self.call("cluster_status").get("shards_without_leader", 0))

        assert until(TIMEOUT_S, are_led, 1), "some shards have no leader"

    def idle_share(self):
        """Returns the share of a core once it has stopped falling."""
        shares = []
        while len(shares) < 3 or min(shares[-2:]) < 0.8 * min(shares[:-2]):
            before = self.cpu()
            time.sleep(IDLE_S)
            shares.append((self.cpu() - before) / IDLE_S)
        return min(shares[-2:])

    def cost_ms(self, action, count):
        """Returns the CPU time of one action beyond idling, including the work that follows it.

        The journal's background work comes in bursts, so this is the median of several rounds,
        each compared with an equally long pause."""
        costs = []
        for _ in range(ROUNDS):
            began, before = time.monotonic(), self.cpu()
            for _ in range(count):
                action(next(self.numbers))
            time.sleep(0.3)
            after = self.cpu()
            time.sleep(time.monotonic() - began)
            costs.append((2 * after - before - self.cpu()) * 1000 / count)
        return statistics.median(costs)


def wide_streams(shards):
    whole, rest = divmod(shards, STREAM_SHARDS_MAX)
    return [STREAM_SHARDS_MAX] * whole + [rest] * (rest > 0)


def measure_requests(widths):
    with Node() as node:
        tagged = node.create(1)
        node.fill(widths)
        idle = node.idle_share()

        def tag(i):
            node.call("resource_change", stream=tagged, tags=[{"key": "k", "value": str(i)}])

        return {
            "idle (% of a core)": 100 * idle,
            "/metrics (ms)": node.cost_ms(lambda _: node.get("metrics"), 5),
            "cluster status (ms)": node.cost_ms(lambda _: node.call("cluster_status"), 5),
            "one tag (ms)": node.cost_ms(tag, 100),
            "one new stream (ms)": node.cost_ms(lambda _: node.create(1), 10),
        }


def measure_restarts(shards):
    with Node() as node:
        node.fill(wide_streams(shards))
        unpacked = node.restart()
        if node.metric("journal_packed_segments") > 0:  # filling took too long
            unpacked = None
        packed = until(12, lambda: node.metric("journal_packed_segments"), 2)  # while it is quiet
        return {
            "unpacked (ms)": unpacked and 1000 * unpacked,
            "packed (ms)": 1000 * node.restart() if packed else None,
        }


def count_put_bytes(stream):
    """Puts one record through a relay, and returns the bytes of both directions."""
    total, peers = 0, {}
    with socket.create_server(("127.0.0.1", 0)) as relay:
        endpoint = f"127.0.0.1:{relay.getsockname()[1]}"
        command = [f"{options.build}/sluice", "put", stream, "--endpoint", endpoint]
        client = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        client.stdin.write(b"record\n")
        client.stdin.close()
        while client.poll() is None:
            for ready in select.select([relay, *peers], [], [], 0.05)[0]:
                if ready is relay:
                    near = relay.accept()[0]
                    far = socket.create_connection(("127.0.0.1", options.port))
                    peers.update({near: far, far: near})
                elif data := ready.recv(1 << 16):
                    total += len(data)
                    peers[ready].sendall(data)
    for end in peers:
        end.close()
    assert client.returncode == 0, client.stderr.read()
    return total


def measure_put(closed):
    """Halving a stream until it has one open shard closes about twice its first shards."""
    with Node() as node:
        shards = min(max(closed // 2, 1), STREAM_SHARDS_MAX)
        name = node.create(shards)
        node.call("stream_update", name=name, limits="OFF")

        def is_active():
            return node.call("stream_list")["streams"][0]["status"] == "ACTIVE"

        wait_for("the stream", TIMEOUT_S, is_active)
        while shards > 1:
            shards = (shards + 1) // 2
            node.call("stream_reshard", name=name, kind="COUNT", target=shards)
            wait_for("the merges", TIMEOUT_S, is_active)
        return {"first put beside closed shards (bytes)": count_put_bytes(name)}


def measure_moves(shards):
    """Copying is measured with at most 400 shards, because each of them holds 1 MiB."""
    streams = -(-shards // 500)
    size = [streams, shards // streams]
    runs = {
        "fill": ["fill", 4, *size],
        "copy": ["copy", 4, 1, min(shards, 400)],
        "repair, 4 nodes": ["repair", 4, *size],
        "repair, 10 nodes": ["repair", 10, *size],
    }
    rows = {}
    for title, arguments in runs.items():
        command = [Path(__file__).with_name("large"), *map(str, arguments)]
        output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
        values = json.loads(output.splitlines()[-1])
        rows |= {f"{title}: {k}": v for k, v in values.items() if k not in ("test", "nodes")}
    return rows


def run_at_limits():
    with Node() as node:
        n_wide = -(-(SHARDS_MAX - STREAMS_MAX) // (STREAM_SHARDS_MAX - 1))
        for width in wide_streams(SHARDS_MAX - STREAMS_MAX + n_wide):
            node.fill([width])
        node.fill([1] * (STREAMS_MAX - n_wide))
        print(f"filled in {node.cpu():.0f} CPU seconds", flush=True)
        try:
            node.create(1)
        except RuntimeError as refusal:
            print(refusal)
        else:
            raise AssertionError("the cluster has accepted a stream above its limit")
        idle = node.idle_share()
        print(f"idle: {100 * idle:.1f}% of a core")
        print(f"/metrics: {node.cost_ms(lambda _: node.get('metrics'), 5):.0f} ms")
        print(f"ready after a restart: {node.restart():.1f} CPU seconds", flush=True)
        node.wait_for_leaders()
        print(f"all shards have leaders: {node.cpu():.1f} CPU seconds")
        status = node.call("cluster_status")
        assert (int(status["streams"]), int(status["shards"])) == (STREAMS_MAX, SHARDS_MAX), status
        count_put_bytes("s0")
        memory = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())
        print(f"peak memory: {int(memory[1]) >> 10} MiB")


ROWS = {
    "wide": lambda shards: measure_requests(wide_streams(shards)),
    "narrow": lambda shards: measure_requests([1] * min(shards, STREAMS_MAX - 100)),
    "restart": measure_restarts,
    "put": measure_put,
    "moves": measure_moves,
}


def print_rows():
    print(f"{'shards':<50}" + "".join(f"{size:>12,}" for size in options.sizes) + f"{'ratio':>8}")
    for row in options.only or ROWS:
        small, large = (ROWS[row](size) for size in options.sizes)
        for name, first in small.items():
            second = large[name]
            cells = "".join(f"{'-' if v is None else f'{v:,.2f}':>12}" for v in (first, second))
            ratio = f"{second / first:.1f}" if first and second else "-"
            print(f"{f'{row}: {name}':<50}{cells}{ratio:>8}", flush=True)


parser = argparse.ArgumentParser(prog="tests/bench/scale")
parser.add_argument("build")
parser.add_argument("work")
parser.add_argument("port", type=int)
parser.add_argument("sizes", type=int, nargs="*", default=[100, 10000])
parser.add_argument("--only", choices=ROWS, action="append")
parser.add_argument("--limits", action="store_true")
options = parser.parse_intermixed_args()
if len(options.sizes) != 2 or not all(1 <= size <= SHARDS_MAX - 100 for size in options.sizes):
    parser.error(f"specify two sizes from 1 to {SHARDS_MAX - 100}")
if options.limits:
    run_at_limits()
else:
    print_rows()
