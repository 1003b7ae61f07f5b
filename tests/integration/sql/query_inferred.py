"""The test cases of query_inferred.sh. Usage: query_inferred.py SLUICE DIRECTORY [CASE...]"""

import json
import re
import shlex
from decimal import Decimal

from checks import check, equal, finish, until, until_equal
from query_world import create_stream, describe, put, rows, run_cases, sluice, worker

SECONDS = 90
TIME = "2026-01-31T12:00:00Z"


def put_texts(stream, texts):
    sluice("put", stream, text="".join(text + "\n" for text in texts))


def select(text):
    """Returns the rows in a fixed order, with exact numbers, or else the error."""
    status, output = sluice.run("sql", "--format", "json", text)
    lines = [line for line in output.splitlines() if line.startswith("{")]
    found = [json.loads(line, parse_float=Decimal, parse_int=Decimal) for line in lines]

    def spell(value):
        return str(value.normalize()) if isinstance(value, Decimal) else value

    return output if status != 0 else sorted(found, key=lambda r: json.dumps(r, default=spell))


def get_status(name):
    flat = {}
    json.loads(json.dumps(describe(name)), object_hook=flat.update)
    return flat


def create_view(name, text):
    sluice("sql", f"CREATE MATERIALIZED VIEW {name} AS {text}")


def check_view(name, text, failed=0):
    expected = select(text)
    check(f"the SELECT of {name} is valid", isinstance(expected, list), expected)
    if not equal(name, until_equal(SECONDS, lambda: select(f"FROM {name}"), expected), expected):
        print(get_status(name), sluice("query", "logs", name), flush=True)

    def count_failed():
        return int(get_status(name).get("records_failed", 0))

    equal(f"the failed records of {name}", until_equal(SECONDS, count_failed, failed), failed)


def follow_advice(name, *causes):
    def find_command():
        status = get_status(name)
        reason = status.get("reason", "") if status["state"].lower() == "stuck" else ""
        has_causes = all(cause in reason for cause in causes)
        return has_causes and re.search(r"To continue, run 'sluice (.*)'$", reason)

    command = until(SECONDS, find_command)
    assert check(f"{name} stops: {causes}", command, get_status(name))
    sluice(*shlex.split(command.group(1)))


def types_widen():
    """One view has all kinds at once, so its widenings follow each other, also within rebuilds."""
    create_stream("a", options=("--shards", "3"))
    first = {"zip": 10115, "flag": True, "t": TIME, "tag": "x", "none": None, "n": 1, "id": 1}
    first |= {"o": {"code": 1, "list": [1]}}
    put("a", [first] * 6, ())
    keys = "SELECT zip, flag, t, tag, o.code AS code, count(*) AS c FROM a GROUP BY ALL"
    numbers = (
        "SELECT max(none) AS none, sum(n) AS n, max(id) AS id, max(o.list[0]) AS element FROM a"
    )
    create_view("a1", keys)
    create_view("a2", numbers)
    reader = "SELECT zip, sum(c) AS c FROM a1 GROUP BY zip"
    create_view("a3", reader)
    check_view("a3", reader)
    changes = [{"zip": "K1A 0B1"}, {"zip": "01067"}, {"flag": "yes"}, {"t": "2026-01-31"}]
    changes += [{"tag": {"a": [1]}}, {"o": {"code": "B7", "list": [10**25]}}]
    changes += [{"none": 9}, {"none": 10}, {"n": 1.5}, {"id": 10**30}, {"n": 2**-70}, {}]
    put("a", [first | change for change in changes], ())
    check_view("a1", keys)
    check_view("a2", numbers)
    check_view("a3", reader)
    check("the table has the type", re.search(r"zip +VARCHAR", sluice("stream", "columns", "a3")))
    sluice("sql", "DROP MATERIALIZED VIEW a3")

    sluice("stream", "trim", "a", "--all", "--yes")
    before = select("SELECT zip, sum(c) AS c FROM a1 GROUP BY zip")
    put("a", [first], ())
    edited = keys.replace("count(*) AS c", "count(*) AS c, count(n) AS m")
    sluice("sql", f"CREATE OR REPLACE MATERIALIZED VIEW a1 AS {edited}")
    before[[row["zip"] for row in before].index("10115")]["c"] += 1
    after = until_equal(SECONDS, lambda: select(reader), before)
    equal("an update keeps the wider types, and so the state", after, before)


