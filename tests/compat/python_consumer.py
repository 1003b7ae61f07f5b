"""Tests Consumer and Transform with slow loops, lazy callbacks, forks, exits and signals."""

import asyncio
import itertools
import multiprocessing
import os
import signal
import subprocess
import sys
import threading
import time

import sluice
from checks import until
from python_scenarios import fill, main, numbers, raises, scenario, signal_soon

BACKLOG = 5000  # takes a slow loop longer than a scenario may run
SLOW_S = 0.05


def command(*args):
    program = os.environ["SLUICE_PROGRAM"]
    return subprocess.run([program, *args], check=True, capture_output=True).stdout


def resumes_at(stream):
    """Returns the number of the first record that the next consumer instance gets."""
    with sluice.Consumer(stream, stream) as consumer:
        return int(next(iter(consumer)).data)


def processor(process):
    return type("Test", (sluice.Processor,), {"process_records": process})


def take(consumer, n):
    return [record.data for record in itertools.islice(consumer, n)]


# ---- slow programs with a backlog ----


def crash_slowly(stream, use_processor):
    def process(record):
        time.sleep(SLOW_S)
        if record.data == b"60":
            os._exit(0)

    consumer = sluice.Consumer(stream, stream, lease_s=2, checkpoint_s=0.1)
    if use_processor:
        consumer.run(processor(lambda _, shard, records, lag: [process(r) for r in records]))
    for record in consumer:
        process(record)


def check_progress_survives_crash(stream, use_processor):
    fill(stream, BACKLOG)
    child = multiprocessing.get_context("fork").Process(
        target=crash_slowly, args=(stream, use_processor)
    )
    child.start()
    child.join()
    assert 0 < resumes_at(stream) <= 60


@scenario()
def slow_loop_crashes(stream):
    check_progress_survives_crash(stream, False)


@scenario()
def slow_processor_crashes(stream):
    check_progress_survives_crash(stream, True)


@scenario(shards=4)
def slow_loop_shares_shards(stream):
    """The loop takes turns on all shards, and hands some over without repeating a record."""
    fill(stream, 4 * BACKLOG)
    first, second = [], []

    def join():
        with sluice.Consumer(stream, stream, lease_s=2) as consumer:
            second.append(next(iter(consumer)))

    other = threading.Thread(target=join)
    with sluice.Consumer(stream, stream, lease_s=2, records_max=BACKLOG) as consumer:
        for record in consumer:
            if second:
                break
            first.append(record)
            if other.ident is None and len({r.shard for r in first}) == 4:
                other.start()
            time.sleep(SLOW_S)
    other.join()
    assert second[0].data not in [record.data for record in first]


def read_until_resumed(stream, pipe):
    consumer = sluice.Consumer(stream, stream, lease_s=2, records_max=BACKLOG)
    records = iter(consumer)
    next(records)
    os.kill(os.getpid(), signal.SIGSTOP)
    pipe.send(int(next(records).data))
    consumer.close()


@scenario(stderr=".*")
def loop_stops_at_a_lost_lease(stream):
    fill(stream, BACKLOG)
    ours, theirs = multiprocessing.Pipe()
    child = multiprocessing.get_context("fork").Process(
        target=read_until_resumed, args=(stream, theirs)
    )
    child.start()
    os.waitpid(child.pid, os.WUNTRACED)
    try:
        with sluice.Consumer(stream, stream, lease_s=2) as consumer:
            take(consumer, 101)
    finally:
        os.kill(child.pid, signal.SIGCONT)
    assert ours.recv() == 100
    child.join()


# ---- loops ----


@scenario()
def loops_continue(stream):
    async def take_async(n):
        records = aiter(consumer)
        return [(await anext(records)).data for _ in range(n)]

    fill(stream, 30)
    with sluice.Consumer(stream, stream) as consumer:
        seen = take(consumer, 5)
        consumer.acknowledge()
        seen += asyncio.run(take_async(10))
        consumer.acknowledge()
        seen += take(consumer, 5)
    assert seen == numbers(20)
    assert resumes_at(stream) == 19  # no loop has requested the record after it


@scenario(stderr="cannot start another loop")
def retried_loops_skip_nothing(stream):
    """Each record fails once, in loops over the consumer and over iterators that are kept."""

    def process(record):
        attempts.append(record.data)
        if attempts.count(record.data) == 1:
            raise ConnectionError

    def loop(records):
        for record in records:
            process(record)

    def async_loop(records):
        async def run():
            async for record in records:
                process(record)

        asyncio.run(run())

    fill(stream, 12)
    attempts = []
    with sluice.Consumer(stream, stream) as consumer:
        consumer.redeliver()  # there is no record yet
        for run, wrap in itertools.product((loop, async_loop), (False, True)):
            records = (iter if run is loop else aiter)(consumer) if wrap else consumer
            for _ in range(3):
                raises(ConnectionError, run, records)
                assert "consumer.redeliver()" in str(raises(RuntimeError, run, records))
                consumer.redeliver()
            del records
    assert attempts == [data for data in numbers(12) for _ in range(2)][:-1]
    assert resumes_at(stream) == 11


@scenario()
def concurrent_loops_are_refused(stream):
    fill(stream, 5)
    errors = []
    with sluice.Consumer(stream, stream) as consumer:
        for _ in consumer:
            other = threading.Thread(
                target=lambda: errors.append(raises(RuntimeError, take, consumer, 1))
            )
            other.start()
            other.join()
            break
    assert len(errors) == 1
    assert resumes_at(stream) == 0


