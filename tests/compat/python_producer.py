"""Tests Producer and Client under forks, exits, signals, threads and a full buffer."""

import asyncio
import atexit
import concurrent.futures
import copy
import gc
import logging
import multiprocessing
import pickle
import signal
import sys
import threading

import sluice
from checks import until
from python_scenarios import (
    dead_endpoint,
    main,
    numbers,
    raises,
    scenario,
    signal_soon,
    stored_data,
)


def put_all(producer, stream, n):
    return [producer.put(stream, "k", data) for data in numbers(n)]


def in_child(function, *args, method="fork", status=0):
    child = multiprocessing.get_context(method).Process(target=function, args=args)
    child.start()
    child.join()
    assert child.exitcode == status, child.exitcode


@scenario()
def records_can_be_compressed_with_zstd(stream):
    data = [bytes([i]) * 1000 for i in range(100)]
    with sluice.Producer(compression="zstd") as producer:
        for value in data:
            producer.put(stream, "k", value)
    assert stored_data(stream) == data
    raises(ValueError, lambda: sluice.Producer(compression="gzip"))


# ---- futures ----


@scenario()
def futures_work_with_the_standard_library(stream):
    with sluice.Producer() as producer:
        early = put_all(producer, stream, 2000)
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            waits = list(pool.map(concurrent.futures.wait, [early[::-1]] * 4))
        assert all(wait.done == set(early) for wait in waits)
        late = put_all(producer, stream, 10)
    assert all(isinstance(f, concurrent.futures.Future) and f.done() for f in late)
    assert set(concurrent.futures.as_completed(late, 0)) == set(late)
    assert "finished returned PutResult" in repr(late[0])
    sequence = [int(f.result(0).sequence_number) for f in early + late]
    assert sequence == sorted(set(sequence))


@scenario(stderr="ZeroDivisionError")
def callbacks_run_once_and_in_order(stream):
    calls, added = [], threading.Event()
    with sluice.Producer() as producer:
        main_thread, blocked = threading.current_thread(), threading.Event()

        def block_results(_):
            if threading.current_thread() is not main_thread:
                blocked.set()
                added.wait()

        while not blocked.wait(0.05):
            producer.put(stream, "k", b"x").add_done_callback(block_results)
        producer.put(stream, "k", b"x").add_done_callback(lambda _: 1 / 0)
        futures = put_all(producer, stream, 30)
        expected = [(future, n) for i, future in enumerate(futures) for n in range(i % 3)]
        for future, n in expected:
            future.add_done_callback(fn=lambda f, n=n: calls.append((f, n)))
        assert not any(future.done() for future in futures)
        added.set()
    futures[1].add_done_callback(calls.append)
    assert calls == [*expected, futures[1]]


# ---- Ctrl-C ----


@scenario(status=-signal.SIGINT, stderr="failed to store 1 record .*KeyboardInterrupt")
def interrupted_flush(stream):
    with sluice.Producer(dead_endpoint(), lifetime_s=600) as producer:
        producer.put(stream, "k", b"x")
        assert raises(sluice.Error, producer.flush, 0.01).name == "TIMEOUT"
        signal_soon()
        producer.flush()


@scenario(status=-signal.SIGINT, stderr="KeyboardInterrupt.*failed to store 1 record ")
def interrupted_put(stream):
    producer = sluice.Producer(dead_endpoint(), lifetime_s=600, buffered_bytes=1000)
    producer.put(stream, "k", b"x" * 900)
    signal_soon()
    producer.put(stream, "k", b"x" * 900)


@scenario(stderr="failed to store 1 record ")
def interrupted_close(stream):
    producer = sluice.Producer(dead_endpoint(), lifetime_s=600)
    future = producer.put(stream, "k", b"x")
    signal_soon()
    raises(KeyboardInterrupt, producer.close, None)
    assert future.exception(0).name == "SHUTTING_DOWN"


@scenario()
def interrupted_client(stream):
    client = sluice.Client(dead_endpoint())
    for call in (lambda: client.put(stream, "k", b"x"), lambda: client.read(stream)):
        signal_soon()
        raises(KeyboardInterrupt, call)
    signal.signal(signal.SIGTERM, lambda *_: (client.close(), sys.exit()))
    signal_soon(signal.SIGTERM)
    raises(SystemExit, client.list_streams)
    assert raises(sluice.Error, client.list_streams).name == "SHUTTING_DOWN"


# ---- forks ----


@scenario(stored=[b"before", b"0", b"1", b"2", b"after"])
def forked_client(stream):
    client = sluice.Client()
    client.put(stream, "k", b"before")
    for data in numbers(3):
        in_child(client.put, stream, "k", data)
    in_child(client.close)
    client.put(stream, "k", b"after")


