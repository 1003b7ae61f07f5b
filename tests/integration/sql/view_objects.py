"""The test cases of view_objects.sh. Usage: view_objects.py SLUICE DIRECTORY [CASE...]"""

import base64
import json
import os
import re
import subprocess

from checks import check, equal, until, until_equal
from job_permissions_world import ADMIN, JOBS, await_nodes, aws, console, error_of
from query_rebuilds import COLUMNS, check_reason, control_node, put_ids
from query_world import (
    create_change_stream,
    create_stream,
    describe,
    records,
    run_cases,
    send_change,
    sluice,
    worker,
)

TOTAL = "CREATE MATERIALIZED VIEW {} AS SELECT count(*) AS n FROM {}"
OWN_STREAMS = ("Allow", "sluice:*", "*")


def check_refused(reason, *words, **options):
    status, output = sluice.run(*words, **options)
    check(f"{' '.join(words)}: {reason}", status != 0 and reason in output, output)


def select(text):
    status, output = sluice.run("sql", "--format", "json", text)
    lines = (line for line in output.splitlines() if line.startswith("{"))
    return output if status != 0 else [tuple(json.loads(line).values()) for line in lines]


def check_select(text, expected):
    equal(text, until_equal(60, lambda: select(text), expected), expected)


def describe_stream(name):
    return json.loads(sluice("-o", "json", "stream", "describe", name))


def list_parts(name):
    return [kind for kind in ("query", "stream") if sluice.run(kind, "describe", name)[0] == 0]


def follow_advice(text):
    words = re.search(r"run 'sluice ([^']*)'", text).group(1).split()
    sluice(*words)


def a_denied_request_changes_nothing():
    create_stream("a", COLUMNS)
    user = sluice.add_user("ann", JOBS, OWN_STREAMS)
    create = TOTAL.format("a1", "a")
    replace = "CREATE OR REPLACE MATERIALIZED VIEW a1 AS SELECT count(*) n, sum(v) s FROM a"

    def check_denied(statement, parts, *actions):
        for action in actions:
            sluice.set_policy("ann", JOBS, OWN_STREAMS, ("Deny", action, "*"))
            check_refused(action, "sql", statement, user=user)
            equal(f"the parts without {action}", list_parts("a1"), parts)
        sluice.set_policy("ann", JOBS, OWN_STREAMS)

    columns = "sluice:UpdateStreamColumns"
    check_denied(create, [], "kinesis:CreateStream", columns, "kinesisanalytics:CreateApplication")
    sluice("sql", create, user=user)
    both = ["query", "stream"]
    check_denied(replace, both, columns, "kinesisanalytics:UpdateApplication")
    drop = "DROP MATERIALIZED VIEW a1"
    check_denied(drop, both, "kinesis:DeleteStream", "kinesisanalytics:DeleteApplication")
    equal("the query has its first version", describe("a1")["version"], 1)
    put_ids("a", 0, 3)
    with worker():
        check_select("FROM a1", [(3,)])
        sluice("sql", replace, user=user)
        await_nodes()
        check("the reply follows the new columns", "s " in sluice("stream", "columns", "a1"))
        check_select("FROM a1", [(3, 3)])
    sluice("sql", drop, user=user)
    equal("both parts are deleted", list_parts("a1"), [])
    sluice("quota", "set", "--user", "ann", "--shards", "1")
    check_refused("quota", "sql", create, user=user)
    equal("the table counts toward the quota", list_parts("a1"), [])


