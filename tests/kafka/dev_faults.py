"""Tests `sluice dev --faults`. The arguments are the manual's guide, and names of tests."""

import os
import pty
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

import boto3
import confluent_kafka
import sluice
from checks import check, equal, finish, until, wait_for
from sluice import testing
from sluice.testing import DevCluster, DevClusterError

PAGE = Path(sys.argv[1]).read_text()


def blocks(language):
    return re.findall(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)


def run(command, stdin=""):
    done = subprocess.run(["sh", "-c", command], capture_output=True, text=True, input=stdin)
    return done.returncode, done.stdout + done.stderr


def raises(kind, function):
    try:
        function()
    except kind:
        return True
    return False


@contextmanager
def manual_cluster(*streams):
    with DevCluster(streams=streams, faults="manual") as cluster, cluster.patch_environment():
        yield cluster, boto3.client("kinesis", **cluster.boto3_options)


def stored(stream):
    with sluice.Client() as client:
        return [record.data.decode() for record in client.read(stream)]


def affected(cluster, fault):
    found = re.search(rf"{fault}: injected: \d+, [a-z ]+: (\d+)", cluster.read_timeline())
    return int(found[1]) if found else 0


def open_writers(cluster, kinesis, stream):
    """Returns a function for each protocol, which returns once its value is acknowledged."""
    kafka = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap_servers})

    def write_kinesis(value):
        kinesis.put_record(StreamName=stream, PartitionKey="k", Data=value)

    def write_kafka(value):
        errors = []
        kafka.produce(stream, value, on_delivery=lambda error, _: errors.append(error))
        kafka.flush()
        assert errors == [None], errors

    def write_native(value):
        status, output = run(f"sluice put {stream} --key k", value)
        assert status == 0, output

    return {"kinesis": write_kinesis, "kafka": write_kafka, "native": write_native}


def test_writes():
    with manual_cluster("s", "half") as (cluster, kinesis):
        for name, write in open_writers(cluster, kinesis, "s").items():
            cluster.fault("lost-response")
            write(name)
            equal(f"copies from {name}", stored("s").count(name), 1 if name == "native" else 2)
            cluster.fault("throttle")
            start = time.monotonic()
            write(f"late-{name}")
            check(f"{name} is throttled", time.monotonic() - start > 0.29)
            equal(f"and {name} stores one copy", stored("s").count(f"late-{name}"), 1)
        cluster.fault("throttle")
        records = [{"PartitionKey": "k", "Data": data} for data in "abcd"]
        response = kinesis.put_records(StreamName="half", Records=records)
        errors = [record.get("ErrorCode") for record in response["Records"]]
        equal("PutRecords", errors, ["ProvisionedThroughputExceededException"] * 2 + [None] * 2)
        equal("only the acknowledged half is stored", stored("half"), ["c", "d"])
    equal("lost responses", affected(cluster, "lost-response"), 3)
    equal("in the timeline", cluster.read_timeline().count("a client met lost-response"), 3)


def test_jobs_are_spared():
    with manual_cluster("s", "copy") as (cluster, _):
        run("sluice put s", "{}")
        cluster.fault("lost-response")
        cluster.fault("throttle")
        sql = "INSERT INTO copy SELECT 1 AS one FROM s"
        status, output = run(f"sluice query create q '{sql}' --start oldest")
        check("the query writes", status == 0 and until(30, lambda: stored("copy"), 0.5), output)
    equal(
        "it meets no fault", [affected(cluster, f) for f in ("lost-response", "throttle")], [0, 0]
    )


