"""The test cases of query_reverts.sh. Usage: query_reverts.py SLUICE DIRECTORY [CASE...]"""

import json
import os
import subprocess
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from unittest import mock

from checks import check, equal, until
from harness.inject import Control
from query_rebuilds import (
    COLUMNS,
    METRICS,
    check_reason,
    check_table,
    control_node,
    expected_totals,
    put_ids,
    restart,
    table,
    totals,
    update,
)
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


def run_json(*words):
    done = subprocess.run([sluice.program, "-o", "json", *words], capture_output=True, check=True)
    return json.loads(done.stdout)


def preview(name, *words):
    found = run_json("query", "update", name, "--dry-run", *words)
    return found | {"lines": "\n".join(line["text"] for line in found["summary"])}


def describe_edits(name):
    """A description omits them if the node is slow."""
    found = {}
    assert until(30, lambda: found.update(describe(name)) or "snapshots" in found, 1)
    return found


def snapshots(name):
    return [s["version"] for s in describe_edits(name)["snapshots"]]


def start_old_query(name):
    """Counts 100 records, which then expire."""
    create_stream(name, COLUMNS, ("--shards", "2"))
    create_stream(name + "_out")
    put_ids(name, 0, 100)
    sluice("query", "create", name, totals(name, name + "_out", 5), "--partitions", "2")
    check_table("the totals are complete", name + "_out", expected_totals(100, 5))
    assert until(30, lambda: describe(name)["records_in"] == 100, 1)
    sluice("stream", "trim", name, "--all", "--yes")


def a_revert_survives_kills_and_a_new_key():
    def needs_only_the_new_key():
        found = run_json("stream", "encrypt", "a", "--status")[1:]
        return found and all(x["key"] == "alias/a" and not x["needs_previous_key"] for x in found)

    with worker():
        start_old_query("a")
        check("the preview announces a snapshot", preview("a", totals("a", "a_out", 7))["snapshot"])
        update("a", totals("a", "a_out", 7))
        put_ids("a", 100, 120)
        sluice("shard", "split", "a", "0")
        sluice("query", "update", "a", "--yes", totals("a", "a_out", 9))
    with worker(), worker():
        put_ids("a", 120, 140)
        assert until(60, lambda: len(table("a_out")) == 9, 1)
        check_reason("a", "incomplete")
        equal("each edit has a snapshot", snapshots("a"), [2, 3])
        shown = until(30, lambda: "--revert 2" in sluice("query", "describe", "a"), 1)
        check("the status has the command", shown)
        sluice("key", "create", "--alias", "alias/a")
        sluice("stream", "encrypt", "a", "alias/a")
        check("the snapshots get the new key", until(60, needs_only_the_new_key, 1))
        control_node("kill", 2)
        put_ids("a", 140, 150)
    with worker(metrics=METRICS):
        found = preview("a", "--revert", "2")
        equal("the revert is no loss", (found["restores"], found["loses_state"]), (2, False))
        sluice("query", "update", "a", "--revert", "2")
        assert until(60, lambda: "restored the state" in sluice("query", "logs", "a"), 1)
        control_node("start", 2)
        put_ids("a", 150, 160)
        check_table("it recovers everything", "a_out", expected_totals(160, 5))
        check("the warning ends", until(30, lambda: describe("a")["reason"] == "", 1))
        with urllib.request.urlopen(f"http://{METRICS}/metrics", timeout=60) as response:
            check("it is counted", b"query_rebuilds_restored_total 1\n" in response.read())
    equal("an unknown version fails", sluice.run("query", "update", "a", "--revert", "9")[0], 1)


