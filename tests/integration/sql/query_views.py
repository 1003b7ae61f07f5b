"""The test cases of query_views.sh. Usage: query_views.py SLUICE DIRECTORY [CASE...]"""

import json
import pathlib
import shutil
import subprocess
import time

from checks import check, equal, until, until_equal
from job_permissions_world import Sluice
from query_rebuilds import (
    COLUMNS,
    await_version,
    check_reason,
    control_node,
    put_ids,
    restart,
    table,
    update,
)
from query_world import (
    create_change_stream,
    create_stream,
    describe,
    directory,
    put,
    records,
    rows,
    run_cases,
    send_change,
    sluice,
    worker,
)

COMPACTS_AT_ONCE = ("--min-compaction-lag", "0s", "--max-compaction-lag", "1s")


def attempt(*words):
    return subprocess.run([sluice.program, *words], capture_output=True, text=True, check=False)


def check_refused(reason, *words):
    done = attempt(*words)
    check(f"{words[-1]}: {reason}", done.returncode != 0 and reason in done.stderr, done.stderr)


def select(text):
    done = attempt("sql", "--format", "json", text)
    lines = done.stdout.splitlines()
    return done.stderr or [tuple(json.loads(line).values()) for line in lines]


def check_select(text, expected):
    equal(text, until_equal(30, lambda: select(text), expected), expected)


def check_uncomputed(what, text):
    done = attempt("sql", "--format", "json", text)
    warns = "no complete result yet" in done.stderr
    equal(what, (done.returncode, done.stdout, warns), (0, "", True))


def replace_view(name, text):
    shown = sluice("sql", f"CREATE OR REPLACE MATERIALIZED VIEW {name} AS {text}")
    await_version(name)
    return shown


def views_are_tables():
    create_stream("a", COLUMNS, ("--shards", "2"))
    create_stream("a_out")
    put_ids("a", 0, 10)
    groups = "SELECT v % 2 AS k, sum(id) AS total FROM a GROUP BY k"
    sluice("sql", f"CREATE MATERIALIZED VIEW a1 AS {groups}")
    sluice("query", "create", "a2", "CREATE MATERIALIZED VIEW a2 AS SELECT sum(total) AS t FROM a1")
    check_uncomputed("a new view has columns", "SELECT k, total FROM a1")
    stream = json.loads(sluice("-o", "json", "stream", "describe", "a1"))
    equal("its stream is marked", (stream["table_key"], stream["cleanup"]), ("k", "compact"))
    with worker():
        check_select("FROM a1 ORDER BY k", [(0, 20), (1, 25)])
        control_node("kill", 2)
        put_ids("a", 10, 12)
        check_select("FROM a2", [(66,)])
        control_node("start", 2)
        check_select("SELECT sum(total) FROM a1 WHERE k = 1", [(36,)])
        check_select("SELECT total FROM changes(a1) WHERE total IN (25, 36)", [(25,), (36,)])
        replace_view("a1", groups.replace("AS total", "AS total, count(*) AS n") + " HAVING k = 1")
        check_select("FROM a1", [(1, 36, 6)])
        check_select("SELECT partition_key FROM changes(a1) WHERE is_delete", [("0",)])
        check_select("FROM a2", [(36,)])
        sluice("stream", "update", "a1", *COMPACTS_AT_ONCE)
        check("the table is compacted", until(60, lambda: len(records("a1")) <= 2, 1))
        sluice("sql", "CREATE MATERIALIZED VIEW a3 AS SELECT id FROM a JOIN a1 ON v = k")
        check_select("FROM a3 ORDER BY id", [(1,), (11,)])
        equal("joining a table needs no old versions", describe("a3")["reason"], "")
    create = "CREATE MATERIALIZED VIEW {} AS SELECT id FROM a"
    check_refused('reads the column "total"', "query", "update", "a1", create.format("a1"))
    cycle = "CREATE OR REPLACE MATERIALIZED VIEW a1 AS SELECT t AS total FROM a2"
    check_refused("its own results", "sql", cycle)
    check_refused("no stream or table 'a9'", "sql", "CREATE MATERIALIZED VIEW a4 AS FROM a9")
    check_refused("must still create", "query", "update", "a1", "INSERT INTO a_out FROM a")
    check_refused("already exists", "sql", create.format("a1"))
    check_refused("creates its own", "sql", "CREATE MATERIALIZED VIEW a AS FROM a1")
    check_refused("name of its query", "query", "create", "other", create.format("a4"))
    check_refused("alone can write", "query", "create", "other", "INSERT INTO a1 FROM a")
    check_refused("would expire", "stream", "update", "a1", "--cleanup", "delete", "--yes")
    check_refused("determines its columns", "stream", "columns", "a1", "--clear")
    check_refused("updated and deleted", "sql", "FROM tumble(a1, INTERVAL 1 DAY)")
    check_refused("is read by query", "sql", "DROP MATERIALIZED VIEW a1")
    check_refused("no materialized view", "sql", "DROP MATERIALIZED VIEW a")
    check_refused("missing", "query", "create", "a4", create.format("a4"), "--role", "missing")
    check_refused("", "stream", "describe", "a4")  # a failed creation leaves no table
    said = attempt("query", "delete", "a3").stderr
    check("the table's deletion is reported", "table is deleted with its query" in said, said)
    check_refused("", "stream", "describe", "a3")
    again = create.format("IF NOT EXISTS a1")
    drops = "".join(f'DROP MATERIALIZED VIEW IF EXISTS "a{i}";' for i in (3, 2, 1, 1))
    sluice("sql", f"{drops} {again}; {again}")
    check_uncomputed("a dropped view leaves no rows", "SELECT id FROM a1")


