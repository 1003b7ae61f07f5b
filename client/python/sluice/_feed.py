"""Passes records from the consumer's threads to a ``for`` or ``async for`` loop.

A callback offers its shard's batch and waits. The loop takes one batch at a time and reads it for a
short turn. The callback then returns, with the batch shortened to the records that the loop has
finished. Between callbacks the C library checkpoints, hands shards over and notices lost leases,
so none of that waits for a slow loop to reach the end of a large batch.

The loop's side takes no lock, because a signal handler may close the consumer at any point. It
relies on the atomic operations of deque and SimpleQueue.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import queue
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from . import _native
from ._errors import Error, log
from ._handler import Handler, ShardState
from .processor import Processor, Shard

FEED_THREADS = 2  # one waits for the batch being read; the other serves the remaining shards
_TURN_S = 0.25  # time after which the loop moves on to another shard
_OFFER_S = 1.0  # time after which a callback withdraws its batch, or saves the loop's progress


class _Batch:
    def __init__(self, shard: Shard, records: list[_native.Record]) -> None:
        self.shard = shard
        self.records = records
        self.given = 0  # records that the loop has received
        self.done = 0  # records that the loop has processed
        self.turn_ends = 0.0
        self._released: queue.SimpleQueue[None] = queue.SimpleQueue()

    def release(self) -> None:
        self._released.put(None)

    def wait_for_release(self, timeout_s: float) -> bool:
        try:
            self._released.get(timeout=timeout_s)
        except queue.Empty:
            return False
        return True


class Feed(Handler):
    def __init__(self) -> None:
        super().__init__(Processor)
        self._active: set[_Batch] = set()  # batches whose callbacks are waiting
        self._offers: collections.deque[_Batch] = collections.deque()
        self._current: _Batch | None = None
        self._wake_loop: Callable[[], object] | None = None
        # the thread or task of each loop that has not ended
        self._loops: weakref.WeakKeyDictionary[object, threading.Thread | asyncio.Task[Any]] = (
            weakref.WeakKeyDictionary()
        )

    def request_stop(self) -> None:
        super().request_stop()
        for batch in list(self._active):
            batch.release()
        self._notify_loop()

    def _notify_loop(self) -> None:
        wake = self._wake_loop
        if wake is not None:
            wake()

    # ---- the consumer's threads ----

    def process_records(
        self, state: ShardState, records: list[_native.Record], millis_behind: int, expired: int
    ) -> None:
        self.enter_callback()
        batch = _Batch(state[0], records)
        self.warn_expired(batch.shard, expired)
        self._active.add(batch)
        try:
            if not self.stopping:
                self._offer(batch)
        finally:
            self._active.discard(batch)
        _native.shard_shorten_batch(batch.shard._native, batch.done)

    def _offer(self, batch: _Batch) -> None:
        self._offers.append(batch)
        self._notify_loop()
        saved = 0
        while not batch.wait_for_release(_OFFER_S):
            with contextlib.suppress(ValueError):  # raised if the loop has taken the batch
                self._offers.remove(batch)
                return
            # One record takes long. The shard stays here until it is done.
            done = batch.done
            if done > saved:
                saved = done
                with contextlib.suppress(Error):  # the library reports and retries a failed save
                    batch.shard.checkpoint(batch.records[done - 1])

    # ---- the loop ----

    def add_loop(self, loop: object, owner: threading.Thread | asyncio.Task[Any]) -> None:
        """Refuses concurrent loops: each would mark the other's current record as processed."""
        self._loops[loop] = owner
        for other in list(self._loops.values()):
            active = not other.done() if isinstance(other, asyncio.Task) else other.is_alive()
            if other is not owner and active:
                self.remove_loop(loop)
                raise RuntimeError(_CONCURRENT)

    def remove_loop(self, loop: object) -> None:
        self._loops.pop(loop, None)

    def require_finished_record(self) -> None:
        """Refuses a new loop while the last record is neither acknowledged nor to be redelivered.

        An iterator cannot distinguish ``break`` from an exception in the body of its loop.
        """
        batch = self._current
        if batch is not None and batch.done < batch.given and not self.stopping:
            log.error(_UNFINISHED)  # a program that retries after any exception would hide it
            raise RuntimeError(_UNFINISHED)

    def acknowledge(self) -> None:
        if (batch := self._current) is not None:
            batch.done = batch.given

    def redeliver(self) -> None:
        if (batch := self._current) is not None:
            batch.given = batch.done

    def poll(self) -> _native.Record | None:
        """Marks the previous record as processed. Returns the next one if it is ready."""
        while not self.stopping:
            batch = self._current
            if batch is None:
                try:
                    batch = self._current = self._offers.popleft()
                except IndexError:
                    return None
                batch.turn_ends = time.monotonic() + _TURN_S
            index = batch.done = batch.given
            in_turn = index == 0 or time.monotonic() < batch.turn_ends
            if index < len(batch.records) and in_turn and batch.shard.held():
                batch.given = index + 1
                return batch.records[index]
            batch.release()
            self._current = None
        return None

    @contextlib.contextmanager
    def waking(self, wake: Callable[[], object]) -> Iterator[bool]:
        """Calls ``wake`` on any thread when an event arrives. Yields False if one is pending."""
        if self._wake_loop is not None:
            raise RuntimeError(_CONCURRENT)
        try:
            self._wake_loop = wake
            yield not self._offers and not self.stopping
        finally:
            self._wake_loop = None

    def has_ended(self) -> bool:
        """Returns True if the consumer was closed. Raises the error that ended it."""
        if self.error is not None:
            raise self.error from None
        return self.stopping


