"""Adds a partition while groups work through a burst and records wait in a quiet partition.

Each consumer is a process that prints its records into a small pipe, which is read slowly. With
Apache Kafka, CreatePartitions replaces the split. No group may then miss or repeat a record of the
original partitions. On Sluice, the groups in FOLLOW_AT_ONCE must also read the added partitions
from their start. The others find them after five minutes, as in Kafka; see follow_split.py.
"""

import atexit
import itertools
import os
import subprocess
import threading
import time
from collections import Counter

from checks import equal, finish, until, wait_for
from confluent_kafka import ConsumerGroupState, Producer
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from printing_consumers import SERVERS, franz_go, java, kafka_python, kafkajs, librdkafka

ENV, TOPIC, PARTITIONS = os.environ, "slow", 4
ON_SLUICE = ENV["KAFKA_SERVER"] == "sluice"
RECORDS_PER_S, BURST, WAITING = 20, 300, 20
COOPERATIVE = "partition.assignment.strategy=cooperative-sticky"
KIP_848 = "group.protocol=consumer"
MEMBERS = {
    "java": [java(TOPIC, "java")],
    "java-848": [java(TOPIC, "java-848", KIP_848)],
    "java-no-commits": [java(TOPIC, "java-no-commits", "enable.auto.commit=false")],
    "librdkafka": [librdkafka(TOPIC, "librdkafka")],
    "librdkafka-pair": [librdkafka(TOPIC, "librdkafka-pair")] * 2,
    "librdkafka-earliest": [librdkafka(TOPIC, "librdkafka-earliest", "auto.offset.reset=earliest")],
    "librdkafka-no-commits": [
        librdkafka(TOPIC, "librdkafka-no-commits", "enable.auto.commit=false")
    ],
    "librdkafka-cooperative": [librdkafka(TOPIC, "librdkafka-cooperative", COOPERATIVE)] * 2,
    "librdkafka-848": [librdkafka(TOPIC, "librdkafka-848", KIP_848)] * 2,
    "librdkafka-848-no-commits": [
        librdkafka(TOPIC, "librdkafka-848-no-commits", KIP_848, "enable.auto.commit=false")
    ],
    "franz-go": [franz_go(TOPIC)],
    "python": [kafka_python(TOPIC)],
    "js": [kafkajs(TOPIC)],
}
START_AT_EARLIEST = {"librdkafka-earliest", "franz-go"}
FOLLOW_AT_ONCE = set(MEMBERS) - {"java", "java-no-commits", "librdkafka-no-commits", "franz-go"}

admin = AdminClient({"bootstrap.servers": SERVERS, "client.id": "admin"})
producer = Producer({"bootstrap.servers": SERVERS})
numbers = itertools.count()
received = {group: Counter() for group in MEMBERS}


def consume(group, command):
    with open(f"{ENV['COMPAT_WORK']}/{group}.log", "a") as log:
        process = subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=log, text=True, pipesize=4096
        )
    atexit.register(process.kill)
    for line in process.stdout:
        if line.strip().isdigit():
            received[group][int(line)] += 1
            time.sleep(1 / RECORDS_PER_S)


def write(partition, count):
    """Returns the numbers of the records."""
    batch = set(itertools.islice(numbers, count))
    errors = []
    for number in sorted(batch):
        value = str(number).zfill(1000)
        producer.produce(TOPIC, value, partition=partition, on_delivery=lambda e, _: errors.append(e))
    assert producer.flush(60) == 0 and not any(errors), errors
    return batch


def is_stable(group):
    future = admin.describe_consumer_groups([group])[group]
    return (
        future.exception() is None
        and future.result().state == ConsumerGroupState.STABLE
        and len(future.result().members) == len(MEMBERS[group])
    )


def await_records(what, records, groups=MEMBERS):
    def count_missing():
        missing = {group: len(records - received[group].keys()) for group in groups}
        return {group: n for group, n in missing.items() if n}

    until(20, lambda: not count_missing())
    equal(f"{what}: missed records", count_missing(), {})


def add_partition(number):
    if ON_SLUICE:
        shard = str(number - PARTITIONS)
        subprocess.run([ENV["COMPAT_SLUICE"], "shard", "split", TOPIC, shard], check=True)
    else:
        admin.create_partitions([NewPartitions(TOPIC, number + 1)])[TOPIC].result()
    wait_for("the partition", 10, lambda: number in producer.list_topics(TOPIC).topics[TOPIC].partitions)


def grow_during_burst(quiet, added):
    """Returns the records of the added partition."""
    records = write(0, BURST)
    wait_for("the burst begins", 10, lambda: all(records & s.keys() for s in received.values()))
    records |= write(quiet, WAITING)
    add_partition(added)
    in_added = write(added, WAITING)
    await_records(f"partition {added} is added", records)
    return in_added


admin.create_topics([NewTopic(TOPIC, PARTITIONS)])[TOPIC].result()
old = set().union(*(write(partition, 5) for partition in range(PARTITIONS)))
for name, commands in MEMBERS.items():
    for member in commands:
        threading.Thread(target=consume, args=[name, member], daemon=True).start()
wait_for("the groups are stable", 40, lambda: all(map(is_stable, MEMBERS)))
time.sleep(10)  # members find their positions; the coordinator's pause after an assignment ends
in_added = grow_during_burst(quiet=1, added=PARTITIONS)
in_added |= grow_during_burst(quiet=2, added=PARTITIONS + 1)
await_records("the last quiet partition", write(3, WAITING))  # librdkafka now commits to all four
if ON_SLUICE:
    await_records("the added partitions", in_added, FOLLOW_AT_ONCE)
for name, seen in received.items():
    equal(f"{name}: earlier records", old & seen.keys(), old if name in START_AT_EARLIEST else set())
    equal(f"{name}: repeated records", seen.total() - len(seen), 0)
finish("slow consumers while a topic grows")
