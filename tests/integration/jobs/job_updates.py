"""The test cases of job_updates.sh. Usage: job_updates.py SLUICE DIRECTORY [CASE...]"""

import itertools
import json
import random
import threading
import time
from contextlib import contextmanager
from pathlib import Path

import mock_http
from checks import check, until
from job_permissions_world import aws
from query_world import (
    create_stream,
    describe,
    directory,
    put,
    rows,
    run_cases,
    sluice,
    worker,
)

HOUR = "INTERVAL 1 HOUR"


def create_streams(name):
    create_stream(name, "id BIGINT, item BIGINT", ("--shards", "2"))
    create_stream(name + "_out", options=("--shards", "2"))
    create_stream(name + "_errors")


def change_meaning(stream):
    """Makes the next update close the stream's windows, although their statements stay."""
    sluice("stream", "columns", stream, "id INTEGER, item BIGINT")


def put_ids(stream, first, end):
    put(stream, ({"id": i, "item": 1} for i in range(first, end)))


def table(price):
    path = Path(directory, "items.csv")
    path.write_text(f"item,price\n1,{price}\n", encoding="utf-8")
    return "--table", f"items={path}"


def await_status(name, field, value):
    assert until(18, lambda: describe(name)[field] == value), (field, describe(name))


def await_version(name):
    line = f"version {describe(name)['version']} is in effect"
    done = until(18, lambda: line in sluice("query", "logs", name))
    check("the update takes effect", done, sluice("query", "logs", name)[-500:])


def check_ids(what, read, n):
    until(18, lambda: len(read()) >= n)
    ids = sorted(row["id"] for row in read())
    check(
        what,
        ids == list(range(n)),
        f"{len(ids)} results for {len(set(ids))} of {n} records",
    )


def check_counts(name, processed, failed):
    def read():
        status = describe(name)
        return status["records_processed"], status["records_failed"]

    exact = until(18, lambda: read() == (processed, failed))
    check(f"{processed} are processed and {failed} have failed", exact, read())


def open_windows_of_all_steps_close():
    create_streams("a")
    put_ids("a", 0, 1000)
    sql = f"""
        CREATE STREAM parts AS
            SELECT id % 7 AS part, count(*) AS n FROM tumble(a, {HOUR}) GROUP BY part;
        INSERT INTO a_out SELECT 'steps' AS kind, sum(n) AS n FROM tumble(parts, {HOUR});
        INSERT INTO a_out SELECT 'session' AS kind, count(*) AS n
            FROM session(a, {HOUR}, item) GROUP BY item, window_start"""
    sluice("query", "create", "a", sql)
    with worker() as process:
        await_status("a", "records_in", 1000)
        sluice("query", "pause", "a")
        process.terminate()
        process.wait()
    sluice("query", "update", "a", sql + " -- never runs")
    sluice(
        "query", "update", "a", "INSERT INTO a_out SELECT 'each' AS kind, 1 AS n FROM a"
    )
    put_ids("a", 1000, 1010)
    sluice("query", "resume", "a")

    def totals():
        found = rows("a_out")
        return [
            sum(r["n"] for r in found if r["kind"] == k)
            for k in ("steps", "session", "each")
        ]

    with worker():
        until(18, lambda: totals()[2] == 10)
        check(
            "each record is in the results of one text",
            totals() == [1000, 1000, 10],
            totals(),
        )
        check_counts("a", 1010, 0)


def all_kinds_of_waiting_rows_have_results():
    create_stream("o", "id BIGINT, ts TIMESTAMPTZ", ("--shards", "2"))
    put("o", ({"id": i, "ts": "2020-01-01T00:00:00Z"} for i in range(100)))
    window = f"o, {HOUR}, time := ts, delay := '0s'"
    selects = [
        f"id, count(*) AS n FROM tumble({window}) GROUP BY id",
        f"id, count(*) OVER (ORDER BY ts RANGE {HOUR} PRECEDING) AS n FROM slide({window})",
        f"a.id FROM slide({window}) a JOIN slide({window}) b ON a.id = b.id",
        f"id FROM tumble({window}) WHERE id IN (SELECT id FROM latest(o))",
    ]
    variants = {"o1": ("--engine", "1"), "o2": (), "o3": ("--close-when-idle",)}
    for name, options in variants.items():
        create_stream(name)
        sql = ";".join(f"INSERT INTO {name} SELECT {select}" for select in selects)
        sluice("query", "create", name, sql, *options)
    with worker():
        for name in variants:
            await_status(name, "records_in", 100)
            sluice("query", "update", name, f"INSERT INTO {name} SELECT id FROM o")
        for name in variants:
            await_version(name)
            ids = sorted(row["id"] for row in rows(name))
            check(
                f"{name} has all results",
                ids == sorted([*range(100)] * len(selects)),
                len(ids),
            )


