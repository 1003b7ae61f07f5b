"""The test cases of query_rebuilds.sh. Usage: query_rebuilds.py SLUICE DIRECTORY [CASE...]"""

import base64
import json
import os
import random
import subprocess
import threading
import time
import urllib.request
from collections import Counter
from contextlib import contextmanager

from checks import check, equal, until
from mock_registry import Registry, prefix
from query_world import (
    create_stream,
    describe,
    directory,
    put,
    records,
    rows,
    run_cases,
    sluice,
    worker,
)

METRICS = "127.0.0.1:4574"
COLUMNS = "id BIGINT, v BIGINT"


def put_ids(stream, first, end):
    put(stream, ({"id": i, "v": i % 10} for i in range(first, end)))


def table(stream):
    changes = {r["key"]: r.get("data") for r in records(stream)}
    return {key: json.loads(data) for key, data in changes.items() if data}


def totals(source, target, modulus):
    select = f"SELECT id % {modulus} AS k, count(*) AS n FROM {source} GROUP BY k"
    return f"INSERT INTO {target} {select}"


def expected_totals(n, modulus):
    return {
        str(k): {"k": k, "n": c}
        for k, c in Counter(i % modulus for i in range(n)).items()
    }


def check_table(what, stream, expected):
    until(30, lambda: table(stream) == expected, 1)
    equal(what, table(stream), expected)


def await_version(name):
    line = f"version {describe(name)['version']} is in effect"
    assert until(30, lambda: line in sluice("query", "logs", name), 1), describe(name)


def update(name, *words):
    sluice("query", "update", name, "--yes", *words)
    await_version(name)


def check_reason(name, text):
    shown = until(30, lambda: text in describe(name)["reason"], 1)
    check(f"the status has '{text}'", shown, describe(name)["reason"])


def restart(name, start):
    sluice("query", "pause", name)
    sluice("query", "resume", name, "--start", start, "--yes")


def control_node(verb, node):
    command = [os.environ["CLUSTER"], verb, str(node), "--dir", f"{directory}/cluster"]
    subprocess.run(command, check=True, capture_output=True)


@contextmanager
def load(write):
    """Calls write(first, end) until the block ends. Yields a list whose item is the last end."""
    count, stop = [0], threading.Event()

    def run():
        while not stop.wait(0.3):
            write(count[0], count[0] + 100)
            count[0] += 100

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield count
    finally:
        stop.set()
        thread.join()


def a_rebuild_follows_splits_and_merges():
    create_stream("a", COLUMNS, ("--shards", "2"))
    for name in ("a_ids", "a_out", "a_errors"):
        create_stream(name)
    put_ids("a", 0, 100)
    put("a", [{"id": "1 fails"}])
    sluice("shard", "split", "a", "0")
    put_ids("a", 100, 200)
    sluice("shard", "merge", "a", "3", "1")
    put_ids("a", 200, 300)
    put("a_out", [{"other": 77}])
    ids, other = "INSERT INTO a_ids SELECT id FROM a;", {"77": {"other": 77}}
    sluice("query", "create", "a", ids, "--errors", "a_errors")
    with worker():
        assert until(30, lambda: len(rows("a_ids")) == 300, 1)
        update("a", ids + totals("a", "a_out", 7))
        equal("a query gains a group", table("a_out"), expected_totals(300, 7) | other)
        update("a", ids + totals("a", "a_out", 3))
        equal(
            "only its stale rows are deleted",
            table("a_out"),
            expected_totals(300, 3) | other,
        )
        equal("no total runs up from zero", len(records("a_out")), 1 + 7 + 7)
        put_ids("a", 300, 400)
        check_table("the totals continue", "a_out", expected_totals(400, 3) | other)
        until(30, lambda: len(rows("a_ids")) == 400, 1)
        equal(
            "no result is appended twice",
            sorted(r["id"] for r in rows("a_ids")),
            [*range(400)],
        )
        equal("the failed record is reported once", len(rows("a_errors")), 1)
        equal("the status has no warning", describe("a")["reason"], "")