def only_the_query_changes_the_table():
    create_stream("b", COLUMNS)
    create_stream("b_other", COLUMNS)
    put_ids("b", 0, 3)
    put_ids("b_other", 0, 3)
    sluice("sql", TOTAL.format("b1", "b"))
    reason = "only the view's query writes"
    check_refused(reason, "put", "b1", text='{"n":9}\n')
    refusal = error_of(aws("kinesis").put_record, StreamName="b1", Data=b"{}", PartitionKey="k")
    check("a Kinesis put is refused", reason in refusal, refusal)
    kafka = {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": os.environ["SLUICE_CA"],
        "sasl.mechanism": "PLAIN",
        "sasl.username": ADMIN[0],
        "sasl.password": ADMIN[1],
    }
    for stream in "b_other", "b1":
        command = ["kcat", "-P", "-t", stream, "-k", "k", *(f"-X{k}={v}" for k, v in kafka.items())]
        done = subprocess.run(command, input=b"{}", capture_output=True, timeout=60, check=False)
        equal(f"Kafka's put to {stream} fails", done.returncode != 0, stream == "b1")
    inputs = [{"stream": "b_other", "columns": [{"name": "id", "type": "BIGINT"}]}]
    query = {"text": "INSERT INTO b1 SELECT id AS n FROM b_other", "inputs": inputs}
    job = {"kind": "QUERY", "name": "b2", "query": query | {"start": {"kind": "TRIM_HORIZON"}}}
    status, body = console("job_change", change="CREATE", job=job)
    check("a query that no planner has checked is stored", status == 200, body)
    sluice("key", "create", "--alias", "alias/b")
    check_refused("one shard", "shard", "split", "b1", "0")
    for option in (("--shards", "2"), ("--mode", "on-demand"), ("--distribution", "kafka")):
        check_refused("one shard", "stream", "update", "b1", *option)
    check_refused("without limits", "stream", "update", "b1", "--limits", "kinesis")
    check_refused("key of its source", "stream", "encrypt", "b1", "alias/b")
    columns = {"columns": [{"name": "n", "type": "VARCHAR"}], "table_key": "k", "view_version": 1}
    status, body = console("stream_update", name="b1", columns=columns)
    check("its columns are refused", status == 400 and "determines its columns" in body, body)
    with worker():
        check_select("FROM b1", [(3,)])
        check_reason("b2", reason)
        check_refused("materialized view", "stream", "trim", "b1", "--all", "--compacted", "--yes")
        status, output = sluice.run("stream", "delete", "b1", "--force")
        check("the table is not deleted alone", status != 0, output)
        others = {r["data"] for r in records("b1")} - {'{"n":0}', '{"n":3}'}
        equal("it has only the view's records", others, set())
    follow_advice(output)
    equal("the advice deletes both parts", list_parts("b1"), [])


def the_parts_meet_after_a_change_of_leader():
    create_stream("c", COLUMNS)
    put_ids("c", 0, 3)
    for node in 1, 2, 3:
        name = f"c{node}"
        command = [sluice.program, "sql", TOTAL.format(name, "c")]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as creation:
            until(30, lambda: creation.poll() is not None or list_parts(name), 0.01)
            control_node("kill", node)
        control_node("start", node)
    with worker():
        check_select("FROM c1, c2, c3 SELECT c1.n + c2.n + c3.n", [(9,)])


def earlier_clients_create_and_drop_views():
    """These are the requests of release 0.5.0."""
    create_stream("d", COLUMNS)
    put_ids("d", 0, 3)
    sluice("sql", TOTAL.format("d1", "d"))
    stored = json.loads(console("job_list", kind="QUERY", name="d1")[1])["jobs"][0]
    query = stored["query"] | {"text": TOTAL.format("d2", "d"), "revision": 3}
    job = {"kind": "QUERY", "name": "d2", "query": query}
    deletion = {"change": "DELETE", "job": {"kind": "QUERY", "name": "d1"}}
    requests = [
        ("stream_create", {"name": "d2", "shards": 1, "topic": {"cleanup": "COMPACT"}}),
        ("stream_update", {"name": "d2", "columns": stored["table"] | {"view_version": 0}}),
        ("job_change", {"change": "CREATE", "job": job}),
        ("job_change", deletion),
        ("stream_delete", {"name": "d1"}),
    ]
    for revision, reason in (3, "earlier release"), (4, "its table"):
        edit = job | {"name": "d1", "query": query | {"revision": revision}}
        status, body = console("job_change", change="UPDATE", job=edit, force=True)
        check("new SQL needs the new rules and columns", status == 400 and reason in body, body)
    for request, message in requests:
        status, body = console(request, **message)
        check(f"{request} succeeds", status == 200, body)
    equal("the dropped view", until_equal(30, lambda: list_parts("d1"), []), [])
    with worker():
        check_select("FROM d2", [(3,)])
        sluice("sql", "CREATE OR REPLACE MATERIALIZED VIEW d2 AS SELECT count(*) n, max(id) FROM d")
        check_select("FROM d2", [(3, 2)])
    user = sluice.add_user("dan", JOBS, OWN_STREAMS, ("Deny", "kinesis:DeleteStream", "*"))
    check_refused("kinesis:DeleteStream", "sql", "DROP MATERIALIZED VIEW d2", user=user)
    equal("a denied DROP keeps an earlier view too", list_parts("d2"), ["query", "stream"])
    output = sluice("query", "delete", "d2")
    check("an earlier view's table remains", 'DROP MATERIALIZED VIEW "d2"' in output, output)
    sluice("sql", "DROP MATERIALIZED VIEW d2")
    equal("until it is dropped", list_parts("d2"), [])


