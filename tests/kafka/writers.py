"""Sluice's writers on Kafka topics. librdkafka's murmur2 partitioner is the reference."""

import hashlib
import json
import os
import subprocess
import time
from itertools import count

import boto3
from checks import check, equal
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from harness import matches, run, soon

SLUICE = os.environ["COMPAT_SLUICE"]
KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
TEXT_KEYS = [f"k{'é' * (i % 3)}{i}".encode() for i in range(40)]
ODD_TEXT_KEYS = [b"#tag", b"[x]", b"", b"\1kafka-key:41:b", b"long" * 400]
BINARY_KEYS = [b"\xfe\0", b"\xff", b"\0\0\0\x80", b"", b"long" * 100]
admin = AdminClient(KAFKA)
kinesis = boto3.client("kinesis", endpoint_url=os.environ["KINESIS_ENDPOINT"])
reference_numbers = count()


def sluice(words, *args, stdin=b"", status=0):
    """Returns the output of a command, or its error message if it must fail."""
    command = [SLUICE, *words.split(), *args]
    done = subprocess.run(command, input=stdin, capture_output=True, timeout=300, check=False)
    assert done.returncode == status, (words, done.returncode, done.stderr)
    return (done.stderr if status else done.stdout).decode()


def create(name, partitions=5):
    admin.create_topics([NewTopic(name, partitions)])[name].result()


def count_partitions(topic):
    return len(admin.list_topics(topic, 30).topics[topic].partitions)


def produce(topic, pairs):
    """Returns the partition of each key."""
    placed = {}

    def on_delivery(error, message):
        assert error is None, error
        placed[message.key()] = message.partition()

    producer = Producer(KAFKA | {"partitioner": "murmur2_random", "enable.idempotence": True})
    for key, value in pairs:
        producer.produce(topic, value, key, on_delivery=on_delivery)
    assert producer.flush(120) == 0
    return placed


