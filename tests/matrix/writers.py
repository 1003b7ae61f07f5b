"""One function for each writer of the table. It returns when all of its records are stored."""

import functools
import json
import struct
from collections import defaultdict

import cluster
import formats
import sluice
import source
from checks import wait_for
from cluster import KAFKA, SLUICE, TIMEOUT_S, WAIT_S, WORK, kinesis, run
from confluent_kafka import Producer


def feed(stream, label, records):
    """Puts the records to the stream that a job or transformation reads, and returns its name."""
    name = f"{stream.name}.{label}-input"
    if stream.rounds == 0:
        run(f"stream create {name} --retention forever")
    cluster.put(name, records)
    return name


def put(stream, records, options=""):
    cluster.put(stream.name, records, options)


def produce(stream, records, options=""):
    frames = (struct.pack(">II", len(r.key), len(r.data)) + r.key + r.data for r in records)
    run(f"produce {stream.name} --frames {options}", stdin=b"".join(frames))


def python_arguments(record):
    return {
        "key": sluice.KafkaKey(record.key),
        "data": record.data,
        "headers": record.headers,
        "timestamp_ms": record.timestamp,
        "null_value": record.value is None,
    }


def python_client(stream, records):
    with sluice.Client() as client:
        for record in records:
            client.put(stream.name, **python_arguments(record))


def python_producer(stream, records):
    with sluice.Producer(compression="zstd", lifetime_s=TIMEOUT_S) as producer:
        for future in [producer.put(stream.name, **python_arguments(r)) for r in records]:
            future.result()


def python_transform(stream, records):
    def copy(r):
        return sluice.KafkaOutput(r.data, None, r.headers, r.timestamp_ms, r.null_value)

    count = cluster.count_written(stream.name) + len(records)
    name = feed(stream, "python", records)
    with sluice.Transform(name, name, stream.name, copy):
        cluster.await_written(stream.name, count)


def transform(stream, records):
    count = cluster.count_written(stream.name) + len(records)
    name = feed(stream, "transform", records)
    with cluster.running(name, SLUICE, "transform", name, name, stream.name):
        cluster.await_written(stream.name, count)


def query(stream, records):
    """The query is paused between rounds, so that it need not notice new partitions in time."""
    count = cluster.count_written(stream.name) + len(records)
    name = feed(stream, "query", records)
    if stream.rounds == 0:
        run(f"stream columns {name}", "id VARCHAR, pad VARCHAR")
        statement = f'INSERT INTO "{stream.name}" SELECT id, pad FROM latest("{name}")'
        run(f"query create {name} --start oldest", statement)
    else:
        run(f"query resume {name}")
    cluster.await_written(stream.name, count)
    run(f"query pause {name}")
    wait_for(
        f"query {name} is paused",
        WAIT_S,
        lambda: cluster.describe(f"query describe {name}")["state"] == "paused",
    )


def agent(stream, records):
    count = cluster.count_written(stream.name) + len(records)
    name = f"{stream.name}.agent-{stream.rounds}"
    log, settings = WORK / f"{name}.log", WORK / f"{name}.json"
    log.write_bytes(b"".join(record.data + b"\n" for record in records))
    flow = {
        "filePattern": str(log),
        "kinesisStream": stream.name,
        "initialPosition": "START_OF_FILE",
        "partitionKeyOption": "DETERMINISTIC",
        "lineEnds": "DROP",
    }
    settings.write_text(json.dumps({"checkpointFile": f"{log}-checkpoints", "flows": [flow]}))
    with cluster.running(name, f"{SLUICE}-agent", "--config", settings):
        cluster.await_written(stream.name, count)


def put_records(stream, entries):
    response = kinesis.put_records(StreamName=stream.name, Records=entries)
    assert response["FailedRecordCount"] == 0, response


def kinesis_single(stream, records):
    for r in records:
        kinesis.put_record(StreamName=stream.name, PartitionKey=r.key.decode(), Data=r.data)


def kinesis_batch(stream, records):
    put_records(stream, [{"PartitionKey": r.key.decode(), "Data": r.data} for r in records])


def kpl(stream, records):
    """Like the KPL, sends one aggregate for each hash range."""
    groups = defaultdict(list)
    for r in records:
        groups[stream.layout.shard_of(r.key)].append((r.key, r.data))
    entries = [
        {
            "PartitionKey": "a",
            "ExplicitHashKey": str(formats.hash_key(pairs[0][0])),
            "Data": formats.aggregate(pairs),
        }
        for pairs in groups.values()
    ]
    put_records(stream, entries)


def kafka(stream, records, codec, partition=None, begins=False):
    """Without the distribution kafka, the producer selects the partition of the key's shard.

    Returns the producer, and the partition of each record.
    """
    reports, layout = [], stream.layout
    settings = {
        "compression.type": "none" if codec == "plain" else codec,
        "partitioner": "murmur2_random",
        "enable.idempotence": codec == "zstd",  # it delays the start by half a second
        "linger.ms": 60_000,  # flush() sends one batch for each partition
    }
    if begins:  # some transactions must stay open for the whole test
        settings |= {"transactional.id": stream.name, "transaction.timeout.ms": 3_600_000}
    producer = Producer(KAFKA | settings)
    wait_for(
        f"{stream.name} has {layout.partitions} partitions",
        WAIT_S,
        lambda: len(producer.list_topics(stream.name, TIMEOUT_S).topics[stream.name].partitions)
        == layout.partitions,
    )
    if begins:
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
    for r in records:
        by_hash = layout.partition_of[layout.shard_of(r.partition_key or b"")]
        chosen = -1 if stream.distribution == "kafka" else by_hash
        producer.produce(
            stream.name,
            r.value,
            r.key,
            chosen if partition is None else partition,
            lambda error, message: reports.append((error and str(error), message.partition())),
            timestamp=r.timestamp,
            headers=list(r.headers),
        )
    producer.flush(TIMEOUT_S)
    assert [error for error, _ in reports] == [None] * len(records), reports
    return producer, [number for _, number in reports]


def kafka_transaction(stream, records):
    producer, _ = kafka(stream, records, "zstd", begins=True)
    producer.commit_transaction(TIMEOUT_S)


def console(stream, records):
    """A search would send a tombstone to the partition of the key's earlier records."""
    for record in records:
        request = {"stream": stream.name, "search": "hash"}
        cluster.call_console("put", request | formats.to_json(record))


FUNCTIONS = {
    "put": put,
    "put-zstd": functools.partial(put, options="--zstd"),
    "produce": produce,
    "produce-aggregated": functools.partial(produce, options="--aggregate 50KiB"),
    "python-client": python_client,
    "python-producer": python_producer,
    "python-transform": python_transform,
    "agent": agent,
    "kinesis-single": kinesis_single,
    "kinesis": kinesis_batch,
    "kpl": kpl,
    "query": query,
    "transform": transform,
    "console": console,
    "kafka-small": functools.partial(kafka, codec="plain"),
    "kafka-transaction": kafka_transaction,
} | {f"kafka-{codec}": functools.partial(kafka, codec=codec) for codec in source.kafka_codecs()}
