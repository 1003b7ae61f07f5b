"""Type stubs for the C extension module. Handles are opaque."""

from collections.abc import Callable
from typing import Any, NewType, TypeAlias

ClientHandle = NewType("ClientHandle", object)
ProducerHandle = NewType("ProducerHandle", object)
ConsumerHandle = NewType("ConsumerHandle", object)
ShardHandle = NewType("ShardHandle", object)
Position: TypeAlias = tuple[int, str | None, int]
ShardTuple: TypeAlias = tuple[int, bool, bytes, bytes, tuple[int, ...]]
StreamTuple: TypeAlias = tuple[str, str, bool, int, int, int, list[ShardTuple]]

version: str

class Record:
    """A record of a stream."""

    @property
    def data(self) -> bytes: ...
    @property
    def partition_key(self) -> str: ...
    @property
    def sequence_number(self) -> str: ...
    @property
    def sub_sequence_number(self) -> int: ...
    @property
    def shard(self) -> int: ...
    @property
    def arrival_ms(self) -> int: ...

def set_error(error: type[Exception], /) -> None: ...
def error_name(code: int, /) -> tuple[str, str]: ...
def client_open(endpoints: str | None, /) -> ClientHandle: ...
def client_close(client: ClientHandle, /) -> None: ...
def stream_create(
    client: ClientHandle, name: str, shards: int, on_demand: bool, retention_hours: int, /
) -> None: ...
def stream_delete(client: ClientHandle, name: str, /) -> None: ...
def stream_describe(client: ClientHandle, name: str, /) -> StreamTuple: ...
def stream_list(client: ClientHandle, after: str, /) -> tuple[list[StreamTuple], bool]: ...
def client_put(client: ClientHandle, stream: str, key: bytes, data: bytes, /) -> str: ...
def client_read(
    client: ClientHandle,
    stream: str,
    shard: int,
    start: Position,
    each: Callable[[list[Record]], bool],
    /,
) -> None: ...
def producer_open(
    endpoints: str | None,
    buffered_bytes: int,
    when_full: int,
    wait_ms: int,
    lifetime_ms: int,
    rate_percent: int,
    aggregate_bytes: int,
    /,
) -> ProducerHandle: ...
def producer_put(
    producer: ProducerHandle,
    stream: str,
    key: bytes,
    data: bytes,
    hash_key: bytes | None,
    future: object,
    /,
) -> None: ...
def producer_results(
    producer: ProducerHandle, wait_ms: int, /
) -> list[tuple[Any, int, bool, str | None, int, str, int, int, bool]] | None: ...
def producer_flush(producer: ProducerHandle, timeout_ms: int, /) -> None: ...
def producer_close(producer: ProducerHandle, timeout_ms: int, /) -> None: ...
def producer_metrics(producer: ProducerHandle, /) -> str: ...
def producer_buffered(producer: ProducerHandle, /) -> int: ...
def consumer_start(
    handler: object,
    endpoints: str | None,
    application: str,
    streams: str,
    start: Position,
    checkpoints: int,
    checkpoint_ms: int,
    push: bool,
    prefetch_bytes: int,
    records_max: int,
    leases_max: int,
    lease_ms: int,
    threads: int,
    worker: str | None,
    target: str | None,
    /,
) -> ConsumerHandle: ...
def consumer_stop(consumer: ConsumerHandle, /) -> None: ...
def shard_checkpoint(shard: ShardHandle, record: Record | None, /) -> None: ...
def shard_holds(shard: ShardHandle, /) -> bool: ...