_CONCURRENT = "another thread or task is reading from this consumer; create one consumer for each"
_UNFINISHED = (
    "cannot start another loop, because the previous one ended at a record that may not have been "
    "processed; call consumer.redeliver() to receive that record again, or consumer.acknowledge() "
    "to continue after it"
)


class Reader:
    """The iterator of a ``for`` loop. Unlike a generator, it notices each loop that uses it."""

    def __init__(self, get_feed: Callable[[], Feed]) -> None:
        self._get_feed = get_feed
        self._feed: Feed | None = None
        self._in_loop = False
        self._news: queue.SimpleQueue[None] = queue.SimpleQueue()

    def __iter__(self) -> Reader:
        self._in_loop = False
        return self

    def __next__(self) -> _native.Record:
        feed = self._feed = self._feed or self._get_feed()
        try:
            if not self._in_loop:
                feed.add_loop(self, threading.current_thread())
                feed.require_finished_record()
                self._in_loop = True
            while (record := feed.poll()) is None:
                if feed.has_ended():
                    raise StopIteration
                with feed.waking(self._wake) as must_wait:
                    if must_wait:
                        self._news.get()
        except BaseException:
            self.close()
            raise
        return record

    def close(self) -> None:
        if self._feed is not None:
            self._feed.remove_loop(self)
            self._in_loop = False

    def _wake(self) -> None:
        self._news.put(None)


class AsyncReader:
    """The iterator of an ``async for`` loop. Unlike a generator, it survives a canceled wait."""

    def __init__(self, get_feed: Callable[[], Feed]) -> None:
        self._get_feed = get_feed
        self._feed: Feed | None = None
        self._in_loop = False
        self._task: asyncio.Task[Any] | None = None
        self._turn_ends = 0.0

    def __aiter__(self) -> AsyncReader:
        self._in_loop = False
        return self

    async def __anext__(self) -> _native.Record:
        feed = self._feed = self._feed or self._get_feed()
        task = asyncio.current_task()
        if task is not self._task and task is not None:
            feed.add_loop(self, task)
            self._task = task
        if not self._in_loop:
            feed.require_finished_record()
            self._in_loop = True
        if time.monotonic() >= self._turn_ends:
            feed.acknowledge()  # also if the task is canceled during the sleep
            await asyncio.sleep(0)  # a backlog must not starve other tasks
            self._turn_ends = time.monotonic() + _TURN_S
        while (record := feed.poll()) is None:
            if feed.has_ended():
                raise StopAsyncIteration
            await self._wait(feed)
        return record

    async def aclose(self) -> None:
        if self._feed is not None:
            self._feed.remove_loop(self)
            self._task = None

    async def _wait(self, feed: Feed) -> None:
        loop, news = asyncio.get_running_loop(), asyncio.Event()

        def wake() -> None:
            with contextlib.suppress(RuntimeError):  # raised if the event loop is closed
                loop.call_soon_threadsafe(news.set)

        with feed.waking(wake) as must_wait:
            if must_wait:
                await news.wait()
