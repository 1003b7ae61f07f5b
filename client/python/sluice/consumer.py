"""Consumers that share the shards of streams and checkpoint their progress."""

from __future__ import annotations

import asyncio
import logging
import queue
import signal
import socket
import threading
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from types import FrameType, TracebackType
from typing import TYPE_CHECKING, Any, Literal

from . import _native
from ._errors import Error, Start, position

if TYPE_CHECKING:
    from typing_extensions import Self

_log = logging.getLogger("sluice")


class Shard:
    """A shard that is leased to this consumer instance."""

    def __init__(self, stream: str, number: int, native: _native.ShardHandle) -> None:
        self.stream = stream
        self.number = number
        self._native: _native.ShardHandle | None = native

    def checkpoint(self, record: _native.Record | None = None) -> None:
        """Marks ``record`` and all earlier records as processed.

        Without ``record``, marks all records delivered so far. Call it only from the processor's
        methods for this shard.
        """
        _native.shard_checkpoint(self._handle(), record)

    def held(self) -> bool:
        """Returns False if the lease has expired, so that another instance may own the shard."""
        return self._native is not None and _native.shard_holds(self._native)

    def _handle(self) -> _native.ShardHandle:
        if self._native is None:
            raise Error(*_SUPERSEDED)
        return self._native

    def __repr__(self) -> str:
        return f"Shard({self.stream!r}, {self.number})"


_SUPERSEDED = 37, "SUPERSEDED", "this worker has the shard no more"


class Processor:
    """Callbacks that process one shard.

    Calls for one shard are serialized; calls for different shards run concurrently on threads. An
    exception is logged, and the call is retried after a pause.
    """

    def initialize(self, shard: Shard) -> None:
        """Called when this instance has acquired the shard's lease."""

    def process_records(
        self, shard: Shard, records: Sequence[_native.Record], millis_behind: int
    ) -> None:
        """Processes a batch of records, which are in shard order.

        ``millis_behind`` is the lag of the last record behind the newest record of the shard.
        """
        raise NotImplementedError

    def lease_lost(self, shard: Shard) -> None:
        """Called when the lease is lost. Checkpoints are no longer possible."""

    def shard_ended(self, shard: Shard) -> None:
        """Called after the last record of a shard that was split or merged.

        With manual checkpoints, the child shards are not read until this shard is checkpointed.
        """

    def shutdown_requested(self, shard: Shard) -> None:
        """Called before the shard is released. This is the last chance to checkpoint."""


def names(streams: str | Iterable[str]) -> str:
    return streams if isinstance(streams, str) else ",".join(streams)


