"""Tests the public API of the `sluice` package."""

import asyncio
import collections
import os
import re
import subprocess
import sys
import threading
from typing import ClassVar

import sluice
from checks import TIMEOUT_FACTOR, check, equal, until
from harness import run

RECORDS = 20000


def cluster(*args):
    subprocess.run(
        [os.environ["SLUICE_CLUSTER"], *args, "--dir", os.environ["SLUICE_CLUSTER_DIR"]],
        check=True,
        capture_output=True,
    )


def streams():
    with sluice.Client() as client:
        calls(client)


def calls(client):
    client.create_stream("orders", 3)
    client.create_stream("orders", 3, exists_ok=True)
    equal("the stream is listed", [s.name for s in client.list_streams()], ["orders"])
    info = client.describe_stream("orders")
    equal(
        "its shards hold every key",
        (info.open_shards, info.shards[0].first_hash_key, info.shards[-1].last_hash_key),
        (3, 0, 2**128 - 1),
    )
    for what, call, name, words in (
        (
            "a stream that exists",
            lambda: client.create_stream("orders", 3),
            "EXISTS",
            "stream 'orders' already exists",
        ),
        (
            "a stream that does not",
            lambda: client.describe_stream("none"),
            "NOT_FOUND",
            "there is no stream 'none'",
        ),
        ("to read none", lambda: client.read("none"), "NOT_FOUND", "there is no stream 'none'"),
        (
            "a name that cannot be",
            lambda: client.create_stream("a b", 1),
            "INVALID",
            "a stream name must have",
        ),
    ):
        try:
            call()
            check(what + " is refused", False)
        except sluice.Error as e:
            equal(what, (e.name, e.unknown, words in str(e)), (name, False, True))


