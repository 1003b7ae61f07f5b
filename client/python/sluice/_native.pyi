"""Type stubs for the C extension module. Handles are opaque."""

from collections.abc import Callable
from typing import Any, NewType, TypeAlias, TypeVar

ClientHandle = NewType("ClientHandle", object)
ProducerHandle = NewType("ProducerHandle", object)
ConsumerHandle = NewType("ConsumerHandle", object)
ShardHandle = NewType("ShardHandle", object)
Position: TypeAlias = tuple[int, str | None, int]
ShardTuple: TypeAlias = tuple[int, bool, bytes, bytes, tuple[int, ...]]
StreamTuple: TypeAlias = tuple[str, str, bool, int, int, int, list[ShardTuple]]
ResultFields: TypeAlias = tuple[int, str, int, int, bool]
ResultTuple: TypeAlias = tuple[Any, int, bool, bytes | None, ResultFields]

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
    @property
    def headers(self) -> list[tuple[str, bytes | None]]: ...
    @property
    def timestamp_ms(self) -> int | None: ...
    @property
    def null_value(self) -> bool: ...
    @property
    def kafka_key(self) -> bytes | None: ...

class PutState:
    _stream: str
    _record: Any  # (key, data, explicit hash key, extras), kept only for on_error
    _callback: Callable[[Any], object] | None
    _thread: int
    _compact: bool
    _acknowledged: bool
    def _get_result_fields(self) -> ResultFields: ...

_Future = TypeVar("_Future", bound=PutState)

def future_create(kind: type[_Future], stream: str, record: object, /) -> _Future: ...
def set_error(error: type[Exception], /) -> None: ...
def set_exit_failure(fails: bool, /) -> None: ...
def error_name(code: int, /) -> tuple[str, str]: ...
def header_encode(name: bytes, value: str | bytes | None, /) -> bytes: ...
def extras_encode(
    key: bytes | None,
    is_kafka_key: bool,
    headers: bytes,
    count: int,
    timestamp_ms: int | None,
    null_value: bool,
    /,
) -> tuple[bytes, bytes]: ...
def client_open(endpoints: str | None, profile: str | None, /) -> ClientHandle: ...
def client_close(client: ClientHandle, /) -> None: ...
def stream_create(
    client: ClientHandle, name: str, shards: int, on_demand: bool, retention_hours: int, /
) -> None: ...
def stream_delete(client: ClientHandle, name: str, force: bool, /) -> None: ...
def stream_describe(client: ClientHandle, name: str, /) -> StreamTuple: ...
def stream_list(client: ClientHandle, after: str, /) -> tuple[list[StreamTuple], bool]: ...
def client_put(
    client: ClientHandle, stream: str, key: bytes, data: bytes, extras: bytes, /
) -> str: ...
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
    profile: str | None,
    buffered_bytes: int,
    lifetime_ms: int,
    rate_percent: int,
    aggregate_bytes: int,
    zstd: bool,
    pending: set[Any],
    /,
) -> tuple[ProducerHandle, int]: ...
def producer_put(
    producer: ProducerHandle,
    stream: str,
    key: bytes,
    data: bytes,
    hash_key: bytes | None,
    extras: bytes,
    future: object,
    may_wait: bool,
    /,
) -> int: ...
def producer_admit(producer: ProducerHandle, /) -> int: ...
def producer_withdraw(producer: ProducerHandle, ticket: int, /) -> bool: ...
def producer_try_put(
    producer: ProducerHandle,
    kind: type[_Future],
    may_wait: bool,
    stream: str,
    key: object,
    data: bytes,
    record: object,
    /,
) -> _Future | None: ...
def producer_take_results(producer: ProducerHandle, /) -> bool: ...
def producer_next_result(producer: ProducerHandle, /) -> ResultTuple | None: ...
def producer_wake(producer: ProducerHandle, /) -> None: ...
def producer_flush(producer: ProducerHandle, timeout_ms: int, /) -> bool: ...
def producer_close(producer: ProducerHandle, /) -> None: ...
def producer_metrics(producer: ProducerHandle, /) -> tuple[str, int]: ...
def consumer_start(
    handler: object,
    endpoints: str | None,
    profile: str | None,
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
def shard_shorten_batch(shard: ShardHandle, n: int, /) -> None: ...
def shard_invalidate(shard: ShardHandle, /) -> None: ...
def shard_holds(shard: ShardHandle, /) -> bool: ...