@scenario(stored=[b"before", *numbers(500), b"after"])
def forked_producer(stream):
    with sluice.Producer() as producer:
        producer.put(stream, "k", b"before").result()
        in_child(put_all, producer, stream, 500)  # the child exits without a flush
        in_child(producer.close)
        producer.put(stream, "k", b"after")


@scenario(stderr=r"\Afailed to store 1 record [^\n]*\n\Z")
def inherited_future(stream):
    producer = sluice.Producer(dead_endpoint(), lifetime_s=600)
    future = producer.put(stream, "k", b"x")

    def child():
        assert raises(sluice.Error, future.result).unknown
        producer.flush()

    in_child(child)
    assert not future.done()
    assert raises(sluice.Error, producer.close, 0).name == "SHUTTING_DOWN"


def put_and_return(stream):
    put_all(sluice.Producer(), stream, 500)


@scenario(stored=numbers(500))
def forkserver_child(stream):
    in_child(put_and_return, stream, method="forkserver")


@scenario()
def pickles(stream):
    client = sluice.Client()
    client.put(stream, b"\xff", b"data")
    with multiprocessing.get_context("fork").Pool(1) as pool:
        error = raises(sluice.Error, pool.apply, client.describe_stream, ("missing",))
        (record,) = pool.apply(client.read, (stream,))
    original = raises(sluice.Error, client.describe_stream, "missing")
    assert (str(error), vars(error)) == (str(original), vars(original))
    assert pickle.loads(pickle.dumps(sluice.Error(17, "TIMEOUT", "late", True))).unknown
    fields = [name for name in dir(sluice.Record) if not name.startswith("_")]
    (expected,) = client.read(stream)
    for other in (record, copy.deepcopy(record)):
        assert [getattr(other, f) for f in fields] == [getattr(expected, f) for f in fields]


# ---- exits and failures ----


@scenario(status=1, stderr="ZeroDivisionError", stored=[*numbers(1500), b"last"])
def exit_without_close(stream):
    producer = sluice.Producer(rate_percent=100)  # holds 500 records back
    atexit.register(producer.put, stream, "k", b"last")
    put_all(producer, stream, 1500)
    raise ZeroDivisionError


@scenario(stored=[b"0", b"late"])
def put_after_exit_handler(stream):
    producer = sluice.Producer()
    producer.put(stream, "k", b"0")
    atexit._run_exitfuncs()
    assert producer.put(stream, "k", b"late").done()


@scenario(stderr=r"\Afailed to store 1 record in stream 'missing'[^\n]*\n\Z", stored=[b"late"])
def destructor_at_exit(stream):
    class Owner:
        def __del__(self):
            assert sys.is_finalizing()
            producer.put(stream, "k", b"late").result()
            future = producer.put("missing", "k", b"")
            raises(sluice.Error, producer.close)
            assert future.exception(0).name == "NOT_FOUND"

    producer = sluice.Producer()
    sys.modules["owner"] = Owner()


@scenario(stored=numbers(500))
def collected_producer(stream):
    futures = put_all(sluice.Producer(), stream, 500)
    gc.collect()
    assert until(10, lambda: threading.active_count() == 1)
    assert all(future.result(0) for future in futures)


@scenario(status=1, stderr=r"failed to store \d+ records? in stream 'missing'.*NOT_FOUND.*: 100")
def ignored_failures(stream):
    put_all(sluice.Producer(), "missing", 100)


@scenario(status=3, stderr="unhandled failed puts")
def ignored_failures_keep_another_status(stream):
    put_all(sluice.Producer(), "missing", 1)
    sys.exit(3)


@scenario(status=1, stderr="unhandled failed puts")
def exit_handler_closes_the_producer(stream):
    producer = sluice.Producer()
    atexit.register(producer.close)  # Python ignores its exception
    put_all(producer, "missing", 1)


@scenario(stderr="unhandled failed puts")
def forked_child_ignores_failures(stream):
    in_child(put_and_return, "missing", status=1)


@scenario(stderr="unhandled failed puts")
def spawned_child_ignores_failures(stream):
    in_child(put_and_return, "missing", method="spawn", status=1)