def expired_records_matter_only_to_a_rebuild():
    create_stream("b", COLUMNS, ("--shards", "2"))
    create_stream("b_out")
    put_ids("b", 0, 100)
    sluice("query", "create", "b", totals("b", "b_out", 5))
    with worker(metrics=METRICS):
        check_table("the totals are complete", "b_out", expected_totals(100, 5))
        sluice("stream", "trim", "b", "--all", "--yes")
        update("b", totals("b", "b_out", 5) + " HAVING k < 2 -- edited")
        put_ids("b", 100, 110)
        kept = {k: row for k, row in expected_totals(110, 5).items() if row["k"] < 2}
        check_table("they outlive their records", "b_out", kept)
        update("b", totals("b", "b_out", 2))
        equal(
            "a rebuild has the records that exist",
            table("b_out"),
            expected_totals(10, 2),
        )
        check_reason("b", "lacks 100 records of stream 'b'")
        check("and so has the log", "lacks 100 records" in sluice("query", "logs", "b"))
        with urllib.request.urlopen(
            f"http://{METRICS}/metrics", timeout=60
        ) as response:
            metrics = response.read().decode()
        check(
            "it is counted",
            "sluice_worker_query_rebuilds_incomplete_total 1\n" in metrics,
        )
        create_stream("b_added", COLUMNS)
        put_ids("b_added", 0, 4)
        sluice("stream", "trim", "b_added", "--all", "--yes")
        put_ids("b_added", 0, 6)
        update("b", totals("b_added", "b_out", 2))
        equal(
            "an added stream has the records that exist",
            table("b_out"),
            expected_totals(6, 2),
        )
        until(30, lambda: describe("b")["reason"] == "", 1)
        equal("its expired ones are no loss", describe("b")["reason"], "")


def added_aggregates_leave_the_others():
    create_stream("h", COLUMNS, ("--shards", "2"))
    for name in ("h_out", "h_windows"):
        create_stream(name)
    window = "tumble(h, INTERVAL 1000 SECOND, time := to_timestamp(id), delay := '0s')"

    def text(more):
        return f"""INSERT INTO h_out SELECT id % 1 AS k, count(*) AS n {more} FROM h GROUP BY k;
            INSERT INTO h_windows SELECT count(*) AS n {more} FROM {window}"""

    put_ids("h", 0, 100)
    sluice("query", "create", "h", text(""))
    with worker():
        check_table("the count is complete", "h_out", expected_totals(100, 1))
        sluice("stream", "trim", "h", "--all", "--yes")
        put_ids("h", 100, 110)
        shown = sluice("query", "update", "h", text(", sum(v) AS s"))
        check(
            "the preview names it",
            '"h_out.s"' in shown and "warning" not in shown,
            shown,
        )
        check_table("the count stays", "h_out", {"0": {"k": 0, "n": 110, "s": 45}})
        check_reason("h", 'added: "h_out.s", "h_windows.s"')
    with worker():
        edited = text(", median(v) AS m, sum(v) AS t")
        update("h", edited)
        check_reason("h", 'added: "h_out.m", "h_out.t", "h_windows.m", "h_windows.t"')
        check(
            "the forms are stable",
            "unchanged" in sluice("query", "update", "h", edited),
        )
        row = {"n": 110, "m": 4.5, "t": 45}
        check_table("a median changes no other column", "h_out", {"0": {"k": 0} | row})
        put_ids("h", 2000, 2020)
        equal(
            "nor does it in an open window",
            until(30, lambda: rows("h_windows"), 1),
            [row],
        )
        update("h", text(""))
        check(
            "the warning ends",
            until(30, lambda: "incomplete" not in describe("h")["reason"], 1),
        )


def filling_a_window_skips_earlier_records():
    create_stream("i", COLUMNS)
    create_stream("i_out")
    put_ids("i", 0, 100)
    sql = "INSERT INTO i_out SELECT count(*) AS n {} FROM session(i, INTERVAL 1 SECOND)"
    sluice("query", "create", "i", sql.format(""))
    with worker():
        assert until(30, lambda: sum(r["n"] for r in rows("i_out")) == 100, 1)
        update("i", sql.format(", sum(v) AS s"))
        put_ids("i", 7, 8)
        check("it continues", until(30, lambda: {"n": 1, "s": 7} in rows("i_out"), 1))
        check(
            "no record was read again",
            "rebuild has read" not in sluice("query", "logs", "i"),
        )


def an_added_changelog_is_compacted():
    create_stream("c", COLUMNS)
    create_stream(
        "c_names", COLUMNS, ("--cleanup", "compact", "--min-compaction-lag", "1s")
    )
    create_stream("c_out")
    for version in range(3):
        put("c_names", ({"id": i, "v": version * i} for i in range(10)))
    put_ids("c", 0, 100)
    sql = "INSERT INTO c_out SELECT {} AS k, count(*) AS n FROM c {} GROUP BY k"
    sluice("query", "create", "c", sql.format("v", ""))
    with worker():
        check_table("the first text runs", "c_out", expected_totals(100, 10))
        assert until(60, lambda: len(records("c_names")) == 10, 1)
        update("c", sql.format("x.v", "JOIN latest(c_names) x ON x.id = c.v"))
        expected = {str(k): {"k": k, "n": 10} for k in range(0, 20, 2)}
        equal("old records see the new table", table("c_out"), expected)
        equal("unchanged rows are not touched", len(records("c_out")), 10 + 5 + 5)
        put_ids("c", 100, 110)
        check_table(
            "new ones too", "c_out", {k: r | {"n": 11} for k, r in expected.items()}
        )
        equal("compaction is no loss", describe("c")["reason"], "")


