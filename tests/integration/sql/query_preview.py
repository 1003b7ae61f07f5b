"""The test cases of query_preview.sh. Usage: query_preview.py SLUICE DIRECTORY [CASE...]"""

import json
import subprocess
import sys
from pathlib import Path

from checks import check, equal
from query_engine import message
from query_world import create_stream, describe, directory, put, run_cases, sluice


def totals(name, items="sum(v) AS total", rest=""):
    return f"INSERT INTO {name}_out SELECT k, {items} FROM {name} {rest} GROUP BY k"


def create_query(name, text, *options):
    create_stream(name)
    create_stream(name + "_out")
    put(name, [{"k": "a", "v": 100, "spare": None}])
    sluice("query", "create", name, text, *options)


def run_json(*words):
    done = subprocess.run([sluice.program, "-o", "json", *words], capture_output=True, check=False)
    assert done.returncode == 0, (words, done.stderr)
    return json.loads(done.stdout)


def preview(name, *words):
    return run_json("query", "update", name, "--dry-run", *words)


def outcomes(found):
    return {step["outcome"] for step in found["state"]}


def a_new_sample_does_not_change_the_plan():
    create_query("a", totals("a"))
    columns = describe("a")["inputs"]
    put("a", [{"k": 7, "v": "n/a", "spare": 1, "total": 2, "w": 3}])
    check(
        "identical SQL changes nothing", run_json("query", "update", "a", totals("a"))["unchanged"]
    )
    equal("a comment keeps the state", outcomes(preview("a", totals("a") + " -- x")), {"kept"})
    equal("the columns stay", describe("a")["inputs"], columns)
    sluice("query", "update", "a", totals("a", "sum(v) AS total, sum(w), sum(spare)"))
    found = describe("a")["inputs"][0]["columns"]
    equal("newly named fields are sampled", found, "k VARCHAR, v BIGINT, spare BIGINT, w BIGINT")
    sluice("stream", "trim", "a", "--all")
    equal("no record is needed for the columns", len(preview("a", totals("a"))["state"]), 1)
    sluice("stream", "columns", "a", "k VARCHAR, v DOUBLE")
    equal("a declaration replaces them", outcomes(preview("a", totals("a"))), {"rebuilt"})


def a_table_keeps_its_types_while_they_fit():
    path = Path(directory, "weights.csv")
    table = ("--table", f"t={path}")
    path.write_text("k,w\na,1.5\n", encoding="utf-8")
    create_query("b", totals("b", "w, count(*) AS n", "JOIN t USING (k)") + ", w", *table)
    path.write_text("k,w\na,2\n", encoding="utf-8")
    equal("whole numbers fit", outcomes(preview("b", *table)), {"kept"})
    sluice("query", "update", "b", "--table", f"t(k VARCHAR, w BIGINT)={path}")
    path.write_text("k,w\na,2.5\n", encoding="utf-8")
    check("a fraction is not rounded", "rebuilt" in outcomes(preview("b", *table)))


def changed_formats_are_a_change():
    create_query("formats", totals("formats"))
    check("nothing has changed yet", preview("formats")["unchanged"])
    sluice("stream", "formats", "formats", "debezium")
    check("the preview shows a change", not preview("formats")["unchanged"])
    done = run_json("query", "update", "formats")
    equal("so does the update", (done["unchanged"], outcomes(done)), (False, {"rebuilt"}))
    check("a second update changes nothing", preview("formats")["unchanged"])
    create_stream("garbled")
    sluice("put", "garbled", text="no event\n")
    sluice("stream", "formats", "garbled", "debezium")
    command = [sluice.program, "query", "create", "garbled", totals("garbled")]
    error = subprocess.run(command, capture_output=True, text=True, check=False).stderr
    check("undecodable records are not called missing", "its formats can decode" in error, error)


def a_loss_is_announced():
    create_query("c", totals("c"))
    edited = totals("c", rest="WHERE v > 1")
    found = preview("c", edited)
    equal("the source is named", found["state"][0]["streams"], ["c"])
    equal(
        "its records exist", (found["sources"][0]["complete"], found["loses_state"]), (True, False)
    )
    equal("the target is corrected", found["corrected"], ["c_out"])
    sluice("stream", "trim", "c", "--all")
    shown = sluice("query", "update", "c", "--dry-run", edited)
    parts = ("rebuilt     line 1: GROUP BY, from c", "have expired", "stale rows", "warning:")
    check("a dry run shows the loss", all(part in shown for part in parts), shown)
    helper = Path(__file__).parents[2] / "lib/on_terminal.py"
    terminal = [sys.executable, helper, "n", sluice.program]
    asked = subprocess.run(
        [*terminal, "query", "update", "c", edited], capture_output=True, text=True, check=False
    )
    check("a user can decline", asked.returncode == 1 and "[y/N]" in asked.stdout, asked.stdout)
    status, shown = sluice.run("sql", f"CREATE OR REPLACE QUERY c AS {edited};")
    check("the shell refuses", status == 1 and "was not updated" in shown, shown)
    status, shown = sluice.run("query", "update", "c", edited)
    check("so does a script", status == 1 and "use --yes" in shown, shown)
    equal("nothing has changed so far", describe("c")["text"], totals("c"))
    check("--yes is warned", "warning:" in sluice("query", "update", "c", "--yes", edited))
    equal("and goes on", describe("c")["text"], edited)