def the_previous_sql_restores_its_state():
    with worker():
        start_old_query("b")
        first = totals("b", "b_out", 5)
        create_stream("b_other", COLUMNS)
        create_stream("b_ids")
        detours = (
            [first.replace("count(*)", "max(v)")],
            [totals("b_other", "b_out", 5)],
            ["INSERT INTO b_ids SELECT id FROM b"],
            [totals("b", "b_out", 3), first.replace(" FROM", ", min(v) AS m FROM")],
        )
        for i, texts in enumerate(detours):
            for text in texts:
                update("b", text)
            put_ids("b", 100 + 10 * i, 110 + 10 * i)
            update("b", f"{first} -- {i}")
            check_table(f"after {texts}", "b_out", expected_totals(110 + 10 * i, 5))
        update("b", totals("b", "b_out", 2))
        equal("the oldest of too many stays", (len(snapshots("b")), snapshots("b")[0]), (8, 2))
        put_ids("b", 140, 150)
        assert until(30, lambda: table("b_out") == expected_totals(50, 2), 1)
        sluice("query", "pause", "b")
        assert until(30, lambda: describe("b")["records_behind"] == 0, 1)
        sluice("stream", "trim", "b", "--all", "--yes")
        sluice("query", "resume", "b")
        check("records that expire in between are a loss", preview("b", first)["loses_state"])
        update("b", first)
        check_table("the rest is restored", "b_out", expected_totals(140, 5))
        check_reason("b", "lacks 10 records")
        restart("b", "oldest")
        check("a new start removes the snapshots", until(60, lambda: not snapshots("b"), 1))


def a_snapshot_expires_after_a_day():
    path = f"{directory}/clock"
    clock = Control(path, "/nowhere").clock
    library = Path(sluice.program).with_name("libsluice-inject.so")
    with worker():
        start_old_query("x")
        update("x", totals("x", "x_out", 2))
    clock.set(wall_s=86400)
    with ExitStack() as stack:
        with mock.patch.dict(os.environ, LD_PRELOAD=str(library), SLUICE_INJECT=path):
            stack.enter_context(worker())
        check("the worker removes it", until(60, lambda: not snapshots("x"), 1), describe("x"))
    equal("it cannot be restored", sluice.run("query", "update", "x", "--revert", "2")[0], 1)


def compaction_and_tables_are_announced():
    create_stream("c", COLUMNS)
    create_stream("c_names", COLUMNS, ("--cleanup", "compact", "--min-compaction-lag", "1h"))
    create_stream("c_out")
    path = Path(directory, "factors.csv")
    path.write_text("v,f\n" + "".join(f"{v},1\n" for v in range(10)), encoding="utf-8")
    put_ids("c_names", 0, 10)
    put_ids("c", 0, 100)
    text = """CREATE STREAM m AS SELECT c.v, f FROM c JOIN t USING (v);
        INSERT INTO c_out SELECT x.v % {} AS k, sum(f) AS n
        FROM m JOIN latest(c_names) x ON x.id = m.v GROUP BY k"""
    sluice("query", "create", "c", text.format(5), "--table", f"t={path}")
    with worker():
        check_table("the query runs", "c_out", expected_totals(100, 5))
        path.write_text("v,f\n1,2\n", encoding="utf-8")
        check("a table changes", "from now on" in preview("c", "--table", f"t={path}")["lines"])
        update("c", "--table", f"t={path}")
        put_ids("c_names", 0, 8)
        sluice("stream", "update", "c_names", "--min-compaction-lag=0s", "--max-compaction-lag=1s")
        assert until(60, lambda: len(records("c_names")) == 10, 1)
        found = preview("c", text.format(2))
        check("it is a loss", found["loses_state"] and "compaction" in found["lines"], found)
        check("so may be the table", "with its current rows" in found["lines"], found)
        update("c", text.format(2))
        check_reason("c", "compaction has removed versions of 'c_names'")
        equal("the rebuild stops", describe("c")["state"], "stuck")
        check("the status names the table", until(30, lambda: describe("c").get("rebuilt"), 1))
        update("c", text.format(5))
        check_table("a revert has the earlier lookups", "c_out", expected_totals(100, 5))


def a_large_rebuild_is_announced():
    create_stream("d", COLUMNS)
    create_stream("d_out")
    put_ids("d", 0, 2000)
    text = "INSERT INTO d_out SELECT id, length(max(repeat('x', {} + v))) AS n FROM d GROUP BY id"
    sluice("query", "create", "d", text.format(30000), "--memory", "200", "--partitions", "2")
    with worker("--query-memory", "400MiB"):
        assert until(60, lambda: len(table("d_out")) == 2000, 1), describe("d")
        assert until(30, lambda: describe("d")["state_bytes"] > 55 << 20, 1), describe("d")
        assert until(30, lambda: describe("d")["records_behind"] == 0, 1)
        check("the preview warns", preview("d", text.format(1))["exceeds_memory"])
        check("memory helps", not preview("d", text.format(1), "--memory", "512")["exceeds_memory"])
    expected = table("d_out")
    sluice("stream", "trim", "d", "--all", "--yes")
    with worker():
        update("d", text.format(1))
        sluice("key", "create", "--alias", "alias/d")
        sluice("stream", "encrypt", "d", "alias/d")
        status = ("stream", "encrypt", "d", "--status")
        assert until(60, lambda: run_json(*status)[1]["key"] == "alias/d", 1)
        assert until(60, lambda: not run_json(*status)[1]["needs_previous_key"], 1)
        update("d", "--revert", "2")
        check_table("a large snapshot is copied and restored", "d_out", expected)