def an_edit_replaces_the_rows_of_any_view():
    create_stream("b", COLUMNS)
    put_ids("b", 0, 20)
    sluice("sql", "CREATE MATERIALIZED VIEW b1 AS SELECT v FROM b WHERE v < 2")
    window = "SELECT count(*) AS n FROM tumble(b, INTERVAL 1 SECOND) WHERE v < {}"
    sluice("sql", f"CREATE MATERIALIZED VIEW b2 AS {window.format(2)}")
    with worker():
        check_select("FROM b1 ORDER BY v", [(0,), (0,), (1,), (1,)])
        shown = replace_view("b1", "SELECT * FROM b WHERE v = 9")
        check("renaming is announced", "renamed to partition_key_2, " in shown, shown)
        check_select("SELECT id, partition_key_2 FROM b1 ORDER BY id", [(9, "9"), (19, "19")])
        check_select("SELECT sum(n) FROM b2", [(4,)])
        replace_view("b2", window.format(1))
        check_select("SELECT sum(n) FROM b2", [(2,)])


def create_orders(name):
    """Creates 20 orders of 10 customers, and returns the SELECT that joins them."""
    for stream, n in ((f"{name}_orders", 20), (f"{name}_customers", 10)):
        create_stream(stream, COLUMNS, ("--cleanup", "compact"))
        put(stream, ({"id": i, "v": i % 10, "paid": 0} for i in range(n)))
    sluice("stream", "columns", f"{name}_orders", f"{COLUMNS}, paid BIGINT")
    return (
        f"SELECT o.id, paid, c.v FROM latest({name}_orders) o"
        f" JOIN latest({name}_customers) c ON c.id = o.v"
    )


def check_updates_are_upserts(name, first):
    """Changes each order five times, and reads the view meanwhile."""
    before = len(records(name))
    for paid in range(first, first + 5):
        put(f"{name}_orders", ({"id": i, "v": i % 10, "paid": paid} for i in range(20)))
        equal("each order has one row", select(f"SELECT count(*) FROM {name}"), [(20,)])
    check_select(f"SELECT min(paid), count(*) FROM {name}", [(first + 4, 20)])
    equal("nothing is deleted", [r for r in records(name)[before:] if not r.get("data")], [])


def a_joined_row_keeps_its_key():
    sluice("sql", f"CREATE MATERIALIZED VIEW p AS {create_orders('p')} ORDER BY o.id")
    with worker():
        check_select("SELECT count(*) FROM p", [(20,)])
        check_updates_are_upserts("p", 1)


def make_revision_3_client():
    """Returns a command line whose planner is asked for the rules of feature level 17."""
    home = pathlib.Path(directory, "revision-3")
    home.mkdir()
    fields = r"\310\002\002\340\002\003"  # Query.engine and Query.revision, which override
    planner = home / "sluice-query"
    planner.write_text(f"#!/bin/sh\n(cat; printf '{fields}') | '{sluice.program}-query' \"$@\"\n")
    planner.chmod(0o755)
    return Sluice(shutil.copy(sluice.program, home))


