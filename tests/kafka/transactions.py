"""Three clients write transactions to two topics. Each reads them at both isolation levels."""

import asyncio
import os
from collections.abc import Callable

import aiokafka
import confluent_kafka
import kafka
from checks import check, equal, until_equal
from confluent_kafka import TopicPartition
from harness import run

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
PARTITIONS = [("left", 0), ("left", 1), ("right", 0)]
# Each transaction sends its index as a group's offset. The last aborts, so readers end in a gap.
COMMITS = [False, True, False, False, True, False]
LAST_COMMITTED = 4
COMMITTED, UNCOMMITTED = "read_committed", "read_uncommitted"
expected: dict[str, list[bytes]] = {COMMITTED: [], UNCOMMITTED: []}  # in every partition


def add_value(name: str, commits: bool) -> bytes:
    """Returns a new value, which the caller must write to every partition."""
    value = f"{name} {len(expected[UNCOMMITTED])}".encode()
    for level in (COMMITTED, UNCOMMITTED) if commits else (UNCOMMITTED,):
        expected[level].append(value)
    return value


def open_consumer(group: str, level: str = COMMITTED) -> confluent_kafka.Consumer:
    return confluent_kafka.Consumer(
        {
            "bootstrap.servers": SERVERS,
            "group.id": group,
            "isolation.level": level,
            "enable.auto.commit": False,
            "enable.partition.eof": True,
        }
    )


def open_producer(name: str, timeout_ms: int = 60000) -> confluent_kafka.Producer:
    settings = {"transactional.id": name, "transaction.timeout.ms": timeout_ms}
    producer = confluent_kafka.Producer({"bootstrap.servers": SERVERS, **settings})
    producer.list_topics()
    producer.init_transactions()
    return producer


def begin(producer: confluent_kafka.Producer, value: bytes, group: str, offset: int) -> None:
    producer.begin_transaction()
    for topic, partition in PARTITIONS:
        producer.produce(topic, value, partition=partition)
    producer.list_topics()  # a new producer would otherwise wait for its metadata timer
    with open_consumer(group) as consumer:
        metadata = consumer.consumer_group_metadata()
    producer.send_offsets_to_transaction([TopicPartition("left", 0, offset)], metadata)
    producer.flush()


def read_offset(group: str, level: str = COMMITTED) -> int:
    with open_consumer(group, level) as consumer:
        return consumer.committed([TopicPartition("left", 0)])[0].offset


def read_values(level: str) -> list[list[bytes]]:
    values: dict[tuple, list[bytes]] = {p: [] for p in PARTITIONS}
    unfinished = set(PARTITIONS)
    with open_consumer("reader", level) as consumer:
        consumer.assign([TopicPartition(*p, 0) for p in PARTITIONS])
        while unfinished:
            m = consumer.poll()
            if m.error():
                assert m.error().name() == "_PARTITION_EOF", m.error()
                unfinished.discard((m.topic(), m.partition()))
            else:
                values[m.topic(), m.partition()].append(m.value())
    return list(values.values())


def check_values(what: str, level: str, values: list[bytes]) -> None:
    """Waits, because Apache Kafka acknowledges a commit before its records are visible."""
    everywhere = [values] * len(PARTITIONS)
    equal(what, until_equal(10, lambda: read_values(level), everywhere), everywhere)


def error_of(action: Callable[[], object]) -> str | None:
    try:
        action()
    except confluent_kafka.KafkaException as exception:
        return exception.args[0].name()
    return None


def confluent_writes() -> None:
    producer = open_producer("confluent")
    for offset, commits in enumerate(COMMITS):
        begin(producer, add_value("confluent", commits), "confluent", offset)
        (producer.commit_transaction if commits else producer.abort_transaction)()
    equal("the group's offset", read_offset("confluent"), LAST_COMMITTED)