@scenario(stderr="failed to store")
def unreported_failures_are_raised_once(stream):
    async def put_async():
        await producer.put_async("missing", "k", b"")

    def leave_block():
        with producer:
            put_all(producer, "missing", 1)

    producer = sluice.Producer()
    futures = put_all(producer, "missing", 5)
    raises(sluice.Error, futures[0].result)
    assert futures[1].exception() is futures[1].exception()
    futures[2].add_done_callback(lambda _: None)
    raises(sluice.Error, asyncio.run, put_async())
    error = raises(sluice.Error, producer.flush)
    assert error.name == "NOT_FOUND" and "failed to store 3 records" in str(error), error
    assert futures[4].exception()
    producer.flush()
    with concurrent.futures.ThreadPoolExecutor(1) as other:
        put_all(producer, "missing", 1)
        assert other.submit(producer.flush).exception().name == "NOT_FOUND"
        other.submit(producer.flush).result()
    raises(sluice.Error, producer.flush)  # the thread that put the record also gets the error
    assert "1 record," in str(raises(sluice.Error, leave_block))
    producer.close()


@scenario(stderr="failed to store")
def failures_in_unread_tasks_are_raised(stream):
    async def put_in_coroutine():
        await producer.put("missing", "k", b"")

    async def put_all_async():
        puts = [producer.put_async("missing", "k", b"") for _ in range(3)]
        tasks = [asyncio.create_task(put) for put in [*puts, put_in_coroutine()]]
        await asyncio.wait(tasks)
        assert tasks[0].exception()
        assert "failed to store 3 records" in str(raises(sluice.Error, producer.flush))
        await asyncio.gather(producer.put_async("missing", "k", b""), return_exceptions=True)

    with sluice.Producer() as producer:
        asyncio.run(put_all_async())


@scenario(status=1, stderr="unhandled failed puts: 1")
def task_puts_after_close(stream):
    async def leave_too_early():
        with sluice.Producer() as producer:
            task = asyncio.create_task(producer.put_async(stream, "k", b""))
        await asyncio.wait([task])

    asyncio.run(leave_too_early())


@scenario(stored=numbers(100))
def on_error_gets_the_records(stream):
    def retry(put):
        assert (put.stream, put.error.name) == ("missing", "NOT_FOUND")
        producer.put(stream, put.key, put.data)

    producer = sluice.Producer(on_error=retry, buffered_bytes=1000)
    put_all(producer, "missing", 100)
    producer.flush()
    assert producer.failed == 100


@scenario(stderr="failed to store [12] records? .*on_error raised ZeroDivisionError")
def on_error_fails(stream):
    with sluice.Producer(on_error=lambda put: 1 / 0) as producer:
        assert producer.put("missing", "k", b"x").exception().name == "NOT_FOUND"
        producer.put("missing", "k", b"x")
        raises(sluice.Error, producer.flush)


@scenario()
def logging_to_the_producer(stream):
    producer = sluice.Producer()

    class ToStream(logging.Handler):
        def emit(self, record):
            producer.put(stream, "k", record.getMessage().encode()).result()
            producer.flush()

    logging.getLogger().addHandler(ToStream())
    producer.put("missing", "k", b"x")
    assert b"failed to store 1 record" in until(10, lambda: stored_data(stream))[0]
    raises(sluice.Error, producer.flush)


# ---- callbacks, threads and order ----


@scenario()
def flush_completes_futures(stream):
    with sluice.Producer(aggregate_bytes=10000) as producer:
        for _ in range(5):
            called = []
            futures = put_all(producer, stream, 1000)
            for future in futures:
                future.add_done_callback(called.append)
            producer.flush()
            assert len(called) == len(futures)


@scenario(stderr="a callback of a put's future failed.*SystemExit", stored=numbers(2))
def callback_flushes_and_closes(stream):
    def callback(put):
        futures.append(producer.put(stream, "k", b"1"))
        producer.flush()
        producer.close()

    futures, registered = [], threading.Event()
    producer = sluice.Producer(on_error=lambda put: registered.wait())
    producer.put(stream, "k", b"0")
    failing = producer.put("missing", "k", b"")
    failing.add_done_callback(callback)
    failing.add_done_callback(lambda _: sys.exit())
    registered.set()
    assert until(10, lambda: futures)[0].result()
    producer.close()


@scenario()
def close_while_putting(stream):
    def work(producer, futures):
        while True:
            try:
                futures.append(producer.put(stream, "k", b"x" * 200))
                producer.metrics()
            except sluice.Error as e:
                assert e.name == "SHUTTING_DOWN"
                return

    acknowledged = 0
    for _ in range(10):
        producer, futures = sluice.Producer(buffered_bytes=5000, on_error=lambda put: None), []
        threads = [threading.Thread(target=work, args=(producer, futures)) for _ in range(4)]
        threads.append(threading.Thread(target=producer.close))
        for thread in threads[:-1]:
            thread.start()
        assert until(10, futures.copy)
        threads[-1].start()
        producer.close()
        for thread in threads:
            thread.join()
        acknowledged += sum(future.exception(0) is None for future in futures)
    assert len(stored_data(stream)) == acknowledged


