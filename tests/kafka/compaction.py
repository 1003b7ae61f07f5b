"""Compares what consumers read from a compacted topic with what was written to it."""

import asyncio
import json
import os
import subprocess
from typing import Any

import aiokafka
import kafka
from checks import check, equal, until
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from harness import matches, run

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
TOPIC, PARTITIONS, KEYS = "table", 3, 3000
CLIENT = {"bootstrap.servers": SERVERS, "log_level": 0}

# For each key: the partition, offset and value of its newest record.
Table = dict[bytes, tuple[int, int, bytes]]
written: Table = {}
ends = [0] * PARTITIONS


def sluice(*words: str) -> str:
    return subprocess.check_output([os.environ["COMPAT_SLUICE"], *words], text=True)


def cluster(action: str, node: int) -> None:
    command = [os.environ["COMPAT_CLUSTER"], action, str(node), "--dir", os.environ["COMPAT_DIR"]]
    subprocess.run(command, check=True, capture_output=True)


def describe() -> dict[str, Any]:
    return json.loads(sluice("stream", "describe", TOPIC, "--output", "json"))


def apply(table: Table, m: Message) -> None:
    if m.value() is None:
        table.pop(m.key(), None)
    else:
        table[m.key()] = m.partition(), m.offset(), m.value()


def write(version: int) -> None:
    """Updates most keys, and ends each partition with tombstones."""

    def delivered(error: KafkaError | None, m: Message) -> None:
        if error:
            raise KafkaException(error)
        apply(written, m)
        ends[m.partition()] = m.offset() + 1

    producer = Producer(CLIENT | {"enable.idempotence": True, "on_delivery": delivered})
    for key in range(100 * version, KEYS):
        producer.produce(TOPIC, f"{key}.{version} " * 20, str(key), headers={"key": str(key)})
    for key in range(version, KEYS, 50):
        producer.produce(TOPIC, None, str(key), headers={"key": str(key)})
    equal("undelivered records", producer.flush(120), 0)


def read_table() -> int:
    """Checks the table that a consumer builds from offset 0, and returns the number of records."""
    options = {"group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "error"}
    consumer = Consumer(CLIENT | options | {"enable.partition.eof": True, "check.crcs": True})
    consumer.assign([TopicPartition(TOPIC, p, 0) for p in range(PARTITIONS)])
    table: Table = {}
    count, reached, headers_intact = 0, [0] * PARTITIONS, True
    while reached != ends and (m := consumer.poll(60)) is not None:
        if m.error() is None:
            apply(table, m)
            headers_intact &= m.headers() == [("key", m.key())]
            count += 1
        elif m.error().name() == "_PARTITION_EOF":
            reached[m.partition()] = m.offset()
        else:
            raise KafkaException(m.error())
    consumer.close()
    equal("the consumer reaches the ends", reached, ends)
    equal("the table", table, written)
    check("the headers are intact", headers_intact)
    return count


def live_records() -> int:
    """Each partition also keeps its last record, which is a tombstone."""
    return len(written) + PARTITIONS


def await_compaction() -> None:
    def is_complete() -> bool:
        stream = describe()
        return stream["records"] == stream["compaction"].get("records") == live_records()

    check("only the newest values remain", until(30, is_complete), describe())
    equal("records read", read_table(), live_records())
    equal("records of a native reader", sluice("get", TOPIC).count("\n"), live_records())


def nodes_are_lost() -> None:
    lags = "--min-compaction-lag 0s --max-compaction-lag 1s --tombstone-retention 3s"
    sluice(*f"stream create {TOPIC} --shards {PARTITIONS} --cleanup compact {lags}".split())
    write(0)
    for node in 1, 2:
        write(node)
        cluster("kill", node)
        await_compaction()
        cluster("start", node)
    matches("the description", sluice("stream", "describe", TOPIC), f"{live_records()} records")


def offsets_of_first_partition() -> list[int]:
    values = sorted(offset for partition, offset, _ in written.values() if partition == 0)
    return [*values, ends[0] - 1]


def kafka_python_reaches_the_end() -> None:
    partition, offsets = kafka.TopicPartition(TOPIC, 0), []
    consumer = kafka.KafkaConsumer(bootstrap_servers=SERVERS, auto_offset_reset="earliest")
    consumer.assign([partition])

    def reaches_end() -> bool:
        offsets.extend(m.offset for m in consumer.poll(200).get(partition, []))
        return consumer.position(partition) == ends[0]

    check("kafka-python reaches the end", until(10, reaches_end))
    equal("its offsets", offsets, offsets_of_first_partition())
    consumer.close()


def aiokafka_reaches_the_end() -> None:
    async def read() -> list[int]:
        partition, offsets = aiokafka.TopicPartition(TOPIC, 0), []
        options = {"bootstrap_servers": SERVERS, "auto_offset_reset": "earliest"}
        async with aiokafka.AIOKafkaConsumer(**options) as consumer:
            consumer.assign([partition])
            while await consumer.position(partition) < ends[0]:
                batches = await consumer.getmany(timeout_ms=200)
                offsets += [m.offset for m in batches.get(partition, [])]
        return offsets

    offsets = asyncio.run(asyncio.wait_for(read(), 50))
    equal("aiokafka's offsets", offsets, offsets_of_first_partition())


def responses_are_compressed() -> None:
    lz4 = ConfigEntry("compression.type", "lz4", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource("topic", TOPIC, incremental_configs=[lz4])
    admin = AdminClient(CLIENT)
    admin.incremental_alter_configs([resource])[resource].result()
    kcat = ["kcat", "-b", SERVERS, "-C", "-t", TOPIC, "-c", "1", "-d", "fetch"]

    def receives_lz4() -> bool:
        return b"lz4)" in subprocess.run(kcat, capture_output=True, check=True, timeout=60).stderr

    check("kcat receives LZ4", until(5, receives_lz4))
    equal("records read", read_table(), live_records())


def trim_deletes_the_copy() -> None:
    sluice("stream", "update", TOPIC, "--yes", "--cleanup", "delete")
    equal("records after the change of policy", read_table(), live_records())
    sluice("stream", "trim", TOPIC, "--all")
    consumer = Consumer(CLIENT | {"group.id": "unused"})
    for p, end in enumerate(ends):
        equal("the range", consumer.get_watermark_offsets(TopicPartition(TOPIC, p), 60), (end, end))
    consumer.close()


run(
    "compaction",
    nodes_are_lost,
    kafka_python_reaches_the_end,
    aiokafka_reaches_the_end,
    responses_are_compressed,
    trim_deletes_the_copy,
)
