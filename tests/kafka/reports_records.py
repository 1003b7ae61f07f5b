"""Replays bug reports about producing, fetching, timestamps and deleting records."""

import os
import time

from checks import check, equal, until
from confluent_kafka import Producer
from harness import run, soon
from reports_client import (
    EARLIEST,
    GZIP,
    HIGHEST,
    LATEST,
    ON_SLUICE,
    TIMEOUT_MS,
    Topic,
    batch,
    error,
    field,
    records_of,
    result,
)

FOREVER = {"retention.ms": "-1"}  # Apache Kafka would expire records with small timestamps
LONG_POLL = {"min_bytes": 1, "max_wait_ms": 2 * TIMEOUT_MS}  # outlasts the socket's timeout
NO_MATCH = (-1, -1)
SEQUENCE_MAX = 2**31 - 1


def new_producer(topic: Topic) -> int:
    return topic.client.call("InitProducerId", transactional_id=None)["producer_id"]


def check_searches(topic: Topic, timestamps: list[int], start: int = 0) -> None:
    """Compares searches at and around every timestamp with a linear search."""
    records = list(enumerate(timestamps))[start:]
    for wanted in {max(t + delta, 0) for t in timestamps for delta in (-1, 0, 1)}:
        expected = next((r for r in records if r[1] >= wanted), NO_MATCH)
        equal(f"search for {wanted} from offset {start}", topic.find(wanted), expected)


def retried_batches() -> None:
    """https://github.com/redpanda-data/redpanda/issues/3039"""
    topic = Topic(FOREVER)
    producer = new_producer(topic)
    for attempt in "first attempt", "retry":
        for i in range(5):
            equal(attempt, topic.produce(1, 2, producer=(producer, 0, 2 * i)), 3 * i)
            topic.produce(3)
    for what, sequence in ("a gap", 11), ("an overlap", 9), ("a longer retry", 8):
        outcome = topic.produce(1, 2, 3, producer=(producer, 0, sequence))
        equal(what, outcome, "OUT_OF_ORDER_SEQUENCE_NUMBER")
    equal("records stored", len(topic.read()), 20)


def epoch_bump() -> None:
    """https://github.com/redpanda-data/redpanda/pull/22687"""
    topic = Topic(FOREVER)
    producer = new_producer(topic)
    for epoch, sequence, expected in (
        (0, 0, 0),
        (1, 1, "OUT_OF_ORDER_SEQUENCE_NUMBER"),
        (1, 0, 1),
        (0, 1, "INVALID_PRODUCER_EPOCH"),
        (32767, 0, 2),
    ):
        outcome = topic.produce(1, producer=(producer, epoch, sequence))
        equal(f"epoch {epoch}, sequence {sequence}", outcome, expected)


def forgotten_producer() -> None:
    """https://github.com/redpanda-data/redpanda/issues/22670"""
    topic = Topic(FOREVER)
    producer = new_producer(topic)
    topic.produce(1)
    equal("an unknown producer continues", topic.produce(1, producer=(producer, 0, 7)), 1)
    topic.trim(LATEST)
    equal("also after DeleteRecords", topic.produce(1, producer=(producer, 0, 8)), 2)
    topic.delete()
    topic.create(FOREVER)
    topic.produce(1)
    equal("and in a recreated topic", topic.produce(1, producer=(producer, 0, 9)), 1)


def producer_outlives_topic() -> None:
    """https://github.com/redpanda-data/redpanda/pull/22687, with a recreated topic"""
    config = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    config |= {"enable.idempotence": "true", "batch.num.messages": "1"}
    if ON_SLUICE:
        config["security.protocol"] = "ssl"
        for name, variable in ("ca", "CA"), ("certificate", "CERT"), ("key", "KEY"):
            config[f"ssl.{name}.location"] = os.environ[f"SLUICE_{variable}"]
    for others in 1, 0:
        topic, producer = Topic(), Producer(config)
        producer.produce(topic.name, b"old")
        producer.flush(TIMEOUT_MS / 1000)
        topic.delete()
        topic.create({})
        if others:
            topic.produce(-1)
        for _ in range(5):
            producer.produce(topic.name, b"new")
        producer.flush(TIMEOUT_MS / 1000)
        equal(f"librdkafka continues after {others} other records", len(topic.read()), others + 5)


def sequence_wrap() -> None:
    """https://github.com/redpanda-data/redpanda/issues/4854"""
    topic = Topic(FOREVER)
    topic.produce(1)
    for first, following in (SEQUENCE_MAX - 1, 0), (SEQUENCE_MAX, 1):
        producer, end = new_producer(topic), topic.find(LATEST)[0]
        offsets = [topic.produce(1, 1, producer=(producer, 0, s)) for s in [first, following] * 2]
        equal(f"batches and retries from {first}", offsets, [end, end + 2] * 2)


