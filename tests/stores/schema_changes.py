"""The cases of schema_changes.sh. Usage: schema_changes.py DIRECTORY REPOSITORY [TEST]..."""

import base64
import itertools
import json
import os
import subprocess
import sys

from checks import check, equal, finish, until, until_equal, wait_for
from mock_registry import Registry, prefix

work, repository, *selected = sys.argv[1:]
commits = itertools.count(1)
jobs = []
INT = {"type": "int32"}


def attempt(*words, text=""):
    return subprocess.run(
        ["sluice", *words], input=text, capture_output=True, text=True, check=False
    )


def sluice(*words, text=""):
    done = attempt(*words, text=text)
    assert done.returncode == 0, (words, done.stderr)
    return done.stdout


def sql(text):
    command = ["psql", f"postgresql://postgres@{os.environ['STORE_POSTGRES']}", "-qAtc", text]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


def put(stream, records):
    lines = [{"key": key, "data_base64": base64.b64encode(data).decode()} for key, data in records]
    sluice("put", stream, "--format", "json", text="".join(json.dumps(r) + "\n" for r in lines))


def struct(**fields):
    listed = [{"field": name, "optional": True, **kind} for name, kind in fields.items()]
    return {"type": "struct", "fields": listed}


def decimal(precision, scale, unscaled):
    parameters = {"scale": str(scale), "connect.decimal.precision": str(precision)}
    name = "org.apache.kafka.connect.data.Decimal"
    kind = {"type": "bytes", "name": name, "parameters": parameters}
    return kind, base64.b64encode(unscaled.to_bytes(8, "big")).decode()


def events(ids, op="u", table="t", key_type=None, **columns):
    """A column is an integer, or a pair of its type and its value."""
    pairs = {name: c if isinstance(c, tuple) else (INT, c) for name, c in columns.items()}
    row = struct(id=INT, **{name: kind for name, (kind, _) in pairs.items()})
    schema = struct(after=row, source=struct(), op={"type": "string"})
    records = []
    for i in ids:
        after = {"id": i} | {name: value for name, (_, value) in pairs.items()}
        payload = {"after": after, "source": {"table": table, "ts_ms": next(commits)}, "op": op}
        key = {"schema": struct(id={"type": key_type}), "payload": {"id": i}}
        value = json.dumps({"schema": schema, "payload": payload}).encode()
        records.append((json.dumps(key if key_type else {"id": i}), value))
    return records


def create(stream, records, formats="debezium"):
    sluice("stream", "create", stream, "--shards", "2", "--limits", "off", "--cleanup", "compact")
    sluice("stream", "formats", stream, formats)
    put(stream, records)


def mirror(name):
    sluice("delivery", "create", name, "--from", name, "--to", f"postgres:{name}", "--every", "1s")
    jobs.append(("delivery", name))


def query(name, select, verb="create", *options):
    if verb == "create":
        sluice("stream", "create", name, "--shards", "1")
        jobs.append(("query", name))
    else:
        options = (*options, "--yes")
    sluice("query", verb, name, f"INSERT INTO {name} {select}", *options)


def await_result(name, expected):
    def read():
        return [json.loads(line)["n"] for line in sluice("get", name).split()[-1:]]

    equal(f"the result of {name}", until_equal(60, read, [expected]), [expected])


def await_records_read(name, expected):
    def read():
        return json.loads(sluice("-o", "json", "query", "describe", name))["records_in"]

    equal(f"{name} stops directly before the change", until_equal(60, read, expected), expected)


def await_sql(text, expected):
    equal(text, until_equal(60, lambda: sql(text), expected), expected)


def await_status(kind, name, state, *parts):
    """Without parts, the reason must be empty."""
    seen = {}

    def matches():
        seen.update({"reason": ""} | json.loads(sluice("-o", "json", kind, "describe", name)))
        reason = seen["reason"] or ""
        return seen["state"] == state and (all(p in reason for p in parts) if parts else not reason)

    check(f"{name} is {state} with {parts}", until(60, matches), (seen["state"], seen["reason"]))
    equal(f"{name} has failed no record", seen["records_failed"], 0)


def compact(stream, records):
    lags = ["--min-compaction-lag", "0s", "--max-compaction-lag", "1s"]
    sluice("stream", "update", stream, *lags, "--tombstone-retention", "1s")
    wait_for(
        "compaction", 90, lambda: sluice("get", stream, "--format", "json").count("\n") == records
    )