def forgotten_results_are_announced():
    create_query("old", totals("old"), "--state-lifetime", "1h")
    edited = totals("old", rest="WHERE v > 1")
    shown = sluice("query", "update", "old", edited, "--dry-run")
    check("old rows stay", "old_out: rows that are older than the state lifetime" in shown, shown)
    create_stream("new_out")
    shown = sluice("query", "update", "old", edited.replace("old_out", "new_out"), "--dry-run")
    check("but not in a new stream", "state lifetime stay" not in shown, shown)


def only_records_since_the_start_are_needed():
    create_stream("d")
    create_stream("d_out")
    put("d", [{"k": "a", "v": 1}])
    sluice("query", "create", "d", totals("d"), "--start", "latest")
    source = preview("d", totals("d", rest="WHERE v > 1"))["sources"][0]
    check("the rebuild begins at the start", source["from_ms"] > 0 and source["complete"], source)
    put("d", [{"k": "a", "v": 2}])
    sluice("stream", "trim", "d", "--all")
    check("later records count", preview("d", totals("d", rest="WHERE v > 1"))["loses_state"])


def the_shell_replaces_a_query():
    create_stream("e", "k VARCHAR, v BIGINT")
    create_stream("e_out")
    command = "CREATE OR REPLACE QUERY e AS "
    sluice("sql", command + totals("e"))
    sluice("query", "update", "e", "--memory", "128")
    edited = totals("e", rest="WHERE v > 1") + "; "
    shown = sluice("sql", f"EXPLAIN {command}BEGIN {edited}END;")
    check("EXPLAIN shows the rebuild", "rebuilt" in shown, shown)
    equal("and changes nothing", describe("e")["text"], totals("e"))
    check("the update shows it too", "rebuilt" in sluice("sql", f"{command}BEGIN {edited}END;"))
    found = describe("e")
    equal("other settings stay", (found["text"], found["memory_mib"]), (edited, 128))
    check("CREATE alone is refused", sluice.run("sql", "CREATE QUERY e AS " + totals("e"))[0] == 1)
    shown = sluice("stream", "delete", "e_out")
    check("a deletion names the writer", "is written by query 'e'" in shown, shown)


def plan_update(old, new, level, revision=0):
    """Returns what the planner gives the console for a query that an earlier release has stored."""
    columns = [(5, message((1, n), (2, t))) for n, t in (("v", "BIGINT"), ("t", "TIMESTAMPTZ"))]
    settings = [(3, message((2, "s"), *columns)), (6, 1), (41, 2)]
    stored = message((1, 3), (2, "q"), (18, message((1, old), *settings, (44, revision))))
    edit = message((1, stored), (3, level))
    query = message((1, new), *settings, (44, max(level - 14, 0)), (70, edit))
    done = subprocess.run(
        [sluice.program + "-query", "plan"], input=query, capture_output=True, check=True
    )
    return json.loads(done.stdout)["edit"]


def a_released_query_is_previewed():
    text = "INSERT INTO o SELECT v, sum(v) OVER (ORDER BY t) AS total FROM s"
    edit = plan_update(text, text + " -- x", 15)
    equal("a comment keeps its rules", (edit["revision"], outcomes(edit["preview"])), (0, {"kept"}))
    edit = plan_update(text, text + " WHERE v > 0", 15)
    equal("a rebuild has the new ones", edit["revision"], 1)
    found = plan_update(text, text + " -- x", 14)["preview"]
    equal("level 14 cannot rebuild", (outcomes(found), found["sources"]), ({"starts_empty"}, []))
    check("which is a loss", found["loses_state"])
    for star, revision in (("* EXCLUDE (sequence_number)", 2), ("* NOT LIKE 'v%'", 3)):
        text = f"INSERT INTO o SELECT DISTINCT * FROM (SELECT {star} FROM s)"
        edit = plan_update(text, text + " -- x", 17, revision=2)
        equal(f"state is kept unless a field leaks: {star}", edit["revision"], revision)


def other_jobs_have_dry_runs():
    create_stream("f")
    sluice("connection", "create", "f", "--kind", "http", "--address", "http://127.0.0.1:9")
    sluice("connection", "create", "g", "--kind", "files", "--address", "g", "--default")
    sluice("function", "create", "f", "--http", "f", "--timeout", "5s")
    sluice("mapping", "create", "f", "--from", "f", "--function", "f", "--batch", "10")
    sluice("delivery", "create", "f", "--from", "f", "--to", "files:first/")
    changes = (
        ("function", "timeout", "5s", "7s"),
        ("mapping", "batch", "10", "20"),
        ("delivery", "to", "files:first/", "files:second/"),
    )
    for noun, option, old, new in changes:
        before = run_json(noun, "describe", "f")
        found = run_json(noun, "update", "f", f"--{option}", new, "--dry-run")["changes"]
        equal(f"a {noun} shows its change", found, [{"option": option, "from": old, "to": new}])
        equal("and stays as it is", run_json(noun, "describe", "f")["version"], before["version"])


run_cases(
    [
        a_new_sample_does_not_change_the_plan,
        a_table_keeps_its_types_while_they_fit,
        changed_formats_are_a_change,
        a_loss_is_announced,
        forgotten_results_are_announced,
        only_records_since_the_start_are_needed,
        the_shell_replaces_a_query,
        a_released_query_is_previewed,
        other_jobs_have_dry_runs,
    ]
)
