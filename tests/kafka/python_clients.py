"""Three clients write the same records. Each reads them all in a group and commits its offsets."""

import asyncio
import os
import time
from typing import Any, NamedTuple

import aiokafka
import confluent_kafka
import kafka
from checks import check, equal
from harness import run

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
TOPIC = "python"


class Record(NamedTuple):
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes]]
    timestamp_ms: int


NOW_MS = int(time.time() * 1000)
RECORDS = [
    Record(b"key", b"value", [], NOW_MS),
    Record(None, b"no key", [("h", b"1"), ("h", b""), ("ü", b"\xff")], NOW_MS - 5000),
    Record(b"", b"", [], NOW_MS + 5000),
    Record(b"tombstone", None, [], NOW_MS),
    Record(b"\x00\xff", bytes(range(256)) * 400, [], NOW_MS),
    Record(b"k" * 1000, b"long key", [], NOW_MS),
]
sent: dict[tuple[int, int], Record] = {}  # by partition and offset


def check_group(client: str, received: list[tuple], committed: list[int]) -> None:
    by_partition = sorted(received, key=lambda entry: entry[0][0])
    equal(f"{client} reads every record, in order", by_partition, sorted(sent.items()))
    equal(f"{client} has committed them", sum(max(o or 0, 0) for o in committed), len(sent))


def entry_of(m: Any) -> tuple:
    return (m.partition, m.offset), Record(m.key, m.value, list(m.headers), m.timestamp)


def kafka_python_writes() -> None:
    admin = kafka.KafkaAdminClient(bootstrap_servers=SERVERS)
    # Without further packages, two of the clients cannot decompress every codec.
    settings = {"compression.type": "uncompressed"}
    admin.create_topics([kafka.admin.NewTopic(TOPIC, 3, topic_configs=settings)])
    admin.close()
    producer = kafka.KafkaProducer(bootstrap_servers=SERVERS, compression_type="gzip")
    for record, future in [(r, producer.send(TOPIC, **r._asdict())) for r in RECORDS]:
        sent[future.get().partition, future.get().offset] = record
    producer.close()


def confluent_writes() -> None:
    def send(r: Record) -> None:
        def delivered(error: Any, message: Any) -> None:
            equal("delivery error", error, None)
            sent[message.partition(), message.offset()] = r

        producer.produce(
            TOPIC, r.value, r.key, headers=r.headers, timestamp=r.timestamp_ms, callback=delivered
        )

    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        producer = confluent_kafka.Producer(
            {"bootstrap.servers": SERVERS, "compression.type": codec, "enable.idempotence": True}
        )
        producer.list_topics(TOPIC)
        for record in RECORDS:
            send(record)
        producer.flush()


def aiokafka_writes() -> None:
    async def write() -> None:
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=SERVERS) as producer:
            for record in RECORDS:
                at = await producer.send_and_wait(TOPIC, **record._asdict())
                sent[at.partition, at.offset] = record

    asyncio.run(write())
    equal("each record has its own offset", len(sent), 7 * len(RECORDS))


def confluent_reads() -> None:
    for protocol in ("classic", "consumer"):
        group = {"group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        consumer = confluent_kafka.Consumer({"bootstrap.servers": SERVERS, **group})
        consumer.subscribe([TOPIC])
        received = []
        while len(received) < len(sent):
            m = consumer.poll()
            assert not m.error(), m.error()
            record = Record(m.key(), m.value(), m.headers() or [], m.timestamp()[1])
            received.append(((m.partition(), m.offset()), record))
        consumer.commit(asynchronous=False)
        committed = [p.offset for p in consumer.committed(consumer.assignment())]
        check_group(f"confluent-kafka ({protocol})", received, committed)
        consumer.close()


def kafka_python_reads() -> None:
    consumer = kafka.KafkaConsumer(
        TOPIC, bootstrap_servers=SERVERS, group_id="kafka-python", auto_offset_reset="earliest"
    )
    received = [entry_of(next(consumer)) for _ in sent]
    consumer.commit()
    check_group("kafka-python", received, [consumer.committed(p) for p in consumer.assignment()])
    consumer.close()


def aiokafka_reads() -> None:
    async def read() -> None:
        async with aiokafka.AIOKafkaConsumer(
            TOPIC, bootstrap_servers=SERVERS, group_id="aiokafka", auto_offset_reset="earliest"
        ) as consumer:
            received = [entry_of(await consumer.getone()) for _ in sent]
            await consumer.commit()
            committed = [await consumer.committed(p) for p in consumer.assignment()]
            check_group("aiokafka", received, committed)

    asyncio.run(read())


def patterns_include_the_internal_topic() -> None:
    start = {"group.id": "all", "auto.offset.reset": "earliest"}
    confluent = confluent_kafka.Consumer({"bootstrap.servers": SERVERS, **start})
    confluent.subscribe(["^.*"])
    count = 0
    while count < len(sent):
        m = confluent.poll()
        assert not m.error(), m.error()
        count += m.topic() == TOPIC
    assigned = {p.topic for p in confluent.assignment()}
    check("confluent-kafka reads the internal topic", "__consumer_offsets" in assigned)
    confluent.close()

    consumer = kafka.KafkaConsumer(
        bootstrap_servers=SERVERS,
        group_id="all-python",
        auto_offset_reset="earliest",
        exclude_internal_topics=False,
    )
    consumer.subscribe(pattern=".*")
    count = 0
    while count < len(sent):
        count += next(consumer).topic == TOPIC
    internal = kafka.TopicPartition("__consumer_offsets", 0)
    check("kafka-python has a position in it", consumer.position(internal) >= 0)
    consumer.commit()
    consumer.close()


run(
    "Python clients",
    kafka_python_writes,
    confluent_writes,
    aiokafka_writes,
    confluent_reads,
    kafka_python_reads,
    aiokafka_reads,
    patterns_include_the_internal_topic,
)
