"""Checks and waits for all Python tests."""

import atexit
import inspect
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable
from types import TracebackType
from typing import NoReturn, TypeVar

T = TypeVar("T")
TIMEOUT_FACTOR = 5  # timeouts are given for an idle machine
VERBOSE = bool(os.environ.get("CHECKS_VERBOSE"))
passed: list[str] = []
failures: list[str] = []
_lock = threading.Lock()


def check(what: str, condition: object, seen: object = "") -> bool:
    """Records a check and returns its result. A failure prints `seen`, and the test continues."""
    if isinstance(what, bool) or inspect.isroutine(condition) or inspect.isgenerator(condition):
        raise TypeError(f"check() takes a description and a value, not {what!r}, {condition!r}")
    ok = bool(condition)
    (passed if ok else failures).append(what)
    if VERBOSE or not ok:
        detail = "" if ok else str(seen)[:10000]
        with _lock:
            print("ok" if ok else "FAIL:", f"{what}: {detail}" if detail else what, flush=True)
    return ok


def equal(what: str, actual: object, expected: object) -> bool:
    ok = actual == expected
    return check(what, ok, "" if ok else f"{actual!r:.4000} instead of {expected!r:.4000}")


def count() -> int:
    return len(passed) + len(failures)


def finish(title: str) -> NoReturn:
    """Prints the totals and exits. The status is 1 if a check has failed, or if there was none."""
    print(f"{title}: {count()} checks, {len(failures)} failed", flush=True)
    if failures:
        atexit.unregister(_fail_at_exit)
    sys.exit(1 if failures or not passed else 0)


@atexit.register
def _fail_at_exit() -> None:
    """Makes a program fail that has a failed check and ends without finish()."""
    if failures:
        sys.stdout.flush()
        os._exit(1)


def _report_exception(kind: type[BaseException], e: BaseException, at: TracebackType | None) -> None:
    """Adds a line that the summary of tests/run includes."""
    sys.__excepthook__(kind, e, at)
    frames = reversed(traceback.extract_tb(at))
    places = " < ".join(f"{os.path.basename(f.filename)}:{f.lineno}" for f in frames)
    print(f"FAIL: {e!r:.300}; at {places}", flush=True)


sys.excepthook = _report_exception


def until(seconds: float, condition: Callable[[], T], pause_s: float | None = None) -> T:
    """Polls for a true value and returns it. After the timeout, returns the last (false) value.

    The default pause grows from 50 to 200 ms, because many conditions start a process.
    """
    start, timeout_s = time.monotonic(), seconds * TIMEOUT_FACTOR
    while not (value := condition()) and (waited_s := time.monotonic() - start) <= timeout_s:
        time.sleep(min(max(waited_s / 25, 0.05), 0.2) if pause_s is None else pause_s)
    return value


def until_equal(seconds: float, get: Callable[[], T], expected: object) -> T:
    """Polls until get() returns the expected value or the timeout ends. Returns the last value."""
    last: list[T] = []

    def is_expected() -> bool:
        last[:] = [get()]
        return last[0] == expected

    until(seconds, is_expected)
    return last[0]


def wait_for(what: str | Callable[[], str], seconds: float, condition: Callable[[], T]) -> T:
    """Like until(), but raises AssertionError after the timeout.

    `what` may be a function, which is then called to describe the final state.
    """
    value = until(seconds, condition)
    if not value:
        detail = what() if callable(what) else what
        raise AssertionError(f"timed out after {seconds * TIMEOUT_FACTOR:g} s: {detail}")
    return value