def test_widened():
    create("wide", events(range(20), "r", v=decimal(4, 2, 100)))
    mirror("wide")
    query("sums", "SELECT sum(v) AS n FROM latest(wide)")
    query("doubled", "SELECT v * 2 AS n FROM wide WHERE id = 0")
    windows = "SELECT sum(v) AS n FROM tumble(wide, INTERVAL 1 SECOND) WHERE id = 0"
    query("windows", windows)
    await_sql("SELECT sum(v) FROM wide", "20.00")
    await_result("windows", 1)
    put("wide", events([0], v=decimal(9, 4, 20000)))
    await_result("windows", 2)  # a value that fits stops nothing
    put("wide", events([0], v=decimal(9, 4, 5000001)))
    await_sql("SELECT sum(v) FROM wide", "519.0001")
    await_result("sums", 519.0001)
    await_result("doubled", 1000.0002)
    equal("each record has one result", len(sluice("get", "doubled").split()), 3)
    await_status("query", "windows", "stuck", "'v' has become wider", "sluice query update windows")
    query("windows", windows, "update")
    await_result("windows", 500.0001)
    await_status("query", "sums", "running")


def preview(name, select):
    return sluice("query", "update", name, f"INSERT INTO {name} {select}", "--dry-run")


def test_widened_after_trim():
    """The state is converted, and so is that of a snapshot."""
    create("grown", events(range(10), "c", v=decimal(4, 2, 100), w=2))
    columns = "SELECT [count(*), sum(v), min(-v), sum(-v * w), round(avg(v), 4)] AS n FROM "
    selects = {"facts": columns + "grown WHERE v > 0", "newest": columns + "latest(grown)"}
    distinct = "SELECT [count(*), count(DISTINCT v)] AS n FROM grown"
    query("kinds", distinct)
    for name, select in selects.items():
        query(name, select)
        await_result(name, [10, 10, -1, -20, 1])
    await_result("kinds", [10, 1])
    sluice("stream", "update", "grown", "--yes", "--cleanup", "delete")
    sluice("stream", "trim", "grown", "--all")
    check("an empty stream keeps its columns", "kept" in preview("kinds", distinct + " AS g"))
    put("grown", events([10], "c", v=decimal(14, 4, 1), w=2))
    for name, select in selects.items():
        query(name, select, "update")
        await_result(name, [11, 10.0001, -1, -20.0002, 0.9091])
        await_status("query", name, "running")
    query("kinds", distinct, "update")
    await_result("kinds", [11, 1])
    query("facts", "SELECT count(*) AS n FROM grown WHERE id = 10", "update")
    await_result("facts", 1)
    sluice("query", "update", "facts", "--yes", "--revert", "2")
    await_result("facts", [11, 10.0001, -1, -20.0002, 0.9091])
    warning = attempt("query", "update", "kinds", "--yes", "--revert", "2").stderr
    check("a set of values needs its previous type", '"v" becomes DECIMAL(4,2)' in warning, warning)
    await_status("query", "kinds", "running", "too wide")


def test_type_chosen_by_use():
    for stream in ("plain", "letters"):
        sluice("stream", "create", stream, "--shards", "1")
    put("plain", [("k", b'{"v": 9}')] * 10)
    select = "SELECT count(*) AS n, sum(v) AS s{} FROM plain WHERE v > 0"
    query("uses", select.format(""), "create", "--dead-letter", "letters")
    await_result("uses", 10)
    sluice("stream", "trim", "plain", "--all")
    text = preview("uses", select.format(", sum(v::BIGINT // 3)"))
    check("a cast keeps the sum", '"s"' not in text and "narrowed" not in text, text)
    check("a fill warns of earlier replays", "already replayed" in text, text)
    check("the preview advises it", "cast it" in preview("uses", select.format(", sum(v // 3)")))
    query("uses", select.format(", sum(v // 3) AS u"), "update")
    await_status("query", "uses", "running", "incomplete")
    put("plain", [("k", b'{"v": 9}')])
    await_result("uses", 11)


def test_hidden_column_renamed():
    create("cards", events([0], "c", n=1, card=4111))
    stars = {"excluded": "EXCLUDE (card{})", "masked": "REPLACE (0 AS card{})"}
    for name, star in stars.items():
        query(name, f"SELECT * {star.format('')} FROM cards")
        await_result(name, 1)
    put("cards", events([0], n=2, pan=4111))
    for (name, star), added in zip(stars.items(), (", pan", ", 0 AS pan"), strict=True):
        await_status("query", name, "stuck", "'card' was replaced by 'pan'")
        query(name, f"SELECT * {star.format(added)} FROM cards", "update")
        await_result(name, 2)
        rows = [json.loads(line) for line in sluice("get", name).splitlines()]
        check(f"{name} hides the card", all(4111 not in row.values() for row in rows), rows)


