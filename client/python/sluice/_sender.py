"""The part of a Producer that belongs to one process: a publisher and its result thread.

The result thread completes futures, and is the only thread that closes the publisher. Others set a
deadline for that and wait in Python, so they can be interrupted, and closing is safe in callbacks,
signal handlers and finalizers. A Sender does not reference its Producer, which can therefore be
collected while records are pending.

Other threads no longer run once the interpreter is finalizing. A ``__del__`` method that uses the
producer then does the result thread's work itself.
"""

from __future__ import annotations

import functools
import math
import os
import re
import selectors
import sys
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from . import _native, _process
from ._callables import require_finished
from ._errors import Error, log, shutting_down
from ._extras import Extras, Key, encode
from ._failures import failures
from ._results import FailedPut, PutFuture, PutResult
from ._unreported import UnreportedFailures

CLOSE_S = 120.0  # the default lifetime of a record
INTERRUPTED_STALL_S = 3.0  # after Ctrl-C, how long closing waits without an acknowledgement
_QUIET_EXIT_S = 2.0  # how long the exit waits before it logs why
_ABORT_S = 5.0  # how long an aborted close waits for running callbacks
_ADMIT_MIN_S, _ADMIT_MAX_S = 0.0005, 0.01  # intervals at which waiting puts are tried again
_WAIT_MAX_S = 0.5


class SenderOptions(NamedTuple):
    endpoints: str | None
    profile: str | None
    buffered_bytes: int
    lifetime_ms: int
    rate_percent: int
    aggregate_bytes: int
    zstd: bool
    waits_when_full: bool
    on_error: Callable[[FailedPut], object] | None


def _deadline(timeout_s: float | None) -> float:
    return math.inf if timeout_s is None else time.monotonic() + timeout_s