def a_stored_view_gets_its_keys_on_request():
    join = create_orders("q")
    make_revision_3_client()("query", "create", "q", f"CREATE MATERIALIZED VIEW q AS {join}")
    sluice("sql", "CREATE MATERIALIZED VIEW q_sum AS SELECT count(*) AS n, sum(paid) AS p FROM q")
    with worker():
        check_select("FROM q_sum", [(20, 0)])
        check_reason("q", "run 'sluice query update NAME --engine 2'")
        keys = set(table("q"))
        replace_view("q", f"{join} WHERE o.id >= 0")
        update("q", f"CREATE MATERIALIZED VIEW q AS {join} WHERE o.id < 99")
        equal("edits keep the keys", set(table("q")), keys)
        check_reason("q", "--engine 2")
        update("q", "--engine", "2")
        wanted = {f'["{i}","{i % 10}"]' for i in range(20)}
        equal("the command replaces them", until_equal(30, lambda: set(table("q")), wanted), wanted)
        described = json.loads(sluice("-o", "json", "stream", "describe", "q"))["table_key"]
        equal("and their description", described, "the key of q_orders, the key of q_customers")
        check_updates_are_upserts("q", 1)
        check_select("FROM q_sum", [(20, 100)])
        equal("the warning ends", until_equal(30, lambda: describe("q")["reason"], ""), "")
        replace_view("q", join)
        check_updates_are_upserts("q", 6)  # also with the SQL that a snapshot of revision 3 has


def tables_keep_their_types():
    create_stream("c")
    put("c", [{"id": 1, "price": 0.5, "at": "2027-01-31T10:00:00.123456Z", "o": {"x": [1]}}])
    columns = """id, price::DECIMAL(9,3) AS d, "at", "at"::DATE AS day, "at"::TIMESTAMP AS local,
        id::HUGEINT << 100 AS big, [price] AS list, {'a b': id} AS s, map(['k'], [id]) AS m, o,
        id::VARCHAR::BLOB AS bytes, price / 0 AS nan, NULL AS nothing,
        md5(id::VARCHAR)::UUID AS u, id > 0 AS flag, "at"::TIMESTAMP::TIME AS t"""
    sluice("sql", f"CREATE MATERIALIZED VIEW c1 AS SELECT {columns} FROM c")
    check_refused("INTERVAL", "sql", "CREATE MATERIALIZED VIEW c2 AS SELECT to_days(id::INT) FROM c")
    check_refused("column e", "sql", "CREATE MATERIALIZED VIEW c2 AS SELECT 'x'::ENUM('x') e FROM c")
    sluice("sql", "CREATE MATERIALIZED VIEW c2 AS FROM c1")
    with worker():
        shown = "SELECT * REPLACE (hex(bytes) AS bytes) FROM {}"
        check_select(shown.format("c2"), select(shown.format(f"(SELECT {columns} FROM c)")))


def inferred_numbers_stay_plain():
    create_stream("n")
    put("n", [{"id": 1, "price": 300}])
    sluice("sql", "CREATE MATERIALIZED VIEW n1 AS SELECT id, sum(price) AS p FROM n GROUP BY id")
    sluice("sql", "CREATE MATERIALIZED VIEW n2 AS SELECT id // 2 AS half, p * p AS square FROM n1")
    put("n", [{"id": 1, "price": 0.5}])
    with worker():
        check_select("FROM n2", [(0, 90300.25)])
        equal("in JSON", sluice("sql", "--format", "json", "FROM n1"), '{"id":1,"p":300.5}\n')
        equal("in CSV", sluice("sql", "--format", "csv", "FROM n1").split(), ["id,p", "1,300.5"])


def a_subquery_with_several_rows_is_reported():
    create_stream("m", COLUMNS)
    put_ids("m", 0, 2)
    sluice("sql", "CREATE MATERIALIZED VIEW m1 AS SELECT (SELECT id FROM m) AS id")
    with worker():
        check("in the log", until(30, lambda: "more than one row" in sluice("query", "logs", "m1")))


def sums_of_versions_are_warned_of():
    create_stream("d", COLUMNS)
    create_stream("d_compacted", COLUMNS, ("--cleanup", "compact"))
    for name in ("d_upserts", "d_out"):
        create_stream(name, COLUMNS)
    create_change_stream("d_changes")
    send_change("d_changes", 1, "c", {"v": 1}, [{"field": "v", "type": "int32"}])
    sluice("query", "create", "d", "INSERT INTO d_upserts SELECT id, max(v) v FROM d GROUP BY id")
    for i, stream in enumerate(("d_compacted", "d_upserts", "d_changes", "d")):
        for k, source in enumerate((stream, f"latest({stream})", f"changes({stream})")):
            text = f"INSERT INTO d_out SELECT sum(v) AS v FROM {source}"
            shown = sluice("query", "create", f"d{i}{k}", text)
            equal(f"{source} is warned of", "latest(" in shown, k == 0 and stream != "d")


