"""A librdkafka producer with default settings. See ../../registry/kafka_write_limits.py."""

import os
import sys
import time

import confluent_kafka

TOPIC, KEY, COUNT, SIZE = sys.argv[1:]
PADDING = "x" * int(SIZE)
SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = confluent_kafka.Producer({"bootstrap.servers": SERVERS, "client.id": TOPIC})


def exit_on_error(error, _):
    if error:
        sys.exit(str(error))


def send(topic, key, value):
    while True:
        try:
            return producer.produce(topic, value, key, on_delivery=exit_on_error)
        except BufferError:
            producer.poll(1)


for i in range(int(COUNT)):
    send(TOPIC, KEY, f"{i} {PADDING}")
    if i % 1000 == 0:
        send(f"{TOPIC}-quiet", str(i), str(time.time_ns() // 1_000_000))
producer.flush()
