"""Runs two lifion-kinesis workers, on different nodes, through a split and the loss of a node."""

import atexit
import json
import os
import subprocess
import threading
from pathlib import Path
from typing import Any

import boto3

from checks import check, equal, until
from harness import run, soon
from table_helpers import client, db
from wire import endpoints

RECORDS = 200  # in each phase
kinesis = boto3.client("kinesis", endpoint_url=endpoints[0])
table = db.Table("lifion-kinesis-state")
received: list[tuple[int, int]] = []  # the worker and the record's number


def start_worker(n: int) -> subprocess.Popen[bytes]:
    command = [os.environ["COMPAT_NODE"], Path(__file__).with_suffix(".cjs"), endpoints[n]]
    process = subprocess.Popen(command, stdout=subprocess.PIPE)
    atexit.register(process.kill)

    def collect() -> None:
        for line in process.stdout:
            received.append((n, int(line)))

    threading.Thread(target=collect, daemon=True).start()
    return process


def state() -> dict[str, Any]:
    return table.get_item(Key={"consumerGroup": "billing", "streamName": "orders"})["Item"]


def transfer(phase: int) -> set[int]:
    """Writes records and waits for them. Returns the workers that received them."""
    numbers = set(range(phase * RECORDS, (phase + 1) * RECORDS))
    records = [{"Data": json.dumps({"n": n}), "PartitionKey": str(n)} for n in sorted(numbers)]
    equal(
        "all are written",
        kinesis.put_records(StreamName="orders", Records=records)["FailedRecordCount"],
        0,
    )
    check(f"phase {phase} is received", until(30, lambda: numbers <= {n for _, n in received}))
    return {worker for worker, n in received if n in numbers}


def node(verb: str) -> None:
    subprocess.run(
        [os.environ["COMPAT_CLUSTER"], verb, "3", "--dir", os.environ["COMPAT_DIR"]], check=True
    )


def split() -> None:
    parent = "shardId-000000000000"
    kinesis.create_stream(StreamName="orders", ShardCount=1)
    first = start_worker(0)
    equal("the first worker reads the only shard", transfer(0), {0})
    start_worker(1)
    soon("both workers register", lambda: len(state()["consumers"]), 2)
    kinesis.split_shard(StreamName="orders", ShardToSplit=parent, NewStartingHashKey=str(2**127))
    soon("the parent is finished", lambda: state()["shards"][parent]["depleted"], True)
    equal("each worker reads a child", transfer(1), {0, 1})
    equal("no record is repeated", len(received), 2 * RECORDS)
    node("kill")
    equal("both continue without a node", transfer(2), {0, 1})
    node("start")
    first.kill()
    equal("the second worker takes over", transfer(3), {1})
    equal("it resumes at the checkpoint", sum(n < 2 * RECORDS for _, n in received), 2 * RECORDS)
    tags = client.list_tags_of_resource(ResourceArn=table.table_arn)["Tags"]
    equal("the table's tags", tags, [{"Key": "team", "Value": "billing"}])


run("lifion-kinesis", split)
