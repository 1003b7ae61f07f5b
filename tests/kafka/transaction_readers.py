"""Sluice's readers while transactions begin and end. ../matrix compares what all readers get."""

import contextlib
import json
import os
import pathlib
import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

import mock_http
from checks import TIMEOUT_FACTOR, check, equal, until, until_equal, wait_for
from confluent_kafka import Producer
from harness import run

SLUICE = os.environ["COMPAT_SLUICE"]
KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0}
T0 = 1_700_000_040_000  # a whole minute
WAIT_S = 30
TIMEOUT_S = WAIT_S * TIMEOUT_FACTOR
IDLE_S = 7  # a query considers a shard idle after 5 seconds, and its clock lags by one
plain = Producer(KAFKA)
calls = []


class Function(mock_http.Handler):
    def do_POST(self):
        calls.append(json.loads(self.body))
        self.respond(200, {"state": {}})


def sluice(words, *args, status=0):
    command = [SLUICE, *words.split(), *args]
    done = subprocess.run(
        command, text=True, capture_output=True, timeout=TIMEOUT_S, check=False
    )
    assert done.returncode == status, (words, done.stderr)
    return done


def describe(words):
    return json.loads(sluice(f"-o json {words}").stdout)


def numbers(words, *args):
    return [json.loads(line)["n"] for line in sluice(words, *args).stdout.splitlines()]


def create(stream, shards=1):
    sluice(f"stream create {stream} --shards {shards}")
    sluice(f"stream columns {stream}", "n BIGINT")


def create_query(name, select, options=""):
    sluice(f"stream create {name} --shards 1")
    sluice(
        f"query create {name} --start oldest {options}", f"INSERT INTO {name} {select}"
    )


def begin(name):
    producer = Producer(
        KAFKA | {"transactional.id": name, "transaction.timeout.ms": 600_000}
    )
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    return producer


def send(producer, stream, n, partition=0, second=0):
    producer.produce(
        stream, json.dumps({"n": n}), "k", partition, timestamp=T0 + 1000 * second
    )
    assert producer.flush(TIMEOUT_S) == 0


def becomes(what, get, wanted):
    equal(what, until_equal(WAIT_S, get, wanted), wanted)


def await_counts(job, **wanted):
    def counts():
        status = describe(job.replace(" ", " describe "))
        return {name: status[f"records_{name}"] for name in wanted}

    becomes(f"{job} counts its records", counts, wanted)


def reports_hold(query, since):
    """A status can be 10 seconds old, and a shard also lags just after each record."""
    status = describe(f"query describe {query}")["waits_for"]
    found = re.search(r"shard 0 .* which lags: it is read up to (\S+)", status)
    return found is not None and datetime.fromisoformat(found[1]).timestamp() > since