def a_resume_deletes_stale_rows():
    create_stream("d", COLUMNS, ("--shards", "2"))
    for name in ("d_out", "d_mixed", "d_ids"):
        create_stream(name)
    put_ids("d", 0, 50)
    sluice("query", "create", "d", totals("d", "d_out", 100))
    sluice(
        "query",
        "create",
        "m",
        totals("d", "d_mixed", 100) + "; INSERT INTO d_ids FROM d",
    )
    with worker():
        for target in ("d_out", "d_mixed"):
            check_table("there are rows", target, expected_totals(50, 100))
        sluice("stream", "trim", "d", "--offset", "5", "--shard", "0", "--yes")
        put_ids("d", 50, 60)
        assert until(30, lambda: len(table("d_out")) == len(table("d_mixed")) == 60, 1)
        assert until(30, lambda: len(rows("d_ids")) == 60, 1)
    living = {str(r["id"]): {"k": r["id"], "n": 1} for r in rows("d")}
    with worker():  # the first one was killed, so the saved states lack the last rows
        restart("d", "oldest")
        restart("m", "oldest")
        for target in ("d_out", "d_mixed"):
            check_table(
                f"{target} has the rows of the remaining records", target, living
            )
            deleted = [r["key"] for r in records(target) if not r.get("data")]
            check("no living row is deleted", not living.keys() & deleted, deleted)
        check(
            "append-only results are repeated",
            until(30, lambda: len(rows("d_ids")) == 115, 1),
        )
        put_ids("d", 159, 160)
        check_table(
            "no record counts twice", "d_out", living | {"59": {"k": 59, "n": 2}}
        )
        restart("d", "latest")
        check_table("a start at the end leaves no row", "d_out", {})


def a_resume_may_repeat_its_start():
    create_stream("r", COLUMNS)
    create_stream("r_out")
    put_ids("r", 0, 10)
    sluice("query", "create", "r", totals("r", "r_out", 2))
    with worker():
        check_table("the query runs", "r_out", expected_totals(10, 2))
        for n in (10, 20):
            restart("r", "2020-01-01T00:00:00Z")
            await_version("r")
            put_ids("r", n, n + 10)
            check_table("no record counts twice", "r_out", expected_totals(n + 10, 2))
        update("r", totals("r", "r_out", 2) + " -- edited")
        check(
            "an edit keeps that state",
            "keeps its state" in sluice("query", "logs", "r"),
        )


def an_edit_replaces_a_registry_that_is_down():
    registries = {"old": Registry(), "new": Registry()}
    for name, registry in registries.items():
        sluice(
            "connection",
            "create",
            name,
            "--kind",
            "registry",
            "--address",
            registry.url,
        )
        schema_id = registry.register("s_names-value", {"type": "object"}, "JSON")
    for name in ("s", "s_names", "s_out"):
        create_stream(name, COLUMNS)
    sluice("stream", "formats", "s_names", "values=registry,registry=old")
    data = base64.b64encode(prefix(schema_id) + b'{"id": 1, "v": 7}').decode()
    put("s_names", [{"key": "1", "data_base64": data}], ("--format", "json"))
    sql = "INSERT INTO s_out SELECT s.id, x.v FROM s JOIN latest(s_names) x USING (id)"
    sluice("query", "create", "s", sql)
    registries["old"].fault = "down"
    put_ids("s", 1, 2)
    with worker():
        assert until(30, lambda: describe("s")["records_in"] == 1, 1), describe("s")
        sluice("stream", "formats", "s_names", "values=registry,registry=new")
        update("s", sql + " -- moved")
        equal("the waiting row has its result", rows("s_out"), [{"id": 1, "v": 7}])


def a_second_edit_replaces_a_stuck_rebuild():
    create_stream("e", COLUMNS)
    create_stream("e_out")
    put_ids("e", 0, 100)
    address = ("--address", "127.0.0.1:9/none", "--user", "nobody")
    sluice("connection", "create", "e", "--kind", "postgres", *address, secret="unused")
    sluice("query", "create", "e", totals("e", "e_out", 4))
    with worker():
        check_table("the first text runs", "e_out", expected_totals(100, 4))
        sluice("stream", "trim", "e", "--all", "--yes")
        source = ("--table", "t(v BIGINT)=postgres:SELECT 1", "--connection", "t=e")
        sluice(
            "query", "update", "e", "--yes", totals("e JOIN t USING (v)", "e_out", 4), *source
        )
        check_reason("e", "cannot rebuild the state: cannot load table 't'")
        put_ids("e", 100, 120)
        update("e", totals("e", "e_out", 4))
        check_table("the state is still there", "e_out", expected_totals(120, 4))