def idempotence_without_timestamps() -> None:
    """https://github.com/redpanda-data/redpanda/pull/3824"""
    topic = Topic(FOREVER)
    producer = new_producer(topic)
    for i in range(5):
        topic.client.send("Produce", **topic.produce_request(batch(-1, producer=(producer, 0, i))))
    for _ in range(5):
        topic.client.receive("Produce")
    offsets = [topic.produce(-1, producer=(producer, 0, i)) for i in range(5)]
    equal("offsets of the retries", offsets, list(range(5)))
    equal("timestamps", [record.timestamp for record in topic.read()], [-1] * 5)
    equal("a search", topic.find(0), NO_MATCH)
    equal("the highest timestamp", topic.find(HIGHEST), NO_MATCH if ON_SLUICE else (0, -1))


def search_between_batches() -> None:
    """https://github.com/streamnative/kop/issues/334"""
    topic, timestamps = Topic(FOREVER), [0, 2, 4, 6, 8]
    for offset, timestamp in enumerate(timestamps):
        topic.produce(timestamp)
        equal("the highest timestamp", topic.find(HIGHEST), (offset, timestamp))
    check_searches(topic, timestamps)


def search_in_compressed_batch() -> None:
    """https://github.com/redpanda-data/redpanda/issues/25769"""
    topic, timestamps = Topic(FOREVER), list(range(1, 21))
    topic.produce(*timestamps, codec=GZIP)
    check_searches(topic, timestamps)


def unordered_timestamps() -> None:
    """https://github.com/redpanda-data/redpanda/pull/6606
    https://github.com/redpanda-data/redpanda/pull/4010"""
    topic, timestamps = Topic(FOREVER), [50, 10, 2**33, 5, 2**40, 2**40, 7, 2**35, 1]
    for i in range(0, len(timestamps), 3):
        topic.produce(*timestamps[i : i + 3])
    equal("timestamps", [record.timestamp for record in topic.read()], timestamps)
    equal("the highest timestamp", topic.find(HIGHEST), (4, 2**40))
    # Apache Kafka 4.4 misses records once the whole first batch is deleted.
    for start in (0, 1, 5, 7) if ON_SLUICE else (0, 1):
        topic.trim(start)
        check_searches(topic, timestamps, start)


def wrong_max_timestamp() -> None:
    """https://github.com/redpanda-data/redpanda/pull/25200"""
    topic = Topic(FOREVER)
    topic.produce(10, 20, max_timestamp=-1)
    topic.produce(30, 40, max_timestamp=-1, codec=GZIP)
    topic.produce(50, 60, max_timestamp=1000)
    check_searches(topic, [10, 20, 30, 40, 50, 60])


def append_time() -> None:
    """https://github.com/redpanda-data/redpanda/pull/25200, with LogAppendTime"""
    topic = Topic(FOREVER)
    topic.produce(10, 20)
    for kind in "LogAppendTime", "CreateTime":
        before = topic.read()
        if ON_SLUICE:  # the type follows the setting; see the manual's differences
            before = [record._replace(has_append_time=False) for record in before]
        topic.alter("message.timestamp.type", kind)
        soon(kind, lambda: topic.settings()["message.timestamp.type"], kind)
        equal(f"{kind} does not change stored records", topic.read(), before)
        request = topic.produce_request(batch(30, producer=(new_producer(topic), 0, 0)))
        reported = field(topic.client.call("Produce", **request), "log_append_time_ms")
        if kind == "LogAppendTime":
            equal("the record has the reported time", topic.read(2), [(2, reported, True)])
            equal("a search finds it", topic.find(21), (2, reported))
            retry = topic.client.call("Produce", **request)
            equal("a retry reports it too", field(retry, "log_append_time_ms"), reported)


def search_without_records() -> None:
    """https://github.com/redpanda-data/redpanda/issues/4308"""
    topic = Topic(FOREVER)
    equal("a new topic", [topic.find(0), topic.find(HIGHEST)], [NO_MATCH] * 2)
    topic.produce(1, 2, 3)
    topic.trim(LATEST)
    equal("an emptied topic", topic.find(0), NO_MATCH)
    equal("its range", [topic.find(EARLIEST), topic.find(LATEST)], [(3, -1)] * 2)


def earliest_during_writes() -> None:
    """https://github.com/streamnative/kop/pull/1512"""
    topic = Topic(FOREVER)
    topic.produce(1)
    for _ in range(10):
        topic.client.send("Produce", **topic.produce_request(batch(1)) | {"acks": 0})
        equal("the earliest offset", topic.find(EARLIEST), (0, -1))
    soon("the latest offset", lambda: topic.find(LATEST, isolation_level=1), (11, -1))


def fetch_beyond_end() -> None:
    """https://github.com/redpanda-data/redpanda/pull/4201"""
    topic = Topic(FOREVER)
    topic.produce(1, 2)
    equal("at the end", result(topic.fetch(2), "high_watermark"), 2)
    for offset in -1, 3, 2**63 - 1:
        equal(f"at {offset}", error(topic.fetch(offset, **LONG_POLL)), "OFFSET_OUT_OF_RANGE")


