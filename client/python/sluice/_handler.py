"""The callbacks that the C extension invokes for a running consumer, on its own threads."""

from __future__ import annotations

import queue
import signal
import threading
from collections.abc import Callable
from typing import TypeAlias

from . import _native
from ._callables import DeferredCallback, require_finished
from ._errors import log
from .processor import Processor, Shard

ShardState: TypeAlias = tuple[Shard, Processor]


class Handler:
    """Calls a processor for each shard, and holds the consumer's stop request and fatal error."""

    def __init__(self, processor: Callable[[], Processor], manual_checkpoints: bool = False):
        self._processor = processor
        self._manual_checkpoints = manual_checkpoints
        self._signal_mask = signal.pthread_sigmask(signal.SIG_BLOCK, ())
        self._threads: set[int] = set()
        self._stop_requests: queue.SimpleQueue[None] = queue.SimpleQueue()
        self.stopping = False
        self.error: BaseException | None = None

    # ---- stopping ----

    def request_stop(self) -> None:
        """Takes no lock, so that signal handlers and finalizers may call it."""
        self.stopping = True
        self._stop_requests.put(None)

    def wait_for_stop_request(self) -> None:
        self._stop_requests.get()

    def in_callback(self) -> bool:
        return threading.get_ident() in self._threads

    def enter_callback(self) -> None:
        thread = threading.get_ident()
        if thread not in self._threads:
            self._threads.add(thread)
            # The library's threads block all signals. Processes that a callback starts would
            # inherit that, and ignore SIGTERM.
            signal.pthread_sigmask(signal.SIG_SETMASK, self._signal_mask)

    # ---- callbacks of shards ----

    def initialize(self, stream: str, number: int, native: _native.ShardHandle) -> ShardState:
        self.enter_callback()
        shard = Shard(stream, number, native)
        try:
            processor = self._processor()
            require_finished(processor)
            _call(processor.initialize, shard)
        except BaseException:
            shard._invalidate()
            raise
        return shard, processor

    def process_records(
        self, state: ShardState, records: list[_native.Record], millis_behind: int, expired: int
    ) -> None:
        self.enter_callback()
        shard, processor = state
        self.warn_expired(shard, expired)
        if self.stopping:
            _native.shard_shorten_batch(shard._native, 0)
        else:
            _call(processor.process_records, shard, records, millis_behind)

    def warn_expired(self, shard: Shard, expired: int) -> None:
        if expired > 0:
            log.warning("%s: %d records expired before they were read", shard, expired)

    def lease_lost(self, state: ShardState) -> None:
        self.enter_callback()
        shard, processor = state
        shard._invalidate()
        _call(processor.lease_lost, shard)

    def shard_ended(self, state: ShardState) -> None:
        self.enter_callback()
        shard, processor = state
        checkpoints = shard._checkpoints
        _call(processor.shard_ended, shard)
        if self._manual_checkpoints and shard._checkpoints == checkpoints:
            raise RuntimeError(
                f"{shard} has ended, but its child shards cannot start: "
                "with manual checkpoints, shard_ended must call shard.checkpoint()"
            )
        shard._invalidate()

    def shutdown_requested(self, state: ShardState) -> None:
        self.enter_callback()
        shard, processor = state
        _call(processor.shutdown_requested, shard)

    # ---- errors ----

    def failed(self, error: BaseException | None) -> None:
        """Handles a callback's exception. The callback's records do not count as processed."""
        if isinstance(error, (SystemExit, KeyboardInterrupt, DeferredCallback)):
            log.error("the consumer is stopping because a callback raised %r", error)
            self.ended(error)
        else:
            log.error("the processor failed; retrying", exc_info=error)

    def ended(self, error: BaseException) -> None:
        """Records a fatal error. No more records are delivered."""
        if self.error is None:
            self.error = error
        self.request_stop()

    def warn(self, text: bytes) -> None:
        self.enter_callback()
        if not self.stopping:
            log.warning("%s", text.decode(errors="replace"))


def _call(method: Callable[..., object], *args: object) -> None:
    require_finished(method(*args))
