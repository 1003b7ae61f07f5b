"""The clients of tests/bench/compression.

Usage: compression.py KAFKA_SERVER SLUICE_SERVER OUTPUT
"""

import functools
import json
import random
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from kafka import KafkaAdminClient

RECORDS = 20000
START_MS = int(time.time() * 1000) - RECORDS
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
BATCH_KIB = (16, 128, 900)  # without compression


@functools.cache
def make_documents() -> list[bytes]:
    """Returns the same web server log in each run."""
    rng = random.Random(1)
    return [
        json.dumps(
            {
                "level": "INFO",
                "service": rng.choice(["checkout", "search", "account"]),
                "path": f"/api/v1/orders/{rng.randrange(10**7)}",
                "status": rng.choice([200, 200, 200, 404]),
                "duration_ms": rng.randrange(500),
                "agent": "Mozilla/5.0 (X11; Linux x86_64)",
            }
        ).encode()
        for _ in range(RECORDS)
    ]


def produce(server: str, topic: str, codec: str, batch_kib: int) -> None:
    admin = AdminClient({"bootstrap.servers": server})
    admin.create_topics([NewTopic(topic, 1)])[topic].result()
    producer = Producer(
        {
            "bootstrap.servers": server,
            "enable.idempotence": True,
            "compression.type": codec,
            "batch.size": batch_kib << 10,
            "linger.ms": 500,
        }
    )
    producer.list_topics(topic)
    for i, value in enumerate(make_documents()):
        producer.produce(topic, value, partition=0, timestamp=START_MS + i)
    if producer.flush(60) != 0:
        sys.exit(f"{server} has not acknowledged all records of {topic}")


def count_received_bytes(server: str, topic: str) -> int:
    reports: list[str] = []
    consumer = Consumer(
        {
            "bootstrap.servers": server,
            "group.id": topic,
            "enable.auto.commit": False,
            "statistics.interval.ms": 100,
            "stats_cb": reports.append,
        }
    )
    consumer.assign([TopicPartition(topic, 0, 0)])
    if [m.value() for m in consumer.consume(RECORDS, 60)] != make_documents():
        sys.exit(f"{server} has not returned the records of {topic}")
    consumer.poll(0.3)
    consumer.close()
    return int(json.loads(reports[-1])["rx_bytes"])


def count_retained_bytes(server: str, topic: str) -> int:
    admin = KafkaAdminClient(bootstrap_servers=server)
    (broker,) = admin.describe_log_dirs({topic: [0]})
    admin.close()
    return int(broker["log_dirs"][0]["topics"][0]["partitions"][0]["partition_size"])


def main() -> None:
    kafka, sluice, output = sys.argv[1:]
    rows = [
        "| Codec | Batch (KiB) | Kafka retains (kB) | Sluice | Kafka transmits (kB) | Sluice |",
        "|---|--:|--:|--:|--:|--:|",
    ]
    for codec in CODECS:
        for batch_kib in BATCH_KIB:
            topic = f"{codec}-{batch_kib}"
            for server in (kafka, sluice):
                produce(server, topic, codec, batch_kib)
            sent = count_received_bytes(kafka, topic)
            sent_ratio = count_received_bytes(sluice, topic) / sent
            retained = count_retained_bytes(kafka, topic)
            retained_ratio = count_retained_bytes(sluice, topic) / retained
            rows.append(
                f"| {codec} | {batch_kib} | {retained // 1000} | {retained_ratio:.3f} "
                f"| {sent // 1000} | {sent_ratio:.3f} |"
            )
    Path(output).write_text("\n".join(rows) + "\n")


if __name__ == "__main__":
    main()
