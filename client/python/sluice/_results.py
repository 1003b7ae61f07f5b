"""The outcomes of puts."""

from __future__ import annotations

import asyncio
import concurrent.futures
import os
from collections.abc import Callable, Generator
from typing import Any, NamedTuple

from . import _native
from ._errors import Error, shutting_down
from ._extras import Header, Key
from ._unreported import ThreadFailures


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


class PutFuture(_native.PutState, concurrent.futures.Future[PutResult]):
    """The pending outcome of a put, which cannot be canceled.

    Wait for it with ``result()`` in a thread, or with ``await`` in asyncio.
    """

    _pid: int | None = None  # the process that completes the future
    _unreported: ThreadFailures | None = None  # counts the failure until the program reads it

    def __await__(self) -> Generator[Any, None, PutResult]:
        self._check_process()
        return self._await_outcome()

    def _await_outcome(self) -> Generator[Any, None, PutResult]:
        if not self.done():
            # wrap_future(self) would read a failure before the task resumes, which it may never do.
            finished: concurrent.futures.Future[None] = concurrent.futures.Future()
            finished.set_running_or_notify_cancel()
            self.add_done_callback(lambda _: finished.set_result(None))
            yield from asyncio.wrap_future(finished).__await__()
        failures = self._unreported
        try:
            return self.result()
        except Error as error:
            if failures is not None:
                failures.owner.watch_task(self._stream, error)
            raise

    def result(self, timeout: float | None = None) -> PutResult:
        if self._acknowledged:
            return PutResult._make(self._get_result_fields())
        self.exception(timeout)
        return super().result(0)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        if self._acknowledged:
            return None
        self._check_process()
        error = super().exception(timeout)
        if (failures := vars(self).pop("_unreported", None)) is not None:
            failures.remove_one()
        return error

    def cancel(self) -> bool:
        return False

    def cancelled(self) -> bool:
        return False

    def done(self) -> bool:
        return not self._compact and (self._acknowledged or super().done())

    def _add_expanded_callback(self, fn: Callable[[Any], object]) -> None:
        concurrent.futures.Future.add_done_callback(self, fn)

    def _expand(self) -> None:
        """Gives a compact future (src/future.c) the attributes of a Future.

        Threads may do this concurrently: they compute equal values, and the first one is kept.
        """
        self._compact = False
        template: concurrent.futures.Future[PutResult] = concurrent.futures.Future()
        if self._acknowledged:
            template.set_result(self.result())
        elif self._callback is not None:
            template.add_done_callback(self._callback)
        attributes = vars(self)
        for name, value in vars(template).items():
            attributes.setdefault(name, value)

    def _check_process(self) -> None:
        if self._pid is not None and self._pid != os.getpid():
            raise shutting_down("only the parent process gets the outcome of this put", True)


class _ExpandingAttribute:
    """Replaces an attribute of Future until its first use. __getattr__ would slow every call."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, future: PutFuture | None, owner: type | None = None) -> object:
        if future is None:
            return self
        future._expand()
        return vars(future)[self._name]


for _name in vars(concurrent.futures.Future()):
    setattr(PutFuture, _name, _ExpandingAttribute(_name))