class Sender:
    def __init__(self, options: SenderOptions) -> None:
        self._options = options
        self._pid = os.getpid()
        self._pending: set[PutFuture] = set()  # futures whose callbacks have not finished
        self._changed = threading.Condition()  # notified when futures are done, and when closed
        self._close_at = math.inf
        self._acknowledged_at = 0.0
        self._interrupted = False
        self._closed = False
        self.closing = False
        self.inherited = False
        self.failed = 0
        self.unreported = UnreportedFailures()
        self._native, wake_fd = _native.producer_open(
            options.endpoints,
            options.profile,
            options.buffered_bytes,
            options.lifetime_ms,
            options.rate_percent,
            options.aggregate_bytes,
            options.zstd,
            self._pending,
        )
        self.keeps_records = options.on_error is not None
        # A faster submit() for records without options. Returns None if submit() is needed.
        self.try_put: Callable[[str, Key, bytes, object], PutFuture | None] = functools.partial(
            _native.producer_try_put, self._native, PutFuture, options.waits_when_full
        )
        try:
            self._selector = selectors.DefaultSelector()
            self._selector.register(wake_fd, selectors.EVENT_READ)
            self._thread = threading.Thread(target=self._run, name="sluice-results", daemon=True)
            self._thread.start()
        except (OSError, RuntimeError):
            _native.producer_close(self._native)
            raise
        _process.register(_process.producers, self)

    # ---- puts ----

    def submit(
        self, stream: str, key: Key, data: bytes, explicit_hash_key: int | None, extras: Extras
    ) -> tuple[PutFuture, int]:
        """Queues a record without blocking. Returns its future, and a ticket or 0.

        A record with a ticket waits for buffer space, in the order of the calls.
        """
        if self.closing:
            raise shutting_down("the producer is closed")
        record = (key, data, explicit_hash_key, extras) if self.keeps_records else None
        future = _native.future_create(PutFuture, stream, record)
        at = None if explicit_hash_key is None else explicit_hash_key.to_bytes(16, "big")
        partition_key, packed = encode(key, data, extras)
        waits = self._options.waits_when_full
        ticket = _native.producer_put(
            self._native, stream, partition_key, data, at, packed, future, waits
        )
        return future, ticket

    def wait_for_space(self, ticket: int) -> None:
        """Waits until the record is in the buffer. An interrupted wait withdraws the record."""
        pause = _ADMIT_MIN_S
        try:
            # Polling also works in a callback, which blocks the result thread.
            while 0 < _native.producer_admit(self._native) <= ticket:
                if time.monotonic() >= self._close_at:
                    return
                time.sleep(pause)
                pause = min(2 * pause, _ADMIT_MAX_S)
        except BaseException:
            self._interrupted = True
            self.withdraw(ticket)
            raise

    def withdraw(self, ticket: int) -> None:
        """Drops a record if it still waits for buffer space."""
        if not self.inherited and _native.producer_withdraw(self._native, ticket):
            _native.producer_wake(self._native)  # a flush may be waiting for the record

    def metrics(self) -> str:
        text, waits = _native.producer_metrics(self._native)
        if self._options.waits_when_full:
            # The publisher counts every attempt of a waiting put as refused.
            for name, value in (("refused", 0), ("waits", waits)):
                text = re.sub(rf"(?m)^(sluice_publisher_{name}_total) \d+$", rf"\1 {value}", text)
        return text

    # ---- waiting ----

    def on_result_thread(self) -> bool:
        return threading.current_thread() is self._thread

    def _wait(self, done: Callable[[], bool], deadline: float, stall_s: float = math.inf) -> bool:
        """Returns False at the deadline, or after ``stall_s`` without an acknowledgement."""
        start = time.monotonic()
        with self._changed:
            while not done():
                stalled_at = max(start, self._acknowledged_at) + stall_s
                left = min(deadline, stalled_at) - time.monotonic()
                if left <= 0:
                    return False
                self._changed.wait(min(left, _WAIT_MAX_S))
        return True

    def flush(self, timeout_s: float | None, stall_s: float = math.inf) -> bool:
        """Returns whether the futures of all earlier puts were done in time."""
        deadline = _deadline(timeout_s)
        if self.on_result_thread():
            return self._wait_for_outcomes(deadline)
        if sys.is_finalizing():
            flushed = self._wait_for_outcomes(deadline)
            self._complete_futures()
            failures.report()
            return flushed
        futures = list(self._pending)

        def all_done() -> bool:
            if not self._pending:
                return True
            while futures and futures[-1] not in self._pending:
                futures.pop()
            return not futures

        _native.producer_flush(self._native, 0)
        try:
            return self._wait(all_done, deadline, stall_s)
        except KeyboardInterrupt:
            self._interrupted = True
            raise
        finally:
            failures.report()

    def raise_unreported(self) -> None:
        """Raises the unreported failures, unless the package itself would catch the exception."""
        if not (self.inherited or self.on_result_thread() or failures.in_logging_handler()):
            self.unreported.raise_if_any()

    def _wait_for_outcomes(self, deadline: float) -> bool:
        """Flushes without the result thread, so no futures are completed."""
        while _native.producer_admit(self._native) != 0:
            if time.monotonic() >= deadline:
                return False
            time.sleep(_ADMIT_MAX_S)
        left_ms = min(max(deadline - time.monotonic(), 0) * 1000, 2**63)
        return _native.producer_flush(self._native, int(left_ms))

    # ---- closing ----

    def begin_close(self, timeout_s: float | None) -> None:
        """Refuses further puts, and closes in the background. Takes no lock."""
        self._close_at = min(self._close_at, _deadline(timeout_s))
        self.closing = True
        if not self.inherited:
            _native.producer_wake(self._native)

    def close(self, timeout_s: float | None, stall_s: float = math.inf) -> None:
        self.begin_close(timeout_s)
        if self.inherited or self.on_result_thread():
            return
        try:
            if sys.is_finalizing():
                self.flush(timeout_s)
            else:
                self._wait(lambda: self._closed, math.inf, stall_s)
        finally:
            self._abort()

    def _abort(self) -> None:
        """Fails the records that are still pending, and logs all failures."""
        self.begin_close(0)
        if sys.is_finalizing():
            self._close_publisher()
        elif self._wait(lambda: self._closed, _deadline(_ABORT_S)):
            self._thread.join()
        else:
            log.error("the outcome of %d records is unknown: a callback hangs", len(self._pending))
        failures.report()

    def finish_at_exit(self) -> None:
        """Delivers pending records. The producer stays open for other exit handlers."""
        interrupted = self._interrupted or _process.was_interrupted()
        stall_s = INTERRUPTED_STALL_S if interrupted else math.inf
        try:
            if not self.flush(_QUIET_EXIT_S):
                log.warning("waiting for %d records before exiting", len(self._pending))
            if self.flush(CLOSE_S - _QUIET_EXIT_S, stall_s) and self.flush(_ABORT_S):
                return  # the last flush covers records that callbacks have put
        except KeyboardInterrupt:
            log.warning("interrupted while delivering records at exit")
        self._abort()

    def abandon_after_fork(self) -> None:
        self.inherited = True
        for future in self._pending:
            future._pid = self._pid

    # ---- the result thread ----

    def _run(self) -> None:
        with self._selector:
            while not self.closing or (self._pending and time.monotonic() < self._close_at):
                timeout = _ADMIT_MAX_S if _native.producer_admit(self._native) != 0 else None
                if self.closing:
                    timeout = min(timeout or _WAIT_MAX_S, self._close_at - time.monotonic())
                self._selector.select(timeout)
                if self.inherited:  # gevent turns threads into greenlets, which survive a fork
                    return
                self._complete_futures()
        self._close_publisher()

    def _close_publisher(self) -> None:
        _native.producer_close(self._native)
        self._complete_futures()
        _process.producers.discard(self)
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def _complete_future(self, result: _native.ResultTuple) -> None:
        future, code, unknown, detail, stored = result
        record, future._record = future._record, None
        try:
            if code == 0:
                future.set_result(PutResult._make(stored))
            else:
                name, text = _native.error_name(code)
                message = detail.decode(errors="replace") if detail else text
                error = Error(code, name, message, unknown)
                if not self._report_failure(future._stream, record, error):
                    future._unreported = self.unreported.add(future._thread, future._stream, error)
                future.set_exception(error)
        finally:
            self._pending.discard(future)

    def _complete_taken_futures(self) -> None:
        while True:
            try:
                while (result := _native.producer_next_result(self._native)) is not None:
                    self._complete_future(result)
                return
            except BaseException:  # noqa: BLE001 (sys.exit() must not end this thread)
                log.exception("a callback of a put's future failed")

    def _complete_futures(self) -> None:
        self._complete_taken_futures()  # finalization may have stopped the result thread midway
        acknowledged = _native.producer_take_results(self._native)
        self._complete_taken_futures()
        with self._changed:
            if acknowledged:
                self._acknowledged_at = time.monotonic()
                self._interrupted = False
            self._changed.notify_all()

    def _report_failure(
        self, stream: str, record: tuple[Key, bytes, int | None, Extras] | None, error: Error
    ) -> bool:
        """Returns True if ``on_error`` has handled the failure. Otherwise it is logged."""
        self.failed += 1
        if self._options.on_error is None or record is None:
            failures.add(stream, error)
            return False
        key, data, explicit_hash_key, extras = record
        failed = FailedPut(stream, key, data, explicit_hash_key, error)
        failed.headers, failed.timestamp_ms, failed.null_value = extras
        try:
            require_finished(self._options.on_error(failed))
        except BaseException as e:  # noqa: BLE001 (the failure is logged instead)
            failures.add(stream, error, f"; on_error raised {e!r}")
            return False
        return True
