"""Tracks the failed puts that the program has not learned of, so that they are not lost silently.

A failure is reported once ``on_error`` has received it, the program has read it from its future, or
``flush`` or ``close`` has raised it. While one is unreported, the process cannot exit with 0.
"""

from __future__ import annotations

import os
import sys
import threading

from . import _native
from ._errors import Error

_lock = threading.RLock()
_total = 0  # unreported failures of all producers, including those that no longer exist


def count_all() -> int:
    return _total


def _change_total(difference: int) -> None:
    global _total
    _total += difference
    _native.set_exit_failure(_total > 0)


def _reset() -> None:
    global _lock
    _lock = threading.RLock()
    _change_total(-_total)


def _python_ignores_exceptions() -> bool:
    """Returns True in exit handlers and final destructors, whose exceptions set no exit status."""
    main = threading.main_thread()
    return sys.is_finalizing() or (threading.current_thread() is main and not main.is_alive())


class ThreadFailures:
    """The failed puts of one thread that were not read from their futures."""

    def __init__(self, stream: str, error: Error) -> None:
        self._pid = os.getpid()
        self.stream, self.error = stream, error  # of the first failure
        self.unknown = False
        self.count = 0
        self.raised = False

    def remove_one(self) -> None:
        """Called when the program reads one of the failures from its future."""
        with _lock:
            self.count -= 1
            if not self.raised and self._pid == os.getpid():
                _change_total(-1)


class UnreportedFailures:
    """The unreported failures of one producer.

    A flush in any thread raises them. The thread that put the records still gets the error from
    its own next flush, because it would otherwise treat them as stored.
    """

    def __init__(self) -> None:
        self._by_thread: dict[int, ThreadFailures] = {}

    def add(self, thread: int, stream: str, error: Error) -> ThreadFailures:
        with _lock:
            group = self._by_thread.get(thread)
            if group is None or group.raised or group.count == 0:
                group = self._by_thread[thread] = ThreadFailures(stream, error)
            group.count += 1
            group.unknown |= error.unknown
            _change_total(1)
        return group

    def raise_if_any(self) -> None:
        with _lock:
            own = self._by_thread.get(threading.get_ident())
            groups = [g for g in self._by_thread.values() if g.count and (g is own or not g.raised)]
            if not groups:
                return
            count = sum(group.count for group in groups)
            if not _python_ignores_exceptions():
                _change_total(-sum(group.count for group in groups if not group.raised))
                for group in groups:
                    group.raised = True
                self._by_thread.pop(threading.get_ident(), None)
        first, unknown = groups[0], any(group.unknown for group in groups)
        message = (
            f"{'may not have stored' if unknown else 'failed to store'} {count} "
            f"record{'' if count == 1 else 's'}, the first in stream {first.stream!r}: "
            f"{first.error._message}. To handle failed records, pass on_error to the Producer"
        )
        raise Error(first.error.code, first.error.name, message, unknown)


os.register_at_fork(after_in_child=_reset)