def a_comment_keeps_the_open_windows_of_both_engines():
    create_streams("t")
    create_stream("t_old")
    put_ids("t", 0, 100)
    sql = f"INSERT INTO {{}} SELECT count(*) AS n FROM session(t, {HOUR}, item) GROUP BY item"
    engines = {"t_out": 2, "t_old": 1}
    for name, engine in engines.items():
        sluice("query", "create", name, sql.format(name), "--engine", str(engine))
    with worker():
        for name, engine in engines.items():
            await_status(name, "records_in", 100)
            sluice("query", "update", name, sql.format(name) + " -- edited")
            check(f"{name} keeps its engine", describe(name)["engine"] == engine)
        for name in engines:
            await_version(name)
        put_ids("t", 100, 110)
        for name in engines:
            await_status(name, "records_in", 110)
            sluice("query", "update", name, f"INSERT INTO {name} SELECT id FROM t")
        for name in engines:
            await_version(name)
            check(
                f"the window of {name} has all records",
                rows(name) == [{"n": 110}],
                rows(name),
            )


def a_split_window_is_announced():
    def count(minutes):
        window = f"tumble(split, INTERVAL {minutes} MINUTE, time := t, delay := '0s')"
        return f"INSERT INTO split_out SELECT count(*) AS n FROM {window} GROUP BY window_start"

    def check_results(what, *expected):
        found = until(
            18, lambda: [row["n"] for row in rows("split_out")] == list(expected)
        )
        check(what, found, rows("split_out"))

    create_stream("split", "t TIMESTAMPTZ", ("--shards", "1"))
    create_stream("split_out", options=("--shards", "1"))
    put("split", [{"t": "2026-01-31T12:00:00Z"}] * 2)
    sluice("query", "create", "split", count(1))
    with worker():
        await_status("split", "records_in", 2)
        shown = sluice("query", "update", "split", count(2))
        check(
            "the update announces the split",
            "a partial result from each" in shown,
            shown,
        )
        check_results("the open window ends early", 2)
        put("split", [{"t": "2026-01-31T12:00:30Z"}, {"t": "2026-01-31T13:00:00Z"}])
        check_results("its rest has a result of its own", 2, 1)
        sluice("query", "pause", "split")
        sluice("query", "resume", "split", "--start", "oldest")
        check_results("an earlier start computes the whole window", 2, 1, 3)


def the_age_limit_of_rows_is_announced():
    def pump(function, size):
        select = f"SELECT STREAM {function} OVER ({size} PRECEDING) FROM S"
        return f"CREATE STREAM O (n BIGINT); CREATE PUMP P AS INSERT INTO O {select};"

    create_streams("kda")
    options = ("--dialect", "kinesis", "--source", "S=kda", "--target", "O=kda_out")
    shown = sluice("query", "create", "kda", pump('SUM("id")', "ROWS 2"), *options)
    check("the creation names the limit", "more than 35 days old" in shown, shown)
    shown = sluice("query", "update", "kda", pump('COUNT(DISTINCT "id")', "ROWS 2"))
    check("an update names a shorter one", "more than an hour old" in shown, shown)
    with worker():
        logged = until(
            18, lambda: "more than an hour old" in sluice("query", "logs", "kda")
        )
        check("the log has it for users of the AWS API", logged)
    shown = sluice(
        "query", "update", "kda", pump('SUM("id")', "RANGE INTERVAL '1' HOUR")
    )
    check("RANGE has no such limit", "ROWS window" not in shown, shown)