@scenario()
def async_wait_times_out_or_is_closed(stream):
    async def read():
        consumer = sluice.Consumer(stream, stream)
        records = aiter(consumer)
        for _ in range(2):
            waited = await asyncio.gather(
                asyncio.wait_for(anext(records), 0.05), return_exceptions=True
            )
            assert isinstance(waited[0], asyncio.TimeoutError)
        fill(stream, 1)
        assert (await anext(records)).data == b"0"
        asyncio.get_running_loop().call_soon(consumer.close)
        assert await anext(records, None) is None

    asyncio.run(read())


@scenario()
def signal_handler_closes_the_loop(stream):
    fill(stream, 3)
    consumer = sluice.Consumer(stream, stream)
    signal.signal(signal.SIGTERM, lambda *_: consumer.close())
    for record in consumer:
        if record.data == b"2":
            signal_soon(signal.SIGTERM)


@scenario()
def unclosed_consumers_release_their_shards(stream):
    def exit_while_reading():
        global kept
        kept = sluice.Consumer(stream, stream, lease_s=300, checkpoint_s=300)
        assert take(kept, 3) == numbers(3)

    fill(stream, 10)
    child = multiprocessing.get_context("fork").Process(target=exit_while_reading)
    child.start()
    child.join()
    for first in (b"2", b"3"):  # each consumer is garbage-collected
        consumer = sluice.Consumer(stream, stream, lease_s=300, checkpoint_s=300)
        assert take(consumer, 2)[0] == first


@scenario()
def forked_consumer(stream):
    fill(stream, 5)
    with sluice.Consumer(stream, stream) as consumer:
        records = iter(consumer)
        next(records)
        if os.fork() == 0:
            assert raises(sluice.Error, next, records).name == "SHUTTING_DOWN"
            sys.exit()  # closes the consumer and runs the exit handlers
        assert os.wait()[1] == 0
        consumer.acknowledge()
        assert take(records, 4) == numbers(5)[1:]


# ---- processors ----


async def coroutine(*_):
    pass


async def async_generator(*_):
    yield


def generator(*_):
    yield


@scenario(stderr="the consumer is stopping.*would never run")
def lazy_callbacks_are_refused(stream):
    fill(stream, 5)
    consumer = sluice.Consumer(stream, stream)
    for lazy in (coroutine, async_generator, generator):
        raises(TypeError, consumer.start, processor(lazy))
        raises(TypeError, consumer.run, processor(lambda *args, lazy=lazy: lazy(*args)))
    raises(TypeError, consumer.run, processor(lambda _, shard, records, lag: map(print, records)))
    raises(TypeError, consumer.start, type("Test", (sluice.Processor,), {"initialize": coroutine}))
    with sluice.Client() as client:
        client.create_stream(stream + "-target", 1)
    arguments = stream + "-transform", stream, stream + "-target"
    raises(TypeError, sluice.Transform, *arguments, coroutine)
    raises(TypeError, sluice.transform, *arguments, lambda record: coroutine())
    raises(TypeError, lambda: sluice.Producer(on_error=coroutine))
    assert resumes_at(stream) == 0


@scenario(shards=3)
def processor_closes_its_consumer(stream):
    fill(stream, 100)
    calls = []

    def process(_, shard, records, lag):
        calls.append((shard, records))
        consumer.close()

    consumer = sluice.Consumer(stream, stream, threads=1)
    consumer.run(processor(process))
    ((shard, records),) = calls
    assert not shard.held()
    assert raises(sluice.Error, shard.checkpoint).name == "SUPERSEDED"
    with sluice.Consumer(stream, stream) as consumer:
        rest = take(consumer, 100 - len(records))
    assert sorted(rest + [record.data for record in records]) == sorted(numbers(100))


@scenario(stderr="the consumer is stopping.*SystemExit")
def processor_exits(stream):
    fill(stream, 5)
    error = raises(
        SystemExit, sluice.Consumer(stream, stream).run, processor(lambda *_: sys.exit(3))
    )
    assert error.code == 3
    assert resumes_at(stream) == 0


@scenario(status=-signal.SIGINT, stderr="KeyboardInterrupt.*has not stopped")
def second_interrupt_ends_a_hanging_processor(stream):
    def hang(*_):
        while True:
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
            if until(10, lambda: signal.getsignal(signal.SIGINT) is signal.default_int_handler):
                signal_soon()
                threading.Event().wait()

    fill(stream, 1)
    sluice.Consumer(stream, stream).run(processor(hang))


@scenario()
def children_of_processors_get_signals(stream):
    def process(*_):
        child = subprocess.Popen(["sleep", "100"])
        child.terminate()
        child.wait()
        consumer.close()

    fill(stream, 1)
    consumer = sluice.Consumer(stream, stream)
    consumer.run(processor(process))


@scenario(stderr="shard_ended must call shard.checkpoint")
def shard_ended_is_repeated_until_it_checkpoints(stream):
    ended, foreign = [], []

    class Forgetful(sluice.Processor):
        def process_records(self, shard, records, millis_behind):
            if ended:
                foreign.append(raises(sluice.Error, shard.checkpoint, parent_record))
                consumer.close()

        def shard_ended(self, shard):
            ended.append(shard)
            if len(ended) == 2:
                shard.checkpoint()

    fill(stream, 1)
    (parent_record,) = sluice.Client().read(stream)
    command("shard", "split", stream, "0")
    fill(stream, 1)
    consumer = sluice.Consumer(stream, stream, checkpoints="manual", lease_s=2)
    consumer.run(Forgetful)
    assert len(ended) == 2 and not ended[0].held()
    assert "another shard" in str(foreign[0])


if __name__ == "__main__":
    main("Python consumers")