def fetch_waits() -> None:
    """https://github.com/redpanda-data/redpanda/issues/1115"""
    topic = Topic(FOREVER)
    topic.produce(1)
    for offset in 0, 1:
        start = time.monotonic()
        response = topic.fetch(offset, min_bytes=10000, max_wait_ms=200)
        check("the fetch waits for min_bytes", time.monotonic() - start > 0.15)
        equal("and returns what exists", len(records_of(response)), 1 - offset)


def fetch_does_not_hang() -> None:
    """https://github.com/nisshi-io/nisshi/issues/668"""
    topic = Topic(FOREVER)
    for offset in range(5):
        equal("at the end", records_of(topic.fetch(offset, min_bytes=1, max_wait_ms=10)), [])
        topic.produce(1)
        equal("after a write", len(records_of(topic.fetch(offset, **LONG_POLL))), 1)
    equal("without partitions", error(topic.client.call("Fetch", **LONG_POLL)), "NONE")


def fetch_with_small_limits() -> None:
    """https://github.com/redpanda-data/redpanda/pull/28501"""
    topic = Topic(FOREVER)
    for _ in range(3):
        topic.produce(1, value=bytes(1000))
    for limits in {"limit": 1}, {"limit": 1500}, {"max_bytes": 0}, {"max_bytes": 1500}:
        response = topic.fetch(0, min_bytes=2000, max_wait_ms=100, **limits)
        equal(f"one batch with {limits}", len(records_of(response)), 1)
        equal("the high watermark", field(response, "high_watermark"), 3)


def trim_inside_batch() -> None:
    """https://github.com/redpanda-data/redpanda/issues/11829
    https://github.com/redpanda-data/redpanda/issues/11403"""
    topic = Topic(FOREVER)
    topic.produce(1, 2, 3, 4)
    for start in range(1, 5):
        equal("the low watermark", topic.trim(start), start)
        equal("the rest", [r.offset for r in topic.read(start)], list(range(start, 4)))
        equal("the reported start", field(topic.fetch(start), "log_start_offset"), start)
        equal("before the start", error(topic.fetch(start - 1)), "OFFSET_OUT_OF_RANGE")


def trim_while_reading() -> None:
    """https://github.com/redpanda-data/redpanda/issues/1646"""
    topic = Topic(FOREVER)
    for _ in range(6):
        topic.produce(1, value=bytes(300000))
    for offset in range(3):
        topic.fetch(offset, limit=310000, **LONG_POLL)
    topic.trim(5)
    response = topic.fetch(3, limit=310000, **LONG_POLL)
    equal("deleted records are not served", error(response), "OFFSET_OUT_OF_RANGE")
    equal("the reader can reset", len(topic.read(topic.find(EARLIEST)[0])), 1)


def trim_bounds() -> None:
    """https://github.com/redpanda-data/redpanda/issues/11997"""
    topic = Topic(FOREVER)
    equal("an empty topic", [topic.trim(0), topic.trim(LATEST)], [0, 0])
    topic.produce(1, 2, 3)
    equal("out of range", [topic.trim(4), topic.trim(-2)], ["OFFSET_OUT_OF_RANGE"] * 2)
    equal("the start never falls", [topic.trim(n) for n in (0, 2, 1, 0, 3)], [0, 2, 2, 2, 3])


def compact_then_delete() -> None:
    """https://github.com/redpanda-data/redpanda/issues/2214
    https://github.com/redpanda-data/redpanda/issues/13588"""
    eager = {"max.compaction.lag.ms": "100", "min.cleanable.dirty.ratio": "0", "segment.ms": "100"}
    topic = Topic({"cleanup.policy": "compact", **eager, **FOREVER})
    equal("a record without a key", topic.produce(1, key=None), "INVALID_RECORD")
    topic.produce(1000, 2000, 3000)
    topic.produce(4000, 5000, key=b"")
    topic.produce(6000, key=b"last")
    check("compaction", until(20, lambda: len(topic.read()) == 3))
    equal("DeleteRecords with compact", topic.trim(1), "POLICY_VIOLATION")
    topic.alter("cleanup.policy", "delete")
    soon("the policy", lambda: topic.settings()["cleanup.policy"], "delete")
    equal("the records", [r[:2] for r in topic.read()], [(2, 3000), (4, 5000), (5, 6000)])
    equal("a search", topic.find(3001), (4, 5000))
    equal("DeleteRecords with delete", topic.trim(3), 3)
    equal("the start", topic.find(EARLIEST), (3, -1))
    equal("the rest", [record.offset for record in topic.read(3)], [4, 5])
    equal("before the start", error(topic.fetch(2)), "OFFSET_OUT_OF_RANGE")


run(
    "reports about records",
    retried_batches,
    epoch_bump,
    forgotten_producer,
    producer_outlives_topic,
    sequence_wrap,
    idempotence_without_timestamps,
    search_between_batches,
    search_in_compressed_batch,
    unordered_timestamps,
    wrong_max_timestamp,
    append_time,
    search_without_records,
    earliest_during_writes,
    fetch_beyond_end,
    fetch_waits,
    fetch_does_not_hang,
    fetch_with_small_limits,
    trim_inside_batch,
    trim_while_reading,
    trim_bounds,
    compact_then_delete,
)
