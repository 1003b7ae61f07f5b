"""Lists the requests for Kafka's transactions (X11)."""

import hashlib
from typing import Any

import wire
from client_kafka import Message, find_values
from common import DENIED, NOT_FOUND, OK, Response
from entry import Entry
from table_kafka import USE as USE_GROUP
from table_kafka import Builder, kafka, partition, produce
from table_native import POSITION, PUT, native
from tenant import Tenant

USE = "sluice:UseTransaction transaction"
ABORT = "sluice:AbortTransaction open_transaction"
OPEN = "open_transaction delayed_stream"
DELAYED = POSITION.replace(" stream", " delayed_stream")
INSPECT = "sluice:DescribeTransaction|UseTransaction|AbortTransaction transaction"


def producer(t: Tenant, **fields: Any) -> Message:
    return {"transactional_id": t.transaction, "producer_id": t.producer_id(), **fields}


def as_producer(name: str, needs: str, build: Builder, fresh: str = "") -> Entry:
    """The control's transaction stays open, so the resources that it delays must be fresh."""
    return kafka(name, f"{USE};{needs}", build, own_account=True, fresh=f"transaction {fresh}")


def add_partition(t: Tenant) -> Message:
    fields = producer(t, topics=[{"name": t.stream, "partitions": [0]}])
    return {f"v3_and_below_{name}": value for name, value in fields.items()}


def listed_verdict(response: Response) -> str:
    is_empty = not any(find_values(response.body, "transactional_id"))
    return DENIED if response.outcome == OK and is_empty else response.outcome


def hidden_stream(t: Tenant) -> Message:
    name = f"@transactions:{hashlib.md5(t.transaction.encode()).digest()[0] % 16}"
    return {"account": t.account, "name": name}


def step(t: Tenant) -> Message:
    return {"step": producer(t, kind="END", serial=1)}


def native_put(t: Tenant) -> Message:
    batch = wire.batch(t.stream_id(t.stream), [b"{}"])
    return t.shard() | {"transaction": producer(t, implicit=True), "payload": batch}


def operator(t: Tenant, **fields: Any) -> Message:
    return {"account": t.account, **fields}


def abort(name: str, **fields: Any) -> Entry:
    return native(name, ABORT, lambda t: operator(t, id=t.open_transaction, **fields), fresh=OPEN)


def delayed_partition(t: Tenant) -> Message:
    return {"topics": [{"name": t.delayed_stream, "partition_indexes": [0]}]}


def marker(t: Tenant) -> Message:
    return {"markers": [delayed_partition(t) | {"producer_id": t.producers[t.open_transaction]}]}


NATIVE = [
    native("kafka_transactions", INSPECT, lambda t: operator(t, id=t.transaction)),
    native("kafka_transactions list", "kinesis:ListStreams *", operator),
    abort("kafka_transaction_abort"),
    abort("kafka_transaction_abort force", force=True),
    native("transaction_end", "", lambda t: t.lease() | step(t), closed=DENIED),
    native("kafka_coordinate step", "", lambda t: t.group() | step(t), closed=DENIED),
    native("put transaction", "", native_put, closed=DENIED),
    native("stream_describe transactions", "", hidden_stream, closed=NOT_FOUND),
    native("stream_delete transactions", "", hidden_stream, closed="REFUSED"),
]
ENTRIES = [
    kafka("DescribeProducers", DELAYED, delayed_partition),
    kafka("WriteTxnMarkers", f"{ABORT};{DELAYED}", marker, fresh=OPEN),
    kafka(
        "FindCoordinator transaction",
        INSPECT,
        lambda t: {"key_type": 1, "coordinator_keys": [t.transaction]},
        own_account=True,
    ),
    as_producer(
        "InitProducerId transaction",
        "",
        lambda t: producer(t, producer_epoch=0, transaction_timeout_ms=60000),
    ),
    as_producer("AddPartitionsToTxn", f"{PUT} stream", add_partition),
    as_producer("AddOffsetsToTxn", USE_GROUP, lambda t: producer(t, group_id=t.kafka_group)),
    as_producer(
        "TxnOffsetCommit",
        f"{USE_GROUP};{POSITION}",
        lambda t: producer(t, group_id=t.kafka_group) | partition(t),
        "kafka_group",
    ),
    as_producer("EndTxn", "", producer),
    kafka(
        "Produce transaction",
        f"{USE};{PUT} stream",
        lambda t: produce(t, t.producer_id()) | {"transactional_id": t.transaction},
        fresh="transaction stream",
    ),
    kafka(
        "DescribeTransactions",
        INSPECT,
        lambda t: {"transactional_ids": [t.transaction]},
        own_account=True,
    ),
    kafka(
        "ListTransactions",
        INSPECT,
        lambda t: {"producer_id_filters": [t.producer_id()]},
        verdict=listed_verdict,
    ),
]
