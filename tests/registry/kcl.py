"""Tests two workers of AWS's KCL that store their leases in Sluice.

They read through a split, a merge, the loss of the node that leads the leases, and the loss of one
worker. Every record is processed in per-key order. Half of the records are aggregated by Sluice's
library, and KCL deaggregates them.
"""

import atexit
import collections
import json
import os
import subprocess
import threading
import urllib.request

import boto3
from checks import check, equal, until
from fixture import active, create, open_shards, range_of
from harness import run
from wire import good

WORK, SLUICE, ENDPOINTS = (
    os.environ["COMPAT_WORK"],
    os.environ["COMPAT_SLUICE"],
    os.environ["KINESIS_ENDPOINTS"].split(","),
)
KEYS, VICTIM = 10, 3  # VICTIM is the node that is killed; workers use the others


class Source(threading.Thread):
    """Puts a few hundred numbered records per second over KEYS keys.

    stop() ends the thread and returns the record count per key.
    """

    def __init__(self, stream: str, mark: str, *options: str) -> None:
        super().__init__(daemon=True)
        self.mark, self.ending, self.next = mark, threading.Event(), collections.Counter[str]()
        self.said = open(f"{WORK}/{stream}-{mark}.said", "w+")
        self.process = subprocess.Popen(
            [SLUICE, "produce", stream, "--keyed", *options],
            stdin=subprocess.PIPE,
            stdout=self.said,
            text=True,
        )
        self.start()

    def run(self) -> None:
        assert self.process.stdin
        while not self.ending.wait(0.05):
            for i in range(KEYS * 2):
                key = f"{self.mark}{i % KEYS}"
                self.process.stdin.write(f"{key}\t{self.next[key]}\n")
                self.next[key] += 1
            self.process.stdin.flush()

    def stop(self) -> dict[str, int]:
        self.ending.set()
        self.join()
        assert self.process.stdin
        self.process.stdin.close()
        equal(f"the producer of {self.mark} ends", self.process.wait(60), 0)
        self.said.seek(0)
        equal(
            "all its records are stored",
            collections.Counter(line.split()[0] for line in self.said),
            {"done": self.next.total()},
        )
        return dict(self.next)


class Worker:
    def __init__(self, version: str, stream: str, name: str, endpoint: str, way: str) -> None:
        self.name, self.file, self.log = (
            name,
            f"{WORK}/{stream}-{name}",
            f"{WORK}/{stream}-{name}.log",
        )
        own = {
            f"AWS_ENDPOINT_URL_{service}": endpoint
            for service in ("KINESIS", "DYNAMODB", "CLOUDWATCH")
        }
        own |= {"AWS_REGION": os.environ["AWS_DEFAULT_REGION"], "AWS_EC2_METADATA_DISABLED": "true"}
        home = f"{os.environ['COMPAT_KCL']}/{version}"
        words = [
            "java",
            "-Xmx256m",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-cp",
            f"{home}/classes:{home}/jars/*",
            "Worker",
            f"app-{stream}",
            stream,
            name,
            self.file,
            way,
        ]
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                words, stdin=subprocess.PIPE, stdout=log, stderr=log, env={**os.environ, **own}
            )
        atexit.register(self.process.kill)

    def events(self) -> list[list[str]]:
        try:
            with open(self.file) as f:
                return [line.split() for line in f if line.endswith("\n")]
        except FileNotFoundError:
            return []

    def stop(self) -> int:
        assert self.process.stdin
        self.process.stdin.close()
        return self.process.wait(90)


def leases(stream: str) -> dict[str, dict[str, str]]:
    """Returns each shard's owner and checkpoint from the lease table."""
    db = boto3.client("dynamodb", endpoint_url=ENDPOINTS[0])
    try:
        items = db.scan(TableName=f"app-{stream}", ConsistentRead=True)["Items"]
    except db.exceptions.ResourceNotFoundException:
        return {}
    return {
        i["leaseKey"]["S"]: {k: i.get(k, {}).get("S", "") for k in ("leaseOwner", "checkpoint")}
        for i in items
        if i["leaseKey"]["S"].startswith("shardId-")
    }


def holders(stream: str) -> set[str]:
    """Returns the lease owners of the open shards, or an empty set if any has no owner."""
    table = leases(stream)
    owners = {table.get(s["ShardId"], {}).get("leaseOwner", "") for s in open_shards(stream)}
    return set() if "" in owners else owners


def processed(workers: list[Worker]) -> dict[str, set[int]]:
    found = collections.defaultdict(set)
    for w in workers:
        for e in w.events():
            if e[0] == "record":
                found[e[2]].add(int(e[5]))
    return found


def in_order(worker: Worker) -> list[str]:
    """Returns the records that a worker got out of order or after a gap, within one lease."""
    last: dict[tuple[str, str], int] = {}
    wrong = []
    for e in worker.events():
        if e[0] == "begin":
            last = {k: n for k, n in last.items() if k[0] != e[1]}
        elif e[0] == "record":
            at, n = (e[1], e[2]), int(e[5])
            if n != last.get(at, n - 1) + 1:
                wrong.append(f"{worker.name} {e} after {last[at]}")
            last[at] = n
    return wrong