def compacted_lookups_are_reported_at_every_start():
    create_stream("e", COLUMNS)
    create_stream("e_names", COLUMNS, ("--cleanup", "compact"))
    put_ids("e_names", 0, 10)
    put_ids("e", 0, 10)
    put_ids("e_names", 0, 8)
    sluice("stream", "update", "e_names", *COMPACTS_AT_ONCE)
    assert until(90, lambda: len(records("e_names")) == 10, 1)
    text = "CREATE MATERIALIZED VIEW {} AS SELECT count(*) AS n FROM e JOIN {} USING (id)"
    sluice("query", "create", "e1", text.format("e1", "latest(e_names)"))
    sluice("query", "create", "e2", text.format("e2", "latest(e_names)"), "--start", "latest")
    put_ids("e", 0, 5)
    with worker():
        check_reason("e1", "compaction has removed versions of 'e_names'")
        equal("it stops", describe("e1")["state"], "stuck")
        check_select("FROM e2", [(5,)])
        equal("a later start needs no old versions", describe("e2")["reason"], "")
        restart("e2", "oldest")
        check_reason("e2", "compaction has removed versions")
        restart("e1", "latest")
        await_version("e1")
        check_reason("e1", "discarded an unknown number")  # every new start reports that
        sluice("sql", "CREATE MATERIALIZED VIEW e_rows AS SELECT id FROM latest(e_names)")
        sluice("sql", text.format("e3", "e_rows"))
        check_select("FROM e3", [(15,)])
        reason = describe("e1")["reason"]
        check("a later start ends it", "discarded" in reason and "compaction" not in reason, reason)
        check_reason("e2", "compaction has removed versions")


def replayed_letters_count_once():
    create_stream("f", "id BIGINT, v VARCHAR")
    create_stream("f_failed")
    put("f", ({"id": i, "v": "1" if i < 10 else "1 each"} for i in range(15)))
    text = "CREATE MATERIALIZED VIEW f1 AS SELECT count(*) AS n FROM f WHERE {}::BIGINT = 1"
    replay = ("dead-letter", "replay", "f_failed", "--to", "f")
    sluice("query", "create", "f1", text.format("v"), "--dead-letter", "f_failed")
    with worker():
        assert until(30, lambda: len(records("f_failed")) == 5, 1)
        sluice(*replay)
        assert until(30, lambda: len(records("f_failed")) == 10, 1)
        sluice("query", "pause", "f1")
        sluice(*replay)  # the query reads these copies only after its rebuild
        sluice("query", "update", "f1", "--yes", text.format("split_part(v, ' ', 1)"))
        sluice("query", "resume", "f1")
        await_version("f1")
        put("f", [{"id": 15, "v": "1"}])
        check_select("FROM f1", [(16,)])
        update("f1", text.format("v[:1]"))
        put("f", [{"id": 16, "v": "1"}])
        check_select("FROM f1", [(17,)])


def a_truncate_stops_the_query():
    create_change_stream("g", "--cleanup", "compact")
    fields = [{"field": "id", "type": "int32"}]
    for key, operation in ((1, "c"), (2, "c"), (0, "t"), (3, "c")):
        send_change("g", key, operation, {"id": key} if key else None, fields)
    sluice("sql", "CREATE MATERIALIZED VIEW g1 AS SELECT sum(id) AS total FROM latest(g)")
    with worker():
        check_reason("g1", "'sluice stream trim g --all --compacted', run 'sluice query resync g1'")
        equal("it is stuck", describe("g1")["state"], "stuck")
        check("with a result from before", select("SELECT total > 3 FROM g1") != [(True,)])
        sluice("stream", "trim", "g", "--all", "--compacted", "--yes")
        sluice("query", "resync", "g1")
        for key in (3, 4):
            send_change("g", key, "r", {"id": key}, fields)
        check_select("FROM g1", [(7,)])


def source_types_keep_their_meaning():
    create_change_stream("h")
    create_change_stream("h_documents")
    level = {"field": "level", "type": "string", "name": "io.debezium.data.Enum"}
    level["parameters"] = {"allowed": "low,medium,high"}
    for i, name in enumerate(("high", "low", "medium")):
        send_change("h", i, "c", {"level": name}, [level])
        number = {"$numberDecimal": "0.10"}
        document = json.dumps({"_id": i, "price": number, "o": {"tax": number}, "ratio": 0.1})
        send_change("h_documents", str(i), "c", document, None, "mongodb")
    selects = {
        "SELECT min(level), max(level), count(*) FILTER (level > 'low'), count(*) FILTER"
        " (level = 'new') FROM latest(h)": [("low", "high", 2, 0)],
        "SELECT sum(price) = 0.3, sum(o.tax) = 0.3, typeof(min(ratio)) FROM latest(h_documents)": [
            (True, True, "DOUBLE")
        ],
    }
    check_select("SELECT level FROM h ORDER BY level", [("low",), ("medium",), ("high",)])
    with worker():
        for i, (text, expected) in enumerate(selects.items()):
            check_select(text, expected)
            sluice("sql", f"CREATE MATERIALIZED VIEW h{i} AS {text}")
            check_select(f"FROM h{i}", expected)


