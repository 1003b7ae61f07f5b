"""The driver of mirrors.sh. Usage: mirrors.py BUILD WORK [CASE...]"""

import contextlib
import copy
import hashlib
import json
import os
import pathlib
import re
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time

import mock_http
from checks import check, equal, finish, until, until_equal, wait_for

BUILD, WORK = map(pathlib.Path, sys.argv[1:3])
POSTGRES = os.environ["STORE_POSTGRES"]
SERVER = POSTGRES.split("/")[0]
os.environ["SLUICE_SECRET"] = os.environ["PGPASSWORD"]
processes = contextlib.ExitStack()


def run(*command, text=""):
    return subprocess.run(command, input=text, capture_output=True, text=True, check=False)


def sluice(*arguments, text=""):
    result = run(BUILD / "sluice", *arguments, text=text)
    assert result.returncode == 0, (arguments, result.stderr)
    return result.stdout


def sql(statement, may_fail=False):
    url = f"postgresql://postgres@{POSTGRES}"
    result = run("psql", url, "-qAt", "-vON_ERROR_STOP=1", text=statement)
    assert may_fail or result.returncode == 0, result.stderr
    return result.stdout.split()


def start_worker():
    command = [BUILD / "sluice-worker", "--endpoints", os.environ["SLUICE_ENDPOINTS"]]
    with open(WORK / "worker.log", "a") as log:
        process = subprocess.Popen([*command, "--metrics", "", "--functions", "off"], stderr=log)
    processes.callback(process.wait)
    processes.callback(process.kill)
    return process


def connect(name, address, user="postgres"):
    sluice(*f"connection create {name} --kind postgres --user {user} --address {address}".split())


def put(stream, *pairs):
    """Writes (key, row) pairs. A row of None is a tombstone."""
    records = [
        {"key": str(key), "data": json.dumps(row)}
        if row is not None
        else {"key": str(key), "data": "", "extras": {"null_value": True}}
        for key, row in pairs
    ]
    lines = "".join(json.dumps(r) + "\n" for r in records)
    sluice("put", stream, "--format", "json", text=lines)


def put_ids(stream, ids):
    put(stream, *((i, {"id": i}) for i in ids))


def deliver(name, source, *options, to="postgres", connection="db"):
    target = ["--to", f"{to}:{name}", "--connection", connection]
    sluice("delivery", "create", name, "--from", source, *target, "--every", "200ms", *options)


def describe(name):
    return json.loads(sluice("-o", "json", "delivery", "describe", name))


def expect(name, query, rows, seconds=15):
    found = until_equal(seconds, lambda: sql(query, may_fail=True), rows)
    if not equal(f"{name}: {query}", found, rows):
        print(describe(name), sluice("delivery", "logs", name))


def expect_count(name, counter, n):
    equal(f"{name}: {counter}", until_equal(10, lambda: describe(name)[counter], n), n)


def await_reason(name, cause, seconds=15):
    def get_reason():
        status = describe(name)
        return status["state"] == "stuck" and cause in status["reason"] and status["reason"]

    return wait_for(lambda: f"'{cause}' in {describe(name)}", seconds, get_reason)


def follow_advice(name, cause):
    reason = await_reason(name, cause)
    match = re.search(r"To continue, run '([^']*)'( in the destination)?$", reason)
    assert match, reason
    if match[2]:
        sql(match[1])
    else:
        sluice(*shlex.split(match[1])[1:])


def save_database(*tables):
    """Returns a function that takes back all later commits to the tables and to their markers."""
    names = [*tables, "sluice_deliveries"]
    where = dict.fromkeys(tables, "true")
    where["sluice_deliveries"] = f"delivery ~ '^({'|'.join(tables)}) '"
    saved = f"saved_{tables[0]}_"
    sql("".join(f"CREATE TABLE {saved}{t} AS SELECT * FROM {t} WHERE {where[t]};" for t in names))
    undo = (f"DELETE FROM {t} WHERE {where[t]}; INSERT INTO {t} TABLE {saved}{t};" for t in names)
    statement = f"BEGIN; {''.join(undo)} COMMIT"
    return lambda: sql(statement)