JOIN = "INSERT INTO {0}_out SELECT o.id, price::INT AS p FROM {0} o JOIN items ON items.id = v"


def repair(name, wrong, n, *words):
    """Corrects the file of a stuck query. Returns its reason, and the ids of the results."""
    path = Path(directory, "items.csv")
    source = ("--table", f"items={path}")
    create_stream(name, COLUMNS)
    create_stream(name + "_out")
    path.write_text("id,price\n" + wrong, encoding="utf-8")
    put(name, ({"id": i, "v": 1} for i in range(n)))
    sluice("query", "create", name, JOIN.format(name), *source, "--partitions", "1")
    assert until(90, lambda: describe(name)["state"] == "stuck", 1), describe(name)
    reason = describe(name)["reason"]
    path.write_text("id,price\n1,5\n", encoding="utf-8")
    sluice("query", "update", name, *source, *words)
    assert until(180, lambda: "is in effect" in sluice("query", "logs", name), 1)
    put(name, [{"id": n, "v": 1}])
    until(30, lambda: len(rows(name + "_out")) + describe(name)["records_failed"] > n, 1)
    return reason, sorted(row["id"] for row in rows(name + "_out"))


def a_reference_file_is_corrected():
    with worker():
        for name, words in (("e", ()), ("f", (JOIN.format("f") + " WHERE v > 0",))):
            reason, ids = repair(name, "1,5\nTotal,5\n", 100, *words)
            check("the status names the value", "table 'items'" in reason and "Total" in reason)
            equal("all rows that waited are joined", ids, [*range(101)])


def a_corrected_file_ends_a_failing_batch():
    with worker("--query-seconds", "20"):  # too many rows fail, or finding them takes too long
        ids = repair("g", "1,unknown\n", 1010)[1]
        equal("rows that fail are counted", len(ids) + describe("g")["records_failed"], 1011)


def a_replay_omits_what_a_rebuild_has_retried():
    create_stream("h", "id BIGINT, v VARCHAR")
    for name in ("h_out", "h_dead", "h_copy"):
        create_stream(name)
    text = "INSERT INTO h_out SELECT 1 AS k, sum({}::INT) AS n FROM h GROUP BY k"
    put("h", [{"id": 1, "v": "$1"}, {"id": 2, "v": "$10"}, {"id": 3, "v": "100"}])
    sluice("query", "create", "h", text.format("v"), "--dead-letter", "h_dead")
    replay = ("dead-letter", "replay", "h_dead", "--to")
    with worker():
        assert until(30, lambda: describe("h")["records_failed"] == 2, 1)
        assert until(30, lambda: describe("h")["records_behind"] == 0, 1)
        sluice("stream", "trim", "h", "--offset", "1", "--shard", "0", "--yes")
        sluice("query", "pause", "h")
        sluice("query", "update", "h", "--yes", text.format("ltrim(v, '$')"))
        equal("a replay cannot overtake the update", sluice.run(*replay, "h")[0], 1)
        sluice("query", "resume", "h")
        done = run_json(*replay, "h")
        equal("only the expired record is replayed", (done["replayed"], done["left_out"]), (1, 1))
        until(30, lambda: rows("h_out")[-1]["n"] >= 111, 1)
        equal("each record counts once", rows("h_out")[-1]["n"], 111)
        equal("another stream gets all", run_json(*replay, "h_copy")["replayed"], 2)
        equal("so does the source, if asked", run_json(*replay, "h", "--retried")["replayed"], 2)


run_cases(
    [
        a_revert_survives_kills_and_a_new_key,
        the_previous_sql_restores_its_state,
        a_snapshot_expires_after_a_day,
        compaction_and_tables_are_announced,
        a_large_rebuild_is_announced,
        a_reference_file_is_corrected,
        a_replay_omits_what_a_rebuild_has_retried,
        a_corrected_file_ends_a_failing_batch,
    ]
)