def consume(topic, n, partitions=5):
    consumer = Consumer(
        KAFKA | {"group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 50}
    )
    consumer.assign([TopicPartition(topic, i, OFFSET_BEGINNING) for i in range(partitions)])
    found = consumer.consume(n, 60)
    consumer.close()
    return found


def kafka_partitions(keys, partitions=5):
    name = f"reference-{next(reference_numbers)}"
    create(name, partitions)
    return produce(name, [(key, b"") for key in keys])


def check_placed(what, topic, wanted):
    equal(what, {m.key(): m.partition() for m in consume(topic, len(wanted))}, wanted)


def field(number, data):
    assert len(data) < 128
    return bytes([number << 3 | 2, len(data)]) + data


def md5_hash_key(key):
    return str(int(hashlib.md5(key).hexdigest(), 16))


def aggregate(keys):
    body = b"".join(field(1, key) for key in keys)
    body += b"".join(field(3, bytes([8, i]) + field(3, b"v")) for i in range(len(keys)))
    return b"\xf3\x89\x9a\xc2" + body + hashlib.md5(body).digest()


def command_line():
    create("put")
    sluice("put put --key-regex .*", stdin=b"\n".join(TEXT_KEYS))
    check_placed("put", "put", PLACED)
    create("deleted")
    sluice("put deleted --delete --null", stdin=b"\n".join(TEXT_KEYS))
    check_placed("put --delete", "deleted", PLACED)
    equal("writes tombstones", {m.value() for m in consume("deleted", len(PLACED))}, {None})
    create("published")
    lines = b"".join(key + b"\tv\n" for key in TEXT_KEYS)
    sluice("produce published --keyed --aggregate 50KiB", stdin=lines)
    check_placed("the publisher", "published", PLACED)


def kinesis_api():
    create("plain")
    records = [{"PartitionKey": key.decode(), "Data": b"v"} for key in TEXT_KEYS]
    kinesis.put_records(StreamName="plain", Records=records)
    check_placed("PutRecords", "plain", PLACED)

    create("kpl")
    records = [r | {"ExplicitHashKey": md5_hash_key(r["PartitionKey"].encode())} for r in records]
    records[10:] = [records[10] | {"PartitionKey": "a", "Data": aggregate(TEXT_KEYS[10:])}]
    results = kinesis.put_records(StreamName="kpl", Records=records)["Records"]
    check_placed("the KPL's single records and aggregates", "kpl", PLACED)
    equal(
        "the KPL gets the shards that it has predicted",
        [int(r["ShardId"][-12:]) for r in results],
        [int(r["ExplicitHashKey"]) * 5 >> 128 for r in records],
    )

    create("explicit")
    records = [{"PartitionKey": k.decode(), "Data": b"", "ExplicitHashKey": "0"} for k in TEXT_KEYS]
    kinesis.put_records(StreamName="explicit", Records=records)
    check_placed("another hash key selects the shard", "explicit", dict.fromkeys(TEXT_KEYS, 0))


def running_writers():
    """Each writer has written before the partitions are added, and is idle meanwhile."""
    topics = "growing-put", "growing-copy", "growing-query"
    for topic in topics:
        create(topic, 2)
    create("feed", 1)
    sluice("stream columns feed", "n INT")
    sluice("query create growing", 'INSERT INTO "growing-query" SELECT n FROM feed')
    transform = subprocess.Popen([SLUICE, "transform", "growing", "feed", "growing-copy"])
    put = subprocess.Popen(
        [SLUICE, "put", "growing-put", "--key-regex", ".*"], stdin=subprocess.PIPE, bufsize=0
    )
    try:
        put.stdin.write(b"first\n")
        produce("feed", [(b"first", b'{"n":1}')])
        for topic in topics:
            consume(topic, 1, 2)
            admin.create_partitions([NewPartitions(topic, 5)])[topic].result()
        time.sleep(3)  # writers fetch the map each second
        put.stdin.write(b"\n".join([*TEXT_KEYS, b""]))
        produce("feed", [(key, b'{"n":1}') for key in TEXT_KEYS])
        for topic in topics:
            check_placed(topic, topic, PLACED | kafka_partitions([b"first"], 2))
    finally:
        for process in transform, put:
            process.terminate()
            process.wait()


def queries():
    ids = TEXT_KEYS + ODD_TEXT_KEYS
    for topic in "users", "binary", "grouped", "current", "chosen", "filtered", "letters":
        create(topic)
    sluice("stream create documented --shards 1")
    sluice("stream columns users", "id VARCHAR, n INT")
    sluice("stream columns binary", "n INT")
    users = produce("users", [(key, json.dumps({"id": key.decode(), "n": 1})) for key in ids])
    binary = produce("binary", [(key, b'{"n":1}') for key in BINARY_KEYS])
    totals = "SELECT id, sum(n) AS n FROM latest(users) GROUP BY id"
    sluice(
        "query create results",
        f"INSERT INTO grouped {totals}; INSERT INTO documented {totals};"
        'INSERT INTO current SELECT n FROM latest("binary");'
        'INSERT INTO chosen SELECT record_key AS partition_key, n FROM "binary";'
        'INSERT INTO filtered SELECT n FROM "binary" WHERE n > 0',
    )
    equal("a new query has no notice", describe_query("results")["notice"], "")
    check_placed("a group's key is its value", "grouped", users)
    check_placed("latest() keeps binary keys", "current", binary)
    check_placed("a BLOB is a key of those bytes", "chosen", binary)
    check_placed("a filter keeps its source's key", "filtered", binary)
    soon("another stream has all rows", lambda: len(read_keys("documented")), len(ids), 30)
    check("with the documented keys", {'["#tag"]', '[""]', "k0"} <= read_keys("documented"))

    for source, target, placed in ("users", "grouped", users), ("binary", "current", binary):
        produce(source, [(key, None) for key in placed])
        found = consume(target, 2 * len(placed))
        tombstones = {m.key(): m.partition() for m in found if m.value() is None}
        equal(f"deletes from {target} are tombstones", tombstones, placed)

    create("unused", 1)
    failing = "INSERT INTO unused SELECT ('x' || n)::INT AS n FROM \"binary\""
    sluice("query create failing --dead-letter letters", failing)
    check_placed("dead letters keep their keys", "letters", binary)


def moved_keys():
    """A backlog has versions of each key in shards that are no parent and child."""
    create("versions", 3)
    create("newest", 1)
    sluice("stream columns versions", "n INT")
    sluice("stream columns newest", "n INT")
    produce("versions", [(key, b'{"n":1}') for key in TEXT_KEYS])
    admin.create_partitions([NewPartitions("versions", 4)])["versions"].result()
    soon("the topic grows", lambda: count_partitions("versions"), 4, 30)
    kept, deleted = TEXT_KEYS[:30], TEXT_KEYS[30:]
    produce("versions", [(key, b'{"n":2}') for key in kept] + [(key, None) for key in deleted])
    sluice("query create newest", "INSERT INTO newest SELECT n FROM latest(versions)")

    def read_table():
        lines = sluice("get newest --format json").splitlines()
        table = {r["key"].encode(): r["data"] for r in map(json.loads, lines)}
        return {key: data for key, data in table.items() if data}

    soon("latest() has each key's newest version", read_table, dict.fromkeys(kept, '{"n":2}'), 30)


def describe_query(name):
    return json.loads(sluice("-o json query describe", name))


def read_keys(stream):
    return {json.loads(line)["key"] for line in sluice(f"get {stream} --format json").splitlines()}


def earlier_queries():
    """A query of engine 1 is created as by an earlier release."""
    create("events", 1)
    create("kept")
    sluice("stream columns events", "n INT")
    produce("events", [(key, b'{"n":1}') for key in TEXT_KEYS])
    sluice("query create kept --engine 1", "INSERT INTO kept SELECT n FROM events")
    by_hash = {key: int(md5_hash_key(key)) * 5 >> 128 for key in TEXT_KEYS}
    check_placed("it follows the hash ranges", "kept", by_hash)
    sluice("query update kept --memory 256")
    sluice("query pause kept")
    sluice("query resume kept")
    matches("and its status explains that", sluice("query describe kept"), "notice .* rebuild")
    sluice("query pause kept")
    sluice("query resume kept --start oldest")
    equal("a rebuild removes the notice", describe_query("kept")["notice"], "")
    found = sorted((m.key(), m.partition()) for m in consume("kept", 2 * len(TEXT_KEYS)))
    equal("and changes the routing", found, sorted([*by_hash.items(), *PLACED.items()]))


def shard_counts():
    def counts(stream):
        shards = json.loads(sluice("-o json shard list", stream))
        return sum(shard["open"] for shard in shards), count_partitions(stream)

    sluice("stream create mixed --shards 8")
    sluice("stream update mixed --shards 7")
    soon("fewer shards add no partition", lambda: counts("mixed"), (7, 8))
    sluice("stream update mixed --shards 9")
    soon("more shards have one partition each", lambda: counts("mixed"), (9, 9))
    produce("mixed", [(key, b"") for key in TEXT_KEYS])
    time.sleep(1)  # the front reports the write in the background
    error = sluice("stream update mixed --shards 8", status=1)
    matches("Kafka's producers keep their shards", error, "each of its 9 partitions")

    create("topic")
    sluice("stream update topic --shards 5")
    matches("a topic cannot shrink", sluice("stream update topic --shards 4", status=1), "its 5")
    kinesis.update_shard_count(
        StreamName="topic", TargetShardCount=7, ScalingType="UNIFORM_SCALING"
    )
    soon("but it can grow", lambda: counts("topic"), (7, 7), 30)


PLACED = kafka_partitions(TEXT_KEYS)
run(
    "Writers on Kafka topics",
    command_line,
    kinesis_api,
    running_writers,
    queries,
    moved_keys,
    earlier_queries,
    shard_counts,
)