def rows_that_wait_in_partitions_are_lag():
    create_stream("e", COLUMNS, ("--limits", "off"))
    user = sluice.add_user("eve", JOBS, OWN_STREAMS)
    sluice("sql", "CREATE MATERIALIZED VIEW e1 AS SELECT id, sum(v) FROM e GROUP BY id", user=user)
    equal("the table has no shard limits", describe_stream("e1")["limits"], "off")
    create_stream("e_out", options=("--limits", "kinesis"))
    sluice("query", "create", "e2", "INSERT INTO e_out SELECT id, sum(v) AS v FROM e GROUP BY id")
    put_ids("e", 0, 20000)

    def waits_in_partitions():
        status = describe("e2")
        return status["records_in"] == 20000 and (status["records_behind"] or 0) > 0 and status

    with worker():
        status = until(60, waits_in_partitions)
        check("a throttled target causes lag", status and status["records_behind"] > 1000, status)
        check("the lag ends", until(120, lambda: describe("e2")["records_behind"] == 0, 1))
        equal("when all rows are written", len(records("e_out")), 20000)
        check_select("SELECT count(*) FROM e1", [(20000,)])


def views_are_locked_with_their_sources():
    for name in "f", "f_second":
        sluice("key", "create", "--alias", f"alias/{name}")
        create_stream(name, COLUMNS)
        put_ids(name, 0, 3)
    sluice("stream", "encrypt", "f", "alias/f")
    sluice("sql", "CREATE MATERIALIZED VIEW f1 AS SELECT id FROM f JOIN f_second USING (id)")
    sluice("sql", TOTAL.format("f2", "f1"))
    equal("a table has its source's key", describe_stream("f2")["key"], "alias/f")
    with worker():
        check_select("FROM f2", [(3,)])
        sluice("stream", "encrypt", "f_second", "alias/f_second")
        for name in "f_second", "f":
            sluice("key", "disable", f"alias/{name}")
            await_nodes()
            for view in "f1", "f2":
                check(
                    f"{name} locks {view}",
                    until(30, lambda v=view: "disabled" in select(f"FROM {v}")),
                )
            sluice("key", "enable", f"alias/{name}")
            check_select("FROM f2", [(3,)])
        sluice("stream", "encrypt", "f", "alias/f_second")
        key = until_equal(30, lambda: describe_stream("f2")["key"], "alias/f_second")
        equal("the table follows a new key", key, "alias/f_second")
        status = json.loads(sluice("-o", "json", "stream", "encrypt", "f", "--status"))
        needing = {(r["kind"], r["name"]) for r in status if r["needs_previous_key"]}
        check("the source's status covers its views", ("view", "f2") in needing, status)
        check("and their readers", ("query", "f2") in {(r["kind"], r["name"]) for r in status})
        for name in "f", "f_second":
            put_ids(name, 3, 4)
        check_select("FROM f2", [(4,)])