SIZED = [data.ljust(3000 if i % 3 == 0 else 10) for i, data in enumerate(numbers(200))]


@scenario(stored=[*SIZED, b"blocking"])
def async_order_with_a_full_buffer(stream):
    async def put():
        tasks = [asyncio.create_task(producer.put_async(stream, "k", data)) for data in SIZED]
        await asyncio.sleep(0)
        producer.put(stream, "k", b"blocking")
        await asyncio.gather(*tasks)

    with sluice.Producer(buffered_bytes=20000) as producer:
        asyncio.run(put())
        metrics = dict(line.split() for line in producer.metrics().splitlines() if line[0] != "#")
    assert 0 < int(metrics["sluice_publisher_waits_total"]) <= len(SIZED) + 1
    assert metrics["sluice_publisher_refused_total"] == "0"


@scenario()
def full_buffer_fails_or_is_canceled(stream):
    async def cancel():
        task = asyncio.create_task(producer.put_async(stream, "k", b"canceled" * 100))
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])

    failed = []
    for when_full in ("wait", "fail"):
        producer = sluice.Producer(
            dead_endpoint(), buffered_bytes=1000, when_full=when_full, on_error=failed.append
        )
        producer.put(stream, "k", b"x" * 900)
        if when_full == "wait":
            asyncio.run(cancel())
        else:
            assert raises(sluice.Error, producer.put, stream, "k", b"y" * 900).name == "BUSY"
        producer.close(0)
    assert [put.data for put in failed] == [b"x" * 900] * 2


# ---- headers, timestamps and Kafka keys ----


def kafka_fields(record):
    return record.kafka_key, record.data, record.headers, record.timestamp_ms, record.null_value


@scenario()
def extras_reach_every_reader(stream):
    headers = [("a", b"1"), ("a", None), ("", b""), ("\udcff", b"\0\xff")]
    wanted = [
        (b"k", b"plain", [], None, False),
        (b"k", b"x", headers, 0, False),
        (None, b"x", [("text", "é".encode())], None, False),
        (b"\xfe" * 2000, b"", [], 5, True),
        (b"", b"x", headers, None, False),
    ]
    client = sluice.Client()
    source, target = stream + "-source", stream + "-target"
    client.create_stream(source, 1)
    client.create_stream(target, 1)
    with sluice.Producer(aggregate_bytes=10000) as producer:
        producer.put(source, "k", b"plain")
        producer.put(source, "k", b"x", headers=iter(headers), timestamp_ms=0)
        producer.put(source, sluice.KafkaKey(None), b"x", headers={"text": "é"})
        producer.put(source, sluice.KafkaKey(b"\xfe" * 2000), b"", timestamp_ms=5, null_value=True)
    client.put(source, sluice.KafkaKey(b""), b"x", headers=headers)
    assert [kafka_fields(r) for r in pickle.loads(pickle.dumps(client.read(source)))] == wanted

    def keep(r):
        return sluice.KafkaOutput(r.data, None, r.headers, r.timestamp_ms, r.null_value)

    with sluice.Transform(stream, source, target, keep):
        assert until(20, lambda: len(client.read(target)) == len(wanted))
    assert [kafka_fields(r) for r in client.read(target)] == wanted


@scenario()
def bad_extras_fail_alone(stream):
    failed = []
    with sluice.Producer(on_error=failed.append) as producer:
        raises(ValueError, lambda: producer.put(stream, "k", b"x", null_value=True))
        raises(TypeError, lambda: producer.put(stream, "k", b"x", headers=["ab"]))
        raises(TypeError, lambda: producer.put(stream, "k", b"x", headers={"a": 1}))
        raises(TypeError, lambda: producer.put(stream, "k", b"x", timestamp_ms=1.5))
        producer.put(stream, "k", b"future", headers={"a": b"1"}, timestamp_ms=1 << 60)
        producer.put(stream, "k", b"large", headers={"a": bytes(2 << 20)})
        producer.put(stream, "k", b"good")
    assert [error.name for _, _, _, _, error in failed] == ["TIMESTAMP", "TOO_LARGE"]
    assert (failed[0].headers, failed[0].timestamp_ms) == ((("a", b"1"),), 1 << 60)
    assert stored_data(stream) == [b"good"]


if __name__ == "__main__":
    main("Python producers")