def test_reads():
    with manual_cluster("s") as (cluster, kinesis):
        shard = kinesis.put_record(StreamName="s", PartitionKey="k", Data="a")["ShardId"]

        def position():
            response = kinesis.get_shard_iterator(
                StreamName="s", ShardId=shard, ShardIteratorType="TRIM_HORIZON"
            )
            return {"ShardIterator": response["ShardIterator"]}

        old = position()
        cluster.fault("expired-iterator")
        expired = kinesis.exceptions.ExpiredIteratorException
        check("an iterator expires", raises(expired, lambda: kinesis.get_records(**old)))
        cluster.fault("throttle")
        page = kinesis.get_records(**position())
        equal("a new one works", [record["Data"] for record in page["Records"]], [b"a"])
        check("after throttling", page["ResponseMetadata"]["RetryAttempts"] > 0)

        arn = kinesis.describe_stream(StreamName="s")["StreamDescription"]["StreamARN"]
        consumer = kinesis.register_stream_consumer(StreamARN=arn, ConsumerName="aws")["Consumer"]
        run("sluice consumer register s native")
        events = kinesis.subscribe_to_shard(
            ConsumerARN=consumer["ConsumerARN"], ShardId=shard, StartingPosition={"Type": "LATEST"}
        )["EventStream"]
        command = ["sluice", "tail", "s", "--consumer=native", "--start=oldest", "--limit=2"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as tail:
            equal("the native subscriber reads", tail.stdout.readline(), b"a\n")
            cluster.fault("dropped-subscription")
            kinesis.put_record(StreamName="s", PartitionKey="k", Data="b")
            check("events end", not any(e["SubscribeToShardEvent"]["Records"] for e in events))
            equal("the native subscriber resumes", tail.stdout.read(), b"b\n")

        check("one shard cannot merge", raises(DevClusterError, lambda: cluster.fault("merge")))
        check("a missing stream", raises(DevClusterError, lambda: cluster.fault("leader", "-x")))
        for fault, total in ("split", 3), ("merge", 4):
            cluster.fault(fault, "s")
            kinesis.put_record(StreamName="s", PartitionKey="k", Data=fault)
            equal(f"shards: {fault}", len(kinesis.list_shards(StreamName="s")["Shards"]), total)
        equal("all records remain", stored("s"), ["a", "b", "split", "merge"])

        kinesis.create_stream(StreamName="auto", StreamModeDetails={"StreamMode": "ON_DEMAND"})
        for fault in "split", "merge":
            check(f"on demand: {fault}", cluster.fault(fault, "auto").startswith(fault))
        check("users still cannot split it", "is on demand" in run("sluice shard split auto 3")[1])
    equal("dropped subscriptions", affected(cluster, "dropped-subscription"), 2)


def check_rebalance(cluster, protocol):
    servers = {"bootstrap.servers": cluster.bootstrap_servers}
    group = {"group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest"}
    consumer = confluent_kafka.Consumer(servers | group)
    events, values = [], set()
    consumer.subscribe(
        [protocol],
        on_assign=lambda *_: events.append("assign"),
        on_revoke=lambda *_: events.append("revoke"),
    )

    def poll():
        values.update(message.value() for message in consumer.consume(10, 0.1))
        return values

    run(f"sluice put {protocol}", "a")
    wait_for("the first record", 20, lambda: b"a" in poll())
    events.clear()
    cluster.fault("rebalance")
    until(20, lambda: poll() and "assign" in events)
    equal(f"a {protocol} group rebalances", events, ["revoke", "assign"])
    run(f"sluice put {protocol}", "b")
    check("and continues", until(20, lambda: b"b" in poll()))
    consumer.close()


def test_rebalance():
    with manual_cluster("classic", "consumer") as (cluster, _):
        check_rebalance(cluster, "classic")
        check_rebalance(cluster, "consumer")


def refuses_connections(endpoint):
    return run(f"timeout 1 sluice --endpoint {endpoint} stream list")[0] != 0


def test_outages():
    acknowledged, stop = [], threading.Event()

    def keep_writing(name, write):
        while not stop.wait(0.2):
            value = f"{name}-{len(acknowledged)}"
            write(value)
            acknowledged.append(value)

    with manual_cluster("s") as (cluster, kinesis), ThreadPoolExecutor() as pool:
        writers = [
            pool.submit(keep_writing, *w) for w in open_writers(cluster, kinesis, "s").items()
        ]
        try:
            for fault in "leader", "pause":
                node = int(re.search(r"node (\d)", cluster.fault(fault))[1])
                check(f"{fault}: down", refuses_connections(cluster.endpoints.split(",")[node - 1]))
            cluster.fault("restart")
            cluster.fault("recover")
        finally:
            stop.set()
        equal("the writers' errors", [writer.exception() for writer in writers], [None] * 3)
        equal("lost records", set(acknowledged) - set(stored("s")), set())
    equal("recoveries", cluster.read_timeline().count("is ready again"), 5)
    for fault in "leader", "pause", "restart":
        check(f"writes meet {fault}", affected(cluster, fault), cluster.read_timeline())


def count_partitions(producer, topic):
    return len(producer.list_topics(topic).topics[topic].partitions)


def test_schedule():
    with DevCluster(faults="all", seed=7) as cluster, cluster.patch_environment():
        servers = {"bootstrap.servers": cluster.bootstrap_servers}
        producer = confluent_kafka.Producer(servers | {"enable.idempotence": True})
        sent, errors = [], set()

        def finishes_round():
            sent.append(str(len(sent)))
            producer.produce("t", sent[-1], partition=0, on_delivery=lambda e, _: errors.add(e))
            producer.poll(0)
            return len(re.findall(r" s  (?!recovery|hit)", cluster.read_timeline())) > 5 + 3 + 10

        check("a round of all faults ends", until(60, finishes_round), cluster.read_timeline())
        producer.flush()
        equal("an idempotent producer's errors", errors, {None})
        equal("its records", stored("t"), sent)
        equal("its topic gains no partition", count_partitions(producer, "t"), 1)
    check("stalled writes count", affected(cluster, "pause"), cluster.read_timeline())
    check("the timeline has advice", "use --faults all,split" in cluster.read_timeline())


def test_split_of_topic():
    with DevCluster(faults="all,split", seed=7) as cluster:
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap_servers})
        producer.produce("t", "a", key="k")
        check("a named split adds one", until(30, lambda: count_partitions(producer, "t") > 1))


