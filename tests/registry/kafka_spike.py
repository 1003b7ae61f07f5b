"""Runs the same programs on Apache Kafka and on Sluice, and compares what they receive.

Kinesis producers write to an on-demand stream. Kafka's topic gets each record in the partition of
its key's original shard. The limit on records is lowered so that Python can exceed it tenfold, for
longer than the stream's saved capacity lasts.
"""

import atexit
import hashlib
import itertools
import os
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import boto3
from botocore.config import Config
from checks import check, equal, failures, finish, until, until_equal, wait_for
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from wire import endpoints

ENV, TOPIC, PARTITIONS = os.environ, "text", 4  # WordCount.java reads this topic
SHARD_RATE, KEYS, BATCHES_PER_S = 10, 500, 5
BASE_S, SPIKE_S, CHECK_PERIOD_S, TIMEOUT_S = 10, 80, 5, 30
STREAMS = "Kafka Streams"
JAVA = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp"]


def start_thread(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def to_row(message):
    return (
        message.partition(),
        message.offset(),
        message.key().decode(),
        message.value().decode(),
    )


class Side:
    """The programs of one server. None of them sets a client id."""

    def __init__(self, name, servers):
        self.name, self.servers = name, servers
        self.config = {"bootstrap.servers": servers}
        self.admin = AdminClient(self.config)
        # By program, the lists whose order is defined: one for each partition, or for each word.
        self.received = {p: {} for p in ("committing", "live", "Java", STREAMS)}

    def start(self):
        self.admin.create_topics([NewTopic("counts", 1)])["counts"].result()
        start_thread(self.consume, "committing", {})
        start_thread(self.consume, "live", {"enable.auto.commit": False})
        start_thread(self.consume_with_java)
        state = f"{ENV['COMPAT_WORK']}/{self.name}-state"
        self.start_java(
            "WordCount", state, "statestore.cache.max.bytes=0"
        )  # emits every count
        start_thread(self.consume_counts)

    def start_java(self, *words):
        with open(f"{ENV['COMPAT_WORK']}/{self.name}-java.log", "a") as log:
            process = subprocess.Popen(
                [*JAVA, ENV["COMPAT_CLASSPATH"], *words],
                env=ENV | {"KAFKA_BOOTSTRAP_SERVERS": self.servers},
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        atexit.register(process.kill)
        return process.stdout

    def poll_rows(self, topic, settings):
        consumer = Consumer(self.config | settings)
        consumer.subscribe([topic])
        while True:
            message = consumer.poll()
            if not message.error():
                yield to_row(message)

    def consume(self, group, settings):
        for partition, *rest in self.poll_rows(TOPIC, settings | {"group.id": group}):
            self.received[group].setdefault(partition, []).append(rest)

    def consume_counts(self):
        settings = {"group.id": "counts", "auto.offset.reset": "earliest"}
        for _, _, word, count in self.poll_rows("counts", settings):
            self.received[STREAMS].setdefault(word, []).append(count)

    def consume_with_java(self):
        words = [
            "--bootstrap-server",
            self.servers,
            "--topic",
            TOPIC,
            "--group",
            "Java",
        ]
        for field in "partition", "offset", "key":
            words += ["--formatter-property", f"print.{field}=true"]
        for line in self.start_java(
            "org.apache.kafka.tools.consumer.ConsoleConsumer", *words
        ):
            if line.startswith("Partition:"):
                partition, offset, key, value = line.rstrip().split("\t")
                row = [int(offset.split(":")[1]), key, value]
                self.received["Java"].setdefault(
                    int(partition.split(":")[1]), []
                ).append(row)

    def copy_received(self, program):
        return {key: list(rows) for key, rows in dict(self.received[program]).items()}

    def list_partitions(self):
        return sorted(self.admin.list_topics(TOPIC, TIMEOUT_S).topics[TOPIC].partitions)

    def list_ends(self):
        """Returns the end offsets, as a lag monitor requests them."""
        request = {
            TopicPartition(TOPIC, p): OffsetSpec.latest()
            for p in self.list_partitions()
        }
        futures = self.admin.list_offsets(request)
        return {p.partition: future.result().offset for p, future in futures.items()}

    def list_commits(self, group):
        futures = self.admin.list_consumer_group_offsets(
            [ConsumerGroupTopicPartitions(group)]
        )
        partitions = futures[group].result().topic_partitions
        return {p.partition: p.offset for p in partitions if p.topic == TOPIC}

    def open_export(self):
        """Returns a consumer, and the offsets between which it will read each partition."""
        consumer = Consumer(
            self.config | {"group.id": "export", "enable.auto.commit": False}
        )
        partitions = [TopicPartition(TOPIC, p) for p in self.list_partitions()]
        return consumer, [
            consumer.get_watermark_offsets(p, TIMEOUT_S) for p in partitions
        ]


def export(consumer, ranges):
    consumer.assign(
        [TopicPartition(TOPIC, p, low) for p, (low, _) in enumerate(ranges)]
    )
    rows = []
    while len(rows) < sum(high - low for low, high in ranges):
        message = consumer.poll(TIMEOUT_S)
        assert message is not None and not message.error(), "the export has stalled"
        if message.offset() < ranges[message.partition()][1]:
            rows.append(to_row(message))
    consumer.close()
    return sorted(rows)


class Input:
    """One Kinesis producer for each node. `lock` is free while both servers have the same."""

    def __init__(self):
        once = Config(retries={"total_max_attempts": 1})  # a retry would hide a refusal
        clients = [
            boto3.client("kinesis", endpoint_url=url, config=once) for url in endpoints
        ]
        self.producers = itertools.cycle(clients)
        self.mirror = Producer(apache.config | {"enable.idempotence": True})
        self.lock = threading.Lock()
        self.count, self.refusals = 0, []

    def put(self, count):
        numbers = range(self.count, self.count + count)
        records = [
            {"PartitionKey": f"k{n % KEYS}", "Data": f"w{n % 37} {n}"} for n in numbers
        ]
        with self.lock:
            response = next(self.producers).put_records(
                StreamName=TOPIC, Records=records
            )
            self.refusals += [
                r["ErrorCode"] for r in response["Records"] if "ErrorCode" in r
            ]
            for record in records:
                key = record["PartitionKey"]
                partition = hashlib.md5(key.encode()).digest()[0] * PARTITIONS // 256
                self.mirror.produce(TOPIC, record["Data"], key, partition=partition)
            assert self.mirror.flush(TIMEOUT_S) == 0
            self.count += count

    def put_steadily(self, factor, seconds):
        began = time.monotonic()
        for tick in range(seconds * BATCHES_PER_S):
            time.sleep(max(0, began + tick / BATCHES_PER_S - time.monotonic()))
            self.put(factor * PARTITIONS * SHARD_RATE // BATCHES_PER_S)

    def put_spike(self):
        self.put_steadily(1, BASE_S)
        self.put_steadily(10, SPIKE_S)


def list_consumers():
    return [side.received[p] for side in sides for p in side.received if p != STREAMS]


def await_consumers():
    """Consumers start at the end, each at another time. Discards what they have read by now."""

    def all_read_a_probe():
        source.put(4 * PARTITIONS)
        return all(len(received) == PARTITIONS for received in list_consumers())

    assert until(60, all_read_a_probe, pause_s=1), "the consumers do not start"
    ends = apache.list_ends()
    for received in list_consumers():
        wait_for(
            "the probes",
            20,
            lambda r=received: all(r[p][-1][0] + 1 == ends[p] for p in r),
        )
        received.clear()
    wait_for(
        "Streams starts", 60, lambda: all(side.received[STREAMS] for side in sides)
    )


def find_differences(program, wanted):
    """Returns the keys of the lists that do not begin as those in `wanted` do."""
    got = sluice.copy_received(program)
    return [
        key for key, rows in wanted.items() if got.get(key, [])[: len(rows)] != rows
    ]


def compare(when):
    with source.lock:
        ends = [side.list_ends() for side in sides]
        exports = [side.open_export() for side in sides]
    equal(f"{when}: refusals", source.refusals[:3], [])
    equal(f"{when}: the monitor's end offsets", ends[1], ends[0])
    equal(f"{when}: the export's offsets", exports[1][1], exports[0][1])
    check(f"{when}: the export's records", export(*exports[1]) == export(*exports[0]))
    for program in apache.received:
        wanted = apache.copy_received(program)
        until(10, lambda p=program, w=wanted: failures or not find_differences(p, w))
        equal(f"{when}: {program}", find_differences(program, wanted)[:4], [])


def count_received(side):
    return {p: sum(map(len, side.copy_received(p).values())) for p in side.received}


def check_totals(records):
    totals = dict.fromkeys(apache.received, records) | {STREAMS: 2 * source.count}
    for side in sides:
        counts = until_equal(20, partial(count_received, side), totals)
        equal(f"{side.name}: records received", counts, totals)
        ends = side.list_ends()
        for group in "committing", "Java", "words":
            commits = until_equal(20, partial(side.list_commits, group), ends)
            equal(f"{side.name}: the group {group} has no lag", commits, ends)
        equal(
            f"{side.name}: the live consumer's commits", side.list_commits("live"), {}
        )


def run_cli(*words):
    subprocess.run([ENV["COMPAT_SLUICE"], *words], check=True)


apache = Side("apache", ENV["APACHE_KAFKA"])
sluice = Side("sluice", ENV["KAFKA_BOOTSTRAP_SERVERS"])
sides = [apache, sluice]
run_cli("cluster", "config", "set", "shard-records-per-s", str(SHARD_RATE))
run_cli("stream", "create", TOPIC, "--mode", "on-demand")
apache.admin.create_topics([NewTopic(TOPIC, PARTITIONS)])[TOPIC].result()
source = Input()
source.put(100)  # only the export and Streams read these
for each in sides:
    each.start()
await_consumers()
before = source.count

with ThreadPoolExecutor() as pool:
    spike, start = pool.submit(source.put_spike), time.monotonic()
    while not spike.done() and not failures:
        compare(f"after {time.monotonic() - start:.0f} s")
        time.sleep(CHECK_PERIOD_S)
    spike.result()
if not failures:
    check_totals(source.count - before)
    compare("at the end")
finish("a spike on Kafka and Sluice")
