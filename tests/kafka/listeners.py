"""Uses a SASL_PLAINTEXT listener, and an SSL listener with TLS 1.2. listeners.sh runs it."""

import os
import ssl
import sys

import confluent_kafka
import kafka
from checks import check, equal, finish
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

SCRAM_SERVER, SSL_SERVER = sys.argv[1:]
TIMEOUT_S = 60
SCRAM = {
    "bootstrap.servers": SCRAM_SERVER,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "SCRAM-SHA-256",
    "sasl.username": os.environ["AWS_ACCESS_KEY_ID"],
    "sasl.password": os.environ["AWS_SECRET_ACCESS_KEY"],
}


def administer() -> None:
    admin = AdminClient(SCRAM)
    admin.create_topics([NewTopic("large", 1)])["large"].result(TIMEOUT_S)
    nodes = admin.describe_cluster().result(TIMEOUT_S).nodes
    equal("the cluster's hosts", [n.host for n in nodes], ["localhost"] * 3)
    (future,) = admin.describe_configs([ConfigResource("broker", "1")]).values()
    configs = {name: entry.value for name, entry in future.result(TIMEOUT_S).items()}
    advertised = configs["advertised.listeners"].split(",")
    check("the advertised listeners", f"SCRAM://{SCRAM_SERVER}" in advertised, advertised)
    equal(
        "their protocols",
        configs["listener.security.protocol.map"],
        "DEFAULT:SASL_SSL,SCRAM:SASL_PLAINTEXT,KEYS:SASL_SSL,SSL:SSL",
    )


def copy_over_tls12(ciphers: str) -> bytes:
    """Writes and reads a value that fills many TLS records, and returns it."""
    context = ssl.create_default_context(cafile=os.environ["SLUICE_CA"])
    context.load_cert_chain(os.environ["SLUICE_CERT"], os.environ["SLUICE_KEY"])
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers(ciphers)
    options = {"bootstrap_servers": SSL_SERVER, "security_protocol": "SSL", "ssl_context": context}
    value = os.urandom(900_000)
    producer = kafka.KafkaProducer(**options)
    offset = producer.send("large", value).get(TIMEOUT_S).offset
    producer.close()
    consumer = kafka.KafkaConsumer(**options, consumer_timeout_ms=TIMEOUT_S * 1000)
    consumer.assign([kafka.TopicPartition("large", 0)])
    consumer.seek(kafka.TopicPartition("large", 0), offset)
    check(f"TLS 1.2 with {ciphers}", next(consumer).value == value, "another value")
    consumer.close()
    return value


def read_in_group(first: bytes) -> None:
    consumer = confluent_kafka.Consumer({**SCRAM, "group.id": "g", "auto.offset.reset": "earliest"})
    consumer.subscribe(["large"])
    message = consumer.poll(TIMEOUT_S)
    check("a group reads without TLS", message is not None and message.value() == first, message)
    consumer.close()


administer()
values = [copy_over_tls12(c) for c in ("AES128+AESGCM", "AES256+AESGCM", "CHACHA20")]
read_in_group(values[0])
finish("listeners")
