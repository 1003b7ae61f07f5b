"""Tests what clients see of scaling on three real nodes.

The spikes run at a fortieth of the default limit on records, so that Python can produce them.
"""

import itertools
import os
import subprocess
import time
from pathlib import Path

import boto3
from botocore.config import Config
from checks import check, equal, until
from fixture import active, create, open_shards, range_of
from harness import run
from wire import endpoints

SHARD_RATE = 25
ENV = os.environ
kinesis = boto3.client(
    "kinesis", endpoint_url=endpoints[0], config=Config(retries={"total_max_attempts": 1})
)
numbers = itertools.count()


def sluice(*words, text=None):
    command = [ENV["COMPAT_SLUICE"], *words]
    return subprocess.run(command, input=text, check=True, capture_output=True, text=True).stdout


def node(action):
    subprocess.run([ENV["COMPAT_CLUSTER"], action, "3", "--dir", ENV["COMPAT_DIR"]], check=True)


def lower_limit():
    sluice("cluster", "config", "set", "shard-records-per-s", str(SHARD_RATE))


def list_shards(stream):
    return kinesis.list_shards(StreamName=stream)["Shards"]


def count_generations(stream):
    depth = {}
    for s in list_shards(stream):
        parents = [s[m] for m in ("ParentShardId", "AdjacentParentShardId") if m in s]
        depth[s["ShardId"]] = max((depth[p] + 1 for p in parents), default=0)
    return max(depth.values())


def put_steadily(stream, shards, seconds):
    """Puts the load of so many shards. Returns when each record was accepted, and the errors."""
    accepted, errors, began = {}, [], time.monotonic()
    for tick in range(5 * seconds):
        time.sleep(max(0, began + tick / 5 - time.monotonic()))
        batch = list(itertools.islice(numbers, shards * SHARD_RATE // 5))
        records = [{"PartitionKey": str(n), "Data": str(n)} for n in batch]
        results = kinesis.put_records(StreamName=stream, Records=records)["Records"]
        accepted |= {n: time.monotonic() for n, r in zip(batch, results) if "ShardId" in r}
        errors += [r["ErrorCode"] for r in results if "ErrorCode" in r]
    return accepted, errors


def a_file():
    sluice("stream", "create", "file", "--mode", "on-demand")
    lines = "".join(f"{n:069}\n" for n in range(100000))
    sluice("put", "file", "--key-regex", "^([0-9]+)", text=lines)
    time.sleep(20)  # twice the time after which a load changes the shards
    equal("a file of 7 MB adds no shard", len(list_shards("file")), 4)
    equal("and is stored", len(sluice("get", "file").splitlines()), 100000)


def shard_counts():
    for old, new, generations in (12, 13, 2), (13, 12, 2), (12, 24, 1), (10, 5, 1):
        stream = f"from-{old}-to-{new}"
        create(stream, old)
        kinesis.update_shard_count(
            StreamName=stream, TargetShardCount=new, ScalingType="UNIFORM_SCALING"
        )
        check(f"{stream} ends", until(60, lambda s=stream, n=new: len(open_shards(s)) == n))
        active(stream, OpenShardCount=new)
        widest = max(high - low for low, high in map(range_of, list_shards(stream)))
        equal(f"{stream}: generations", count_generations(stream), generations)
        check(f"{stream}: no shard is wider", widest * min(old, new) < 1.001 * 2**128, widest)
        kinesis.delete_stream(StreamName=stream)


def spike(stream):
    sluice("stream", "create", stream, "--mode", "on-demand")
    put_steadily(stream, 4, 5)
    accepted, errors = put_steadily(stream, 40, 100)
    equal(f"{stream}: refusals", errors, [])
    equal(f"{stream}: generations in 100 s", count_generations(stream), 2)
    stored = {int(line.split()[-1]) for line in sluice("get", stream).splitlines()}
    check(f"{stream}: all records are stored", stored >= set(accepted))


def a_tenfold_spike():
    lower_limit()
    spike("spike")


def less_warm_throughput():
    explain = ("stream", "explain", "spike")
    check("the spike has raised the capacity", "requires 4 open" not in sluice(*explain))
    time.sleep(10)  # an overload is reported for some seconds after its end
    kinesis.update_stream_warm_throughput(StreamName="spike", WarmThroughputMiBps=4)
    check("warm throughput releases it", until(10, lambda: "requires 4 open" in sluice(*explain)))


def advice_for_streams_that_cannot_grow():
    sluice("cluster", "config", "set", "saved-capacity-s", "0")
    sluice("stream", "create", "held", "--mode", "on-demand", "--max-shards", "4")
    check("the maximum throttles", put_steadily("held", 12, 15)[1])
    check("explain advises", "--max-shards'." in sluice("stream", "explain", "held"))
    logs = "".join(log.read_text() for log in Path(ENV["COMPAT_DIR"]).glob("node-*/log"))
    equal("so does the log, once", logs.count("throttled, and cannot grow"), 1)
    quota = ("quota", "set", "--account", "000000000000", "--shards")
    sluice(*quota, "1")
    sluice("stream", "update", "held", "--max-shards", "0")
    put_steadily("held", 12, 3)
    check("explain names the quota", "quota set --shards" in sluice("stream", "explain", "held"))
    equal("which merges nothing", len(list_shards("held")), 4)
    sluice(*quota, "1000")
    put_steadily("held", 12, 3)
    check("the advice helps", until(10, lambda: len(open_shards("held")) > 4))
    sluice("cluster", "config", "unset", "saved-capacity-s")


def a_tenfold_spike_without_a_node():
    node("kill")
    spike("degraded")
    node("start")


if __name__ == "__main__":
    run(
        "spikes",
        a_file,
        shard_counts,
        a_tenfold_spike,
        less_warm_throughput,
        advice_for_streams_that_cannot_grow,
        a_tenfold_spike_without_a_node,
    )