def a_deleted_target_is_replaced():
    create_streams("b")
    create_stream("b_old")
    put_ids("b", 0, 1)
    select = "SELECT id, price FROM b JOIN items USING (item)"
    sluice("query", "create", "b", "INSERT INTO b_old " + select, *table(5))
    with worker():
        assert until(18, lambda: rows("b_old"))
        await_status("b", "records_out", 1)
        sluice("stream", "delete", "b_old", "--force")
        put_ids("b", 0, 1000)
        await_status("b", "state", "stuck")
        update = ("query", "update", "b", "INSERT INTO b_out " + select)
        shown = sluice(*update, "--dead-letter", "b_errors", "--dry-run")
        check(
            "a dead-letter stream needs no warning",
            "rows in flight" not in shown,
            shown,
        )
        shown = sluice(*update)
        check("nor does the automatic one", "rows in flight" not in shown, shown)
        check_ids("the new target gets the rows in flight", lambda: rows("b_out"), 1000)
        check_counts("b", 1001, 0)


def rows_without_a_target_fail():
    create_streams("c")
    create_stream("c_old")
    put_ids("c", 0, 100)
    select = f"SELECT id, count(*) AS n FROM session(c, {HOUR}, id) GROUP BY id"
    both = f"INSERT INTO c_old {select}; INSERT INTO c_out {select}"
    sluice("query", "create", "c", both, "--errors", "c_errors")
    with worker():
        await_status("c", "records_in", 100)
        sluice("stream", "delete", "c_old", "--force")
        change_meaning("c")
        sluice("query", "update", "c", "INSERT INTO c_out " + select)
        check_ids("the remaining target gets its rows", lambda: rows("c_out"), 100)
        check_ids("the others are errors", lambda: read_errors("c"), 100)
        check_counts("c", 0, 100)


def read_errors(name):
    return [
        json.loads(e["data"]) if "data" in e else e["row"]
        for e in rows(name + "_errors")
    ]


def a_table_is_repaired_or_removed():
    sluice(
        "connection",
        "create",
        "down",
        "--kind",
        "s3",
        "--address",
        "http://127.0.0.1:9",
        "--user",
        "nobody",
        secret="unused",
    )
    broken = "items(item BIGINT, price BIGINT)=s3://bucket/items.csv"
    for name in ("d", "e"):
        create_streams(name)
        put_ids(name, 0, 100)
        sql = f"INSERT INTO {name}_out SELECT id, price FROM {name} JOIN items USING (item)"
        options = (
            "--table",
            broken,
            "--connection",
            "items=down",
            "--errors",
            name + "_errors",
        )
        sluice("query", "create", name, sql, *options)
    with worker():
        await_status("d", "records_in", 100)
        await_status("e", "records_in", 100)
        sql = "INSERT INTO d_out SELECT id, 2 * price AS price FROM d JOIN items USING (item)"
        sluice("query", "update", "d", sql, *table(5))
        sluice("query", "update", "e", "INSERT INTO e_out SELECT id FROM e")
        check_ids("waiting rows get the repaired table", lambda: rows("d_out"), 100)
        check_ids("without the table they are errors", lambda: read_errors("e"), 100)
        check_counts("e", 0, 100)


def a_failing_statement_is_repaired():
    create_streams("f")
    put_ids("f", 0, 100)
    sql = f"""INSERT INTO f_out SELECT sum((item * {9 * 10**37})::DECIMAL(38,0)) AS s
        FROM f GROUP BY item"""
    sluice("query", "create", "f", sql, "--errors", "f_errors")
    with worker():
        await_status("f", "state", "stuck")
        await_status("f", "records_in", 100)
        put_ids("f", 100, 200)
        sluice("query", "update", "f", "INSERT INTO f_out SELECT id FROM f")
        check_ids(
            "each record has a result or an error",
            lambda: rows("f_out") + read_errors("f"),
            200,
        )
        check_counts("f", 100, 100)
        check("the log has the reason", "cannot finish" in sluice("query", "logs", "f"))


def a_query_without_memory_is_repaired():
    create_streams("g")
    put_ids("g", 0, 5000)
    sql = f"""CREATE STREAM wide AS SELECT id, repeat('x', 10000) || id AS pad FROM g;
        INSERT INTO g_out SELECT id, length(max(pad)) AS n
            FROM session(wide, {HOUR}, id) GROUP BY id"""
    sluice("query", "create", "g", sql, "--memory", "80")
    with worker():
        await_status("g", "state", "stuck")
        sluice("query", "update", "g", "INSERT INTO g_out SELECT id FROM g")
        check_ids(
            "the state that was too large has its results", lambda: rows("g_out"), 5000
        )
        check_counts("g", 5000, 0)