def test_slow_retry():
    with DevCluster(streams=["s"], faults="throttle") as cluster:
        kinesis = boto3.client("kinesis", **cluster.boto3_options)
        request = {"StreamName": "s", "Records": [{"PartitionKey": "k", "Data": "a"}]}
        equal("the first write fails", kinesis.put_records(**request)["FailedRecordCount"], 1)
        before = cluster.read_timeline().count("throttle:")
        wait_for("the next fault", 10, lambda: cluster.read_timeline().count("throttle:") > before)
        equal("its retry is spared", kinesis.put_records(**request)["FailedRecordCount"], 0)


def test_seed():
    def order(seed):
        faults = "split,merge,throttle,lost-response"
        with DevCluster(streams=["s"], faults=faults, seed=seed) as cluster:
            wait_for("a round", 20, lambda: cluster.read_timeline().count(" s  ") >= 6)
        return re.findall(r" s  ([a-z-]+):", cluster.read_timeline())[2:6]

    with ThreadPoolExecutor() as pool:
        first, again, other = pool.map(order, (7, 7, 8))
    check("only the same seed repeats the order", first == again != other, (first, again, other))
    equal("a round has every fault", len(set(first)), 4)


def test_pace():
    with DevCluster(streams=["s"], faults="split,merge,throttle", seed=1) as cluster:
        kinesis = boto3.client("kinesis", **cluster.boto3_options)
        kinesis.put_record(StreamName="s", PartitionKey="k", Data="a")
        wait_for("five rounds", 50, lambda: cluster.read_timeline().count("throttle: ") > 5)
        equal("one split and one merge", len(kinesis.list_shards(StreamName="s")["Shards"]), 4)