def puts():
    """Puts from four threads while a node is killed.

    Each record is stored once, and per-key order is preserved.
    """
    with sluice.Producer() as producer:
        futures = collections.defaultdict(list)

        def put(thread):
            for i in range(RECORDS // 4):
                futures[thread].append(
                    producer.put("orders", f"key {thread}", b"%d %d" % (thread, i))
                )

        threads = [threading.Thread(target=put, args=(t,)) for t in range(4)]
        for t in threads:
            t.start()
        cluster("kill", "2")
        for t in threads:
            t.join()
        results = [f.result(60) for t in range(4) for f in futures[t]]
        equal("each has a number of its own", len({r.sequence_number for r in results}), RECORDS)
        cluster("start", "2")
        text = producer.metrics()
        check("the metrics count them", f"sluice_publisher_records_total {RECORDS}\n" in text, text)
        at = producer.put("orders", "any", b"last", explicit_hash_key=2**128 - 1).result(30)
        equal("an explicit hash key decides the shard", at.shard, 2)
        for what, args, error in (
            ("text as data", ("orders", "k", "text"), TypeError),
            ("an empty key", ("orders", "", b""), sluice.Error),
        ):
            try:
                producer.put(*args).result(30)
                check(what + " is refused", False)
            except error:
                check(what, True)
    try:
        producer.put("orders", "k", b"")
        check("a closed producer refuses", False)
    except sluice.Error as e:
        equal("a closed producer", e.name, "SHUTTING_DOWN")
    with sluice.Client() as client:
        reads(client)


def reads(client):
    records = client.read("orders", limit=10 * RECORDS)
    equal("all are there", len(records), RECORDS + 1)
    for t in range(4):
        mine = [r.data for r in records if r.partition_key == f"key {t}"]
        check("in their order", mine == [b"%d %d" % (t, i) for i in range(RECORDS // 4)], mine[:5])
    try:
        outcome = len(client.read("orders"))
    except sluice.Error as e:
        outcome = str(e)
    check("without a limit, a larger result fails", "pass a limit" in str(outcome), outcome)
    equal("a limit selects the first records", len(client.read("orders", limit=10_000)), 10_000)
    some = records[7]
    after = client.read("orders", shard=some.shard, after=some.sequence_number, limit=1)
    check(
        "reading goes on behind a record", int(after[0].sequence_number) > int(some.sequence_number)
    )


def iterates():
    """One consumer stops in the middle of a batch, and an asyncio consumer resumes."""
    seen = []
    with sluice.Consumer("loop", "orders") as consumer:
        for record in consumer:
            seen.append(record.data)
            if len(seen) == RECORDS // 2:
                break
    first = len(seen)

    async def rest():
        consumer, distinct = sluice.Consumer("loop", "orders"), set(seen)
        async for record in consumer:
            seen.append(record.data)
            distinct.add(record.data)
            if len(distinct) == RECORDS + 1:
                break
        await asyncio.get_running_loop().run_in_executor(None, consumer.close)

    asyncio.run(asyncio.wait_for(rest(), 60 * TIMEOUT_FACTOR))
    equal("every record came", len(set(seen)), RECORDS + 1)
    check(
        "and only the last of the first worker again",
        len(seen) <= RECORDS + 2,
        f"{len(seen)} records, {first} at first",
    )


def refused(work):
    """Returns the errors of a consumer that cannot start. Uses a thread, in case it hangs."""
    told = []

    def begin():
        try:
            work()
        except sluice.Error as e:
            told.append((e.name, "there is no such stream" in str(e)))

    thread = threading.Thread(target=begin, daemon=True)
    thread.start()
    thread.join(60)
    return told


def ends():
    """An application whose stream is missing raises an error instead of waiting."""

    def loop():
        with sluice.Consumer("early", "nosuch") as consumer:
            next(iter(consumer))

    async def loop_async():
        async for _ in sluice.Consumer("early", "nosuch"):
            pass

    equal("a loop", refused(loop), [("NOT_FOUND", True)])
    equal("a loop in asyncio", refused(lambda: asyncio.run(loop_async())), [("NOT_FOUND", True)])


class Counting(sluice.Processor):
    lock = threading.Lock()
    seen: ClassVar = collections.Counter()
    failed = False

    def process_records(self, shard, records, millis_behind):
        with self.lock:
            if not Counting.failed:
                Counting.failed = True
                raise ValueError("on purpose")
            Counting.seen.update(r.data for r in records)
        if shard.held():
            shard.checkpoint(records[-1])


def processes():
    """Each shard has its own processor. A processor that fails gets the same records again."""
    consumer = sluice.Consumer("counts", ["orders"], checkpoints="manual", push=True)
    consumer.start(Counting)
    until(60, lambda: len(Counting.seen) == RECORDS + 1)
    consumer.close()
    equal(
        "every record came once",
        (len(Counting.seen), sum(Counting.seen.values())),
        (RECORDS + 1, RECORDS + 1),
    )
    check("after a failure", Counting.failed)


def transforms():
    """A function's output reaches the target stream exactly once, although it fails at first."""
    failed = []

    def twice(record):
        if not failed:
            failed.append(record)
            raise ValueError("on purpose")
        yield record.data
        yield sluice.Output(record.data, key="second", explicit_hash_key=2**128 - 1)

    with sluice.Client() as client:
        client.create_stream("twice", shards=2)
        with sluice.Transform("doubler", "orders", "twice", twice):
            until(60, lambda: len(client.read("twice", limit=10 * RECORDS)) >= 2 * RECORDS + 2)
        records = client.read("twice", limit=10 * RECORDS)
        original = collections.Counter(
            (r.partition_key, r.data) for r in client.read("orders", limit=10 * RECORDS)
        )
        second = [r for r in records if r.partition_key == "second"]
        equal(
            "each is there once, with its key",
            collections.Counter(
                (r.partition_key, r.data) for r in records if r.partition_key != "second"
            ),
            original,
        )
        equal(
            "and so is the second one",
            collections.Counter(r.data for r in second),
            collections.Counter(data for _, data in original.elements()),
        )
        equal("in the shard of its hash key", {r.shard for r in second}, {1})
    try:
        sluice.transform("early", "orders", "nosuch", twice)
        check("a target that is missing is told", False)
    except sluice.Error as e:
        check(
            "a target that is missing is told",
            "stream 'nosuch': there is no such stream" in str(e),
            str(e),
        )


def deletes():
    with sluice.Client() as client:
        client.create_stream("used", shards=1)
        client.put("used", "k", b"v")
        with sluice.Consumer("user", "used") as consumer:
            next(iter(consumer))
            for name in ("used", "@user"):
                try:
                    client.delete_stream(name)
                    check(f"{name} is in use, and is kept", False)
                except sluice.Error as e:
                    advises = e.name == "REFUSED" and "force=True" in str(e)
                    check(f"{name} is in use, and is kept", advises, str(e))
        client.delete_stream("@user")
        with sluice.Consumer("forced", "used") as consumer:
            next(iter(consumer))
            client.delete_stream("used", force=True)
        client.create_stream("unused", shards=1)
        client.delete_stream("unused")
        left = {s.name for s in client.list_streams()} & {"used", "unused"}
        equal("only a stream in use needs force", left, set())


def manual():
    """Runs the manual's examples unchanged, in order."""
    with sluice.Client() as client:
        client.delete_stream("orders", force=True)
        client.create_stream("orders", shards=2)
        for _ in range(101):  # as many as the consumer reads
            client.put("orders", sluice.KafkaKey(None), b"no key")
    strict = os.environ | {"PYTHONIOENCODING": "utf-8:strict"}  # as in most locales
    with open(os.environ["SLUICE_PAGE"], encoding="utf-8") as f:
        blocks = re.findall(r"```python\n(.*?)```", f.read(), re.DOTALL)
    check("the manual has examples", len(blocks) >= 5)
    for i, block in enumerate(blocks):
        done = subprocess.run(
            [sys.executable, "-c", block],
            env=strict,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        check(
            f"example {i + 1} of the manual runs",
            done.returncode == 0 and "Error" not in done.stderr,
            done.stderr + done.stdout,
        )


run("the Python package", streams, puts, iterates, ends, processes, transforms, deletes, manual)