class Worker:
    """Base class of Consumer and Transform that implements startup and shutdown."""

    _options: tuple[Any, ...]

    def __init__(self) -> None:
        self._native: _native.ConsumerHandle | None = None
        self._handler: Handler | None = None

    def close(self) -> None:
        """Waits for running callbacks, saves the checkpoints and releases the shards."""
        native, self._native = self._native, None
        if self._handler is not None:
            self._handler.stopping = True
        self._unblock_callbacks()
        if native is not None:
            try:
                _native.consumer_stop(native)
            except Error:
                self._raise_if_ended()
                raise

    def _unblock_callbacks(self) -> None:
        """Unblocks callbacks that are waiting for the application."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        value: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def _raise_if_ended(self) -> None:
        if self._handler is not None and self._handler.error is not None:
            raise self._handler.error from None

    def _begin(self, handler: Handler) -> None:
        if self._native is not None:
            raise RuntimeError("it runs already")
        self._handler = handler
        self._native = _native.consumer_start(handler, *self._options)

    def _run(self, handler: Callable[[Callable[[], None]], Handler]) -> None:
        """Runs until SIGINT or SIGTERM arrives, or the handler reports a fatal error."""
        stopped = threading.Event()

        def stop(number: int, frame: FrameType | None) -> None:
            stopped.set()

        previous = {s: signal.signal(s, stop) for s in (signal.SIGINT, signal.SIGTERM)}
        try:
            self._begin(handler(stopped.set))
            stopped.wait()
        finally:
            for number, former in previous.items():
                signal.signal(number, former)
            self.close()


class Consumer(Worker):
    """A consumer instance. All instances of an application (consumer group) share the shards.

        with sluice.Consumer("billing", "orders") as consumer:
            for record in consumer:
                print(record.data)

    A record counts as processed when the next one is requested. If the program exits before that is
    checkpointed, the record is delivered again, to this or another instance. Use ``async for`` in
    asyncio, or ``run`` with a Processor to process shards in parallel and to checkpoint manually.
    """

    def __init__(
        self,
        application: str,
        streams: str | Iterable[str],
        *,
        endpoints: str | None = None,
        start: Start = "trim_horizon",
        push: bool = False,
        checkpoints: Literal["timed", "each", "manual"] = "timed",
        checkpoint_s: float = 1,
        prefetch_bytes: int = 0,
        records_max: int = 0,
        leases_max: int = 0,
        lease_s: float = 0,
        threads: int = 0,
        worker: str | None = None,
    ) -> None:
        """Creates a consumer. For numeric options, 0 selects the C library's default.

        start        initial position of a new application
        push         nodes push new records instead of being polled
        checkpoints  "timed": every ``checkpoint_s``; "each": after each callback; "manual": only
                     when the processor requests one
        threads      number of shards that are processed concurrently
        worker       name of this instance in `sluice app leases` (default: the host name)
        """
        super().__init__()
        kinds = {"timed": 0, "each": 1, "manual": 2}
        if checkpoints not in kinds:
            raise ValueError(f'checkpoints is "timed", "each" or "manual", not {checkpoints!r}')
        self._options = (
            *(
                endpoints,
                application,
                names(streams),
                position(start),
                kinds[checkpoints],
                int(checkpoint_s * 1000),
            ),
            *(push, prefetch_bytes, records_max, leases_max, int(lease_s * 1000), threads),
            *(worker or socket.gethostname(), None),
        )
        self._manual = checkpoints == "manual"
        self._handoff: _BatchHandoff | None = None

    # ---- a processor per shard ----

    def start(self, processor: Callable[[], Processor]) -> None:
        """Starts processing in the background.

        ``processor`` is called to create a Processor for each shard; usually it is the class.
        """
        self._begin(Handler(processor))

    def run(self, processor: Callable[[], Processor]) -> None:
        """Runs until SIGINT or SIGTERM, then releases the shards. Call it in the main thread."""
        self._run(lambda on_end: Handler(processor, on_end))

    def _unblock_callbacks(self) -> None:
        if self._handoff is not None:
            self._handoff.close()

    # ---- iteration over records ----

    def __iter__(self) -> Iterator[_native.Record]:
        batches: queue.SimpleQueue[_Batch | None] = queue.SimpleQueue()
        self._begin_iteration(batches.put)
        while (batch := batches.get()) is not None:
            yield from batch.each()
        self._raise_if_ended()

    async def __aiter__(self) -> AsyncIterator[_native.Record]:
        batches: asyncio.Queue[_Batch | None] = asyncio.Queue()
        loop = asyncio.get_running_loop()

        def put(batch: _Batch | None) -> None:
            if not loop.is_closed():
                loop.call_soon_threadsafe(batches.put_nowait, batch)

        self._begin_iteration(put)
        while (batch := await batches.get()) is not None:
            for record in batch.each():
                yield record
        self._raise_if_ended()

    def _begin_iteration(self, put: Callable[[_Batch | None], None]) -> None:
        if self._manual:
            raise ValueError("manual checkpoints need a processor")
        handoff = _BatchHandoff(put)
        self._begin(Handler(lambda: _IteratorProcessor(handoff), handoff.close))
        self._handoff = handoff


class Handler:
    """Callbacks that the C extension invokes on its own threads."""

    def __init__(
        self, processor: Callable[[], Processor], on_end: Callable[[], None] | None = None
    ) -> None:
        self._processor = processor
        self._on_end = on_end
        self.stopping = False
        self.error: BaseException | None = None

    def initialize(
        self, stream: str, number: int, native: _native.ShardHandle
    ) -> tuple[Shard, Processor]:
        shard = Shard(stream, number, native)
        processor = self._processor()
        processor.initialize(shard)
        return shard, processor

    def process_records(
        self,
        state: tuple[Shard, Processor],
        records: list[_native.Record],
        millis_behind: int,
        expired: int,
    ) -> None:
        shard, processor = state
        self.warn_expired(shard, expired)
        processor.process_records(shard, records, millis_behind)

    def warn_expired(self, shard: Shard, expired: int) -> None:
        if expired > 0:
            _log.warning("%s: %d records expired before they were read", shard, expired)

    def lease_lost(self, state: tuple[Shard, Processor]) -> None:
        shard, processor = state
        shard._native = None
        processor.lease_lost(shard)

    def shard_ended(self, state: tuple[Shard, Processor]) -> None:
        shard, processor = state
        processor.shard_ended(shard)

    def shutdown_requested(self, state: tuple[Shard, Processor]) -> None:
        shard, processor = state
        processor.shutdown_requested(shard)

    def failed(self, error: BaseException | None) -> None:
        if not isinstance(error, _Stopped):
            _log.error("the processor failed, and is called again", exc_info=error)

    def ended(self, error: BaseException) -> None:
        """Records a fatal error of the application. No more records are delivered."""
        self.error = error
        if self._on_end is not None:
            self._on_end()

    def trouble(self, text: str) -> None:
        if not self.stopping:
            _log.warning("%s", text)


class _Stopped(Exception):
    """Raised when the iteration stops in the middle of a batch."""


class _Batch:
    def __init__(self, records: Sequence[_native.Record]) -> None:
        self.records = records
        self.done = 0
        self.finished = threading.Event()

    def each(self) -> Iterator[_native.Record]:
        try:
            for record in self.records:
                yield record
                self.done += 1
        finally:
            self.finished.set()


class _BatchHandoff:
    """Passes batches from the C extension's threads to the iterating thread."""

    def __init__(self, put: Callable[[_Batch | None], None]) -> None:
        self._put = put
        self._lock = threading.Lock()
        self._waiting: set[_Batch] = set()
        self._closed = False

    def submit_and_wait(self, batch: _Batch) -> None:
        with self._lock:
            if self._closed:
                batch.finished.set()
                return
            self._waiting.add(batch)
        self._put(batch)
        batch.finished.wait()
        with self._lock:
            self._waiting.discard(batch)

    def close(self) -> None:
        with self._lock:
            self._closed = True
            for batch in self._waiting:
                batch.finished.set()
        self._put(None)


class _IteratorProcessor(Processor):
    def __init__(self, handoff: _BatchHandoff) -> None:
        self._handoff = handoff

    def process_records(self, shard: Shard, records: Sequence[Any], millis_behind: int) -> None:
        batch = _Batch(records)
        self._handoff.submit_and_wait(batch)
        if batch.done < len(records):
            if batch.done > 0:
                shard.checkpoint(records[batch.done - 1])
            raise _Stopped
