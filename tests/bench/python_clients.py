"""One round of tests/bench/python: python_clients.py sluice|kafka ADDRESS STREAM RECORDS SIZE.

Prints the seconds, the CPU seconds and the name of each measurement:

- produce: puts keyed records and flushes. Only failures are reported to the program.
- produce with callbacks: also runs a Python callback for each acknowledgement.
- consume: reads all records in a consumer group that saves its progress. The wait for the first
  record counts only as CPU time. Kafka's client uses consume(), which is faster than poll().

Fails unless every record arrives exactly once and unchanged.
"""

import os
import sys
import time
from collections.abc import Callable

import confluent_kafka
import sluice
from confluent_kafka.admin import AdminClient, NewTopic

SHARDS = 4
KEYS = 1000
POLL_RECORDS = 1000

Records = list[tuple[str, bytes]]


class Stopwatch:
    def __init__(self) -> None:
        self._wall, self._cpu = time.perf_counter(), time.process_time()

    def restart_wall_time(self) -> None:
        self._wall = time.perf_counter()

    def report(self, name: str) -> None:
        print(time.perf_counter() - self._wall, time.process_time() - self._cpu, name)


class SluiceStream:
    def __init__(self, address: str, name: str) -> None:
        self._address, self._name = address, name
        self._client = sluice.Client(address)
        self._client.create_stream(name, SHARDS)
        self.acknowledged = 0

    def open_producer(self, callbacks: bool) -> Callable[[Records], None]:
        producer, name = sluice.Producer(self._address), self._name

        def count(future: sluice.PutFuture) -> None:
            self.acknowledged += future.exception() is None

        def produce(records: Records) -> None:
            if callbacks:
                for key, data in records:
                    producer.put(name, key, data).add_done_callback(count)
            else:
                for key, data in records:
                    producer.put(name, key, data)
            producer.flush()
            assert producer.failed == 0

        return produce

    def consume(self, n: int, stopwatch: Stopwatch) -> list[bytes]:
        with sluice.Consumer(self._name, self._name, endpoints=self._address) as consumer:
            records = iter(consumer)
            values = [next(records).data]
            consumer.acknowledge()
            stopwatch.restart_wall_time()
            values += [record.data for _, record in zip(range(n - 1), records, strict=False)]
            stopwatch.report("consume")
        return values

    def delete(self) -> None:
        self._client.delete_stream(self._name)


class KafkaTopic:
    def __init__(self, address: str, name: str) -> None:
        self._settings, self._name = {"bootstrap.servers": address, "log_level": 3}, name
        self._settings |= {"security.protocol": "SSL", "ssl.ca.location": os.environ["KAFKA_CA"]}
        self._admin = AdminClient(self._settings)
        topic = NewTopic(name, SHARDS, 3, config={"min.insync.replicas": "2"})
        self._admin.create_topics([topic])[name].result()
        self.acknowledged = 0

    def open_producer(self, callbacks: bool) -> Callable[[Records], None]:
        def count(error: confluent_kafka.KafkaError | None, _: confluent_kafka.Message) -> None:
            self.acknowledged += error is None

        settings = {
            "enable.idempotence": True,
            "linger.ms": 20,
            "queue.buffering.max.messages": 0,  # no limit
            "delivery.report.only.error": not callbacks,
            "on_delivery": count,
        }
        producer, name = confluent_kafka.Producer(self._settings | settings), self._name

        def produce(records: Records) -> None:
            for start in range(0, len(records), POLL_RECORDS):
                for key, data in records[start : start + POLL_RECORDS]:
                    producer.produce(name, data, key)
                producer.poll(0)
            assert producer.flush() == 0

        return produce

    def consume(self, n: int, stopwatch: Stopwatch) -> list[bytes]:
        settings = {
            "group.id": self._name,
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
            "fetch.queue.backoff.ms": 5,  # the default pauses for a second when the queue is full
            "fetch.wait.max.ms": 10,
        }
        consumer = confluent_kafka.Consumer(self._settings | settings)
        consumer.subscribe([self._name])
        values = [consumer.poll().value()]
        stopwatch.restart_wall_time()
        while len(values) < n:
            values += [m.value() for m in consumer.consume(min(POLL_RECORDS, n - len(values)))]
        stopwatch.report("consume")
        consumer.close()
        return values

    def delete(self) -> None:
        self._admin.delete_topics([self._name])[self._name].result()


def main() -> None:
    system, address, name, n, size = sys.argv[1:]
    for callbacks in (False, True):
        kind = {"sluice": SluiceStream, "kafka": KafkaTopic}[system]
        stream = kind(address, f"{name}-{callbacks}")
        records = [(f"key-{i % KEYS}", os.urandom(int(size))) for i in range(KEYS + int(n))]
        produce = stream.open_producer(callbacks)
        produce(records[:KEYS])  # connects to the leaders
        measured = records[KEYS:]
        stopwatch = Stopwatch()
        produce(measured)
        stopwatch.report("produce with callbacks" if callbacks else "produce")
        assert not callbacks or stream.acknowledged == len(records)
        values = stream.consume(len(records), Stopwatch())
        assert sum(map(hash, values)) == sum(hash(data) for _, data in records), "records differ"
        stream.delete()


if __name__ == "__main__":
    main()
