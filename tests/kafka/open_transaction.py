"""Abandons an open transaction with the record "open" in the partitions 0 and 1 of a topic.

Usage: open_transaction.py ID TOPIC [GROUP]

With GROUP, the transaction also has that group's offset 1 for partition 0.
"""

import os
import sys
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition

TIMEOUT_S = 60
transactional_id, topic, *groups = sys.argv[1:]
config: dict[str, Any] = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
if os.environ.get("SLUICE_CERT"):
    config |= {
        "security.protocol": "ssl",
        "ssl.ca.location": os.environ["SLUICE_CA"],
        "ssl.certificate.location": os.environ["SLUICE_CERT"],
        "ssl.key.location": os.environ["SLUICE_KEY"],
    }
producer = Producer(
    config | {"transactional.id": transactional_id, "transaction.timeout.ms": 900000}
)
producer.init_transactions(TIMEOUT_S)
producer.begin_transaction()
errors: list[object] = []
for partition in 0, 1:
    producer.produce(topic, b"open", partition=partition, on_delivery=lambda e, _: errors.append(e))
producer.flush(TIMEOUT_S)
assert errors == [None, None], errors
for group in groups:
    metadata = Consumer(config | {"group.id": group}).consumer_group_metadata()
    producer.send_offsets_to_transaction([TopicPartition(topic, 0, 1)], metadata, TIMEOUT_S)
os._exit(0)
