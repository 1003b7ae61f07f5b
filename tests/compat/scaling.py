"""Tests on-demand streams step by step.

Covers DescribeStreamSummary and ListShards in boto3 and the AWS CLI while shards split and merge
under load, warm throughput, both capacity modes, and a hot key.

Needs a cluster with limits and time-scale 100000. Load runs in the background. Rejected records are
retried, and none may fail.
"""

import collections
import datetime
import json
import os
import subprocess
import threading
import time

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from checks import TIMEOUT_FACTOR, check, equal, until
from fixture import arn, open_shards, range_of, tile
from harness import matches, run
from wire import endpoints, region

FOUR = ["shardId-%012d" % n for n in range(4)]
config = Config(retries={"total_max_attempts": 5, "mode": "standard"})
clients = [
    boto3.client("kinesis", endpoint_url=e, region_name=region, config=config) for e in endpoints
]
k = clients[0]


class Load(threading.Thread):
    """Puts records at a fixed rate, in 10 batches per second, until it is stopped.

    Throttled records are retried, or dropped if `again` is False.
    """

    def __init__(self, stream, rate, size=20, key=None, again=True):
        super().__init__(daemon=True)
        self.stream, self.count, self.data, self.key, self.again = (
            stream,
            rate // 10,
            b"x" * size,
            key,
            again,
        )
        self.client, self.stopped, self.acknowledged, self.throttled, self.failed = (
            clients[1],
            False,
            collections.Counter(),
            collections.Counter(),
            None,
        )
        self.start()

    def put(self, records):
        for _ in range(200):
            answer = self.client.put_records(StreamName=self.stream, Records=records)["Records"]
            self.acknowledged.update(r["ShardId"] for r in answer if "ShardId" in r)
            refused = [record for record, r in zip(records, answer) if "ShardId" not in r]
            # "Rate exceeded for shard S in"
            self.throttled.update(
                r["ErrorMessage"].split()[4] for r in answer if "ShardId" not in r
            )
            if not refused or not self.again:
                return
            records = refused
            time.sleep(0.1)
        raise RuntimeError("%d records are refused for 20 s" % len(records))

    def run(self):
        number, due = 0, time.monotonic()
        try:
            while not self.stopped:
                self.put(
                    [
                        {"Data": self.data, "PartitionKey": self.key or "key-%d" % (number + n)}
                        for n in range(self.count)
                    ]
                )
                number += self.count
                due = max(due + 0.1, time.monotonic() - 1)
                time.sleep(max(0, due - time.monotonic()))
        except Exception as e:  # noqa: BLE001 (any exception counts as a failed put)
            self.failed = repr(e)

    def end(self):
        self.stopped = True
        self.join(60)
        equal("no put to %s failed" % self.stream, self.failed, None)