def bounded_reads():
    """A transaction stays open while its shard is split twice."""
    create("held")
    send(plain, "held", 1)
    producer = begin("held")
    send(producer, "held", 2)
    for shard, n in (0, 3), (1, 4):
        sluice(f"shard split held {shard}")
        send(plain, "held", n)
    select = "sql --format json", "SELECT n FROM held ORDER BY n"
    remote = "sql --remote --format json", select[1]
    readers = [("get held",), ("get held --partition 0",), select, remote]
    for reader in readers:
        done = sluice(*reader, status=1)
        check(f"{reader[0]} names the transaction", "transaction 'held'" in done.stderr, done)
        check(f"{reader[0]} prints no later record", not re.search("[234]", done.stdout), done)
    began = re.search(r"since (\S+Z)", done.stderr)[1]
    earlier = f"approximate_arrival_time < TIMESTAMPTZ '{began}' - INTERVAL 61 SECOND"
    equal("a SELECT can end earlier", numbers(select[0], f"FROM held WHERE {earlier}"), [])
    equal("--follow reads up to it", numbers("get held --follow --limit 1"), [1])
    command = [SLUICE, "sql", "--format", "json", "--follow", "SELECT n FROM held"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as follower:
        equal("also in SQL", json.loads(follower.stdout.readline()), {"n": 1})
        follower.terminate()
    equal("a child can be read by its number", numbers("get held --shard 1"), [3])
    hidden = f"get held --partition 0 --offset 1 --until {began}"
    equal("a hidden offset exists", numbers(hidden), [])
    equal("hidden records are counted", describe("stream describe held")["records"], 4)
    producer.commit_transaction(TIMEOUT_S)
    for reader in readers:
        equal(f"{reader[0]} continues after the commit", numbers(*reader), [1, 2, 3, 4])


def short_transactions():
    """Two producers keep the shard in overlapping transactions, so it is never stable."""
    create("busy")
    stop = threading.Event()

    def transact():
        current, following = begin("busy-a"), begin("busy-b")
        send(current, "busy", 0)
        while not stop.wait(0.1):
            send(following, "busy", 0)
            current.commit_transaction(TIMEOUT_S)
            current.begin_transaction()
            current, following = following, current
        current.commit_transaction(TIMEOUT_S)

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(transact)
        try:
            wait_for("a commit", WAIT_S, lambda: numbers("get busy"))
            readers = [("get busy",), ("sql --format json", "SELECT n FROM busy")]
            for n, reader in enumerate(readers * 3, 1):
                send(plain, "busy", n)
                check(f"{reader[0]} has the acknowledged record", n in numbers(*reader))
        finally:
            stop.set()
    running.result()


@contextlib.contextmanager
def consuming(application, stream):
    """Yields a function that returns the numbers that the application has printed."""
    path = pathlib.Path(os.environ["COMPAT_WORK"], application)
    command = [SLUICE, "consume", application, stream, "--start", "latest"]
    with path.open("w") as out, subprocess.Popen(command, stdout=out) as process:
        try:
            wait_for("it starts", WAIT_S, lambda: has_instance(application))
            yield lambda: [
                json.loads(line)["n"] for line in path.read_text().splitlines()
            ]
        finally:
            process.terminate()


def has_instance(application):
    return (
        application in sluice("app list").stdout
        and describe(f"app describe {application}")["workers"]
    )


def latest():
    """Readers start at latest while a transaction is open in a shard and in its grandchild."""
    create("late")
    with consuming("stopped", "late"):
        send(plain, "late", 1)
    producer = begin("late")
    send(producer, "late", 2)
    for shard, sender, n in (0, plain, 3), (1, producer, 4):
        sluice(f"shard split late {shard}")
        send(sender, "late", n)
    time.sleep(1)  # latest is a time, with a margin for the nodes' clocks
    sluice("app reset stopped --start latest")
    sluice("stream create late_copy")
    sluice(
        "query create late --start latest", "INSERT INTO late_copy SELECT n FROM late"
    )
    wait_for(
        "the query starts",
        WAIT_S,
        lambda: describe("query describe late")["state"] == "running",
    )
    with consuming("new", "late") as printed:
        producer.commit_transaction(TIMEOUT_S)
        send(plain, "late", 5)
        wait_for("the last record", WAIT_S, lambda: 5 in printed())
        equal("a new application gets the hidden records", printed(), [2, 3, 4, 5])
    with consuming("stopped", "late") as printed:
        wait_for("the last record", WAIT_S, lambda: 5 in printed())
        equal("so does one that resumes after the commit", printed(), [2, 3, 4, 5])
    wait_for("the last row", WAIT_S, lambda: 5 in numbers("get late_copy"))
    equal("and a query", numbers("get late_copy"), [2, 3, 4, 5])
    with consuming("later", "late") as printed:
        send(plain, "late", 6)
        becomes("decided records are not repeated", printed, [6])
    sluice("query delete late")


def previous_keys():
    create("keyed")
    producer = begin("keyed")
    send(producer, "keyed", 1)
    report = sluice("stream encrypt keyed --status", status=1).stdout
    check(
        "the key of a hidden record is unknown",
        "unknown: an open transaction" in report,
        report,
    )
    producer.abort_transaction(TIMEOUT_S)
    [row] = describe("stream encrypt keyed --status")
    equal("that of an aborted record is known", row["needs_previous_key"], False)


def trims():
    create("trimmed")
    producer = begin("trimmed")
    send(producer, "trimmed", 1)
    send(plain, "trimmed", 2)
    sluice("stream trim trimmed --all")
    producer.commit_transaction(TIMEOUT_S)
    equal("a trim deletes hidden records too", numbers("get trimmed"), [])


def no_row_is_late():
    """A transaction holds an idle shard, and then its children, while the other shard continues."""
    create("events", 2)
    by_event = (
        "tumble(events, INTERVAL 10 MINUTES, time := record_timestamp, delay := '0s')"
    )
    queries = {
        "by_arrival": ("tumble(events, INTERVAL 1 SECOND)", ""),
        "by_event": (by_event, ""),
        "when_idle": (by_event, "--close-when-idle"),
        "engine_1": (by_event, "--engine 1"),
    }
    for name, (window, options) in queries.items():
        create_query(
            name, f"SELECT sum(n) AS n FROM {window} GROUP BY window_start", options
        )
    producer = begin("events")
    send(plain, "events", 1)
    send(plain, "events", 2, partition=1)
    for name in queries:
        await_counts(f"query {name}", **{"in": 2})
    idle_since = time.time()
    time.sleep(IDLE_S)
    send(producer, "events", 4, second=1)
    for name in ("when_idle", "engine_1"):
        check(
            f"query {name} reports the held shard",
            until(WAIT_S, lambda q=name: reports_hold(q, idle_since)),
        )
    send(plain, "events", 0, partition=1, second=3600)
    sluice("shard split events 0")
    send(plain, "events", 8, second=2)
    time.sleep(IDLE_S)
    for name in queries:
        await_counts(f"query {name}", behind=1, **{"in": 3})
    producer.commit_transaction(TIMEOUT_S)
    send(plain, "events", 0, second=3600)
    for name in queries:
        becomes(
            f"query {name} has all rows", lambda q=name: sum(numbers(f"get {q}")), 15
        )
        await_counts(f"query {name}", late=0, behind=0)
        sluice(f"query delete {name}")


def hold_between_polls():
    """A later row follows a hidden one before the query polls the idle shard again."""
    create("raced", 2)
    window = (
        "tumble(raced, INTERVAL 10 MINUTES, time := record_timestamp, delay := '0s')"
    )
    sql = f"SELECT sum(n) AS n FROM {window} GROUP BY window_start"
    create_query("polls", sql, "--close-when-idle")
    producer = begin("raced")
    send(plain, "raced", 1)
    send(plain, "raced", 2, partition=1)
    await_counts("query polls", **{"in": 2})
    time.sleep(IDLE_S)
    send(producer, "raced", 4, second=1)
    send(plain, "raced", 0, partition=1, second=3600)
    await_counts("query polls", **{"in": 3})
    producer.commit_transaction(TIMEOUT_S)
    send(plain, "raced", 0, second=3600)
    becomes("the window has the hidden row", lambda: sum(numbers("get polls")), 7)
    sluice("query delete polls")


def function_windows():
    server = mock_http.Server(Function).start()
    create("calls")
    sluice(f"connection create calls --kind http --address {server.url}/")
    sluice("function create calls --http calls")
    producer = begin("calls")
    time.sleep(4 - time.time() % 4)
    send(plain, "calls", 1)
    send(producer, "calls", 2)
    sluice("mapping create calls --from calls --function calls --tumbling 4s")
    wait_for("the function is called", WAIT_S, lambda: calls)
    time.sleep(2 * IDLE_S)
    producer.commit_transaction(TIMEOUT_S)
    wait_for(
        "the last window ends",
        WAIT_S,
        lambda: (
            sum(len(c["Records"]) for c in calls) == 2
            and calls[-1]["isFinalInvokeForWindow"]
        ),
    )
    windows = [c["window"]["start"] for c in calls if c["isFinalInvokeForWindow"]]
    arrivals = (
        r["kinesis"]["approximateArrivalTimestamp"] for c in calls for r in c["Records"]
    )
    equal("each window ends once", len(windows), len({a // 4 for a in arrivals}))
    sluice("mapping delete calls")


def long_gap():
    """100 MB abort at the end of a closed shard."""
    create("large")
    send(plain, "large", 1)
    create_query("copied", "SELECT n FROM large")
    producer = begin("large")
    value = os.urandom(100_000)
    for _ in range(1000):
        producer.produce("large", value, "k", 0)
    assert producer.flush(4 * TIMEOUT_S) == 0
    sluice("shard split large 0")
    send(plain, "large", 2)
    producer.abort_transaction(TIMEOUT_S)
    sluice("consumer register large c")
    for words in "get large", "tail large --consumer c --start oldest --limit 2":
        equal(f"{words} passes the gap", numbers(words), [1, 2])
    equal(
        "so does SQL",
        numbers("sql --format json", "SELECT n FROM large ORDER BY n"),
        [1, 2],
    )
    await_counts("query copied", out=2, absent=1000, expired=0, behind=0)
    sluice("query delete copied")


def rebuild():
    """An edit replays a stream with an aborted record, and adds one with a held parent."""
    for stream in "known", "added", "known_sum", "added_sum":
        create(stream)
    producer = begin("rebuild")
    send(producer, "known", 100)
    producer.abort_transaction(TIMEOUT_S)
    send(plain, "known", 1)
    send(plain, "added", 1)
    producer.begin_transaction()
    send(producer, "added", 2)
    sluice("shard split added 0")
    send(plain, "added", 4)
    create_query("edited", "SELECT n FROM known")
    await_counts("query edited", out=1)
    sums = (
        f"INSERT INTO {s}_sum SELECT sum(n) AS n FROM {s}" for s in ("known", "added")
    )
    sluice(
        "query update edited",
        ";".join(["INSERT INTO edited SELECT n FROM known", *sums]),
    )
    becomes("the edit does not wait", lambda: numbers("get known_sum")[-1:], [1])
    producer.commit_transaction(TIMEOUT_S)
    becomes("the hidden rows follow", lambda: numbers("get added_sum")[-1:], [7])
    status = sluice("query describe edited").stdout
    check("an aborted record is no loss", "incomplete" not in status, status)
    sluice("query delete edited")


run(
    "readers",
    bounded_reads,
    short_transactions,
    latest,
    previous_keys,
    trims,
    no_row_is_late,
    hold_between_polls,
    function_windows,
    long_gap,
    rebuild,
)