class Proxy:
    """Forwards to PostgreSQL. It can refuse connections, or go silent on the existing ones."""

    def __init__(self, name):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.is_down = False
        self.pairs = []
        self.silent = []
        threading.Thread(target=self.accept, daemon=True).start()
        connect(name, f"127.0.0.1:{self.listener.getsockname()[1]}/postgres")

    def accept(self):
        while True:
            client = self.listener.accept()[0]
            if self.is_down:
                client.close()
                continue
            host, port = SERVER.split(":")
            server = socket.create_connection((host, int(port)))
            self.pairs.append((client, server))
            for ends in (client, server), (server, client):
                threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def forward(self, source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        if target not in self.silent:
            with contextlib.suppress(OSError):
                target.shutdown(socket.SHUT_RDWR)

    def disconnect(self, silently):
        for client, server in self.pairs:
            self.silent += [client] * silently
            with contextlib.suppress(OSError):
                server.shutdown(socket.SHUT_RDWR)


class Index(mock_http.Handler):
    """OpenSearch, whose failure store takes documents with the field "bad"."""

    indexes = {}  # by name: the number of its next operation, and its documents
    aliases = {}
    denies_deletes = False

    @classmethod
    def get_documents(cls, name):
        return cls.indexes.get(name, {}).get("documents", {})

    def apply(self, verb, target, document):
        name = self.aliases.get(target["_index"], target["_index"])
        if verb == "delete" and self.denies_deletes:
            return {"status": 403, "error": {"type": "security_exception"}}
        if verb == "delete" and name not in self.indexes:
            return {"status": 404, "error": {"type": "index_not_found_exception"}}
        if "bad" in (document or {}):
            return {"status": 201} | ({"failure_store": "used"} if "failure" in self.path else {})
        index = self.indexes.setdefault(name, {"next": 0, "documents": {}})
        result = {"status": 201, "_index": name, "_seq_no": index["next"], "_primary_term": 1}
        index["next"] += 1
        if document is not None:
            index["documents"][target["_id"]] = document
        elif index["documents"].pop(target["_id"], None) is None:
            result |= {"status": 404, "result": "not_found"}
        return result

    def do_POST(self):
        lines = iter(self.body.splitlines())
        items = []
        if "_delete_by_query" in self.path:
            self.get_documents(self.path.split("/")[1]).clear()
        for line in lines if "_bulk" in self.path else []:
            ((verb, target),) = json.loads(line).items()
            document = None if verb == "delete" else json.loads(next(lines))
            items.append({verb: self.apply(verb, target, document)})
        self.respond(200, {"items": items})


def deliver_to_index(name, *stream_options):
    sluice("stream", "create", name, "--shards", "1", *stream_options)
    deliver(name, name, to="opensearch", connection="search")


def index_ids(name, ids):
    before = describe(name)["records_processed"]
    put_ids(name, ids)
    expect_count(name, "records_processed", before + len(ids))


def expect_documents(name, ids):
    def list_ids():
        return sorted(d["id"] for d in list(Index.get_documents(name).values()))

    equal(f"index {name}", until_equal(15, list_ids, ids), ids)


def test_views():
    sluice("stream", "create", "orders", "--cleanup", "compact")
    sluice("stream", "columns", "orders", "customer VARCHAR, region VARCHAR, total BIGINT")
    put("orders", (1, {"customer": "ann", "region": "eu", "total": 10}))
    put("orders", (2, {"customer": "bob", "region": "us", "total": 7}))
    view = (
        "CREATE OR REPLACE MATERIALIZED VIEW spending AS SELECT customer, region,"
        " sum(total) AS total{} FROM latest(orders) GROUP BY customer, region"
    )
    sluice("sql", view.format(""))
    columns = "customer text, region text, total bigint"
    sql(
        f"CREATE TABLE keyed ({columns}, PRIMARY KEY (region, customer));"
        f"CREATE TABLE keyless ({columns}); CREATE TABLE other ({columns}, PRIMARY KEY (customer));"
        f"CREATE TABLE versions ({columns})"
    )
    mirrors = ["keyed", "keyless", "other", "created"]
    for name in mirrors:
        deliver(name, "spending", "--dead-letter", "dead")
    deliver("versions", "spending", "--mode", "append")
    follow_advice("keyless", "needs a unique key")
    follow_advice("other", "does not match the partition key")
    select = "SELECT customer, total FROM {} ORDER BY 1, 2"
    for name in mirrors:
        expect(name, select.format(name), ["ann|10", "bob|7"])
    put("orders", (3, {"customer": "ann", "region": "eu", "total": 5}), (2, None))
    for name in mirrors:
        expect(name, select.format(name), ["ann|15"])
    expect("versions", select.format("versions"), ["ann|10", "ann|15", "bob|7"])

    sluice("sql", view.format(", count(*) AS n"))
    for name in mirrors:
        expect(name, f"SELECT customer, n FROM {name}", ["ann|2"])
        equal(f"{name} has no dead letters", describe(name)["records_failed"], 0)
    sluice("sql", view.format(", count(*) / 4 AS n"))
    for name in mirrors:
        if name == "keyed":
            follow_advice(name, "TYPE double precision")
        expect(name, f"SELECT customer, n FROM {name}", ["ann|0.5"])

    sql(f"CREATE TABLE direct ({columns}, PRIMARY KEY (customer))")
    sluice(*"delivery create direct --to postgres:direct --connection db --every 200ms".split())
    query = "SELECT customer, sum(total) AS total FROM latest(orders) GROUP BY customer"
    create = ["query", "create", "direct", f"INSERT INTO delivery.direct {query}"]
    refusal = run(BUILD / "sluice", *create).stderr
    sluice(*shlex.split(re.search(r"run 'sluice (.*)'", refusal)[1]))
    sluice(*create, "--start", "oldest")
    expect("direct", select.format("direct"), ["ann|15"])
    put("orders", (1, None))
    expect("direct", select.format("direct"), ["ann|5"])

    # Without its mode, the delivery is as an earlier release stored it.
    sluice("delivery", "update", "direct", "--mode", "auto")
    sluice("query", "pause", "direct")  # a running query notices the change only later
    sluice("query", "resume", "direct")
    put("orders", (3, None), (4, {"customer": "cy", "region": "eu", "total": 1}))

    def find_advice():
        status = json.loads(sluice("-o", "json", "query", "describe", "direct"))
        return status["state"] == "stuck" and status["reason"].partition("empty its destination")[2]

    advice = wait_for("the query stops", 20, find_advice)
    sql("TRUNCATE direct")
    for command in re.findall(r"run 'sluice ([^']*)'", advice):
        sluice(*shlex.split(command))
    put("orders", (5, {"customer": "cy", "region": "eu", "total": 2}))
    expect("direct", select.format("direct"), ["cy|3"], seconds=30)

    sluice(*"connection create lake --kind iceberg --address http://127.0.0.1:1".split())
    result = run(BUILD / "sluice", *"delivery create lake --from spending --to iceberg:a.b".split())
    check("Iceberg cannot mirror", result.returncode and "--mode append" in result.stderr, result)


def test_inferred():
    """The tables follow views whose names and types nobody has chosen."""
    first = {"id": 1, "flag": True, "t": "2026-01-31T12:00:00.25Z", "tag": "12", "n": 1}
    first |= {"x": 0.30000000000000004, "xmin": 5, "long" * 16 + "a": 6, "long" * 16 + "b": 7}
    sluice("stream", "create", "loose")
    put("loose", ("k", first))
    sluice("sql", "CREATE MATERIALIZED VIEW star AS SELECT * FROM loose")
    grouped = "SELECT id, flag, t, tag, n, x FROM loose GROUP BY ALL"
    sluice("sql", f"CREATE MATERIALIZED VIEW grouped AS {grouped}")
    sql(
        "CREATE TABLE own (partition_key text UNIQUE, flag boolean, t timestamptz, tag jsonb,"
        " n numeric)"
    )
    for name, source in ("star", "star"), ("grouped", "grouped"), ("own", "grouped"):
        deliver(name, source, "--dead-letter", "dead")
        expect(name, f"SELECT id FROM {name}", ["1"], seconds=30)
    expect("star", "SELECT partition_key_2, data::json->'n', xmin_2 FROM star", ["k|1|5"])
    long = "SELECT value FROM star, json_each_text(to_json(star)) WHERE key ~ '^long' ORDER BY 1"
    expect("star", long, ["6", "7"])
    second = '{"id":2,"flag":"1","t":"n/a","tag":{"a":1},"n":[1],"x":0.1234567890123456789}'
    sluice("put", "loose", text=second)
    wanted = [
        '1|true|2026-01-31T12:00:00.25Z|"12"|1|0.30000000000000004',
        '2|1|n/a|{"a":',
        "1}|[1]|0.1234567890123456789",
    ]
    select = "SELECT id, flag, t, tag, n, x FROM {} ORDER BY 1"
    for name in "star", "grouped":
        expect(name, select.format(name), wanted, seconds=120)
    for change in "t TYPE text", "n TYPE jsonb":
        follow_advice("own", change)
    expect("own", "SELECT t, n FROM own ORDER BY id", ["2026-01-31T12:00:00.25Z|1", "n/a|[1]"], 40)


def test_stored():
    """A stream that is compacted later leaves its deliveries as an earlier release stored them."""
    sluice("stream", "create", "prices")
    sql("CREATE TABLE prices (id int PRIMARY KEY, n int); CREATE TABLE narrow (id int PRIMARY KEY)")
    put("prices", (1, {"id": 1, "n": 1}), (2, {"id": 2, "n": 2}), (2, None))
    deliver("prices", "prices")
    deliver("narrow", "prices", "--natural-key", "id")
    deliver("index", "prices", "--dead-letter", "dead", to="opensearch", connection="search")
    expect("prices", "SELECT * FROM prices", ["1|1", "2|2"])
    expect("narrow", "SELECT * FROM narrow", ["1"])
    expect_count("index", "records_processed", 2)
    sluice("stream", "update", "prices", "--yes", "--cleanup", "compact")
    for name in "prices", "narrow", "index":  # a running job notices the change only later
        sluice("delivery", "update", name, "--every", "100ms")
    for name in "prices", "index":
        follow_advice(name, "only appends")
    put("prices", (1, {"id": 1, "n": 3}))
    follow_advice("narrow", 'no column for field "n"')
    follow_advice("narrow", "ADD COLUMN")
    for name in "prices", "narrow":
        expect(name, f"SELECT * FROM {name}", ["1|3"])
    wanted = {"1": {"id": 1, "n": 3}}
    equal("the index", until_equal(15, lambda: Index.get_documents("index"), wanted), wanted)
    failed = describe("index")["records_failed"]
    put("prices", (5, {"bad": 1}))
    expect_count("index", "records_failed", failed + 1)


def test_outage():
    proxy = Proxy("unreliable")
    sluice("stream", "create", "outage", "--cleanup", "compact")
    sql("CREATE TABLE outage (id int PRIMARY KEY)")
    deliver("outage", "outage", "--dead-letter", "dead", "--retry", "1ms", connection="unreliable")
    put_ids("outage", [1])
    expect("outage", "TABLE outage", ["1"])
    proxy.is_down = True
    proxy.disconnect(silently=False)
    put("outage", (1, None), (2, {"id": 2}))
    await_reason("outage", "cannot write")
    check("the write is retried", until(10, lambda: describe("outage")["retries"] >= 3))
    proxy.is_down = False
    expect("outage", "TABLE outage", ["2"])


def test_lost_commits():
    """The lost commits are those of a closed shard, whose child has not written yet."""
    sluice("stream", "create", "lossy", "--shards", "1")
    sql("CREATE TABLE inserted (id int, n int); CREATE TABLE updated (id int PRIMARY KEY, n int)")
    deliver("inserted", "lossy")
    deliver("updated", "lossy", "--natural-key", "id")

    def write_round(n):
        put("lossy", *((i, {"id": i, "n": n}) for i in range(10)))
        for name in "inserted", "updated":
            expect_count(name, "records_processed", 10 * n)

    write_round(1)
    take_back = save_database("inserted", "updated")
    write_round(2)
    sluice("stream", "update", "lossy", "--shards", "2")
    for n in 3, 4:
        take_back()
        write_round(n)
        counts = [f"{k}|10" for k in range(1, n + 1)]
        expect("inserted", "SELECT n, count(*) FROM inserted GROUP BY 1 ORDER BY 1", counts)
        expect("updated", "SELECT n, count(*) FROM updated GROUP BY 1", [f"{n}|10"])


def test_lost_records():
    """The stream no longer has all that the database has lost."""
    sluice("stream", "create", "trimmed", "--shards", "1")
    sql("CREATE TABLE trimmed (id int)")
    deliver("trimmed", "trimmed")
    put_ids("trimmed", [1])
    expect_count("trimmed", "records_processed", 1)
    take_back = save_database("trimmed")
    put_ids("trimmed", [2])
    expect_count("trimmed", "records_processed", 2)
    sluice("stream", "trim", "trimmed", "--all")
    take_back()
    put_ids("trimmed", [3])
    follow_advice("trimmed", "no longer has their records")
    expect("trimmed", "SELECT * FROM trimmed ORDER BY 1", ["1", "3"])


def test_lost_documents():
    deliver_to_index("copied", "--cleanup", "compact")
    deliver_to_index("logged")
    for name in "copied", "logged":
        index_ids(name, [1])
        snapshot = copy.deepcopy(Index.indexes[name])
        index_ids(name, [2])
        Index.indexes[name] = snapshot
        put_ids(name, range(3, 100))  # these would raise the numbers again
        follow_advice(name, "set back")
        expect_documents(name, list(range(1, 100)))
        until_equal(10, lambda name=name: describe(name)["state"], "running")
        index_ids(name, [100])
        del Index.indexes[name]
        put_ids(name, [101])
        follow_advice(name, "was deleted")
        expect_documents(name, list(range(1, 102)))


def test_index_upkeep():
    """What owners and lifecycle policies do to their indexes is no loss."""
    Index.aliases["rolled"] = "rolled-1"
    deliver_to_index("rolled")
    index_ids("rolled", [1, 2])
    Index.get_documents("rolled-1").clear()
    index_ids("rolled", [3])
    for n in 2, 3:
        Index.indexes[f"rolled-{n}"] = {"next": 0, "documents": {}}
        Index.aliases["rolled"] = f"rolled-{n}"
        Index.indexes.pop("rolled-2" if n == 3 else "", None)
        index_ids("rolled", [10 * n])
    Index.denies_deletes = True
    index_ids("rolled", [31])
    logs = ["delivery", "logs", "rolled"]
    check("the log names the permission", until(15, lambda: "may not delete" in sluice(*logs)))
    Index.denies_deletes = False
    expect_documents("rolled-3", [30, 31])
    equal("no batch has waited", describe("rolled")["retries"], 0)


def test_idle_index():
    deliver_to_index("unused", "--cleanup", "compact")
    index_ids("unused", [1])
    Index.indexes["unused"] = {"next": 0, "documents": {}}
    await_reason("unused", "created again", seconds=40)
    follow_advice("unused", "created again")
    expect_documents("unused", [1])


def test_truncate():
    """The other shard is ahead of the first truncate, and behind the second."""
    sluice("stream", "create", "changes", "--shards", "2", "--cleanup", "compact")
    sluice("stream", "formats", "changes", "debezium")
    sql("CREATE TABLE truncated (id int PRIMARY KEY)")
    deliver("truncated", "changes")
    ids = [[], []]
    for i in range(1, 100):
        ids[hashlib.md5(json.dumps({"id": i}).encode()).digest()[0] >> 7].append(i)
    first = [(0, 10, "c"), (1, 11, "c"), (1, 21, "c"), (0, 20, "t"), (0, 22, "c")]
    second = [(0, 40, "t"), (1, 30, "c"), (1, 41, "c"), (0, 40, "t")]
    lsns = {}
    for events, truncated in (first, 20), (second, 40):
        for shard, lsn, op in events:
            key = {"id": ids[shard].pop()}
            source = {"connector": "postgresql", "table": "t", "lsn": lsn, "ts_ms": 1000 + lsn}
            event = {"op": op, "source": source, "after": key if op == "c" else None}
            put("changes", (json.dumps(key), event))
            lsns[key["id"]] = lsn
            expect_count("truncated", "records_processed", len(lsns))
        rows = [str(i) for i in sorted(lsns) if lsns[i] > truncated]
        expect("truncated", "SELECT * FROM truncated ORDER BY 1", rows)
    event = json.dumps({"op": "t", "source": source | {"lsn": 50}})
    broker = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    result = run("kcat", "-b", broker, "-P", "-t", "changes", text=event)
    equal("Kafka's producers may omit a truncate's key", result.stderr, "")
    expect("truncated", "TABLE truncated", [])


def start_copy(name, connection="db"):
    sluice("stream", "create", name, "--shards", "1")
    sql(f"CREATE TABLE {name} (id int)")
    deliver(name, name, connection=connection)
    put_ids(name, [1])
    expect_count(name, "records_processed", 1)


def test_read_only():
    """Like a former primary, the first session stays read-only while new ones are not."""
    sql(
        "CREATE USER demoted SUPERUSER PASSWORD 'open sesame'; CREATE TABLE demoted (id int);"
        "ALTER USER demoted SET default_transaction_read_only = on;"
        "ALTER USER demoted SET synchronous_commit = off;"
        "ALTER TABLE demoted ADD commits text DEFAULT current_setting('synchronous_commit')"
    )
    connect("demoted", POSTGRES, user="demoted")
    sluice("stream", "create", "demoted")
    deliver("demoted", "demoted", connection="demoted")
    put_ids("demoted", [1])
    await_reason("demoted", "read-only")
    sql("ALTER USER demoted RESET default_transaction_read_only")
    expect("demoted", "TABLE demoted", ["1|on"])


def test_recreated_source():
    """The new shard has the number of the old one, but not its commits."""
    start_copy("recreated")
    sluice("stream", "delete", "recreated", "--force")
    second = int(time.time())
    wait_for("another creation time", 5, lambda: int(time.time()) > second)
    create = [BUILD / "sluice", "stream", "create", "recreated", "--shards", "1"]
    wait_for("the name", 10, lambda: run(*create).returncode == 0)
    put_ids("recreated", [2])
    expect("recreated", "SELECT * FROM recreated ORDER BY 1", ["1", "2"], seconds=30)


def test_lost_resync():
    """The database takes back the emptying of the table, too."""
    sluice("stream", "create", "refilled", "--shards", "1", "--cleanup", "compact")
    sql("CREATE TABLE refilled (id int PRIMARY KEY); INSERT INTO refilled VALUES (9)")
    deliver("refilled", "refilled")
    put_ids("refilled", [1])
    expect_count("refilled", "records_processed", 1)
    take_back = save_database("refilled")
    sluice("delivery", "resync", "refilled")
    expect("refilled", "TABLE refilled", ["1"])
    take_back()
    put_ids("refilled", [2])
    expect("refilled", "SELECT * FROM refilled ORDER BY 1", ["1", "2"])


def test_lost_tombstone():
    """Compaction has removed the delete that the database has lost."""
    lags = "--min-compaction-lag 0s --max-compaction-lag 1s --tombstone-retention 1s"
    sluice("stream", "create", "cleaned", "--shards", "1", "--cleanup", "compact")
    sql("CREATE TABLE cleaned (id int PRIMARY KEY)")
    deliver("cleaned", "cleaned")
    put_ids("cleaned", [1, 2])
    expect_count("cleaned", "records_processed", 2)
    take_back = save_database("cleaned")
    put("cleaned", (2, None), (3, {"id": 3}))
    expect_count("cleaned", "records_processed", 4)
    sluice("stream", "update", "cleaned", *lags.split())
    get = ["get", "cleaned", "--format", "json"]
    wait_for("compaction", 60, lambda: sluice(*get).count("\n") == 2)
    take_back()
    put_ids("cleaned", [4])
    follow_advice("cleaned", "compaction may have removed")
    expect("cleaned", "SELECT * FROM cleaned ORDER BY 1", ["1", "3", "4"])


def test_idle_loss():
    start_copy("idle")
    take_back = save_database("idle")
    put_ids("idle", [2])
    expect_count("idle", "records_processed", 2)
    take_back()
    expect("idle", "SELECT * FROM idle ORDER BY 1", ["1", "2"], seconds=40)


def test_silent_failover():
    proxy = Proxy("silent")
    start_copy("silent", connection="silent")
    proxy.disconnect(silently=True)
    put_ids("silent", [2])
    expect("silent", "SELECT * FROM silent ORDER BY 1", ["1", "2"], seconds=30)


def test_frozen_worker():
    """Its kernel keeps the connection alive, and with it the transaction and the marker's lock."""
    start_copy("frozen")
    sql(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS"
        " 'BEGIN PERFORM pg_sleep(3); RETURN NEW; END';"
        "CREATE TRIGGER slow AFTER INSERT ON frozen FOR EACH ROW EXECUTE FUNCTION slow()"
    )
    put_ids("frozen", [2])
    sleeping = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    wait_for("the batch", 10, lambda: sql(sleeping))
    worker.send_signal(signal.SIGSTOP)
    start_worker()
    expect("frozen", "SELECT * FROM frozen ORDER BY 1", ["1", "2"], seconds=50)


with processes:
    connect("db", POSTGRES)
    address = mock_http.Server(Index).start().url
    sluice("connection", "create", "search", "--kind", "opensearch", "--address", address)
    sluice("stream", "create", "dead")
    worker = start_worker()
    for case in sys.argv[3:] or ["views", "inferred", "stored", "outage", "read_only"]:
        globals()[f"test_{case}"]()
finish("mirrors")
