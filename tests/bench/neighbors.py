"""The users and measurements of the benchmark `neighbors`."""

import argparse
import atexit
import contextlib
import http.client
import itertools
import json
import multiprocessing
import os
import shlex
import signal
import socket
import ssl
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from typing import Any

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

SHARDS = 12
WARMUP_SECONDS = 2
RECOVERY_SECONDS = 3.5  # the nodes stop pacing 3 s after the last delay
LIGHT_RATE = 2
NEIGHBOR_GOAL, WRITER_GOAL = 0.9, 0.97
JAVA_BATCH_SIZE, LIBRDKAFKA_BATCH_SIZE = 16384, 1000000  # their defaults
STREAM_ARN = "arn:aws:kinesis:us-east-1:000000000000:stream/"
Result = dict[str, float]


class User:
    """One user's clients for one cluster. Responses with records are not parsed, to save CPU."""

    def __init__(self, env: dict[str, str]) -> None:
        self.env = env
        self.key = env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"]
        self.tls = ssl.create_default_context(cafile=env["SLUICE_CA"])

    def cli(self, words: str, text: str = "", timeout: float = 120) -> str:
        command = [args.sluice, *words.split()]
        done = subprocess.run(
            command,
            env=self.env,
            input=text,
            text=True,
            capture_output=True,
            timeout=timeout,
            check=False,
        )
        if done.returncode != 0:
            raise OSError(f"sluice {words}: {done.stderr.strip()}")
        return done.stdout

    def add_user(self, name: str) -> "User":
        actions = ["kinesis:*", "sluice:GetClusterStatus", "sluice:UpdateStream*"]
        allow = {"Effect": "Allow", "Action": actions, "Resource": "*"}
        self.cli(f"user create {name}")
        self.cli(
            f"policy set {name} -",
            json.dumps({"Version": "2012-10-17", "Statement": allow}),
        )
        self.cli(f"policy attach {name} --user {name}")
        user = User(self.env | parse_variables(self.cli(f"user key create {name}")))
        time.sleep(0.5)  # until all nodes have the key
        return user

    def address(self, variable: str, i: int) -> tuple[str, int]:
        host, port = self.env[variable].split(",")[i % 3].split("//")[-1].split(":")
        return host, int(port)

    def connect_kafka(self, i: int) -> socket.socket:
        address = self.address("KAFKA_BOOTSTRAP_SERVERS", i)
        s = self.tls.wrap_socket(
            socket.create_connection(address), server_hostname=address[0]
        )
        token = "\0".join(("", *self.key)).encode()
        call_kafka(s, 17, 1, b"\0\5PLAIN")
        call_kafka(s, 36, 0, struct.pack(">i", len(token)) + token)
        return s

    def connect_http(self, i: int, variable: str = "KINESIS_ENDPOINTS") -> Any:
        return http.client.HTTPSConnection(*self.address(variable, i), context=self.tls)

    def call_aws(self, connection: Any, operation: str, **body: Any) -> Any:
        headers = {
            "X-Amz-Target": f"Kinesis_20131202.{operation}",
            "Content-Type": "application/x-amz-json-1.1",
        }
        url = f"https://{connection.host}:{connection.port}/"
        request = AWSRequest("POST", url, headers, json.dumps(body).encode())
        SigV4Auth(Credentials(*self.key), "kinesis", "us-east-1").add_auth(request)
        connection.request("POST", "/", request.data, dict(request.headers))
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(f"{operation}: {response.read(200)}")
        return response

    def read_metric(self, name: str, node: int) -> tuple[float, float]:
        """Returns the value, and the time at which the node responded."""
        with contextlib.closing(self.connect_http(node, "ADMIN_ENDPOINTS")) as connection:
            connection.request("GET", "/metrics")
            response, now = connection.getresponse(), time.monotonic()
            lines = response.read().decode().splitlines()
        prefixes = f"sluice_{name} ", f"sluice_{name}{{"
        return sum(float(x.split()[-1]) for x in lines if x.startswith(prefixes)), now

    def sample_metric(self, name: str) -> list[tuple[float, float]]:
        with ThreadPoolExecutor() as pool:
            return list(pool.map(lambda node: self.read_metric(name, node), range(3)))

    def sum_metric(self, name: str) -> float:
        return sum(value for value, _ in self.sample_metric(name))


def parse_variables(text: str) -> dict[str, str]:
    pairs = (word.split("=", 1) for word in shlex.split(text) if "=" in word)
    return {
        name: value
        for name, value in pairs
        if name not in ("SLUICE_CERT", "SLUICE_KEY")
    }