def a_star_gains_fields():
    create_stream("b")
    put("b", [{"id": 1, "v": 1}, {"id": 2, "v": 2}])
    text = "SELECT * EXCLUDE (sequence_number, approximate_arrival_time) FROM latest(b)"
    create_view("b1", text)
    until(SECONDS, lambda: len(select("FROM b1")) == 2)
    put("b", [{"id": 2, "v": 3, "late": "x", "more": 7}, {"id": 3, "v": 4, "more": "y"}])
    columns = "SELECT id, v, late, more FROM "
    expected = select(columns + "latest(b)")
    equal("new fields", until_equal(SECONDS, lambda: select(columns + "b1"), expected), expected)
    put("b", [{"id": 4, "v": 5, "V": 6, "__v": 7}])
    expected = [{"v": 5, "V_2": 6, "_v": 7}]
    names = "SELECT v, V_2, _v FROM b1 WHERE id = 4"
    equal("reserved names", until_equal(SECONDS, lambda: select(names), expected), expected)


def a_star_stops_at_a_field_without_a_column():
    """Only a star that reaches the result loses the field."""
    for i, name in enumerate(["", 'a"b', "x" * 101]):
        create_stream(f"h{i}")
        put(f"h{i}", [{"id": 1, name: 7}])
        create_view(f"star{i}", f"SELECT * FROM latest(h{i})")
    create_view("counted", "SELECT count(*) AS n FROM (SELECT * FROM h0)")
    check_view("counted", "SELECT 1 AS n")
    for i in range(3):
        follow_advice(f"star{i}", "new field at offset 0", "cannot gain a column")
    for i in range(3):
        ids = until_equal(SECONDS, lambda i=i: select(f"SELECT id FROM star{i}"), [{"id": 1}])
        equal("the view continues without the field", ids, [{"id": 1}])


def queries_without_state_and_windows():
    create_stream("c")
    create_stream("c_out")
    create_stream("c_windows")
    put("c", [{"code": 1}])
    sluice("query", "create", "c1", "INSERT INTO c_out SELECT code || '!' AS x FROM c")
    window = "SELECT code, count(*) AS n FROM tumble(c, INTERVAL 5 SECOND) GROUP BY code"
    sluice("query", "create", "c2", f"INSERT INTO c_windows {window}")
    until(SECONDS, lambda: rows("c_out"))
    put("c", [{"code": 2}, {"code": "007"}, {"code": 3}])
    expected = ["007!", "1!", "2!", "3!"]
    found = until_equal(SECONDS, lambda: sorted(row["x"] for row in rows("c_out")), expected)
    equal("each record has one result", found, expected)
    expected = [("007", 1), ("1", 1), ("2", 1), ("3", 1)]

    def get_windows():
        return sorted((str(row["code"]), row["n"]) for row in rows("c_windows"))

    equal("each record is in one window", until_equal(SECONDS, get_windows, expected), expected)


def a_computed_number_stops():
    create_stream("d")
    put("d", [{"zip": 1, "price": 10, "o": {"n": 1}, "kind": "a"}], ())
    text = "SELECT zip, max(price) AS m, sum(o.n) AS n FROM d WHERE kind = 'a' GROUP BY zip"
    create_view("d1", text)
    check_view("d1", text)
    put_texts(
        "d",
        [
            '{"zip":1,"price":11,"o":{"n":1},"kind":"a"}',
            "no JSON",
            '{"zip":1,"price":"n/a","kind":"a"}',
            '{"zip":1,"o":{"n":"many"},"kind":"a"}',
            '{"zip":"X","price":9,"o":{"n":5},"kind":"a"}',
        ],
    )
    follow_advice("d1", "column 'price'", "cannot compute")
    follow_advice("d1", "column 'o'")
    check_view("d1", "FROM (VALUES ('1', 11, 2), ('X', 9, 5)) t(zip, m, n)", failed=3)