def a_join_reports_its_rows_and_loses_a_source():
    create_streams("h")
    create_stream("h_right", "id BIGINT")
    create_stream("h_new", "id BIGINT")
    put_ids("h", 0, 100)
    put_ids("h_right", 0, 10)
    put_ids("h_new", 10, 20)
    sql = "INSERT INTO h_out SELECT id FROM h JOIN h_right USING (id)"
    sluice("query", "create", "h", sql, "--errors", "h_errors")
    with worker():
        await_status("h", "records_in", 110)
        sluice("stream", "delete", "h_right", "--force")
        sluice("query", "update", "h", "INSERT INTO h_out SELECT id FROM h_new")
        check_ids("the query reads its new source", lambda: rows("h_out"), 20)
        check(
            "stored rows are reported", sum(e["rows"] for e in rows("h_errors")) == 110
        )


@contextmanager
def load(stream):
    """Puts records until the block ends. Yields a list whose item is their number."""
    count, stop = [0], threading.Event()

    def run():
        while not stop.wait(0.05):
            put_ids(stream, count[0], count[0] + 200)
            count[0] += 200

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield count
    finally:
        stop.set()
        thread.join()


def edits_amid_kills():
    """The texts differ in their steps, and route a record's result to different shards."""
    create_streams("i")
    create_stream("j_out", options=("--shards", "4"))
    staged = itertools.cycle(
        [
            "INSERT INTO i_out SELECT id, price FROM i JOIN items USING (item)",
            f"""CREATE STREAM s AS SELECT id FROM tumble(i, INTERVAL 1 SECOND) GROUP BY id;
            INSERT INTO i_out SELECT id FROM tumble(s, {HOUR}) GROUP BY id""",
            "INSERT INTO i_out SELECT id, lag(id) OVER (PARTITION BY id % 5) AS last FROM i",
            "INSERT INTO i_out SELECT id FROM i",
        ]
    )
    plain = (
        f"INSERT INTO j_out SELECT id, (id + {n})::VARCHAR AS partition_key FROM i"
        for n in itertools.count()
    )
    sluice("query", "create", "i", next(staged), *table(0))
    sluice("query", "create", "j", next(plain))
    with worker():
        with load("i") as count:
            for n in range(6):
                with worker():
                    time.sleep(4)
                    for _ in range(1 + n % 2):
                        sluice("query", "update", "i", next(staged), *table(n))
                        sluice("query", "update", "j", next(plain))
                        time.sleep(random.uniform(0, 2))
                time.sleep(
                    8 * (n % 3 != 0)
                )  # lets the leases of the killed worker expire
                if n == 2:
                    sluice("shard", "split", "i", "0")
        sluice("query", "update", "i", "INSERT INTO i_out SELECT id, 0 AS last FROM i")
        check_ids(
            "a query with steps has each result once", lambda: rows("i_out"), count[0]
        )
        check_ids("so has one without", lambda: rows("j_out"), count[0])
        check_counts("i", count[0], 0)
        check_counts("j", count[0], 0)


def an_edit_follows_a_crash():
    """The worker dies with results past its checkpoint, which the new text would write again."""
    create_streams("k")
    sluice("query", "create", "k", "INSERT INTO k_out SELECT id FROM k")
    with load("k") as count, worker():
        assert until(18, lambda: len(rows("k_out")) > 2000)
    sluice("query", "update", "k", "INSERT INTO k_errors SELECT id FROM k")
    with worker():
        check_counts("k", count[0], 0)
        check_ids(
            "no result is in both targets",
            lambda: rows("k_out") + rows("k_errors"),
            count[0],
        )


def a_new_table_keeps_the_state_and_a_reset_fails_nothing():
    create_streams("l")
    put_ids("l", 0, 100)
    sql = """INSERT INTO l_out SELECT item, count(price) AS n
        FROM l JOIN items USING (item) GROUP BY item"""
    sluice("query", "create", "l", sql, *table(1))
    with worker():
        await_status("l", "records_in", 100)
        sluice("query", "update", "l", *table(2), "--errors", "l_errors")
        await_version("l")
        put_ids("l", 100, 200)
        check(
            "the total continues",
            until(18, lambda: {"item": 1, "n": 200} in rows("l_out")),
        )
        sluice("query", "pause", "l")
        sluice("query", "resume", "l", "--start", "oldest")
        assert until(18, lambda: rows("l_out").count({"item": 1, "n": 200}) == 2)
        check("a reset reports no errors", rows("l_errors") == [])