def call_kafka(s: socket.socket, key: int, version: int, body: bytes) -> int:
    """Discards the response, and returns its size."""
    s.sendall(struct.pack(">ihhih", 10 + len(body), key, version, 1, -1) + body)
    left = size = int.from_bytes(s.recv(4), "big")
    while left > 0 and (n := len(s.recv(min(left, 16384)))) > 0:
        left -= n
    if size == 0 or left > 0:
        raise OSError("the node closed the connection")
    return size


# ---- neighbors: each function runs on several threads, and is repeated when it ends ----


def put_native(user: User, stream: str) -> None:
    user.cli(
        f"bench put --stream {stream} --shards 3 --producers 20 --duration 1h",
        timeout=3600,
    )


def put_kafka(user: User, stream: str, batch_size: int = JAVA_BATCH_SIZE) -> None:
    options = {
        "batch.size": batch_size,
        "queue.buffering.max.kbytes": 4096,
        "bootstrap.servers": user.env["KAFKA_BOOTSTRAP_SERVERS"],
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": user.env["SLUICE_CA"],
        "sasl.mechanism": "PLAIN",
        "sasl.username": user.key[0],
        "sasl.password": user.key[1],
    }
    command = ["kcat", "-Pq", "-t", stream, *(f"-X{k}={v}" for k, v in options.items())]
    with subprocess.Popen(["yes", "x" * 4000], stdout=subprocess.PIPE) as lines:
        subprocess.run(command, stdin=lines.stdout, check=True)


def read_native(_: int) -> None:
    bob.cli(f"bench read --stream old --shards {SHARDS} --records {args.records}")


