"""Tracks the producers and consumers that run threads, for the process's exit and for forks."""

from __future__ import annotations

import atexit
import contextlib
import os
import sys
import threading
from typing import Protocol

from . import _unreported
from ._errors import log
from ._failures import failures

exiting = False
"""True once the exit handler has started. It does not run again for later puts."""

start_lock = threading.RLock()
"""Held to start a service on first use, so that only one thread does so."""


class Service(Protocol):
    def finish_at_exit(self) -> None:
        """Completes pending work within a time limit, and logs what remains."""

    def abandon_after_fork(self) -> None:
        """Runs in a forked child, where the service's threads do not exist. Must not block."""


consumers: set[Service] = set()
producers: set[Service] = set()
_watches_multiprocessing = False


def register(services: set[Service], service: Service) -> None:
    """Adds a service to ``consumers`` or ``producers``. It removes itself when it has ended."""
    services.add(service)
    _watch_multiprocessing()


def was_interrupted() -> bool:
    """Returns True if the program is ending with a KeyboardInterrupt."""
    return isinstance(getattr(sys, "last_value", None), KeyboardInterrupt)


def _finish_all() -> None:
    global exiting
    is_repeated = exiting  # in a spawned child, which runs both the finalizer and atexit
    try:
        for consumer in list(consumers):  # first, because their processors may put records
            consumer.finish_at_exit()
    finally:
        exiting = True
        for producer in list(producers):
            producer.finish_at_exit()
        failures.report()
        _unreported.collect_tasks()
        if (count := _unreported.count_all()) > 0 and not is_repeated:
            log.error("exiting with an error because of unhandled failed puts: %d", count)


def _finish_multiprocessing_child() -> None:
    """Also sets the status of a forked child, whose os._exit() skips the C library's handlers."""
    from multiprocessing import get_start_method

    error = sys.exc_info()[1]
    succeeded = error is None or (isinstance(error, SystemExit) and not error.code)
    _finish_all()
    if succeeded and _unreported.count_all() > 0 and get_start_method() != "spawn":
        for thread in threading.enumerate():
            if not thread.daemon and thread is not threading.current_thread():
                thread.join()
        for output in (sys.stdout, sys.stderr):
            with contextlib.suppress(AttributeError, OSError, ValueError):
                output.flush()
        os._exit(1)


def _abandon_all() -> None:
    global exiting, start_lock, _watches_multiprocessing
    start_lock = threading.RLock()
    exiting = _watches_multiprocessing = False
    for services in (consumers, producers):
        while services:
            services.pop().abandon_after_fork()


def _watch_multiprocessing() -> None:
    """Registers a finalizer in a child of multiprocessing, which exits without running atexit."""
    global _watches_multiprocessing
    if _watches_multiprocessing or "multiprocessing.util" not in sys.modules:
        return
    _watches_multiprocessing = True
    from multiprocessing import parent_process, util

    def add_finalizer(_: object) -> None:
        util.Finalize(None, _finish_multiprocessing_child, exitpriority=-1000)

    if parent_process() is not None:
        add_finalizer(None)
    else:
        # This may be a child that is still importing the main module.
        util.register_after_fork(_finish_all, add_finalizer)


atexit.register(_finish_all)
os.register_at_fork(after_in_child=_abandon_all)
