"""Writes a record with each Python client and SASL mechanism. authentication.sh runs it."""

import asyncio
import os
import ssl
from typing import Any

import aiokafka
import confluent_kafka
import kafka

SERVERS, CA = os.environ["KAFKA_BOOTSTRAP_SERVERS"], os.environ["SLUICE_CA"]
KEY, SECRET = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
TOPIC, TIMEOUT_S = "orders", 60


def options(mechanism: str) -> dict[str, Any]:
    return {
        "bootstrap_servers": SERVERS.split(","),
        "security_protocol": "SASL_SSL",
        "ssl_context": ssl.create_default_context(cafile=CA),
        "sasl_mechanism": mechanism,
        "sasl_plain_username": KEY,
        "sasl_plain_password": SECRET,
    }


def write_with_confluent(mechanism: str) -> None:
    producer = confluent_kafka.Producer(
        {
            "bootstrap.servers": SERVERS,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": CA,
            "sasl.mechanism": mechanism,
            "sasl.username": KEY,
            "sasl.password": SECRET,
        }
    )
    producer.produce(TOPIC, b"python")
    assert producer.flush(TIMEOUT_S) == 0


def write_with_kafka_python(mechanism: str) -> None:
    producer = kafka.KafkaProducer(**options(mechanism))
    producer.send(TOPIC, b"python").get(TIMEOUT_S)
    producer.close()


async def write_with_aiokafka(mechanism: str) -> None:
    async with aiokafka.AIOKafkaProducer(**options(mechanism)) as producer:
        await producer.send_and_wait(TOPIC, b"python")


if __name__ == "__main__":
    for name in "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512":
        write_with_confluent(name)
        write_with_kafka_python(name)
        asyncio.run(write_with_aiokafka(name))