def goes_on(what: str, sources: list[Source], workers: list[Worker]) -> None:
    """Checks that records put from now on are also processed."""
    now = {k: n for s in sources for k, n in s.next.copy().items()}

    def all_there() -> bool:
        found = processed(workers)
        return all(n in found[k] for k, n in now.items())

    check(what, until(150, all_there), [open(w.log).read()[-300:] for w in workers])


def reshard(stream: str) -> None:
    """Splits the first shard, then merges its upper half with the second shard."""
    first, second = sorted(open_shards(stream), key=range_of)
    good(
        "SplitShard",
        {
            "StreamName": stream,
            "ShardToSplit": first["ShardId"],
            "NewStartingHashKey": str(range_of(first)[1] // 2),
        },
    )
    active(stream, OpenShardCount=3)
    upper = sorted(open_shards(stream), key=range_of)[1]
    good(
        "MergeShards",
        {
            "StreamName": stream,
            "ShardToMerge": upper["ShardId"],
            "AdjacentShardToMerge": second["ShardId"],
        },
    )
    active(stream, OpenShardCount=2)


def node(verb: str, n: int) -> None:
    check(
        f"{verb} node {n}",
        subprocess.run(
            [os.environ["COMPAT_CLUSTER"], verb, str(n), "--dir", os.environ["COMPAT_DIR"]],
            check=False,
            capture_output=True,
        ).returncode
        == 0,
    )


def lead_leases(stream: str, n: int) -> bool:
    """Makes node n the leader of the group that stores the leases."""
    subprocess.run(
        [SLUICE, "shard", "transfer", f"@app-{stream}", "0", "--to", str(n)],
        check=False,
        capture_output=True,
    )
    told = subprocess.run(
        [SLUICE, "-o", "json", "shard", "list", f"@app-{stream}"],
        check=False,
        capture_output=True,
        text=True,
    )
    return told.returncode == 0 and json.loads(told.stdout)[0]["leader"] == n


def metrics(stream: str) -> list[str]:
    """Returns the processed-record metrics that the first worker reported to its node."""
    with urllib.request.urlopen(os.environ["ADMIN_ENDPOINTS"].split(",")[0] + "/metrics") as page:
        return [
            line
            for line in page.read().decode().splitlines()
            if line.startswith("sluice_cloudwatch_sum{")
            and f'"app-{stream}"' in line
            and '"RecordsProcessed"' in line
        ]


def kept(stream: str) -> bool:
    """Returns whether the cluster serves the metric through the CloudWatch API."""
    found = boto3.client("cloudwatch", endpoint_url=ENDPOINTS[1]).list_metrics(
        Namespace=f"app-{stream}"
    )["Metrics"]
    return any(m["MetricName"] == "RecordsProcessed" for m in found)


def play(version: str, way: str) -> None:
    stream = create(f"v{version[0]}", 2)
    sources = [Source(stream, "plain"), Source(stream, "packed", "--aggregate", "20000")]
    workers = [
        Worker(version, stream, name, url, way) for name, url in zip(("one", "two"), ENDPOINTS)
    ]
    check("both workers have leases", until(120, lambda: len(holders(stream)) == 2))
    goes_on("they process", sources, workers)
    check("their metrics arrive", until(60, lambda: metrics(stream)))
    reshard(stream)
    check("the new shards are read", until(120, lambda: holders(stream)), leases(stream))
    goes_on("after a split and a merge", sources, workers)
    check("the victim leads the leases", until(20, lambda: lead_leases(stream, VICTIM)))
    node("kill", VICTIM)
    goes_on("while a node is down", sources, workers)
    node("start", VICTIM)
    dies, lives = sorted(workers, key=lambda w: w.name not in holders(stream))
    dies.process.kill()
    check(
        "the other worker takes its leases",
        until(240, lambda: holders(stream) == {lives.name}),
        leases(stream),
    )
    goes_on("after the death of a worker", sources, workers)
    wanted = {k: n for s in sources for k, n in s.stop().items()}
    check(
        "every record is processed",
        until(60, lambda: {k: len(v) for k, v in processed(workers).items()} == wanted),
        wanted,
    )
    equal("in order", [wrong for w in workers for wrong in in_order(w)], [])
    packed = [
        e for w in workers for e in w.events() if e[0] == "record" and e[2].startswith("packed")
    ]
    check(
        "aggregates came as their records",
        len({e[3] for e in packed}) < len(packed) / 2 and any(int(e[4]) > 0 for e in packed),
    )
    check("metrics are kept", until(70, lambda: kept(stream)))
    equal("the other worker ends", lives.stop(), 0)
    ended = [s for s, lease in leases(stream).items() if lease["checkpoint"] == "SHARD_END"]
    check(
        "closed shards are done",
        not {s["ShardId"] for s in open_shards(stream)} & set(ended) and len(ended) in range(4),
        ended,
    )


def newest() -> None:
    play("3.5.1", "pushed")


def older() -> None:
    play("2.7.2", "polling")


def oldest() -> None:
    play("1.15.3", "polling")


run("AWS's KCL", newest, older, oldest)