def test_harmless_changes():
    """Older producers, a replay, another table, and optional members without a schema."""
    replayed = events(range(8), a=1)
    create("mixed", replayed + events([8], a=1, b=1) + events([9], table=None, a=1, b=1))
    mirror("mixed")
    query("both_sums", "SELECT sum(a) + sum(b) AS n FROM latest(mixed)")
    await_result("both_sums", 12)
    put("mixed", replayed + events([10], table="other", a=1))
    for i in (11, 13):
        put("mixed", events([i], table=None, a=1) + events([i + 1], table=None, a=1, b=1))
    for i, member in enumerate("abab", 15):
        value = {"op": "c", "source": {"table": "plain"}, "after": {"id": i, member: 1}}
        put("mixed", [(json.dumps({"id": i}), json.dumps(value).encode())])
    await_result("both_sums", 23)
    await_sql("SELECT sum(a) + sum(b) FROM mixed", "23")


def test_avro():
    registry = Registry()
    sluice("connection", "create", "registry", "--kind", "registry", "--address", registry.url)

    def record(name, *fields):
        inner = {
            "type": "record",
            "name": "O",
            "fields": [{"name": f, "type": "int"} for f in fields],
        }
        schema = {"type": "record", "name": name, "fields": [{"name": "o", "type": inner}]}
        return "k", prefix(registry.register("sales-value", schema)) + b"\2" * len(fields)

    other, old, new = record("Other", "x"), record("Sale", "a"), record("Sale", "a", "price")
    create("sales", [new], "values=registry")
    query("prices", "SELECT sum(o.price) AS n FROM sales")
    query("others", "SELECT sum(o.a) AS n FROM sales")
    put("sales", [old, new, other, old, new, record("Sale", "a", "amount")])
    await_status("query", "prices", "stuck", "'o.price' was replaced by 'o.amount'")
    await_records_read("prices", 6)
    await_result("others", 6)
    # The change is within a step, whose result appears only when the query continues.
    both = "coalesce(o.amount, (data ->> '$.o.price')::INTEGER)"
    query("prices", f"SELECT sum({both}) AS n FROM sales", "update")
    await_result("prices", 4)


def test_missed_tombstones():
    create("gaps", events(range(40), "r", v=1))
    mirror("gaps")
    query("counted", "SELECT count(*) AS n FROM latest(gaps)")
    await_sql("SELECT count(*) FROM gaps", "40")
    await_result("counted", 40)
    for kind, name in jobs:
        sluice(kind, "pause", name)
        words = ["-o", "json", "app", "describe", f"{kind}:{name}"]
        wait_for("the pause", 60, lambda words=words: not json.loads(sluice(*words))["workers"])
    tombstone = {"data": "", "extras": {"null_value": True}}
    deletes = [{"key": json.dumps({"id": i}), **tombstone} for i in range(20, 40)]
    sluice("put", "gaps", "--format", "json", text="".join(json.dumps(r) + "\n" for r in deletes))
    put("gaps", events(range(20), v=2))
    compact("gaps", 20)
    for kind, name in jobs:
        sluice(kind, "resume", name)
        await_status(kind, name, "stuck", "tombstones", f"sluice {kind} resync {name}")
    sluice("stream", "update", "gaps", "--tombstone-retention", "1d")
    sql("CREATE TABLE child (id int REFERENCES gaps ON DELETE CASCADE)")
    for kind, name in jobs:
        sluice(kind, "resync", name)
    await_status("delivery", "gaps", "stuck", "child_id_fkey")
    equal("a cascade deletes nothing", sql("SELECT count(*) FROM gaps"), "40")
    sql("DROP TABLE child")
    await_sql("SELECT count(*), sum(v) FROM gaps", "20|40")
    await_result("counted", 20)
    for kind, name in jobs:
        await_status(kind, name, "running")
    sluice("delivery", "create", "second", "--to", "postgres:public.gaps")
    check("a shared table needs --force", "second" in attempt("delivery", "resync", "gaps").stderr)
    sluice("stream", "update", "gaps", "--yes", "--cleanup", "delete")
    check(
        "expiring records need --force", "--force" in attempt("delivery", "resync", "gaps").stderr
    )