def lookups_lose_nothing_under_load():
    for name in ("f", "f_people"):
        create_stream(name, COLUMNS, ("--shards", "2"))
    create_stream("f_out")

    def write(first, end):
        put_ids("f_people", first, end)
        put_ids("f", first, end)

    sql = "INSERT INTO f_out SELECT f.id {} FROM f JOIN latest(f_people) USING (id)"
    sluice("query", "create", "f", sql.format(""))
    with worker():
        with load(write) as count:
            for columns in (", f.v", "", ", f.v"):
                n = len(rows("f_out"))
                assert until(30, lambda n=n: len(rows("f_out")) > n, 1)
                update("f", sql.format(columns))
        until(30, lambda: len(rows("f_out")) >= count[0], 1)
        equal(
            "each has one result",
            sorted(r["id"] for r in rows("f_out")),
            [*range(count[0])],
        )


def pending_changes_outlast_the_end_of_a_lookup():
    for name in ("p", "p_people"):
        create_stream(name, COLUMNS)
        put_ids(name, 0, 5)
    create_stream("p_out")
    sql = "INSERT INTO p_out SELECT p.id {} FROM p LEFT JOIN latest(p_people) x USING (id)"
    sluice("query", "create", "p", sql.format(", x.v"))
    with worker() as process:
        assert until(30, lambda: len(rows("p_out")) == 5, 1)
        process.terminate()
        process.wait()
    put_ids("p_people", 5, 10)
    put_ids("p_people", 10, 15)
    sluice("query", "update", "p", sql.format(", x.v, p.shard_id AS shard"))
    with worker():
        await_version("p")
        put_ids("p", 5, 15)
        until(30, lambda: len(rows("p_out")) == 15, 1)
        check(
            "the lookup is replaced", "join is rebuilt" in sluice("query", "logs", "p")
        )
        found = {r["id"]: r["v"] for r in rows("p_out") if r["id"] >= 5}
        equal("later rows see every change", found, {i: i % 10 for i in range(5, 15)})


def rebuilds_amid_kills():
    create_stream("g", COLUMNS, ("--shards", "2"))
    for name in ("g_out", "g_kept", "g_first"):
        create_stream(name, options=("--shards", "2"))

    def text(n):
        first = f"SELECT id FROM g WHERE v >= -{n} QUALIFY row_number() OVER (PARTITION BY id) = 1"
        parts = [totals("g", "g_out", 20 - n), totals("g", "g_kept", 3)]
        parts.append("INSERT INTO g_first " + first)
        return ";".join(parts[n % 3 :] + parts[: n % 3])

    sluice("query", "create", "g", text(0))
    with worker():
        with load(lambda first, end: put_ids("g", first, end)) as count:
            for n in range(1, 9, 2):
                with worker():
                    time.sleep(4)
                    for version in (n, n + 1):
                        sluice("query", "update", "g", text(version))
                        time.sleep(random.uniform(0.5, 4))
                    if n == 3:
                        control_node("kill", 2)
                if n == 5:
                    control_node("start", 2)
                    sluice("shard", "split", "g", "0")
                time.sleep(8)  # lets the leases of the killed worker expire
        check_table(
            "the rebuilt totals are exact", "g_out", expected_totals(count[0], 12)
        )
        check_table("so are the kept ones", "g_kept", expected_totals(count[0], 3))
        until(30, lambda: len(rows("g_first")) >= count[0], 1)
        equal(
            "each has one result",
            sorted(r["id"] for r in rows("g_first")),
            [*range(count[0])],
        )
        deleted = {int(r["key"]) for r in records("g_out") if not r.get("data")}
        check("no living row is deleted", min(deleted, default=12) >= 12, deleted)


if __name__ == "__main__":
    run_cases(
        [
            a_rebuild_follows_splits_and_merges,
            expired_records_matter_only_to_a_rebuild,
            added_aggregates_leave_the_others,
            filling_a_window_skips_earlier_records,
            an_added_changelog_is_compacted,
            a_resume_deletes_stale_rows,
            a_resume_may_repeat_its_start,
            an_edit_replaces_a_registry_that_is_down,
            a_second_edit_replaces_a_stuck_rebuild,
            lookups_lose_nothing_under_load,
            pending_changes_outlast_the_end_of_a_lookup,
            rebuilds_amid_kills,
        ]
    )