class Feed(threading.Thread):
    """Generates load with `sluice put`, which needs less CPU: 2.5 MiB/s over 900 keys."""

    def __init__(self, stream):
        super().__init__(daemon=True)
        self.stream, self.stopped = stream, False
        self.command = subprocess.Popen(
            [os.environ["SLUICE"], "put", stream, "--key-regex", "^([^ ]+) "],
            stdin=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.start()

    def run(self):
        due = time.monotonic()
        for number in range(10**9):
            if self.stopped:
                return
            self.command.stdin.write(
                "".join("key-%d %s\n" % ((number * 9 + n) % 900, "x" * 29000) for n in range(9))
            )
            self.command.stdin.flush()
            due = max(due + 0.1, time.monotonic() - 1)
            time.sleep(max(0, due - time.monotonic()))

    def end(self):
        self.stopped = True
        self.join()
        said = self.command.communicate(timeout=300)[1]
        equal("every line was put to %s" % self.stream, self.command.returncode, 0)
        self.acknowledged = collections.Counter(
            lines=int(said.split(" lines acknowledged")[0].split("\n")[-1])
        )


def sluice(*words):
    return subprocess.run(
        [os.environ["SLUICE"], *words], check=True, capture_output=True, text=True
    ).stdout


def cli(operation, **input):
    """Returns the response of the AWS CLI, which uses a different node than boto3."""
    command = [
        "/usr/bin/aws",
        "--endpoint-url",
        endpoints[2],
        "--output",
        "json",
        "kinesis",
        operation,
        "--cli-input-json",
        json.dumps(input),
    ]
    done = subprocess.run(command, capture_output=True, text=True)
    return json.loads(done.stdout) if done.returncode == 0 else done.stderr.strip()


def summary(stream):
    return k.describe_stream_summary(StreamName=stream)["StreamDescriptionSummary"]


def shards(stream, **filter):
    return k.list_shards(StreamName=stream, **({"ShardFilter": filter} if filter else {}))["Shards"]


def ids(found):
    return [s["ShardId"] for s in found]


def told(what, stream, **wanted):
    """Checks boto3's description of a stream that is not scaling."""
    seen = summary(stream)
    equal("%s: boto3" % what, {m: seen.get(m) for m in wanted}, wanted)


def both(what, stream, **wanted):
    """Checks the description in both boto3 and the AWS CLI, which is slower."""
    told(what, stream, **wanted)

    def same():
        seen = cli("describe-stream-summary", StreamName=stream)["StreamDescriptionSummary"]
        return {m: seen.get(m) for m in wanted} == wanted

    check("%s: the AWS CLI" % what, until(5, same), wanted)


def create(stream):
    k.create_stream(StreamName=stream, StreamModeDetails={"StreamMode": "ON_DEMAND"})
    k.get_waiter("stream_exists").wait(
        StreamName=stream, WaiterConfig={"Delay": 1, "MaxAttempts": 20}
    )
    sluice("stream", "update", stream, "--retention", "forever")  # a year lasts only 5 minutes


def lineage(stream):
    """Each closed shard has an end. Each child starts after its parents and covers their keys."""
    known = {s["ShardId"]: s for s in shards(stream)}
    wrong = []
    for s in known.values():
        parents = [known[s[m]] for m in ("ParentShardId", "AdjacentParentShardId") if m in s]
        low, high = range_of(s)
        for p in parents:
            end = p["SequenceNumberRange"].get("EndingSequenceNumber")
            if (
                end is None
                or int(s["SequenceNumberRange"]["StartingSequenceNumber"]) <= int(end)
                or range_of(p)[1] < low
                or range_of(p)[0] > high
            ):
                wrong.append((s, p))
    check("%s: children follow their parents" % stream, not wrong, wrong[:1])
    check("%s: the open shards have each key once" % stream, tile(open_shards(stream)))
    return known


loads = {}


def new():
    for stream in ("grown", "hot", "modes"):
        create(stream)
    told(
        "a new stream",
        "grown",
        StreamStatus="ACTIVE",
        OpenShardCount=4,
        ConsumerCount=0,
        StreamModeDetails={"StreamMode": "ON_DEMAND"},
        WarmThroughput=None,
    )
    loads["grown"] = Feed("grown")


def grows():
    """A load above 2 MiB/s needs more than four shards, because capacity is twice the load."""
    before = datetime.datetime.now(datetime.timezone.utc)
    states, deadline = set(), time.monotonic() + 120 * TIMEOUT_FACTOR
    while time.monotonic() < deadline:
        seen = summary("grown")
        states.add(seen["StreamStatus"])
        now_open = shards("grown", Type="AT_LATEST")
        check("AT_LATEST has each key once while shards are split", tile(now_open), now_open)
        if seen["OpenShardCount"] >= 6:
            break
        time.sleep(0.2)
    loads["grown"].end()
    equal("the stream stays ACTIVE", states, {"ACTIVE"})
    both("a grown stream", "grown", StreamStatus="ACTIVE", OpenShardCount=6)
    equal(
        "its shards in the AWS CLI",
        cli("list-shards", StreamName="grown")["Shards"],
        shards("grown"),
    )
    known = lineage("grown")
    children = [s for s in known if s not in FOUR]
    # a day passes quickly here, so some may already be merged again
    of_splits = [s for s in children if "AdjacentParentShardId" not in known[s]]
    equal(
        "a split has two children",
        len(of_splits),
        2 * len({known[s]["ParentShardId"] for s in of_splits}),
    )
    equal("AT_TRIM_HORIZON", ids(shards("grown", Type="AT_TRIM_HORIZON")), FOUR)
    equal("FROM_TRIM_HORIZON", ids(shards("grown", Type="FROM_TRIM_HORIZON")), sorted(known))
    equal(
        "AT_TIMESTAMP before the splits",
        ids(shards("grown", Type="AT_TIMESTAMP", Timestamp=before)),
        FOUR,
    )
    equal(
        "FROM_TIMESTAMP before the splits",
        ids(shards("grown", Type="FROM_TIMESTAMP", Timestamp=before)),
        sorted(known),
    )
    now = datetime.datetime.now(datetime.timezone.utc)
    now_open = ids(open_shards("grown"))
    equal("AT_TIMESTAMP now", ids(shards("grown", Type="AT_TIMESTAMP", Timestamp=now)), now_open)
    equal(
        "FROM_TIMESTAMP now", ids(shards("grown", Type="FROM_TIMESTAMP", Timestamp=now)), now_open
    )
    equal("AFTER_SHARD_ID", ids(shards("grown", Type="AFTER_SHARD_ID", ShardId=FOUR[3])), children)


def hot_key():
    """One key has three times a shard's capacity.

    The key is reported and soon gets its own shard, which is the only one that throttles.
    """
    loads["hot"] = Load("hot", 100, size=30000, key="noisy", again=False)  # 3 MB/s
    loads["others"] = Load("hot", 200)

    def named():
        heat = json.loads(sluice("-o", "json", "shard", "heat", "hot"))
        return [
            s
            for s in heat
            if s["load"] > 2
            and any(key["name"] == "noisy" and key["share"] > 0.9 for key in s["hot_keys"])
        ]

    started = time.monotonic()
    found = until(120, named, pause_s=1)
    sent = loads["hot"].acknowledged.total() + loads["hot"].throttled.total()
    check(
        "sluice shard heat names the key of one shard",
        len(found) == 1,
        f"{found}; the test sent {sent / (time.monotonic() - started):.0f} of 100 records a second",
    )
    alone = until(
        120, lambda: [s["ShardId"] for s in open_shards("hot") if len(set(range_of(s))) == 1]
    )
    equal("the other keys get shards without it", len(alone), 1)
    line = f"Partition key 'noisy' accounts for 100% of the load on shard {int(alone[0][-12:])}."
    check(
        "sluice stream explain names the key and its shard",
        until(30, lambda: line in sluice("stream", "explain", "hot"), pause_s=1),
        sluice("stream", "explain", "hot"),
    )
    before, acknowledged = loads["others"].throttled.total(), loads["others"].acknowledged.total()
    check(
        "they are written",
        until(30, lambda: loads["others"].acknowledged.total() > acknowledged + 400),
        loads["others"].acknowledged,
    )
    for load in ("hot", "others"):
        loads[load].end()
    equal("and throttled no more", loads["others"].throttled.total(), before)
    check(
        "the key is throttled",
        loads["hot"].throttled.total() > loads["hot"].acknowledged.total() > 0,
        (loads["hot"].throttled, loads["hot"].acknowledged),
    )
    check(
        "its shards alone are",
        set(loads["others"].throttled) <= set(loads["hot"].throttled),
        (loads["others"].throttled, loads["hot"].throttled),
    )


def refused(what, f, **input):
    try:
        f(StreamName="modes", **input)
        check(what, False, "it was done")
    except ClientError as e:
        equal(what, e.response["Error"]["Code"], "ValidationException")
        matches(
            what,
            e.response["Error"]["Message"],
            r"^Request is invalid\. Stream modes under account \d{12} is in On-Demand mode\.$",
        )


def warm():
    """The stream is UPDATING until it has the requested capacity, and never overstates it."""
    loads["modes"] = Load("modes", 500)
    refused(
        "UpdateShardCount on demand",
        k.update_shard_count,
        TargetShardCount=8,
        ScalingType="UNIFORM_SCALING",
    )
    refused("SplitShard on demand", k.split_shard, ShardToSplit=FOUR[0], NewStartingHashKey="1000")
    refused(
        "MergeShards on demand", k.merge_shards, ShardToMerge=FOUR[0], AdjacentShardToMerge=FOUR[1]
    )
    answer = cli("update-stream-warm-throughput", StreamName="modes", WarmThroughputMiBps=12)
    equal(
        "what the AWS CLI hears",
        answer,
        {
            "StreamARN": arn("modes"),
            "StreamName": "modes",
            "WarmThroughput": {"TargetMiBps": 12, "CurrentMiBps": 4},
        },
    )
    states, deadline = [], time.monotonic() + 120 * TIMEOUT_FACTOR
    while time.monotonic() < deadline and (
        not states or states[-1][0] != "ACTIVE" or states[-1][1]["TargetMiBps"] != 12
    ):
        seen = summary("modes")
        states.append(
            (
                seen["StreamStatus"],
                seen.get("WarmThroughput", {"TargetMiBps": 0, "CurrentMiBps": 0}),
                seen["OpenShardCount"],
            )
        )
        time.sleep(0.02)
    # or it finished before the first poll
    check(
        "UPDATING on the way",
        any(status == "UPDATING" for status, _, _ in states) or states[0][2] == 12,
        states,
    )
    check(
        "it never tells more than there are shards",
        all(w["CurrentMiBps"] <= n for _, w, n in states),
        states,
    )
    check(
        "and it never goes back",
        all(a[1]["CurrentMiBps"] <= b[1]["CurrentMiBps"] for a, b in zip(states, states[1:])),
        states,
    )
    both(
        "warm",
        "modes",
        StreamStatus="ACTIVE",
        OpenShardCount=12,
        WarmThroughput={"TargetMiBps": 12, "CurrentMiBps": 12},
    )


def modes():
    """Switches the mode both ways under load. The shards stay; only who may reshard changes."""
    k.register_stream_consumer(StreamARN=arn("modes"), ConsumerName="reader")
    k.update_stream_mode(StreamARN=arn("modes"), StreamModeDetails={"StreamMode": "PROVISIONED"})
    told(
        "provisioned",
        "modes",
        StreamStatus="ACTIVE",
        OpenShardCount=12,
        ConsumerCount=1,
        StreamModeDetails={"StreamMode": "PROVISIONED"},
        WarmThroughput=None,
    )
    k.update_shard_count(StreamName="modes", TargetShardCount=6, ScalingType="UNIFORM_SCALING")
    check(
        "its shards are the caller's",
        until(
            30,
            lambda: (lambda s: s["StreamStatus"] == "ACTIVE" and s["OpenShardCount"] == 6)(
                summary("modes")
            ),
        ),
        summary("modes"),
    )
    k.update_stream_mode(
        StreamARN=arn("modes"), StreamModeDetails={"StreamMode": "ON_DEMAND"}, WarmThroughputMiBps=6
    )
    told(
        "on demand again",
        "modes",
        StreamStatus="ACTIVE",
        OpenShardCount=6,
        ConsumerCount=1,
        StreamModeDetails={"StreamMode": "ON_DEMAND"},
        WarmThroughput={"TargetMiBps": 6, "CurrentMiBps": 6},
    )
    lineage("modes")
    loads["modes"].end()


def shrinks():
    """30 days after the load the stream has four shards again, and no record is lost."""
    check(
        "four open shards again",
        until(90, lambda: summary("grown")["OpenShardCount"] == 4),
        summary("grown"),
    )
    both(
        "a stream at rest",
        "grown",
        StreamStatus="ACTIVE",
        OpenShardCount=4,
        StreamModeDetails={"StreamMode": "ON_DEMAND"},
    )
    known = lineage("grown")
    check(
        "merged shards name both parents",
        any("AdjacentParentShardId" in s for s in known.values()),
        known,
    )
    for stream in ("grown", "modes"):
        found = len(sluice("get", stream).splitlines())
        written = loads[stream].acknowledged.total()
        equal("every record put to %s is there once" % stream, found, written)


if __name__ == "__main__":
    run("scaling", new, grows, hot_key, warm, modes, shrinks)
