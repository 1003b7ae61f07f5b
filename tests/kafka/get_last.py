"""Compares --last N with the end of the full output. The argument is the program."""

import json
import os
import subprocess
import sys
import time
from contextlib import contextmanager

from checks import check, equal, finish, wait_for
from confluent_kafka import Producer

SLUICE = sys.argv[1]
KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}


def run(*arguments, data=""):
    command = [SLUICE, *arguments]
    return subprocess.run(command, input=data, capture_output=True, text=True, check=False)


def sluice(*arguments, data=""):
    done = run(*arguments, data=data)
    assert done.returncode == 0, (arguments, done.stderr)
    return done.stdout.splitlines()


def put(stream, lines, *options):
    sluice("put", stream, *options, data="".join(f"{line}\n" for line in lines))


def compare(what, stream, total, *options):
    everything = sluice("get", stream, *options)
    check(f"{what}: the records", len(everything) == total if total else everything, everything)
    for n in sorted({0, 1, 2, 7, 40, len(everything) - 1, len(everything), 1000000}):
        last = sluice("get", stream, "--last", str(n), *options)
        equal(f"{what}: the last {n}", last, everything[max(0, len(everything) - n) :])


@contextmanager
def follow(*arguments):
    """Yields a function that reads a number of lines."""
    command = ["timeout", "300", SLUICE, *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield lambda n: [process.stdout.readline().strip() for _ in range(n)]
        finally:
            process.terminate()


def compare_followers(what, stream, n, act, added, until=()):
    expected = sluice("get", stream, *until)[-n:]
    sluice("consumer", "register", stream, "c")
    with (
        follow("get", stream, "--follow", "--last", str(n)) as get,
        follow("tail", stream, "--consumer", "c", "--last", str(n)) as tail,
    ):
        equal(f"{what}: get starts there", get(n), expected)
        pushed = tail(n)  # each shard's node pushes its records, so shards interleave freely
        equal(f"{what}: tail starts there", sorted(pushed), sorted(expected))
        for shard in json.loads(sluice("-o", "json", "shard", "list", stream)[0]):
            own = set(sluice("get", stream, "--shard", str(shard["shard"]), *until))
            actual, wanted = ([r for r in lines if r in own] for lines in (pushed, expected))
            equal(f"{what}: in the order of shard {shard['shard']}", actual, wanted)
        act()
        equal(f"{what}: and continue", (get(len(added)), tail(len(added))), (added, added))


def test_shards():
    sluice("stream", "create", "s", "--shards", "3")
    equal("an empty stream", sluice("get", "s", "--last", "5"), [])
    put("s", range(3000))
    compare("three shards", "s", 3000)
    sluice("shard", "split", "s", "0")
    compare("empty children", "s", 3000)
    put("s", range(3000, 3020))
    sluice("shard", "merge", "s", "1", "2")
    put("s", range(3020, 3050), "--key", "hot")
    compare("closed shards", "s", 3050)
    compare("a closed shard", "s", None, "--shard", "1")
    compare("a partition", "s", None, "--partition", "0", "--kafka-offsets")
    equal("a limit", sluice("get", "s", "--last", "5", "--limit", "2"), ["3045", "3046"])

    def split_and_put():
        sluice("stream", "update", "s", "--shards", "6")
        put("s", ["new"])

    compare_followers("shards", "s", 45, split_and_put, ["new"])
    for status, message, options in [
        (2, "cannot be combined", ["5", "--start", "oldest"]),
        (2, "cannot be combined", ["5", "--partition", "0", "--offset", "0"]),
        (2, "from 0 to 1000000", ["-5"]),
        (1, "has no shard 99", ["5", "--shard", "99"]),
        (1, "has no partition 99", ["5", "--partition", "99"]),
    ]:
        done = run("get", "s", "--last", *options)
        check(str(options), done.returncode == status and message in done.stderr, done.stderr)


def test_trimmed():
    sluice("stream", "create", "trimmed")
    put("trimmed", range(100))
    put("trimmed", range(100, 130))
    sluice("stream", "trim", "trimmed", "--shard", "0", "--offset", "100")
    compare("a trimmed shard", "trimmed", 30)


def test_transactions():
    sluice("stream", "create", "t", "--shards", "2")
    producer = Producer(KAFKA | {"transactional.id": "t", "transaction.timeout.ms": 600000})
    producer.init_transactions()

    def begin(values, partitions=2):
        producer.begin_transaction()
        for i, value in enumerate(values):
            producer.produce("t", value, partition=i % partitions)
        producer.flush()

    for i in range(3):
        begin(f"committed-{i}-{k}" for k in range(5))
        producer.commit_transaction()
        begin(["aborted"] * 500)
        producer.abort_transaction()
    wait_for("the last commit", 20, lambda: len(sluice("get", "t")) == 15)
    until = "--until", str(time.time())
    time.sleep(0.01)  # times are rounded to milliseconds
    begin(["open"], 1)
    compare("transactions", "t", 15)
    sluice("shard", "split", "t", "0", "--no-wait")
    wait_for("the split", 30, lambda: "transaction 't'" in run("get", "t", "--last", "1").stderr)
    compare("an open transaction in a closed shard", "t", 15, *until)
    compare_followers("transactions", "t", 7, producer.commit_transaction, ["open"], until)


def test_compaction():
    lags = ["--min-compaction-lag", "0s", "--max-compaction-lag", "1s"]
    sluice("stream", "create", "c", "--distribution", "kafka", "--cleanup", "compact", *lags)
    lines = [f"{k}:{i}" for k in range(10) for i in range(200)]
    put("c", lines, "--key-regex", "^[0-9]+")
    wait_for("compaction", 60, lambda: len(sluice("get", "c")) == 10)
    compare("compaction", "c", 10)
    compare_followers("compaction", "c", 4, lambda: put("c", ["new"], "--key", "new"), ["new"])


def test_negative_offset():
    done = run("get", "c", "--partition", "0", "--offset=-5")
    check("kcat's way leads to --last", done.returncode == 2 and "--last N" in done.stderr, done)


for test in test_shards, test_trimmed, test_transactions, test_compaction, test_negative_offset:
    test()
finish("--last")
