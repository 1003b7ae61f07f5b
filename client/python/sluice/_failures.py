"""Logs failed puts, summarized by stream and error.

A producer's result thread never logs by itself. A logging handler may put records and wait for
them, which only that thread can complete.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading

from ._errors import Error, log

_DELAY_S = 1.0  # time from a failure to the log line that includes it
_LOCK_S = 2.0  # how long report() waits for another thread's report


class FailureLog:
    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._lock = threading.RLock()
        # (stream, error name, outcome is unknown): (number of records, first message)
        self._counts: dict[tuple[str, str, bool], tuple[int, str]] = {}
        self._report_lock = threading.RLock()
        self._reporter: int | None = None  # the thread that is logging

    def in_logging_handler(self) -> bool:
        """Returns True if the caller runs within a report."""
        return self._reporter == threading.get_ident()

    def add(self, stream: str, error: Error, note: str = "") -> None:
        key = stream, error.name, error.unknown
        with self._lock:
            first = not self._counts
            count, message = self._counts.get(key) or (0, f"{error}{note}")
            self._counts[key] = count + 1, message
        if first and not sys.is_finalizing():
            timer = threading.Timer(_DELAY_S, self.report)
            timer.name, timer.daemon = "sluice-failures", True
            with contextlib.suppress(RuntimeError):  # no threads start at exit, which reports
                timer.start()

    def report(self) -> None:
        """Logs the failures since the last report."""
        # The timeout avoids a deadlock if the caller holds the lock of a logging handler.
        if not self._report_lock.acquire(timeout=_LOCK_S):
            return
        outer, self._reporter = self._reporter, threading.get_ident()
        try:
            if outer is None:
                self._log_counts()
        finally:
            self._reporter = outer
            self._report_lock.release()

    def _log_counts(self) -> None:
        with self._lock:
            counts, self._counts = self._counts, {}
        for (stream, _, unknown), (count, message) in counts.items():
            log.error(
                "%s %d record%s in stream %r: %s",
                "may not have stored" if unknown else "failed to store",
                count,
                "" if count == 1 else "s",
                stream,
                message,
            )


failures = FailureLog()
os.register_at_fork(after_in_child=failures.reset)