def test_first_round():
    """The opening has one outage. The other two precede any repetition."""
    faults = "leader,pause,restart,throttle,lost-response,split"
    with DevCluster(streams=["s"], faults=faults, seed=3) as cluster, cluster.patch_environment():
        run("sluice put s", "a")

        def injected():
            return re.findall(r" s  (?!recovery|hit)([a-z-]+):", cluster.read_timeline())

        wait_for("six faults", 30, lambda: len(injected()) >= 6)
        equal("each comes once", sorted(injected()[:6]), sorted(faults.split(",")))
    check(
        "so none is missed", "not reached" not in cluster.read_timeline(), cluster.read_timeline()
    )


def test_end():
    with DevCluster(streams=["s"], faults="all", seed=1) as cluster, cluster.patch_environment():
        result = cluster.fault("end")
        check(
            "end names the missed faults", "not reached: leader, pause, restart" in result, result
        )
        kinesis = boto3.client("kinesis", **cluster.boto3_options)
        written = kinesis.put_record(StreamName="s", PartitionKey="k", Data="a")
        position = {"StreamName": "s", "ShardId": written["ShardId"]}
        iterator = kinesis.get_shard_iterator(**position, ShardIteratorType="TRIM_HORIZON")
        page = kinesis.get_records(ShardIterator=iterator["ShardIterator"])
        retries = [response["ResponseMetadata"]["RetryAttempts"] for response in (written, page)]
        equal("no pending fault remains", (retries, len(page["Records"])), ([0, 0], 1))
        check("the schedule has ended", not until(2, lambda: "end: " not in last_event(cluster)))

        cluster.fault("dropped-subscription")
        arn = kinesis.describe_stream(StreamName="s")["StreamDescription"]["StreamARN"]
        consumer = kinesis.register_stream_consumer(StreamARN=arn, ConsumerName="c")["Consumer"]
        events = kinesis.subscribe_to_shard(
            ConsumerARN=consumer["ConsumerARN"],
            ShardId=written["ShardId"],
            StartingPosition={"Type": "LATEST"},
        )["EventStream"]
        cluster.fault("end")
        kinesis.put_record(StreamName="s", PartitionKey="k", Data="b")
        check(
            "end drops no subscription", any(e["SubscribeToShardEvent"]["Records"] for e in events)
        )

        check("a request still injects a fault", cluster.fault("leader").startswith("killed"))
        equal("end from a shell", run("sluice dev fault end")[0], 0)
        check("awaits the recovery", "is ready again" in cluster.read_timeline())
    check("the summary warns", "were not reached: pause, restart" in cluster.read_timeline())


def last_event(cluster):
    return cluster.read_timeline().splitlines()[-1]


def check_failover(cluster, kinesis):
    equal("the URL", cluster.kinesis_url[:6], "https:")
    for fault in "leader", "split", "restart", "end":
        cluster.fault(fault)
        kinesis.put_record(StreamName="s", PartitionKey="k", Data=fault)
    equal("the records", set(stored("s")), {"leader", "split", "restart", "end"})


def test_tls():
    with DevCluster(streams=["s"], faults="manual", settings={"tls": True}) as cluster:
        with cluster.patch_environment():
            check_failover(cluster, boto3.client("kinesis", **cluster.boto3_options))
            check("the worker connects", "42" in run("sluice sql 'SELECT 41 + 1'")[1])
            check("a key is needed", run("AWS_SECRET_ACCESS_KEY=wrong sluice stream list")[0] != 0)

    command = "sluice dev --dir 'with tls' --stream s --set tls=on"
    script = """-- sh -c 'sluice put s >&2 && sluice get s && cat "$AWS_CA_BUNDLE"' 2>/dev/null"""
    status, first = run(f"{command} --faults leader {script}", "a")
    again = run(f"{command} --faults manual --bind ::1 {script}", "b")
    equal("a directory keeps its CA and data", (status, again), (0, (0, "a\nb" + first[1:])))
    equal("a single node", run(f"{command} --set node-id=7 {script}", "a"), (0, first))


