"""Upgrades a running release while its tables are written, and compares them with a model.

Usage: stream_tables_upgrade.py RELEASE_DIRECTORY
"""

import json
import os
import subprocess
import sys
import threading
import time

from checks import equal, finish, until_equal, wait_for
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0}
OLD_CLI, NEW_CLI = sys.argv[1] + "/build/sluice", os.environ["COMPAT_SLUICE"]
EAGER = {"cleanup.policy": "compact", "min.compaction.lag.ms": "0", "max.compaction.lag.ms": "3000"}

partitions = {"even": 2, "grown": 1, "wide": 9}
model = {name: {} for name in partitions}  # (partition, key): (offset, value)
errors = []
stopping = threading.Event()
admin = AdminClient(KAFKA)


def run(*command):
    return subprocess.run(command, check=True, input=b"", stdout=subprocess.PIPE, timeout=300).stdout


def describe(cli, name):
    return json.loads(run(cli, "-o", "json", "stream", "describe", name))


def acknowledge(error, m):
    if error:
        errors.append(error)
    else:
        model[m.topic()][m.partition(), m.key()] = m.offset(), m.value()


def write():
    """Each round also writes a key that is never written again, and so must survive every pass."""
    producer = Producer({**KAFKA, "enable.idempotence": True, "on_delivery": acknowledge})
    known, number = {}, 0
    while not stopping.wait(0.25):
        number += 1
        for name, count in partitions.items():
            if known.get(name) != count:
                known[name] = len(producer.list_topics(name, 60).topics[name].partitions)
            for p in range(known[name]):
                producer.produce(name, str(number), f"{p}-once-{number}", p)
                producer.produce(name, str(number) if number % 7 else None, f"{p}-{number % 5}", p)
        producer.poll(0)
    equal("unacknowledged records", producer.flush(120), 0)


def read(name):
    # Only an empty fetch reports the end, so it must not wait for the next write.
    ends = {"enable.partition.eof": True, "fetch.wait.max.ms": 20}
    consumer = Consumer({**KAFKA, **ends, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(name, p, OFFSET_BEGINNING) for p in range(partitions[name])])
    records, ended = [], set()
    while len(ended) < partitions[name] and (m := consumer.poll(60)) is not None:
        if m.error():
            ended.add(m.partition())
        else:
            records.append(((m.partition(), m.key()), (m.offset(), m.value())))
    consumer.close()
    return sorted(records)


def count_compacted(cli, name):
    time.sleep(0.5)
    return describe(cli, name)["compaction"].get("records", 0)


def await_pass(name):
    written = len(model[name])
    wait_for(f"{name} is compacted", 60, lambda: count_compacted(OLD_CLI, name) > written)


def check_acknowledged(name):
    expected = dict(model[name])
    actual = dict(read(name))
    lost = [key for key, newest in expected.items() if actual.get(key, (-1,))[0] < newest[0]]
    equal(f"{name}: lost or outdated keys", lost, [])


def grow(name, count):
    admin.create_partitions([NewPartitions(name, count)])[name].result()
    partitions[name] = count
    wait_for(f"{name} has grown", 60, lambda: (count - 1, b"%d-0" % (count - 1)) in model[name])


def check_final(name, copy_shards):
    expected = sorted(model[name].items())
    until_equal(60, lambda: count_compacted(NEW_CLI, name), len(expected))
    wait_for(f"{name} has exactly the live keys", 60, lambda: read(name) == expected)
    for cli in OLD_CLI, NEW_CLI:
        equal(f"{name}: the count of {cli}", count_compacted(cli, name), len(expected))
    copy = run(NEW_CLI, "-o", "json", "shard", "list", ">compact:" + describe(NEW_CLI, name)["id"])
    equal(f"{name}: shards of the copy", len(json.loads(copy)), copy_shards)
    run(OLD_CLI, "stream", "update", name, "--cleanup", "delete")
    run(OLD_CLI, "stream", "trim", name, "--all")
    equal(f"{name}: after the released command's trim", read(name), [])


def feature_level():
    """Returns 0 for a release that does not report its level."""
    return json.loads(run(NEW_CLI, "-o", "json", "cluster", "status")).get("feature_level", 0)


released_level = feature_level()
for topic, initial in partitions.items():
    admin.create_topics([NewTopic(topic, initial, 3, config=EAGER)])[topic].result()
writer = threading.Thread(target=write, daemon=True)
writer.start()
await_pass("grown")
grow("grown", 3)
for node in "123":
    for topic in partitions:
        await_pass(topic)
    run(sys.argv[1] + "/deploy/cluster", "stop", node, "--dir", os.environ["COMPAT_DIR"])
    run(os.environ["COMPAT_CLUSTER"], "start", node, "--dir", os.environ["COMPAT_DIR"])
    for topic in partitions:
        check_acknowledged(topic)
wait_for("the level rises", 60, lambda: feature_level() > max(released_level, 15))
for topic, final in ("even", 10), ("grown", 4), ("wide", 10):
    grow(topic, final)
await_pass("even")
stopping.set()
writer.join()
equal("failed writes", errors, [])
for topic, shards in ("even", 10), ("grown", 1), ("wide", 8):
    check_final(topic, shards if released_level < 16 else partitions[topic])
finish("upgrade of tables")
