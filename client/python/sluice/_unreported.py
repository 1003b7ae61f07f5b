"""Tracks the failed puts that the program has not learned of, so that they are not lost silently.

A failure is reported once ``on_error`` has received it, the program has read it from its future, or
``flush`` or ``close`` has raised it. While one is unreported, the process cannot exit with 0.

An ``await`` reads a failure. If that ends its asyncio task, the program must read it from the task.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import threading
from typing import Any, NamedTuple

from . import _native
from ._errors import Error

_lock = threading.RLock()
_total = 0  # unreported failures of all producers, including those that no longer exist
_TASKS_MAX = 1000  # limits the memory; so many unread failures already fail the program


class _AwaitedFailure(NamedTuple):
    owner: UnreportedFailures
    thread: int
    stream: str
    error: Error


_tasks: dict[asyncio.Task[Any], _AwaitedFailure] = {}  # the last failure that each has received


def _is_unread(task: asyncio.Task[Any], error: Error) -> bool:
    """asyncio has no public way to ask whether a task's exception was retrieved."""
    return getattr(task, "_log_traceback", False) and getattr(task, "_exception", None) is error


def collect_tasks(owner: UnreportedFailures | None = None) -> None:
    """Counts the failures that are left in finished tasks, for one producer or for all."""
    with _lock:
        for task, failure in list(_tasks.items()):
            if task.done() and owner in (None, failure.owner):
                del _tasks[task]
                if _is_unread(task, failure.error):
                    failure.owner.add(failure.thread, failure.stream, failure.error)


def count_all() -> int:
    return _total


def _change_total(difference: int) -> None:
    global _total
    _total += difference
    _native.set_exit_failure(_total > 0)


def _reset() -> None:
    global _lock
    _lock = threading.RLock()
    _tasks.clear()
    _change_total(-_total)


def _python_ignores_exceptions() -> bool:
    """Returns True in exit handlers and final destructors, whose exceptions set no exit status."""
    main = threading.main_thread()
    return sys.is_finalizing() or (threading.current_thread() is main and not main.is_alive())


class ThreadFailures:
    """The failed puts of one thread that were not read from their futures."""

    def __init__(self, owner: UnreportedFailures, stream: str, error: Error) -> None:
        self.owner = owner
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
                group = self._by_thread[thread] = ThreadFailures(self, stream, error)
            group.count += 1
            group.unknown |= error.unknown
            _change_total(1)
        return group

    def watch_task(self, stream: str, error: Error) -> None:
        """Called before a put's error is raised in the current task, which may not handle it."""
        with _lock, contextlib.suppress(RuntimeError):  # raised if no event loop is running
            if len(_tasks) >= _TASKS_MAX:
                for old, failure in list(_tasks.items()):
                    if old.done() and not _is_unread(old, failure.error):
                        del _tasks[old]
            if len(_tasks) < _TASKS_MAX and (task := asyncio.current_task()) is not None:
                _tasks[task] = _AwaitedFailure(self, threading.get_ident(), stream, error)

    def raise_if_any(self) -> None:
        collect_tasks(self)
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