def new_sql_may_need_the_first_type():
    """The command cannot see the widened column of a query without state."""
    create_stream("f")
    create_stream("f_out")
    put("f", [{"code": 1}], ("--key", "k"))
    sluice("query", "create", "f1", "INSERT INTO f_out SELECT code || '!' AS x FROM f")
    put("f", [{"code": "A"}], ("--key", "k"))

    def check_results(what, *expected):
        equal(what, until_equal(SECONDS, lambda: rows("f_out"), [*expected]), [*expected])

    check_results("the column is widened", {"x": "1!"}, {"x": "A!"})
    sluice("query", "update", "f1", "INSERT INTO f_out SELECT code * 2 AS x FROM f")
    until(SECONDS, lambda: "version 2 is in effect" in sluice("query", "logs", "f1"))
    put("f", [{"code": 4}], ("--key", "k"))
    check_results("it is a number again", {"x": "1!"}, {"x": "A!"}, {"x": 8})


def a_rebuild_and_a_reader_stop():
    create_stream("g")
    put("g", [{"zip": 1, "price": 10}], ())
    text = "SELECT zip, sum(price) AS total FROM g GROUP BY zip"
    sluice("query", "create", "g1", "--keep-type", "*", f"CREATE MATERIALIZED VIEW g1 AS {text}")
    create_view("g2", "SELECT sum(zip) AS zips FROM g1")
    put("g", [{"zip": 1, "price": "n/a"}, {"zip": 2, "price": 5}], ())
    check_view("g1", "FROM (VALUES (1, 10), (2, 5)) t(zip, total)", failed=1)
    sluice("query", "update", "g1", "--keep-type", "")
    until(SECONDS, lambda: "version 2 is in effect" in sluice("query", "logs", "g1"))
    put("g", [{"zip": "X", "price": 1}], ())
    follow_advice("g1", "cannot rebuild", "column 'price'")
    check_view("g1", "FROM (VALUES ('1', 10), ('2', 5), ('X', 1)) t(zip, total)", failed=1)
    follow_advice("g2", "column 'zip'", "cannot compute")
    check_view("g2", "SELECT 3 AS zips", failed=1)
    sluice("sql", "DROP MATERIALIZED VIEW g2")


def lost_records_stop():
    create_stream("e")
    put("e", [{"zip": 1, "price": 10}] * 5, ())
    text = "SELECT zip, sum(price) AS total FROM e GROUP BY zip"
    create_view("e1", text)
    check_view("e1", text)
    sluice("stream", "trim", "e", "--all", "--yes")
    put("e", [{"zip": "1", "price": 1}], ())
    check_view("e1", "SELECT 1 AS zip, 51 AS total")
    put("e", [{"zip": "K1A 0B1", "price": 900}, {"zip": 1, "price": 1}], ())
    follow_advice("e1", "column 'zip'", "expired")
    check_view("e1", "SELECT 1 AS zip, 52 AS total", failed=1)


def a_restart_is_not_stuck():
    """A query that widens a column releases its leases, as it does when its worker stops."""
    create_stream("r")
    put("r", [{"id": 1}])
    with worker() as process:
        create_view("r1", "SELECT id FROM r")
        check_view("r1", "SELECT id FROM r")
        process.terminate()
        process.wait()
    # The state is unknown until the leader of the query's leases is as old as a lease.
    status = until(30, lambda: (s := get_status("r1"))["state"] != "unknown" and s)
    check("it waits", status["state"] == "waiting" and "restarting" in status["reason"], status)


run_cases([a_restart_is_not_stuck])
with worker(), worker():
    run_cases(
        [
            types_widen,
            a_star_gains_fields,
            a_star_stops_at_a_field_without_a_column,
            queries_without_state_and_windows,
            a_computed_number_stops,
            new_sql_may_need_the_first_type,
            a_rebuild_and_a_reader_stop,
            lost_records_stop,
        ]
    )
finish("inferred types of queries")
