"""Stream management, and blocking puts and reads for simple programs."""

from __future__ import annotations

import threading
from types import TracebackType
from typing import TYPE_CHECKING, NamedTuple

from . import _native
from ._errors import Error, Start, key_bytes, position

if TYPE_CHECKING:
    from typing_extensions import Self


class ShardInfo(NamedTuple):
    shard: int
    open: bool
    """True if the shard accepts records. A closed shard was split or merged, and remains readable
    until its records expire.
    """
    first_hash_key: int
    last_hash_key: int
    parents: tuple[int, ...]


class StreamInfo(NamedTuple):
    name: str
    status: str
    """CREATING, ACTIVE, UPDATING or DELETING."""
    on_demand: bool
    retention_hours: int
    open_shards: int
    created_ms: int
    shards: list[ShardInfo]
    """The stream's shards. Empty in the result of ``list_streams``."""


class Client:
    """Manages streams, and puts and reads records. Thread-safe; calls are serialized.

    To put many records, use a Producer. To process a stream with checkpoints, use a Consumer.
    """

    def __init__(self, endpoints: str | None = None) -> None:
        self._lock = threading.Lock()
        self._native = _native.client_open(endpoints)

    def create_stream(
        self,
        name: str,
        shards: int | None = None,
        *,
        retention_hours: int = 0,
        exists_ok: bool = False,
    ) -> None:
        """Creates a stream. Without ``shards`` it is on demand: the cluster scales it."""
        try:
            with self._lock:
                _native.stream_create(
                    self._native, name, shards or 0, shards is None, retention_hours
                )
        except Error as e:
            if not exists_ok or e.name != "EXISTS":
                raise

    def delete_stream(self, name: str) -> None:
        with self._lock:
            _native.stream_delete(self._native, name)

    def describe_stream(self, name: str) -> StreamInfo:
        with self._lock:
            return _info(_native.stream_describe(self._native, name))

    def list_streams(self) -> list[StreamInfo]:
        streams: list[StreamInfo] = []
        more = True
        while more:
            with self._lock:
                page, more = _native.stream_list(self._native, streams[-1].name if streams else "")
            streams += map(_info, page)
            more = more and bool(page)
        return streams

    def put(self, stream: str, key: str | bytes, data: bytes) -> str:
        """Stores one record. Returns its sequence number once a majority has it on disk."""
        with self._lock:
            return _native.client_put(self._native, stream, key_bytes(key), data)

    def read(
        self,
        stream: str,
        *,
        shard: int | None = None,
        start: Start = "trim_horizon",
        after: str | None = None,
        limit: int = 10_000,
    ) -> list[_native.Record]:
        """Returns up to ``limit`` records that are currently available.

        Reads one shard, or all shards with parents before their children. ``after`` is a sequence
        number. To resume, pass the sequence number and the shard of the last record.
        """
        found: list[_native.Record] = []

        def each(records: list[_native.Record]) -> bool:
            found.extend(records[: limit - len(found)])
            return len(found) < limit

        if limit > 0:
            with self._lock:
                _native.client_read(
                    self._native,
                    stream,
                    -1 if shard is None else shard,
                    position(start, after),
                    each,
                )
        return found

    def close(self) -> None:
        with self._lock:
            _native.client_close(self._native)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        value: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()


def _info(s: _native.StreamTuple) -> StreamInfo:
    name, status, on_demand, retention_hours, open_shards, created_ms, shards = s
    return StreamInfo(
        name, status, on_demand, retention_hours, open_shards, created_ms, [*map(_shard, shards)]
    )


def _shard(s: _native.ShardTuple) -> ShardInfo:
    shard, is_open, first, last, parents = s
    return ShardInfo(
        shard, is_open, int.from_bytes(first, "big"), int.from_bytes(last, "big"), parents
    )
