"""W11's clients: transaction_clients.py ROLE NUMBER BOOTSTRAP KINESIS_URLS.

  produce         runs transactions until SIGTERM, then commits one and abandons one
  mark            appends an end marker to every partition, outside any transaction
  kafka, kinesis  reads committed records until it has every end marker

Each prints the lines that harness/transaction_check.py describes.
"""

import itertools
import json
import random
import signal
import sys
import time
from collections.abc import Callable

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from harness.transaction_check import PARTITIONS, STREAMS
from kafka_clients import CODECS, DRAIN_S, connection_settings, stopping
from kinesis_reader import KinesisEndpoints, StreamReader

TARGETS = list(itertools.product(STREAMS, range(PARTITIONS)))
TIMEOUT_MS = 6000
RECORDS_MAX = 8
PAUSE_S = 0.1
ENDINGS = {'commit': 140, 'abort': 50, 'fence': 9, 'abandon': 1}  # with their weights


def emit(op: str, **fields: object) -> None:
    print(json.dumps({'op': op, 'at': time.monotonic_ns(), **fields}), flush=True)


def retry(call: Callable[[float], None]) -> None:
    while True:
        try:
            return call(DRAIN_S)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            time.sleep(PAUSE_S)


class TransactionalWriter:
    def __init__(self, bootstrap: str, number: int) -> None:
        self.number, self.rng = number, random.Random(number)
        self.count = self.abandoned = 0
        self.settings = connection_settings(bootstrap) | {
            'transaction.timeout.ms': TIMEOUT_MS,
            'compression.type': CODECS[number % len(CODECS)],
        }
        self.start_producer()

    def start_producer(self) -> None:
        name = f'writer-{self.number}-{self.abandoned}'
        self.producer = Producer({**self.settings, 'transactional.id': name})
        retry(self.producer.init_transactions)

    def write(self, txn: str) -> None:
        targets = self.rng.choices(TARGETS, k=self.rng.randint(2, RECORDS_MAX))
        emit('begin', txn=txn, p=self.number, records=len(targets))
        self.producer.begin_transaction()
        for record, (stream, partition) in enumerate(targets):
            value = json.dumps({'txn': txn, 'record': record})
            self.producer.produce(stream, value, txn, partition)
        if self.rng.random() < 0.8:  # otherwise the transaction ends with writes in flight
            self.producer.flush(DRAIN_S)
            time.sleep(self.rng.uniform(0, 2 * PAUSE_S))

    def end(self, txn: str, ending: str) -> None:
        producer = self.producer
        if ending == 'abandon':
            producer.flush(DRAIN_S)
            emit('abandoned', txn=txn)
            self.abandoned += 1  # the id is never used again, so only its timeout ends it
            self.start_producer()
        elif ending == 'abort':
            retry(producer.abort_transaction)
            emit('aborted', txn=txn)
        else:
            if ending == 'fence':
                self.start_producer()
                emit('fenced', txn=txn)
            emit('commit', txn=txn)
            retry(producer.commit_transaction)
            emit('committed', txn=txn)

    def recover(self, txn: str, error: KafkaException) -> None:
        print(txn, error, file=sys.stderr)
        try:
            retry(self.producer.abort_transaction)
            emit('aborted', txn=txn)
        except KafkaException:
            self.start_producer()

    def transact(self, ending: str) -> bool:
        """Returns false after an error."""
        self.count += 1
        txn = f'{self.number}.{self.count}'
        try:
            self.write(txn)
            self.end(txn, ending)
        except KafkaException as error:
            self.recover(txn, error)
            return False
        return True

    def run(self) -> None:
        for ending in ('commit', 'abort', 'fence'):
            self.transact(ending)
        emit('ready')
        while not stopping.is_set():
            self.transact(self.rng.choices(list(ENDINGS), list(ENDINGS.values()))[0])
        for ending in ('commit', 'abandon'):
            while not self.transact(ending):
                time.sleep(PAUSE_S)


def mark_ends(bootstrap: str) -> None:
    producer = Producer({**connection_settings(bootstrap), 'enable.idempotence': True})
    for stream, partition in TARGETS:
        producer.produce(stream, json.dumps({'end': partition}), 'end', partition)
    if producer.flush(DRAIN_S):
        sys.exit(f'the end markers have no outcome after {DRAIN_S} s')


class CommittedReader:
    def __init__(self, name: str) -> None:
        self.name = name
        self.unfinished = set(TARGETS)

    def receive(self, stream: str, part: object, offset: int, data: bytes) -> None:
        value = json.loads(data)
        if 'end' in value:
            self.unfinished.remove((stream, value['end']))
        else:
            emit('read', reader=self.name, log=f'{stream}/{part}', offset=offset, **value)

    def read_kafka(self, bootstrap: str) -> None:
        settings = {
            'group.id': 'unused',
            'enable.auto.commit': False,
            'isolation.level': 'read_committed',
            'auto.offset.reset': 'error',
            'check.crcs': True,
        }
        consumer = Consumer(connection_settings(bootstrap) | settings)
        consumer.assign([TopicPartition(*target, OFFSET_BEGINNING) for target in TARGETS])
        while self.unfinished:
            m = consumer.poll()
            if m.error():
                print(m.error(), file=sys.stderr)
            else:
                self.receive(m.topic(), m.partition(), m.offset(), m.value())

    def read_kinesis(self, urls: str) -> None:
        endpoints = KinesisEndpoints(urls.split(','))
        readers = [StreamReader(endpoints, stream) for stream in STREAMS]
        while self.unfinished or any(reader.has_closed_shards() for reader in readers):
            for reader in readers:
                for shard, number, data in reader.poll():
                    self.receive(reader.stream, shard, number, data)
            time.sleep(PAUSE_S)


def main() -> None:
    role, number, bootstrap, urls = sys.argv[1:]
    if role == 'produce':
        signal.signal(signal.SIGTERM, lambda *_: stopping.set())
        TransactionalWriter(bootstrap, int(number)).run()
    elif role == 'mark':
        mark_ends(bootstrap)
    elif role == 'kafka':
        CommittedReader(f'{role}-{number}').read_kafka(bootstrap)
    else:
        CommittedReader(f'{role}-{number}').read_kinesis(urls)


if __name__ == '__main__':
    main()