def test_own_certificate():
    run("sluice cert authority own && sluice cert node own 1 localhost")
    files = {"tls-cert": "own/node-1.pem", "tls-key": "own/node-1.key"}
    options = " ".join(f"--set {name}={file}" for name, file in files.items())
    status, output = run(f"sluice dev --faults all {options} --set tls-ca=own/ca.pem -- true")
    check("nodes cannot share one", status == 2 and "kinesis-tls-cert" in output, output)
    settings = {f"kinesis-{name}": file for name, file in files.items()}
    with DevCluster(streams=["s"], faults="manual", settings=settings) as cluster:
        with cluster.patch_environment():
            kinesis = boto3.client("kinesis", **cluster.boto3_options, verify="own/ca.pem")
            check_failover(cluster, kinesis)


def test_sdk_attempts():
    def put(attempt):
        return run(
            "curl -sS --http2-prior-knowledge $AWS_ENDPOINT_URL "
            "--aws-sigv4 aws:amz:us-east-1:kinesis --user test:test "
            "-H content-type:application/x-amz-json-1.1 -H x-amz-target:Kinesis_20131202.PutRecord "
            f"-H 'amz-sdk-request: attempt={attempt}; max=3' "
            """-d '{"StreamName": "s", "PartitionKey": "k", "Data": "YQ=="}'"""
        )

    cluster = DevCluster(streams=["s"], faults="throttle,lost-response")
    with cluster, cluster.patch_environment():
        check("the first attempt is throttled", "ThroughputExceeded" in put(1)[1])
        check("the second one meets no further fault", "SequenceNumber" in put(2)[1])
    with manual_cluster("s") as (cluster, _):
        cluster.fault("lost-response")
        status, output = put(1)  # Node's SDK does not retry after the reset of a stream
        check("an HTTP/2 connection breaks", status != 0 and "INTERNAL_ERROR" not in output, output)
        equal("after the write", stored("s"), ["a"])


def test_targets():
    with DevCluster(faults="merge") as cluster, cluster.patch_environment():
        check("an empty cluster is spared", not until(6, lambda: " s  " in cluster.read_timeline()))
        run("sluice stream create one && sluice stream create two --shards 2; sluice put one", "a")
        check("a merge finds shards", until(10, lambda: "of 'two'" in cluster.read_timeline()))
    with manual_cluster() as (cluster, _):
        check("a missing stream is named", "'s' does not" in run("sluice dev fault split s")[1])
        run("sluice stream create s --mode on-demand && sluice stream update s --max-shards 4")
        check("the maximum holds", "its maximum" in run("sluice dev fault split s")[1])
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap_servers})
        producer.produce("s", "a", key="k")
        producer.flush()
        wait_for("the pause", 10, lambda: "paused" in run("sluice stream explain s")[1])
        for fault in "split", "merge":
            check(f"no {fault} moves keys", "not scale" in run(f"sluice dev fault {fault} s")[1])


def test_no_recovery():
    script = "sluice node drain 3; until sluice node remove 3; do sleep 1; done; "
    script += "sluice dev fault restart; sluice dev fault recover"
    status, output = run(f"timeout 100 sluice dev --faults manual -- sh -c '{script}'")
    check("a removed node ends the run", status == 1 and "3 did not recover" in output, output)


def test_directory():
    command = "sluice dev --dir kept --stream s --faults leader -- sluice"
    equal("the first run", run(f"{command} put s", "espresso")[0], 0)
    status, output = run(f"{command} get s")
    check("the second run has its data", status == 0 and "espresso" in output, output)


