"""W10's librdkafka clients: kafka_clients.py BOOTSTRAP TOPIC produce|consume NUMBER RATE.

A producer sends RATE records per second. Each client prints a JSON line per record until SIGTERM.
A producer then waits for all outcomes, and a consumer reads to the end of every partition.
harness/kafka.py checks the lines.
"""

import functools
import json
import os
import random
import signal
import struct
import sys
import threading
import time

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)

VALUE_SHIFT = 40  # the producer's number is above it; sluice-workload's values are below
BURST = 4
METADATA_S, DRAIN_S = 1, 60
CODECS = ('none', 'lz4', 'zstd', 'gzip', 'snappy')
CRC32C_POLYNOMIAL = 0x82F63B78
stopping = threading.Event()


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ CRC32C_POLYNOMIAL * (crc & 1)
    return crc ^ 0xFFFFFFFF


def make_record(value: int) -> dict[str, object]:
    """Returns the arguments of produce(). The data has the layout of workload_value.c."""
    key = 1 + value % 997
    number, rest = struct.pack('<Q', value), struct.pack('<IIB', 21, key, 0)
    return {
        'key': str(key).encode(),
        'value': number + struct.pack('<I', crc32c(number + rest)) + rest,
        'timestamp': 1 + value % 100003,
        'headers': [('h', number), ('h', None)],
    }


def value_of(m: Message) -> int:
    """Returns the record's value, or 0 if a Kafka producer's record has changed."""
    value = int.from_bytes(m.value()[:8], 'little')
    got = {
        'key': m.key(),
        'value': m.value(),
        'timestamp': m.timestamp()[1],
        'headers': m.headers(),
    }
    return value if value >> VALUE_SHIFT == 0 or got == make_record(value) else 0


def report_outcome(value: int, start: int, error: KafkaError | None, m: Message) -> None:
    line = {'val': value, 's': start, 'e': time.monotonic_ns(), 'error': error and str(error)}
    print(json.dumps({**line, 'partition': m.partition(), 'offset': m.offset()}))


def produce(settings: dict[str, object], topic: str, number: int, rate: float) -> None:
    producer = Producer(
        {
            **settings,
            'enable.idempotence': True,
            'compression.type': CODECS[number % len(CODECS)],
            'batch.num.messages': 20,
        }
    )
    rng, value = random.Random(number), number << VALUE_SHIFT
    while not stopping.is_set():  # wait() would take the lock that the signal handler needs
        time.sleep(rng.uniform(0, 2 * BURST / rate))
        for _ in range(BURST):
            value += 1
            report = functools.partial(report_outcome, value, time.monotonic_ns())
            producer.produce(topic, on_delivery=report, **make_record(value))
        producer.poll(0)
    if pending := producer.flush(DRAIN_S):
        sys.exit(f'{pending} records have no outcome after {DRAIN_S} s')


class Reader:
    """Reads every partition from its start, including those that splits add."""

    def __init__(self, settings: dict[str, object], topic: str) -> None:
        self.topic = topic
        self.next: list[int] = []
        self.consumer = Consumer(
            {
                **settings,
                'group.id': 'unused',
                'enable.auto.commit': False,
                'auto.offset.reset': 'earliest',
                'check.crcs': True,
            }
        )

    def assign_new_partitions(self) -> None:
        metadata = self.consumer.list_topics(self.topic, METADATA_S).topics[self.topic]
        for partition in range(len(self.next), len(metadata.partitions)):
            self.consumer.incremental_assign(
                [TopicPartition(self.topic, partition, OFFSET_BEGINNING)]
            )
            self.next.append(0)

    def has_read_all(self) -> bool:
        for partition, offset in enumerate(self.next):
            ends = self.consumer.get_watermark_offsets(
                TopicPartition(self.topic, partition), METADATA_S
            )
            if ends is None or max(offset, ends[0]) < ends[1]:
                return False
        return bool(self.next)

    def run(self) -> None:
        while True:
            for m in self.consumer.consume(100000, METADATA_S):
                if m.error():
                    print(m.error(), file=sys.stderr)
                    continue
                line = {'partition': m.partition(), 'offset': m.offset(), 'val': value_of(m)}
                print(json.dumps({**line, 'e': time.monotonic_ns()}))
                self.next[m.partition()] = m.offset() + 1
            last_round = stopping.is_set()
            try:
                self.assign_new_partitions()
                if last_round and self.has_read_all():
                    return
            except KafkaException as error:
                print(error, file=sys.stderr)


def connection_settings(bootstrap: str) -> dict[str, object]:
    settings: dict[str, object] = {'bootstrap.servers': bootstrap}
    if 'SLUICE_CERT' in os.environ:
        settings |= {
            'security.protocol': 'ssl',
            'ssl.ca.location': os.environ['SLUICE_CA'],
            'ssl.certificate.location': os.environ['SLUICE_CERT'],
            'ssl.key.location': os.environ['SLUICE_KEY'],
        }
    return settings


def main() -> None:
    bootstrap, topic, role, number, rate = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    settings = connection_settings(bootstrap)
    if role == 'produce':
        produce(settings, topic, int(number), float(rate))
    else:
        Reader(settings, topic).run()


if __name__ == '__main__':
    main()
