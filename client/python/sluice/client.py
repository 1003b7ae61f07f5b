"""Stream management, and blocking puts and reads for simple programs."""

from __future__ import annotations

import functools
import os
import threading
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _native
from ._errors import Error, Start, position, shutting_down
from ._extras import Headers, Key, collect, encode

if TYPE_CHECKING:
    from typing_extensions import Self

_READ_MAX = 10_000
_TOO_LARGE = 11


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

    A client keeps working in a forked child, and as a pickled copy, with connections of its own.

    To put many records, use a Producer. To process a stream with checkpoints, use a Consumer.
    """

    def __init__(self, endpoints: str | None = None, *, profile: str | None = None) -> None:
        self._endpoints = endpoints
        self._profile = profile
        self._native = _native.client_open(endpoints, profile)
        self._closed = False
        self._reset_lock()
        _clients.add(self)

    def __reduce__(self) -> tuple[Any, ...]:
        options = {} if self._profile is None else {"profile": self._profile}
        return functools.partial(type(self), **options), (self._endpoints,)

    def _reset_lock(self) -> None:
        self._lock = threading.RLock()
        self._busy = False

    @contextmanager
    def _connection(self) -> Iterator[_native.ClientHandle]:
        """Provides a handle for one call. A signal handler may call during another call."""
        with self._lock:
            if self._closed:
                raise shutting_down("the client is closed")
            if self._busy:
                yield _native.client_open(self._endpoints, self._profile)
                return
            try:
                self._busy = True
                yield self._native
            finally:
                self._busy = False
                if self._closed:
                    _native.client_close(self._native)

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
            with self._connection() as native:
                _native.stream_create(native, name, shards or 0, shards is None, retention_hours)
        except Error as e:
            if not exists_ok or e.name != "EXISTS":
                raise

    def delete_stream(self, name: str, *, force: bool = False) -> None:
        """Deletes a stream.

        Without ``force``, it raises the error ``REFUSED`` if the stream is being read, a shard has
        no leader, or a paused or failing backup lacks its records.
        """
        with self._connection() as native:
            _native.stream_delete(native, name, force)

    def describe_stream(self, name: str) -> StreamInfo:
        with self._connection() as native:
            return _info(_native.stream_describe(native, name))

    def list_streams(self) -> list[StreamInfo]:
        streams: list[StreamInfo] = []
        more = True
        while more:
            with self._connection() as native:
                page, more = _native.stream_list(native, streams[-1].name if streams else "")
            streams += map(_info, page)
            more = more and bool(page)
        return streams

    def put(
        self,
        stream: str,
        key: Key,
        data: bytes,
        *,
        headers: Headers | None = None,
        timestamp_ms: int | None = None,
        null_value: bool = False,
    ) -> str:
        """Stores one record. Returns its sequence number once a majority has it on disk."""
        partition_key, extras = encode(key, data, collect(headers, timestamp_ms, null_value))
        with self._connection() as native:
            return _native.client_put(native, stream, partition_key, data, extras)

    def read(
        self,
        stream: str,
        *,
        shard: int | None = None,
        start: Start = "trim_horizon",
        after: str | None = None,
        limit: int | None = None,
    ) -> list[_native.Record]:
        """Returns the records that are currently available, or the first ``limit`` of them.

        Reads one shard, or all shards with parents before their children. ``after`` is a sequence
        number. To resume, pass the sequence number and the shard of the last record.
        Without ``limit``, more than 10,000 records raise Error.
        """
        found: list[_native.Record] = []
        most = _READ_MAX + 1 if limit is None else limit

        def each(records: list[_native.Record]) -> bool:
            found.extend(records[: most - len(found)])
            return len(found) < most

        if most > 0:
            with self._connection() as native:
                _native.client_read(
                    native,
                    stream,
                    -1 if shard is None else shard,
                    position(start, after),
                    each,
                )
        if limit is None and len(found) > _READ_MAX:
            message = f"stream '{stream}' has more than {_READ_MAX:,} records to read; pass a limit"
            raise Error(_TOO_LARGE, "TOO_LARGE", message)
        return found

    def close(self) -> None:
        with self._lock:
            self._closed = True
            if not self._busy:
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


def _reset_locks() -> None:
    """Runs in a forked child, where a thread that held a lock no longer exists."""
    for client in _clients:
        client._reset_lock()


_clients: weakref.WeakSet[Client] = weakref.WeakSet()
os.register_at_fork(after_in_child=_reset_locks)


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