def test_environment():
    foreign = dict.fromkeys(testing._FOREIGN_VARIABLES, "foreign")
    command = ["sluice", "dev", "--", "env"]
    output = subprocess.check_output(command, env=os.environ | foreign, text=True)
    check("foreign variables are removed", "=foreign" not in output)
    with DevCluster() as cluster:
        expected = "\n".join(f"{name}={value}" for name, value in cluster.environment.items())
    expected, actual = (
        {*re.sub(r":\d+|sluice-dev\.\w+", "", text).split("\n")} for text in (expected, output)
    )
    equal("variables that only the fixture sets", expected - actual, set())
    with mock.patch.dict(os.environ, KAFKA_BOOTSTRAP_SERVERS="own:1"), DevCluster() as cluster:
        equal("the fixture keeps a broker", cluster.environment["KAFKA_BOOTSTRAP_SERVERS"], "own:1")


def test_terminal():
    script = "trap 'sleep 1; sluice stream list && exit 9' INT; read a; echo got $a; sleep 600"
    terminal, other = pty.openpty()
    command = ["setsid", "--ctty", "sluice", "dev", "--", "sh", "-c", script]
    with subprocess.Popen(command, stdin=other, stdout=subprocess.PIPE) as dev:
        os.write(terminal, b"tea\n")
        equal("the command reads the terminal", dev.stdout.readline(), b"got tea\n")
        time.sleep(1)
        os.write(terminal, b"\x03")
        equal("it handles Ctrl-C, and still has its cluster", dev.wait(), 9)
    script = "sluice dev -- sh -c 'echo started; exec sleep 600'; echo continued"
    command = ["setsid", "--ctty", "bash", "-c", script]
    with subprocess.Popen(command, stdin=other, stdout=subprocess.PIPE) as shell:
        equal("a script starts the command", shell.stdout.readline(), b"started\n")
        os.write(terminal, b"\x03")
        equal("Ctrl-C also ends the script", shell.stdout.read(), b"")


def test_guide():
    shared, *programs, _ = blocks("python")
    Path("shop.py").write_text(shared)
    equal("programs", len(programs), 3)
    for source, command, diff in zip(programs, blocks("bash"), blocks("diff"), strict=True):
        file = Path(command.split()[-1])
        file.write_text(source)
        status, output = run(re.sub(r"--faults \S+", "", command))
        check(f"{file} passes without faults", status == 0, output)
        status, output = run(command)
        check(f"{file} fails with them", status == 1 and "AssertionError: orders" in output, output)
        lines = diff.splitlines(keepends=True)
        old, new = ("".join(line[1:] for line in lines if line[0] != omit) for omit in "+-")
        file.write_text(source.replace(old, new))
        status, output = run(command)
        check(f"{file} passes once it is corrected", status == 0, output)
    status, output = run(blocks("sh")[0])
    check("the example ends the faults", status == 0 and "end: the faults" in output, output)


INHERITED = """
@pytest.mark.parametrize("failed", [1, pytest.param(0, marks=pytest.mark.sluice(faults=[]))])
@pytest.mark.sluice(streams=["s"])
def test_inherited(sluice_dev, failed):
    kinesis = boto3.client("kinesis", **sluice_dev.boto3_options)
    response = kinesis.put_records(StreamName="s", Records=[{"PartitionKey": "k", "Data": "a"}] * 2)
    assert response["FailedRecordCount"] == failed
"""


def test_pytest():
    Path("test_example.py").write_text(blocks("python")[-1] + INHERITED)
    status, output = run("sluice dev --faults split,throttle --seed 7 -- python3 -m pytest -q")
    check("the tests pass", status == 0 and "3 passed" in output, output)
    check("pytest prints their timelines", "split shard 0 of 's'" in output, output)


FAILING = """
import pytest

@pytest.mark.sluice(streams=["s"], faults="manual")
def test_fails(sluice_dev):
    sluice_dev.fault("split")
    assert False
"""


def test_failure_report():
    Path("failing.py").write_text(FAILING)
    output = run("python3 -m pytest -q failing.py")[1]
    timeline, logs = output.find("split shard 0"), output.find("node-1.log:")
    check("a failure shows its timeline before the logs", 0 < timeline < logs, output)


for test in sys.argv[2:] or [name for name in globals() if name.startswith("test_")]:
    globals()[test]()
finish("dev_faults")