def editing_a_condition_continues_the_window():
    create_stream("i", COLUMNS, ("--shards", "2"))
    create_stream("i_out")
    text = """INSERT INTO i_out SELECT epoch(window_start)::BIGINT AS start, count(*) AS n
        FROM tumble(i, INTERVAL 100 SECOND, time := to_timestamp(id), delay := INTERVAL 9 SECOND)
        WHERE v < {} GROUP BY window_start, id // 1000"""
    sluice("query", "create", "i", text.format(2))
    with worker():
        for first in range(0, 150, 5):
            put_ids("i", first, first + 5)
        assert until(30, lambda: rows("i_out"), 1)
        update("i", text.format(5))
        for first in range(150, 230, 5):
            put_ids("i", first, first + 5)
        expected = [{"start": 0, "n": 20}, {"start": 100, "n": 50}]
        equal("one result", until_equal(30, lambda: rows("i_out"), expected), expected)


def an_open_window_needs_no_older_records():
    create_stream("j", COLUMNS)
    create_stream("j_out")
    text = """INSERT INTO j_out SELECT v, count(*) AS n FROM tumble(j, INTERVAL 2 SECOND)
        WHERE v < {} GROUP BY v"""
    put_ids("j", 0, 10)
    sluice("query", "create", "j", text.format(2))
    with worker():
        assert until(30, lambda: rows("j_out"), 1)
        sluice("stream", "trim", "j", "--all", "--yes")
        put_ids("j", 0, 10)
        assert until(30, lambda: sum(r["n"] for r in rows("j_out")) == 4, 1)
        time.sleep(6)  # both versions have passed the windows of these records
        sluice("sql", f"CREATE OR REPLACE QUERY j AS {text.format(5)}")
        await_version("j")
        put_ids("j", 0, 10)
        check("it continues", until(30, lambda: sum(r["n"] for r in rows("j_out")) == 9, 1))
        equal("nothing is missing", describe("j")["reason"], "")
        check("closed windows are skipped", "has read 20" not in sluice("query", "logs", "j"))


def reference_files_compare_like_clean_ones():
    create_stream("k", "id BIGINT, region VARCHAR, day VARCHAR")
    create_stream("k_out")
    put("k", [{"id": 1, "region": "eu", "day": "2027-02-01"}])
    path = pathlib.Path(directory, "prices.csv")
    path.write_text('region,since,name\r\n eu ,31/01/2027,Ada \r\n" eu",01/01/2027,Bob\r\n', "utf-8")
    text = "INSERT INTO k_out SELECT name FROM k JOIN p USING (region) WHERE {}"
    create = ("query", "create", "k", "--table", f"p={path}")
    check_refused("strptime(since, '%d/%m/%Y')", *create, text.format("day >= p.since"))
    for day in ("2027/01/31", "31.01.27", '"Jan 31, 2027"', "31 January 2027", "31-Jan-2027 10:00"):
        other = pathlib.Path(directory, "other.csv")
        other.write_text(f"region,since,name\neu,{day},Ada\n", "utf-8")
        check_refused("are text", *create[:-1], f"p={other}", text.format("day::DATE >= since"))
    check("equality is warned of", "are text" in sluice(*create, text.format("day = since")))
    sluice("query", "delete", "k")
    shown = sluice(*create, text.format("day::DATE >= strptime(since, '%d/%m/%Y')"))
    check("the advice ends the warning", "are text" not in shown, shown)
    with worker():
        equal("the spaces are ignored", until(30, lambda: rows("k_out"), 1), [{"name": "Ada"}])


run_cases(
    [
        views_are_tables,
        an_edit_replaces_the_rows_of_any_view,
        a_joined_row_keeps_its_key,
        a_stored_view_gets_its_keys_on_request,
        tables_keep_their_types,
        inferred_numbers_stay_plain,
        a_subquery_with_several_rows_is_reported,
        sums_of_versions_are_warned_of,
        compacted_lookups_are_reported_at_every_start,
        replayed_letters_count_once,
        a_truncate_stops_the_query,
        source_types_keep_their_meaning,
        editing_a_condition_continues_the_window,
        an_open_window_needs_no_older_records,
        reference_files_compare_like_clean_ones,
    ]
)
