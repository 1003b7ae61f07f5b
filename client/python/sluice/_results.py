"""The outcomes of puts."""

from __future__ import annotations

import asyncio
import concurrent.futures
import os
from collections.abc import Generator
from typing import Any, NamedTuple

from ._errors import Error, shutting_down
from ._extras import Extras, Header, Key


class PutResult(NamedTuple):
    """Acknowledgement of a record that a majority of its shard's replicas has on disk."""

    shard: int
    sequence_number: str
    arrival_ms: int
    """Arrival time, in milliseconds since the Unix epoch."""
    attempts: int
    duplicate: bool
    """True if an earlier attempt had already stored the record."""


class _FailedPutFields(NamedTuple):
    stream: str
    key: Key
    data: bytes
    explicit_hash_key: int | None
    error: Error
    """If ``error.unknown`` is true, the record may have been stored."""


class FailedPut(_FailedPutFields):
    """A record that was not acknowledged, with the arguments of its put."""

    # These are not items of the tuple, which programs may unpack.
    headers: tuple[Header, ...] = ()
    timestamp_ms: int | None = None
    null_value: bool = False


class PutFuture(concurrent.futures.Future[PutResult]):
    """The pending outcome of a put, which cannot be canceled.

    Wait for it with ``result()`` in a thread, or with ``await`` in asyncio.
    """

    _stream: str
    _record: tuple[Key, bytes, int | None, Extras] | None = None  # kept only for on_error
    _pid: int | None = None  # the process that completes the future

    def __await__(self) -> Generator[Any, None, PutResult]:
        self._check_process()
        return asyncio.wrap_future(self).__await__()

    def result(self, timeout: float | None = None) -> PutResult:
        self._check_process()
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._check_process()
        return super().exception(timeout)

    def cancel(self) -> bool:
        return False

    def _check_process(self) -> None:
        if self._pid is not None and self._pid != os.getpid():
            raise shutting_down("only the parent process gets the outcome of this put", True)