def test_key():
    create("keyed", events(range(20), "r", key_type="int32", v=1))
    mirror("keyed")
    select = "SELECT sum(v) AS n FROM latest(keyed)"
    query("live", select)
    await_sql("SELECT sum(v) FROM keyed", "20")
    put("keyed", events([*range(10)] * 2, key_type="int64", v=2))
    await_result("live", 30)  # it has read all records, in their order
    await_status("delivery", "keyed", "stuck", "key's schema", "sluice delivery resync keyed")
    compact("keyed", 30)
    check("the shell refuses latest()", "two keys" in attempt("sql", select).stderr)
    query("late", select)
    wait_for("the query", 60, lambda: "two keys" in sluice("query", "describe", "late"))
    sluice("stream", "trim", "keyed", "--all", "--compacted")
    sluice("delivery", "resync", "keyed")
    sluice("query", "resync", "late")
    await_sql("SELECT count(*) FROM keyed", "0")
    put("keyed", events(range(15), "r", key_type="int64", v=3))
    await_sql("SELECT sum(v) FROM keyed", "45")
    await_result("late", 45)


def test_added_partition():
    sluice("stream", "create", "moved", "--shards", "1", "--distribution", "kafka")
    sluice("stream", "formats", "moved", "debezium")
    put("moved", events(range(20), "r", v=1))
    sluice("stream", "update", "moved", "--shards", "2")
    put("moved", events(range(20, 30), v=1) * 2)
    sluice("stream", "update", "moved", "--yes", "--cleanup", "compact")
    compact("moved", 30)
    mirror("moved")
    await_status("delivery", "moved", "running", "gained partitions", "sluice stream trim moved")


def test_resync_after_changes():
    create("again", events(range(10), "r", v=1, card=1))
    mirror("again")
    await_sql("SELECT sum(v) FROM again", "10")
    sql("ALTER TABLE again RENAME v TO amount; ALTER TABLE again DROP card")
    put("again", events(range(4), amount=2))
    await_sql("SELECT sum(amount) FROM again", "14")
    sluice("delivery", "resync", "again")
    await_sql("SELECT sum(amount), sum(v) FROM again", "8|6")
    await_status("delivery", "again", "running", "DROP COLUMN v", "take a new snapshot")
    sql("ALTER TABLE again DROP v")
    await_status("delivery", "again", "running", "may be stale", "take a new snapshot")
    put("again", events(range(10), "r", amount=2))
    await_sql("SELECT sum(amount) FROM again", "20")
    await_status("delivery", "again", "running", "DROP COLUMN card")
    sql("ALTER TABLE again DROP card")
    await_status("delivery", "again", "running")


def test_rounded():
    fine, coarse = (
        ({"type": "int64", "name": f"io.debezium.time.{unit}Timestamp"}, 1)
        for unit in ("Micro", "")
    )
    create("rounded", events(range(2), "r", t=fine))
    mirror("rounded")
    query("times", "SELECT count(t) AS n FROM latest(rounded)")
    put("rounded", events([0], t=coarse))
    for kind, name in jobs:
        await_status(kind, name, "running", "'t' has changed its precision", "new snapshot")
    put("rounded", events(range(2), "r", t=coarse))
    for kind, name in jobs:
        await_status(kind, name, "running")


def test_renamed():
    create("named", events(range(20), "r", price=1, other=1))
    mirror("named")
    query("total", "SELECT sum(price) AS n FROM latest(named)")
    query("unaffected", "SELECT sum(other) AS n, 1 AS price FROM latest(named)")
    await_result("total", 20)
    await_sql("SELECT sum(price) FROM named", "20")
    put("named", events(range(20), price=2, other=1) + events(range(10), amount=3, other=2))
    await_result("unaffected", 30)
    await_records_read("total", 40)
    await_sql("SELECT sum(price) FROM named", "40")
    kill = [f"{repository}/deploy/cluster", "kill", "1", "--dir", f"{work}/cluster"]
    subprocess.run(kill, check=True)
    for kind, name in jobs[:2]:  # a restart must not make the new schema seem the first one
        sluice(kind, "pause", name)
        sluice(kind, "resume", name)
        await_status(kind, name, "stuck", "'price' was replaced by 'amount'", "To continue, run")
    sql("ALTER TABLE named RENAME price TO amount")
    query("total", "SELECT sum(coalesce(amount, price)) AS n FROM latest(named)", "update")
    await_sql("SELECT sum(amount) FROM named", "50")
    await_result("total", 50)
    for kind, name in jobs:
        await_status(kind, name, "running")


address = ["--address", os.environ["STORE_POSTGRES"], "--user", "postgres"]
os.environ["SLUICE_SECRET"] = os.environ["PGPASSWORD"]
sluice("connection", "create", "db", "--kind", "postgres", *address)
del os.environ["SLUICE_SECRET"]
for title, test in list(globals().items()):
    if title.startswith("test_") and (not selected or title[5:] in selected):
        test()
        while jobs:
            noun, job = jobs.pop()
            sluice(noun, "delete", job)
finish("schema changes")
