"""Consumers that share the shards of streams and checkpoint their progress."""

from __future__ import annotations

import socket
import weakref
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from typing import Literal

from . import _native, _process
from ._callables import require_plain_function
from ._errors import Start, position
from ._feed import FEED_THREADS, AsyncReader, Feed, Reader
from ._handler import Handler
from ._worker import NativeOptions, Worker, names
from .processor import Processor, Shard

__all__ = ["Consumer", "Processor", "Shard"]

_METHODS = ("initialize", "process_records", "lease_lost", "shard_ended", "shutdown_requested")


class Consumer(Worker):
    """A consumer instance. All instances of an application (consumer group) share the shards.

        with sluice.Consumer("billing", "orders") as consumer:
            for record in consumer:
                print(record.data)

    A record counts as processed when the next one is requested. If the program exits before that is
    checkpointed, the record is delivered again, to this or another instance. Use ``async for`` in
    asyncio, or ``run`` with a Processor to process shards in parallel and to checkpoint manually.

    After ``break`` or an exception, call ``acknowledge`` or ``redeliver`` before the next loop,
    which otherwise raises RuntimeError. Only one thread or task may iterate at a time.
    """

    def __init__(
        self,
        application: str,
        streams: str | Iterable[str],
        *,
        endpoints: str | None = None,
        profile: str | None = None,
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

        profile      the name of a profile with the endpoints, the CA and the credentials
        start        initial position of a new application; "latest" is the moment at which its
                     first loop, ``start`` or ``run`` begins
        push         nodes push new records instead of being polled
        checkpoints  "timed": every ``checkpoint_s``; "each": after each callback; "manual": only
                     when the processor requests one
        records_max  limit on records per batch; by default a batch takes about a second
        threads      number of shards that processors work on concurrently
        worker       name of this instance in `sluice app leases` (default: the host name)
        """
        super().__init__()
        kinds = {"timed": 0, "each": 1, "manual": 2}
        if checkpoints not in kinds:
            raise ValueError(
                f'checkpoints must be "timed", "each" or "manual", not {checkpoints!r}'
            )
        self._options = NativeOptions(
            endpoints=endpoints,
            profile=profile,
            application=application,
            streams=names(streams),
            start=position(start),
            checkpoints=kinds[checkpoints],
            checkpoint_ms=int(checkpoint_s * 1000),
            push=push,
            prefetch_bytes=prefetch_bytes,
            records_max=records_max,
            leases_max=leases_max,
            lease_ms=int(lease_s * 1000),
            threads=threads,
            worker=worker or socket.gethostname(),
            target=None,
        )
        self._manual = checkpoints == "manual"

    # ---- a processor per shard ----

    def start(self, processor: Callable[[], Processor]) -> None:
        """Starts processing in the background.

        ``processor`` is called to create a Processor for each shard; usually it is the class.
        """
        self._begin(self._make_handler(processor), self._options)

    def run(self, processor: Callable[[], Processor]) -> None:
        """Runs until SIGINT, SIGTERM or ``close``, then releases the shards.

        Call it in the main thread.
        """
        self._run(self._make_handler(processor), self._options)

    def _make_handler(self, processor: Callable[[], Processor]) -> Handler:
        if not callable(processor):
            raise TypeError("pass the Processor's class or a function that creates one per shard")
        require_plain_function(processor)
        if isinstance(processor, type):
            for name in _METHODS:
                require_plain_function(getattr(processor, name, None))
        return Handler(processor, manual_checkpoints=self._manual)

    # ---- iteration over records ----

    def __iter__(self) -> Iterator[_native.Record]:
        return Reader(self._get_feed)

    def __aiter__(self) -> AsyncIterator[_native.Record]:
        return AsyncReader(self._get_feed)

    def acknowledge(self) -> None:
        """Marks the last record of a loop as processed, as a request for the next one does."""
        if (feed := self._find_feed()) is not None:
            feed.acknowledge()

    def redeliver(self) -> None:
        """Delivers the last record of a loop again, unless it is marked as processed."""
        if (feed := self._find_feed()) is not None:
            feed.redeliver()

    def _find_feed(self) -> Feed | None:
        instance = self._own_instance()
        handler = None if instance is None else instance.handler
        return handler if isinstance(handler, Feed) else None

    def _get_feed(self) -> Feed:
        """Returns the feed of an earlier loop, or starts the consumer with a new one."""
        if self._manual:
            raise ValueError("manual checkpoints need a processor")
        with _process.start_lock:
            if (feed := self._find_feed()) is not None:
                return feed
            feed = Feed()
            self._begin(feed, self._options._replace(threads=FEED_THREADS))
        # No loop can read from a consumer that is unreachable, so its shards are released.
        weakref.finalize(self, feed.request_stop).atexit = False
        return feed