def read_kafka(i: int, topic: bytes, records: int) -> None:
    s, offset = bob.connect_kafka(i // SHARDS), i * 331
    head = struct.pack(">iiiibih", -1, 500, 1, 50 << 20, 0, 1, len(topic)) + topic
    while True:
        offset %= records * 3 // 4 // SHARDS
        partition = struct.pack(">iiqi", 1, i % SHARDS, offset, 1 << 20)
        offset += call_kafka(s, 1, 4, head + partition) // 1040


def read_get_records(i: int) -> None:
    c = bob.connect_http(i // SHARDS)
    shard = {"StreamName": "old", "ShardId": f"shardId-{i % SHARDS:012}"}
    start = bob.call_aws(
        c, "GetShardIterator", ShardIteratorType="TRIM_HORIZON", **shard
    )
    iterator = json.load(start)
    while True:
        bob.call_aws(c, "GetRecords", **iterator).read()


def read_push(i: int) -> None:
    for consumer in itertools.cycle(consumers):  # each may subscribe only once in 5 s
        with contextlib.closing(bob.connect_http(i)) as c, contextlib.suppress(OSError):
            bob.call_aws(
                c,
                "SubscribeToShard",
                ConsumerARN=consumer,
                ShardId=f"shardId-{i:012}",
                StartingPosition={"Type": "TRIM_HORIZON"},
            ).read(args.records // SHARDS * 1024)


def leak_connections(i: int) -> None:
    leaked = []
    while True:
        try:
            leaked.append(bob.connect_kafka(i))
        except OSError:
            time.sleep(1)  # Java's reconnect.backoff.max.ms


def reconnect(i: int) -> None:
    bob.connect_kafka(i).close()


def flood_control_plane(i: int) -> None:
    c = bob.connect_http(i)
    for n in itertools.count():
        with contextlib.suppress(OSError):
            bob.call_aws(
                c, "AddTagsToStream", StreamName="old", Tags={"n": f"{i}-{n}"}
            ).read()
            bob.call_aws(c, "ListShards", StreamName="old").read()


# The threads, their function, and the metric that shows that the load has reached the nodes.
NEIGHBORS: dict[str, tuple[int, Callable[[int], None], str]] = {
    "throttled-native": (1, lambda _: put_native(bob, "limited"), "put_bytes_total"),
    "throttled-kafka": (20, lambda _: put_kafka(bob, "limited"), "put_bytes_total"),
    "over-quota": (8, lambda _: put_kafka(capped, "unlimited"), "put_bytes_total"),
    "backlog-native": (4, read_native, "fetch_bytes_total"),
    "backlog-push": (SHARDS, read_push, "push_bytes_total"),
    "backlog-get-records": (3 * SHARDS, read_get_records, "fetch_bytes_total"),
    "backlog-kafka": (
        48,
        lambda i: read_kafka(i, b"old", args.records),
        "fetch_bytes_total",
    ),
    "backlog-compacted": (
        48,
        lambda i: read_kafka(i, b"table", args.records // 16),
        "compacted_reads_total",
    ),
    "leaked-connections": (3, leak_connections, "kafka_connections"),
    "control-plane": (24, flood_control_plane, "audit_events_total"),
    "handshakes": (3, reconnect, "kafka_sent_bytes_total"),
    "large-batches": (
        20,
        lambda _: put_kafka(bob, "limited", LIBRDKAFKA_BATCH_SIZE),
        "put_bytes_total",
    ),
    "unthrottled-native": (
        1,
        lambda _: put_native(bob, "unlimited"),
        "put_bytes_total",
    ),
    "unthrottled-kafka": (20, lambda _: put_kafka(bob, "unlimited"), "put_bytes_total"),
}
# These neighbors take all that they can get, so their rate shows what pacing costs.
GREEDY = [name for name in NEIGHBORS if name.startswith(("backlog", "unthrottled"))]
DEFAULT_NEIGHBORS = [name for name in GREEDY if name != "backlog-compacted"]


def create_idle_cgroup() -> Path | None:
    """Unlike one with a high nice value, a process in this cgroup is preempted at once."""
    root = Path("/sys/fs/cgroup")
    cgroup = (
        root / "cpu" if (root / "cpu").is_dir() else root
    ) / f"sluice-bench-{os.getpid()}"
    try:
        cgroup.mkdir()
        atexit.register(cgroup.rmdir)
        (cgroup / "cpu.idle").write_text("1")
    except OSError as e:
        print(
            f"the neighbors' clients will compete for the nodes' cores: {e}",
            file=sys.stderr,
        )
        return None
    return cgroup


def generate_load(name: str) -> None:
    """Runs at the lowest priority, because real clients do not use the nodes' cores."""
    os.setsid()
    os.nice(10)
    if idle_cgroup is not None:
        (idle_cgroup / "cgroup.procs").write_text(str(os.getpid()))
    threads, function, _ = NEIGHBORS[name]
    errors = itertools.count()

    def repeat(i: int) -> None:
        while True:
            try:
                function(i)
            except (
                OSError,
                http.client.HTTPException,
                subprocess.SubprocessError,
            ) as e:
                if next(errors) == 0:
                    print(f"{name}: the neighbor's first error: {e}", file=sys.stderr)
                time.sleep(0.1)

    for i in range(threads):
        threading.Thread(target=repeat, args=(i,), daemon=True).start()
    multiprocessing.parent_process().join()
    os.killpg(0, signal.SIGKILL)


@contextlib.contextmanager
def neighbor(name: str) -> Iterator[None]:
    process = multiprocessing.get_context("fork").Process(
        target=generate_load, args=(name,)
    )
    process.start()
    try:
        yield
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.join()


# ---- measurements ----


def write_synchronously(rate: int, seconds: int) -> Result:
    """Ann sends each record at its scheduled time, but only after the previous reply."""
    output = ann.cli(
        f"bench put --stream modest --shards {args.shards} --record-size 100B --depth 1 "
        f"--rate {rate} --duration {seconds}s"
    )
    result = json.loads(output.splitlines()[-1])
    return {"kept": min(result["records"] / (rate * seconds), 1), "p50": result["p50_ms"]}


def measure(metric: str, rate: int) -> Result:
    """Returns the neighbor's rate as `load`, and Ann's results if she writes."""
    before = admin.sample_metric(metric)
    result = {}
    if rate > 0:
        result = write_synchronously(rate, args.seconds)
    else:
        time.sleep(args.seconds)
    samples = zip(before, admin.sample_metric(metric), strict=True)
    return result | {"load": sum((b - a) / (end - start) for (a, start), (b, end) in samples)}


def summarize(values: list[float], digits: int = 2) -> str:
    return f"{median(values):.{digits}f} ({min(values):.{digits}f}-{max(values):.{digits}f})"


def report(name: str, rounds: list[Result]) -> bool:
    """Prints the medians and ranges of the rounds, and returns whether they meet the goals."""
    column = {key: [r[key] for r in rounds] for key in rounds[0]}
    met = median(column["kept"]) >= WRITER_GOAL and min(column["total"]) > 0
    cells = [name, "", "", "", ""]
    if name in GREEDY:
        met = met and median(column["light"]) >= NEIGHBOR_GOAL
        unit = 1 << 20 if "bytes" in NEIGHBORS[name][2] else 1
        cells[1:] = [
            summarize([rate / unit for rate in column["alone"]], 0),
            summarize(column["light"]),
            f"{sum(column['held']):.0f}",
            summarize(column["modest"]),
        ]
    cells += [summarize(column["kept"]), summarize(column["p50"], 1)]
    print("|", " | ".join([*cells, "met" if met else "MISSED"]), "|", flush=True)
    return met


def await_constant(metric: str) -> None:
    value = -1.0
    while value != (value := admin.sum_metric(metric)):
        time.sleep(1)


def run_round(name: str, number: int) -> Result:
    metric = NEIGHBORS[name][2]
    bob.cli("stream create unlimited --shards 3 --limits off")
    admin.cli("stream update limited --limits kinesis")
    admin.cli("quota set --user capped --bytes-in 1MiB")
    before = admin.sum_metric(metric)
    with neighbor(name):
        time.sleep(RECOVERY_SECONDS - 1)  # the previous round has ended a second ago
        if name == "leaked-connections":
            await_constant(metric)
        held = admin.sum_metric("paced_replies_total")
        order = (0, LIGHT_RATE) if number % 2 == 0 else (LIGHT_RATE, 0)
        loads = {rate: measure(metric, rate)["load"] for rate in order}
        held = admin.sum_metric("paced_replies_total") - held
        write_synchronously(args.rate, WARMUP_SECONDS)
        result = measure(metric, args.rate)
        total = admin.sum_metric(metric) - before
    # The requests that are left in the neighbor's sockets must not reach into the next round.
    admin.cli("stream update limited --limits off")
    admin.cli("quota set --user capped --bytes-in 1GiB")
    admin.cli("stream delete unlimited --yes")
    await_constant("put_bytes_total")
    alone = max(loads[0], 1)
    ratios = {"light": loads[LIGHT_RATE] / alone, "modest": result["load"] / alone}
    return result | ratios | {"alone": alone, "held": held, "total": total}


def create_streams() -> list[str]:
    """Returns the push consumers of the stream `old`."""
    bob.cli("stream create limited --shards 3 --limits kinesis")
    ann.cli(f"stream create modest --shards {args.shards} --limits off")
    bob.cli(
        f"bench put --stream table --shards {SHARDS} --records {args.records // 16}"
    )
    admin.cli("stream update table --yes --cleanup compact --max-compaction-lag 1s")
    bob.cli(f"bench put --stream old --shards {SHARDS} --records {args.records}")
    c, arn = bob.connect_http(0), STREAM_ARN + "old"
    registered = []
    for i in range(20):
        reply = bob.call_aws(
            c, "RegisterStreamConsumer", StreamARN=arn, ConsumerName=f"c{i}"
        )
        registered.append(json.load(reply)["Consumer"]["ConsumerARN"])
        time.sleep(0.25)  # the API allows five calls per second
    return registered


parser = argparse.ArgumentParser(prog="neighbors")
parser.add_argument("sluice", help=argparse.SUPPRESS)
parser.add_argument("work", type=Path, help=argparse.SUPPRESS)
parser.add_argument("names", nargs="*", metavar="NEIGHBOR", help=", ".join(NEIGHBORS))
parser.add_argument("--seconds", type=int, default=2, help="of each measurement")
parser.add_argument("--rounds", type=int, default=3)
parser.add_argument(
    "--rate", type=int, default=50, help="the synchronous writer's records per second"
)
parser.add_argument("--shards", type=int, default=1, help="of that writer's stream")
parser.add_argument(
    "--records", type=int, default=200000, help="of 1 KiB, in the backlog"
)
parser.add_argument("--busy-machine", action="store_true")
args = parser.parse_intermixed_args()
names = args.names or DEFAULT_NEIGHBORS
if not set(names) <= set(NEIGHBORS):
    parser.error(f"the neighbors are {', '.join(NEIGHBORS)}")

idle_cgroup = None if args.busy_machine else create_idle_cgroup()
admin = User(parse_variables((args.work / "shared.endpoints").read_text()))
ann = admin.add_user("ann")
bob, capped = admin.add_user("bob"), admin.add_user("capped")
consumers = create_streams()
undisturbed = write_synchronously(args.rate, args.seconds)
print(f"The writer's p50 without a neighbor is {undisturbed['p50']:.1f} ms.")

results: dict[str, list[Result]] = {name: [] for name in names}
for number in range(args.rounds):
    for name in names:
        results[name].append(run_round(name, number))
        print(name, *(f"{k}={v:.3g}" for k, v in results[name][-1].items()), file=sys.stderr)
print(
    f"| Neighbor | Alone (MiB/s) | With {LIGHT_RATE} puts/s | Replies held "
    f"| With {args.rate} puts/s | Writer's rate | Writer's p50 (ms) | Goals |"
)
print("|---|" + "--:|" * 6 + "---|")
verdicts = [report(name, rounds) for name, rounds in results.items()]
sys.exit(0 if all(verdicts) else 1)