def unreachable_table(name):
    address = ("--address", "127.0.0.1:9/none", "--user", "nobody")
    sluice(
        "connection", "create", name, "--kind", "postgres", *address, secret="unused"
    )
    source = "items(item BIGINT, price BIGINT)=postgres:SELECT 1"
    return "--table", source, "--connection", f"items={name}"


def check_reason(name, text):
    shown = until(18, lambda: text in describe(name)["reason"])
    check(f"the status has '{text}'", shown, describe(name)["reason"])


def rows_wait_for_a_table_of_another_format():
    create_streams("p")
    put_ids("p", 0, 100)
    sql = "INSERT INTO p_out SELECT id, price FROM p JOIN items USING (item)"
    sluice("query", "create", "p", sql, *table(1))
    path = Path(directory, "items.jsonl")
    path.write_text('{"item": 1, "price": 2}\n', encoding="utf-8")
    with worker():
        await_status("p", "records_out", 100)
        sluice("query", "update", "p", *unreachable_table("p"))
        check_reason("p", "cannot load table")
        put_ids("p", 100, 200)
        time.sleep(2)  # lets a query that does not wait read them
        sluice("query", "update", "p", "--table", f"items={path}")
        check_ids("no record is lost", lambda: rows("p_out"), 200)
        check(
            "each has its table",
            all(r["price"] == 1 + r["id"] // 100 for r in rows("p_out")),
        )
        check_counts("p", 200, 0)


def only_unambiguous_targets_are_replaced():
    def text(**labels):
        return ";".join(
            f"""INSERT INTO {target} /* {target}; */ SELECT id, ';{label}' AS label
                FROM session(q, {HOUR}, id) GROUP BY id"""
            for target, label in labels.items()
        )

    create_streams("q")
    for n in range(1, 9):
        create_stream(f"q{n}")
    put_ids("q", 0, 100)
    sluice("query", "create", "q", text(q1="a", q2="b", q3="c"))
    sluice("query", "create", "single", text(q7="a", q_out="b"))
    sluice("query", "create", "moved", text(q7="a", q_out="b"))
    with worker():
        for name in ("q", "single", "moved"):
            await_status(name, "records_in", 100)
        for name in ("q1", "q2", "q3", "q7"):
            sluice("stream", "delete", name, "--force")
        change_meaning("q")
        sluice("query", "update", "q", text(q4="b", q5="a", q6="other"))
        sluice("query", "update", "single", text(q_out="edited", q8="other"))
        sluice("query", "update", "moved", text(q_out="a", q6="b"))
        check_counts("moved", 0, 100)
        await_version("q")
        for name, expected in (("q4", [";b"]), ("q5", [";a"]), ("q6", [])):
            labels = [row["label"] for row in rows(name)]
            check(
                f"{name} has only its own rows", labels == expected * 100, set(labels)
            )
        check_counts("q", 0, 100)
        check_ids(
            "the only new target replaces the only old one", lambda: rows("q8"), 100
        )


def abandoned_records_are_reported():
    create_streams("r")
    create_stream("r_new", "id BIGINT")
    put_ids("r", 0, 100)
    sql = f"INSERT INTO r_errors SELECT id FROM session(r, {HOUR}, id) GROUP BY id"
    sluice("query", "create", "reset", sql)
    sluice("query", "create", "r", "INSERT INTO r_out SELECT id FROM r")
    with worker() as process:
        await_status("r", "records_in", 100)
        await_status("reset", "records_in", 100)
        sluice("query", "pause", "reset")
        process.terminate()
        process.wait()
    put_ids("r", 100, 130)
    sluice("query", "update", "r", "INSERT INTO r_out SELECT id FROM r_new")
    sluice("query", "resume", "reset", "--start", "latest", "--yes")
    with worker():
        await_version("r")
        check(
            "the backlog is logged", "skipped 30 unread" in sluice("query", "logs", "r")
        )
        check("and counted", describe("r")["records_skipped"] == 30, describe("r"))
        check_counts("r", 100, 0)
        check_reason("reset", "discarded an unknown number")
        check(
            "a reset is logged",
            until(18, lambda: "abandoned" in sluice("query", "logs", "reset")),
        )


def a_blocked_update_shows_its_cause():
    create_streams("s")
    create_stream("s_new", "id BIGINT, item BIGINT")
    put_ids("s", 0, 100)
    put_ids("s_new", 100, 200)
    sql = "INSERT INTO s_out SELECT id, price FROM {} JOIN items USING (item)"
    sluice("query", "create", "s", sql.format("s"), *unreachable_table("s"))
    with worker():
        await_status("s", "records_in", 100)
        sluice("query", "update", "s", sql.format("s_new"))
        check_reason("s", "cannot load table 'items', so the update waits")
        check("the lag is unknown", describe("s")["records_behind"] is None)
        sluice("query", "update", "s", *table(1))
        await_version("s")
        check(
            "no connection is missing",
            "no connection" not in sluice("query", "logs", "s"),
        )
        check_counts("s", 100, 100)


class Function(mock_http.Handler):
    """Counts a window's records in a state that is too large for a checkpoint's note."""

    protocol_version = "HTTP/1.0"

    def do_POST(self):
        event = json.loads(self.body)
        n = event.get("state", {}).get("n", 0) + len(event["Records"])
        if event.get("isFinalInvokeForWindow", True):
            self.server.totals.append(n)
        body = json.dumps({"state": {"n": n, "padding": "x" * 10000}}).encode()
        self.respond(200, body)


def a_mapping_closes_its_window():
    server = mock_http.Server(Function)
    server.totals = []
    server.start()
    create_streams("m")
    url = server.url
    sluice("connection", "create", "m", "--kind", "http", "--address", url)
    sluice("function", "create", "m", "--http", "m")
    sluice(
        "mapping",
        "create",
        "m",
        "--from",
        "m",
        "--function",
        "m",
        "--tumbling",
        "15m",
        "--start",
        "oldest",
    )
    uuid = aws("lambda").list_event_source_mappings()["EventSourceMappings"][0]["UUID"]
    with worker():
        for n, seconds in ((100, 600), (200, 0)):
            put_ids("m", n - 100, n)
            assert until(
                18, lambda n=n: f"{n} read" in sluice("mapping", "describe", "m")
            )
            aws("lambda").update_event_source_mapping(
                UUID=uuid, TumblingWindowInSeconds=seconds
            )
        check(
            "the state reaches a final call",
            until(18, lambda: sum(server.totals) == 200),
            server.totals,
        )


def a_delivery_keeps_its_buffer():
    files = Path(directory, "files")
    files.mkdir()
    create_streams("n")
    sluice(
        "connection", "create", "n", "--kind", "files", "--address", "n", "--default"
    )
    sluice(
        "delivery",
        "create",
        "n",
        "--to",
        "files:first/",
        "--format",
        "lines",
        "--every",
        "15m",
    )
    sluice("query", "create", "n", "INSERT INTO delivery.n SELECT id FROM n")
    changes = [
        ("update", "--to", "files:second/", "--every", "1s"),
        ("pause",),
        ("update", "--to", "files:third/", "--split", "json", "--every", "15m"),
        ("resume",),
        ("update", "--split", "none", "--every", "1s"),
    ]

    def read():
        objects = [p for p in files.rglob("[!.]*") if p.is_file()]
        return [json.loads(line) for p in objects for line in p.read_text().split()]

    with worker("--file-directory", str(files)):
        with load("n") as count:
            for verb, *options in changes:
                time.sleep(2)
                sluice("delivery", verb, "n", *options)
        check_ids("each record is in one object", read, count[0])


run_cases(
    [
        open_windows_of_all_steps_close,
        all_kinds_of_waiting_rows_have_results,
        a_comment_keeps_the_open_windows_of_both_engines,
        a_deleted_target_is_replaced,
        a_split_window_is_announced,
        the_age_limit_of_rows_is_announced,
        rows_without_a_target_fail,
        a_table_is_repaired_or_removed,
        a_failing_statement_is_repaired,
        a_query_without_memory_is_repaired,
        a_join_reports_its_rows_and_loses_a_source,
        edits_amid_kills,
        an_edit_follows_a_crash,
        a_new_table_keeps_the_state_and_a_reset_fails_nothing,
        rows_wait_for_a_table_of_another_format,
        only_unambiguous_targets_are_replaced,
        abandoned_records_are_reported,
        a_blocked_update_shows_its_cause,
        a_mapping_closes_its_window,
        a_delivery_keeps_its_buffer,
    ]
)
