"""Asynchronous producer, for threads and asyncio."""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import Callable
from types import TracebackType
from typing import TYPE_CHECKING, Literal

from . import _process
from ._callables import require_plain_function
from ._errors import Error, shutting_down
from ._extras import NO_EXTRAS, Headers, Key, collect
from ._results import FailedPut, PutFuture, PutResult
from ._sender import CLOSE_S, INTERRUPTED_STALL_S, Sender, SenderOptions

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["FailedPut", "Producer", "PutFuture", "PutResult"]


class Producer:
    """Sends records to any number of streams. Thread-safe.

    ``put`` returns immediately; records are batched and sent in the background. Per-key order is
    preserved. Use one producer for the whole program, and close it to deliver buffered records.
    They are also delivered if the producer is garbage-collected or the program exits normally.

    Failed puts are logged to the logger "sluice", or passed to ``on_error``. A failure that neither
    ``on_error`` nor its future has reported is raised by ``flush`` or ``close``, or else changes
    the program's exit status from 0 to 1.

    In a forked child the producer starts empty, with connections of its own; the parent delivers
    its earlier records.
    """

    def __init__(
        self,
        endpoints: str | None = None,
        *,
        profile: str | None = None,
        buffered_bytes: int = 64 << 20,
        when_full: Literal["wait", "fail"] = "wait",
        lifetime_s: float | None = None,
        rate_percent: int = 0,
        aggregate_bytes: int = 0,
        compression: Literal["lz4", "zstd"] = "lz4",
        on_error: Callable[[FailedPut], object] | None = None,
    ) -> None:
        """Creates a producer.

        profile          the name of a profile with the endpoints, the CA and the credentials
        buffered_bytes   limit on records without an outcome; at the limit, ``put`` waits for free
                         space or fails with BUSY, according to ``when_full``
        lifetime_s       delivery timeout of a record, counted from when it enters the buffer;
                         None: 120 s, not counting the time of transfers that advance
        rate_percent     share of a shard's write limit that this producer may use; 0: all of it
        aggregate_bytes  maximum size of an aggregated record in AWS's KPL format; 0: no aggregation
        compression      zstd makes smaller batches than LZ4, and costs more CPU time
        on_error         receives each record whose future fails, on the thread that completes
                         futures. Like their callbacks, it must not wait for another future
        """
        if when_full not in ("wait", "fail"):
            raise ValueError(f'when_full must be "wait" or "fail", not {when_full!r}')
        if compression not in ("lz4", "zstd"):
            raise ValueError(f'compression must be "lz4" or "zstd", not {compression!r}')
        require_plain_function(on_error)
        self._options = SenderOptions(
            endpoints=endpoints,
            profile=profile,
            buffered_bytes=buffered_bytes,
            lifetime_ms=int((lifetime_s or 0) * 1000),
            rate_percent=rate_percent,
            aggregate_bytes=aggregate_bytes,
            zstd=compression == "zstd",
            waits_when_full=when_full == "wait",
            on_error=on_error,
        )
        self._sender = self._open_sender()

    def _open_sender(self) -> Sender:
        sender = Sender(self._options)
        weakref.finalize(self, sender.begin_close, None).atexit = False
        return sender

    def _own_sender(self) -> Sender:
        """Returns the sender of this process, which a forked child opens on first use."""
        if self._sender.inherited:
            with _process.start_lock:
                if self._sender.closing:
                    raise shutting_down("the producer is closed")
                if self._sender.inherited:
                    self._sender = self._open_sender()
        return self._sender

    def put(
        self,
        stream: str,
        key: Key,
        data: bytes,
        *,
        explicit_hash_key: int | None = None,
        headers: Headers | None = None,
        timestamp_ms: int | None = None,
        null_value: bool = False,
    ) -> PutFuture:
        """Queues a record and returns its future.

        ``explicit_hash_key`` (0 to 2**128 - 1) selects the shard if given; otherwise ``key`` does.
        ``headers`` is a mapping or a list of pairs. ``null_value`` makes empty data a tombstone.
        """
        sender, future = self._sender, None
        plain = explicit_hash_key is None and headers is None and timestamp_ms is None
        if plain and not (null_value or sender.closing or sender.inherited):
            record = (key, data, None, NO_EXTRAS) if sender.keeps_records else None
            future = sender.try_put(stream, key, data, record)
        if future is None:
            sender = self._own_sender()
            extras = collect(headers, timestamp_ms, null_value)
            future, ticket = sender.submit(stream, key, data, explicit_hash_key, extras)
            if ticket != 0:
                sender.wait_for_space(ticket)
        if _process.exiting and not sender.on_result_thread():
            sender.finish_at_exit()  # nothing else would wait for this record
        return future

    async def put_async(
        self,
        stream: str,
        key: Key,
        data: bytes,
        *,
        explicit_hash_key: int | None = None,
        headers: Headers | None = None,
        timestamp_ms: int | None = None,
        null_value: bool = False,
    ) -> PutResult:
        """Puts a record and awaits its outcome. A full buffer does not block the event loop.

        Records are ordered by when their coroutines start. Cancellation withdraws a record only if
        it still waits for buffer space.
        """
        extras = collect(headers, timestamp_ms, null_value)
        try:
            sender = self._own_sender()
            future, ticket = sender.submit(stream, key, data, explicit_hash_key, extras)
        except Error as error:
            self._sender.unreported.watch_task(stream, error)
            raise
        try:
            return await future
        except asyncio.CancelledError:
            sender.withdraw(ticket)
            raise

    def flush(self, timeout_s: float | None = None) -> None:
        """Waits until the futures of all earlier puts are done and their callbacks have run.

        Raises Error for the failed puts that neither ``on_error`` nor their futures have reported,
        or with the name TIMEOUT after ``timeout_s``. In a future's callback it waits only until the
        outcomes are determined, and does not raise failed puts.
        """
        sender = self._sender
        if not sender.inherited and not sender.flush(timeout_s):
            raise Error(17, "TIMEOUT", f"records are still pending after {timeout_s} s", True)
        sender.raise_unreported()

    @property
    def failed(self) -> int:
        """The number of this process's puts whose future has failed."""
        return 0 if self._sender.inherited else self._sender.failed

    def metrics(self) -> str:
        """Returns counters and latencies in the Prometheus text format."""
        return self._own_sender().metrics()

    def close(self, timeout_s: float | None = CLOSE_S) -> None:
        """Delivers buffered records for up to ``timeout_s``, then completes every future.

        Raises failed puts as ``flush`` does. Any thread may call it. In a future's callback it
        returns without waiting.
        """
        self._sender.close(timeout_s)
        self._sender.raise_unreported()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        value: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if isinstance(value, (KeyboardInterrupt, asyncio.CancelledError)):
            self._sender.close(CLOSE_S, INTERRUPTED_STALL_S)  # asyncio.run() cancels on Ctrl-C
        else:
            self.close()