def successor_fences() -> None:
    old, other = open_producer("fenced"), open_producer("other")
    begin(old, add_value("old", True), "fenced", 1)
    old.commit_transaction()
    before = list(expected[COMMITTED])
    begin(old, add_value("old", False), "fenced", 2)
    begin(other, add_value("other", True), "other", 1)
    other.commit_transaction()
    check_values("an open transaction delays later commits", COMMITTED, before)
    check_values("read_uncommitted does not wait", UNCOMMITTED, expected[UNCOMMITTED])
    equal("a pending offset is hidden", read_offset("fenced", UNCOMMITTED), 1)

    new = open_producer("fenced")
    check_values("the successor aborts the transaction", COMMITTED, expected[COMMITTED])
    equal("the pending offset is dropped", read_offset("fenced"), 1)
    begin(new, add_value("new", True), "fenced", 3)
    equal("the old producer cannot commit", error_of(old.commit_transaction), "_FENCED")
    new.commit_transaction()
    equal("the successor's offset", read_offset("fenced"), 3)


def long_timeout_is_refused() -> None:
    error = error_of(lambda: open_producer("slow", 15 * 60000 + 1))
    equal("the error", error, "INVALID_TRANSACTION_TIMEOUT")


def kafka_python_writes() -> None:
    producer = kafka.KafkaProducer(bootstrap_servers=SERVERS, transactional_id="kafka-python")
    producer.init_transactions()
    for offset, commits in enumerate(COMMITS):
        producer.begin_transaction()
        value = add_value("kafka-python", commits)
        for future in [producer.send(topic, value, partition=p) for topic, p in PARTITIONS]:
            future.get()
        offsets = {kafka.TopicPartition("left", 0): kafka.OffsetAndMetadata(offset, "", -1)}
        producer.send_offsets_to_transaction(offsets, "kafka-python")
        (producer.commit_transaction if commits else producer.abort_transaction)()
    producer.close()
    equal("the group's offset", read_offset("kafka-python"), LAST_COMMITTED)


def aiokafka_writes() -> None:
    async def write() -> None:
        producer = aiokafka.AIOKafkaProducer(bootstrap_servers=SERVERS, transactional_id="aiokafka")
        async with producer:
            for offset, commits in enumerate(COMMITS):
                await producer.begin_transaction()
                value = add_value("aiokafka", commits)
                for topic, partition in PARTITIONS:
                    await producer.send_and_wait(topic, value, partition=partition)
                offsets = {aiokafka.TopicPartition("left", 0): offset}
                await producer.send_offsets_to_transaction(offsets, "aiokafka")
                await (producer.commit_transaction if commits else producer.abort_transaction)()

    asyncio.run(write())
    equal("the group's offset", read_offset("aiokafka"), LAST_COMMITTED)


def confluent_reads() -> None:
    check("some records were aborted", 0 < len(expected[COMMITTED]) < len(expected[UNCOMMITTED]))
    for level, values in expected.items():
        check_values(level, level, values)


def kafka_python_reads() -> None:
    partition = kafka.TopicPartition("right", 0)
    for level, values in expected.items():
        consumer = kafka.KafkaConsumer(bootstrap_servers=SERVERS, isolation_level=level)
        consumer.assign([partition])
        consumer.seek(partition, 0)
        end, received = consumer.end_offsets([partition])[partition], []
        while consumer.position(partition) < end:
            received += [m.value for m in consumer.poll(100).get(partition, [])]
        consumer.close()
        equal(level, received, values)


def aiokafka_reads() -> None:
    async def read(level: str) -> list[bytes]:
        partition = aiokafka.TopicPartition("right", 0)
        consumer = aiokafka.AIOKafkaConsumer(bootstrap_servers=SERVERS, isolation_level=level)
        async with consumer:
            consumer.assign([partition])
            consumer.seek(partition, 0)
            end, received = (await consumer.end_offsets([partition]))[partition], []
            while await consumer.position(partition) < end:
                batches = await consumer.getmany(timeout_ms=100)
                received += [m.value for m in batches.get(partition, [])]
        return received

    for level, values in expected.items():
        equal(level, asyncio.run(read(level)), values)


admin = kafka.KafkaAdminClient(bootstrap_servers=SERVERS)
# Without further packages, two of the clients cannot decompress every codec.
topic_settings = {"num_partitions": 2, "configs": {"compression.type": "uncompressed"}}
admin.create_topics({"left": topic_settings, "right": topic_settings})
admin.close()
run(
    "Transactions",
    confluent_writes,
    successor_fences,
    long_timeout_is_refused,
    kafka_python_writes,
    aiokafka_writes,
    confluent_reads,
    kafka_python_reads,
    aiokafka_reads,
)
