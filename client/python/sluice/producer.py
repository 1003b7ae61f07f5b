"""Asynchronous producer, for threads and asyncio."""

from __future__ import annotations

import asyncio
import concurrent.futures
import threading
from collections.abc import Generator
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from . import _native
from ._errors import Error, key_bytes

if TYPE_CHECKING:
    from typing_extensions import Self


class PutResult(NamedTuple):
    """Acknowledgement of a record that a majority of its shard's replicas has on disk."""

    shard: int
    sequence_number: str
    arrival_ms: int
    """Arrival time, in milliseconds since the Unix epoch."""
    attempts: int
    duplicate: bool
    """True if an earlier attempt had already stored the record."""


class PutFuture(concurrent.futures.Future[PutResult]):
    """The pending outcome of a put, which cannot be canceled.

    Wait for it with ``result()`` in a thread, or with ``await`` in asyncio.
    """

    def __await__(self) -> Generator[Any, None, PutResult]:
        return asyncio.wrap_future(self).__await__()

    def cancel(self) -> bool:
        return False


class Producer:
    """Sends records to any number of streams. Thread-safe.

    ``put`` returns immediately; records are batched and sent in the background. Per-key order is
    preserved. Use one producer for the whole program, and close it to deliver buffered records.
    """

    def __init__(
        self,
        endpoints: str | None = None,
        *,
        buffered_bytes: int = 64 << 20,
        when_full: Literal["wait", "fail"] = "wait",
        lifetime_s: float = 30,
        rate_percent: int = 0,
        aggregate_bytes: int = 0,
    ) -> None:
        """Creates a producer.

        buffered_bytes   limit on records without an outcome; at the limit, ``put`` waits for free
                         space or fails with BUSY, according to ``when_full``
        lifetime_s       delivery timeout of a record, counted from its put
        rate_percent     share of a shard's write limit that this producer may use; 0: all of it
        aggregate_bytes  maximum size of an aggregated record in AWS's KPL format; 0: no aggregation
        """
        full = {"wait": 0, "fail": 1}
        if when_full not in full:
            raise ValueError(f'when_full is "wait" or "fail", not {when_full!r}')
        self._buffer_limit = buffered_bytes
        self._native = _native.producer_open(
            endpoints,
            buffered_bytes,
            full[when_full],
            0,
            int(lifetime_s * 1000),
            rate_percent,
            aggregate_bytes,
        )
        self._thread = threading.Thread(
            target=_resolve_futures, args=(self._native,), name="sluice-results", daemon=True
        )
        self._thread.start()

    def put(
        self, stream: str, key: str | bytes, data: bytes, *, explicit_hash_key: int | None = None
    ) -> PutFuture:
        """Queues a record and returns its future.

        ``explicit_hash_key`` (0 to 2**128 - 1) selects the shard if given; otherwise ``key`` does.
        """
        future = PutFuture()
        at = None if explicit_hash_key is None else explicit_hash_key.to_bytes(16, "big")
        _native.producer_put(self._native, stream, key_bytes(key), data, at, future)
        return future

    async def put_async(
        self, stream: str, key: str | bytes, data: bytes, *, explicit_hash_key: int | None = None
    ) -> PutResult:
        """Puts a record and awaits its outcome. A full buffer does not block the event loop."""
        if _native.producer_buffered(self._native) + len(data) > self._buffer_limit * 9 // 10:
            loop = asyncio.get_running_loop()
            return await (
                await loop.run_in_executor(
                    None, lambda: self.put(stream, key, data, explicit_hash_key=explicit_hash_key)
                )
            )
        return await self.put(stream, key, data, explicit_hash_key=explicit_hash_key)

    def flush(self, timeout_s: float | None = None) -> None:
        """Waits until every previously put record has an outcome."""
        _native.producer_flush(self._native, _ms(timeout_s))

    def metrics(self) -> str:
        """Returns counters and latencies in the Prometheus text format."""
        return _native.producer_metrics(self._native)

    def close(self, timeout_s: float | None = 30) -> None:
        """Delivers buffered records for up to ``timeout_s``, then completes every future."""
        _native.producer_close(self._native, _ms(timeout_s))
        self._thread.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        value: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()


def _ms(timeout_s: float | None) -> int:
    return 2**64 - 1 if timeout_s is None else int(timeout_s * 1000)


def _resolve_futures(native: _native.ProducerHandle) -> None:
    while (results := _native.producer_results(native, 1000)) is not None:
        for future, code, unknown, message, *stored in results:
            if code == 0:
                future.set_result(PutResult._make(stored))
            else:
                name, text = _native.error_name(code)
                future.set_exception(Error(code, name, message or text, unknown))