def a_recreated_source_is_reported():
    create_stream("g", COLUMNS)
    create_stream("g_out")
    put_ids("g", 0, 3)
    sluice("sql", "CREATE MATERIALIZED VIEW g1 AS SELECT id FROM g")
    sluice("sql", TOTAL.format("g2", "g1"))
    sluice("query", "create", "g3", "INSERT INTO g_out SELECT id FROM g")
    with worker():
        check_select("FROM g2", [(3,)])
        follow_advice(sluice.run("sql", "DROP MATERIALIZED VIEW g1")[1])
        sluice("sql", "CREATE MATERIALIZED VIEW g1 AS SELECT id + 10 AS id FROM g")
        check_reason("g2", "stream 'g1' no longer has")
        sluice("query", "update", "g2", "--memory", "512MiB")
        follow_advice(describe("g2")["reason"])
        put_ids("g", 3, 4)
        check_select("FROM g2", [(4,)])
        equal(
            "the advice ends the warning", until_equal(30, lambda: describe("g2")["reason"], ""), ""
        )
        sluice("stream", "trim", "g", "--all", "--yes")
        equal("expired records are no such case", describe("g1")["reason"], "")
        sluice("stream", "delete", "g", "--force")
        create_stream("g", COLUMNS)
        put_ids("g", 7, 8)
        check_reason("g1", "stream 'g' no longer has")
        check("a query without state is right", "resync" not in json.dumps(describe("g3")))
        follow_advice(describe("g1")["reason"])
        check_select("FROM g1", [(17,)])
        check_select("FROM g2", [(1,)])


def a_trimmed_table_is_reported():
    create_stream("i", COLUMNS, ("--cleanup", "compact"))
    sluice("sql", TOTAL.format("i1", "latest(i)"))
    with worker():
        for first in 0, 10:
            put_ids("i", first, first + 3)
            check_select("FROM i1", [(3,)])
            equal("no warning", until_equal(30, lambda: describe("i1")["reason"], ""), "")
            sluice("stream", "trim", "i", "--all", "--compacted", "--yes")
            check_reason("i1", "stream 'i' no longer has, because that was trimmed")
            follow_advice(describe("i1")["reason"])
            check_select("FROM i1", [(0,)])


def send_price(key, digits, precision, scale):
    parameters = {"scale": str(scale), "connect.decimal.precision": str(precision)}
    name = "org.apache.kafka.connect.data.Decimal"
    price = {"field": "price", "type": "bytes", "name": name, "parameters": parameters}
    row = {"id": key, "price": base64.b64encode(digits.to_bytes(8, "big")).decode()}
    send_change("h", key, "c", row, [{"field": "id", "type": "int32"}, price])


def a_widened_column_reaches_all_views():
    create_change_stream("h", "--cleanup", "compact")
    for key in 1, 2:
        send_price(key, 1000, 6, 2)
    sluice("sql", "CREATE MATERIALIZED VIEW h1 AS SELECT id, price FROM latest(h)")
    sluice("sql", "CREATE MATERIALIZED VIEW h2 AS SELECT sum(price) AS total FROM h1")
    sluice("sql", "CREATE MATERIALIZED VIEW h3 AS SELECT total + 1 AS total FROM h2")
    sluice("sql", "CREATE MATERIALIZED VIEW h4 AS SELECT max(id) AS id FROM h1")
    with worker(), worker():
        check_select("SELECT total::VARCHAR FROM h3", [("21.00",)])
        send_price(3, 123456789, 12, 4)
        check_select("SELECT max(price)::VARCHAR FROM h1", [("12345.6789",)])
        check_select("SELECT total::VARCHAR FROM h3", [("12366.6789",)])
        check_select("FROM h4", [(3,)])
        check("other readers are not updated", "widening" not in sluice("query", "logs", "h4"))
        equal(
            "no row has failed", [describe(f"h{i}")["records_failed"] for i in (1, 2, 3)], [0] * 3
        )


run_cases(
    [
        a_denied_request_changes_nothing,
        only_the_query_changes_the_table,
        the_parts_meet_after_a_change_of_leader,
        earlier_clients_create_and_drop_views,
        rows_that_wait_in_partitions_are_lag,
        views_are_locked_with_their_sources,
        a_recreated_source_is_reported,
        a_trimmed_table_is_reported,
        a_widened_column_reaches_all_views,
    ]
)
