"""Measures how long a split delays records for consumers with default settings.

Each consumer is a process that prints the numbers that it reads.
"""

import atexit
import itertools
import os
import subprocess
import threading
import time

import boto3
from checks import TIMEOUT_FACTOR, check, equal, finish, until
from fixture import create, open_shards, range_of
from printing_consumers import JAVA, franz_go, java, kafka_python, kafkajs, librdkafka

ENV, STREAM = os.environ, "growing"
DELAY_MAX_S = 120  # Kafka's clients refresh their metadata every 300 s
# These wait for that refresh, unless a failed request causes an earlier one.
NO_COMMITS = "librdkafka, cooperative, static, pattern, no commits"
LATE, LATE_DELAY_MAX_S = {"Java", "franz-go", NO_COMMITS}, 360
KCL = f"{ENV['COMPAT_KCL']}/3.5.1"
COMMANDS = {
    "Java": java(STREAM, "java-classic", "group.protocol=classic"),
    "Java, KIP-848": java(STREAM, "java-consumer", "group.protocol=consumer"),
    "librdkafka": librdkafka(STREAM, "eager"),
    "librdkafka, KIP-848": librdkafka(STREAM, "new", "group.protocol=consumer"),
    NO_COMMITS: librdkafka(
        "^grow.*",
        "other",
        "partition.assignment.strategy=cooperative-sticky",
        "group.instance.id=one",
        "enable.auto.commit=false",
    ),
    "franz-go": franz_go(STREAM),
    "kafka-python": kafka_python(STREAM),
    "KafkaJS": kafkajs(STREAM),
    "KCL": [
        *JAVA,
        f"{KCL}/classes:{KCL}/jars/*",
        "-Ddefaults=true",
        *f"Worker kcl {STREAM} one /dev/stdout pushed".split(),
    ],
}
kinesis = boto3.client("kinesis", endpoint_url=ENV["AWS_ENDPOINT_URL_KINESIS"])
numbers = itertools.count()
received = {name: {} for name in COMMANDS}


def consume(name):
    with open(f"{ENV['COMPAT_WORK']}/{name}.log", "w") as log:
        process = subprocess.Popen(
            COMMANDS[name], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True
        )
    atexit.register(process.kill)
    for line in process.stdout:
        word = line.strip().rpartition(" ")[2]
        if word.isdigit():
            received[name].setdefault(int(word), time.monotonic())


def put_round():
    """Puts a record into each sixteenth of the hash range. Returns the time by record."""
    batch = list(itertools.islice(numbers, 16))
    records = [
        {"PartitionKey": "k", "ExplicitHashKey": str((2 * i + 1) << 123), "Data": str(n)}
        for i, n in enumerate(batch)
    ]
    results = kinesis.put_records(StreamName=STREAM, Records=records)["Records"]
    sent = {n: time.monotonic() for n, r in zip(batch, results) if "ErrorCode" not in r}
    time.sleep(1)
    return sent


def lagging(sent, names=COMMANDS):
    return [name for name in names if not all(n in received[name] for n in sent)]


def split_and_measure(what, lose_node=False):
    assert until(40, lambda: not lagging(put_round()), pause_s=3), lagging(put_round())
    time.sleep(10)  # the coordinator's pause after the previous assignment
    shard = max(open_shards(STREAM), key=lambda s: range_of(s)[1] - range_of(s)[0])
    if lose_node:
        subprocess.run([ENV["COMPAT_CLUSTER"], "kill", "3", "--dir", ENV["COMPAT_DIR"]], check=True)
    middle = str(sum(range_of(shard)) // 2)
    kinesis.split_shard(StreamName=STREAM, ShardToSplit=shard["ShardId"], NewStartingHashKey=middle)
    time.sleep(0.2)
    sent = {n: at for _ in range(8) for n, at in put_round().items()}
    summary = kinesis.describe_stream_summary(StreamName=STREAM)["StreamDescriptionSummary"]
    check(f"{what}: the split has ended", summary["StreamStatus"] == "ACTIVE" and sent)
    prompt = sorted(COMMANDS.keys() - LATE)
    until(DELAY_MAX_S / TIMEOUT_FACTOR, lambda: not lagging(sent, prompt))
    equal(f"{what}: consumers that are late", lagging(sent, prompt), [])
    until(LATE_DELAY_MAX_S / TIMEOUT_FACTOR, lambda: not lagging(sent))
    equal(f"{what}: consumers that miss records", lagging(sent), [])
    for name, seen in received.items():
        delay = max(seen.get(n, float("inf")) - at for n, at in sent.items())
        print(f"{what}: {name}: {delay:.1f} s", flush=True)


create(STREAM, 2)
for consumer in COMMANDS:
    threading.Thread(target=consume, args=[consumer], daemon=True).start()
split_and_measure("a split")
split_and_measure("a split and a lost node", lose_node=True)
subprocess.run([ENV["COMPAT_CLUSTER"], "start", "3", "--dir", ENV["COMPAT_DIR"]], check=True)
finish("following splits")
