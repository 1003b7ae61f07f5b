"""The test cases of query_letters.sh. Usage: query_letters.py SLUICE DIRECTORY [CASE...]"""

import json
import re
import shlex

from checks import check, equal, until, until_equal
from job_permissions_world import ADMIN, console
from query_world import create_stream, describe, put, run_cases, sluice, worker

ONE_KEY = ("--key", "k")
STREAM = "arn:aws:kinesis:*:*:stream/"
READS = ["kinesis:GetRecords", "kinesis:GetShardIterator", "kinesis:DescribeStream"]


def check_refused(reason, *words, user=ADMIN):
    status, output = sluice.run(*words, user=user)
    check(f"{words[-1]}: {reason}", status != 0 and reason in output, output)


def select(text, *options, user=ADMIN):
    """Returns the rows, and the warnings."""
    lines = sluice("sql", "--format", "json", *options, text, user=user).splitlines()
    rows = [tuple(json.loads(line).values()) for line in lines if line.startswith("{")]
    return sorted(rows), " ".join(line for line in lines if not line.startswith("{"))


def await_select(text, rows, warning="", **options):
    expected = (rows, warning and f"sluice sql: {warning}")
    equal(text, until_equal(12, lambda: select(text, **options), expected), expected)


def lacks(view, n):
    records = "record. To list it" if n == 1 else "records. To list them"
    return f"lacks {n} late or failed {records}, run 'sluice dead-letter list --job query:{view}'"


def letters(query, *options, user=ADMIN):
    output = sluice(
        "-o",
        "json",
        "dead-letter",
        "list",
        "--job",
        f"query:{query}",
        *options,
        user=user,
    )
    return json.JSONDecoder().raw_decode(output[output.index("[") :])[0]


def record_of(letter):
    return f"{letter['sequence_number']}.{letter['sub_sequence_number']}"


def failed_data(query):
    show = ("dead-letter", "show", "--job", f"query:{query}")
    return [json.loads(sluice(*show, record_of(letter))) for letter in letters(query)]


def late_rows_are_kept_and_reported():
    create_stream("clicks", "t TIMESTAMPTZ", ("--shards", "1"))
    create = "CREATE MATERIALIZED VIEW minutes AS SELECT minute(window_start) AS m, count(*) AS n "
    create += (
        "FROM tumble(clicks, INTERVAL 1 MINUTE, time := t{}) GROUP BY window_start"
    )
    _, refusal = sluice.run("sql", create.format(""))
    advice = re.search(
        r"tumble\(\) by event time needs a delay.* such as (.*?)\.", refusal
    )
    check("a window needs a delay", advice, refusal)
    sluice("sql", create.format(", " + advice[1]))
    sluice(
        "sql", "CREATE MATERIALIZED VIEW hours AS SELECT sum(n)::INT AS n FROM minutes"
    )
    equal("without failures there are no dead letters", letters("minutes"), [])

    def click(*times):
        put("clicks", [{"t": f"2026-01-15T10:{t}Z"} for t in times], ONE_KEY)

    click("00:10", "01:02", "00:59", "01:30")
    await_select("FROM minutes", [(0, 2)])
    click("00:20")
    await_select("FROM minutes", [(0, 2)], f"view minutes {lacks('minutes', 1)}")
    indirect = f"view hours depends on view minutes, which {lacks('minutes', 1)}"
    await_select("FROM hours", [(2,)], indirect)
    equal(
        "a remote statement warns",
        select("FROM hours", "--remote")[1],
        f"sluice: {indirect}",
    )
    equal(
        "the letter's code",
        [x["error_code"] for x in letters("minutes")],
        ["Query.RecordLate"],
    )
    equal("its record", failed_data("minutes"), [{"t": "2026-01-15T10:00:20Z"}])
    equal("the query runs", describe("minutes")["state"], "running")

    reader = sluice.add_user("reader", ("Allow", READS, STREAM + "hours"))
    await_select("FROM hours", [(2,)], indirect, user=reader)
    check_refused("not allowed", "query", "acknowledge", "minutes", user=reader)

    shown = sluice("query", "describe", "minutes")
    commands = re.findall(r": sluice (dead-letter list.*|query acknowledge.*)", shown)
    check(
        "describe has the count and both commands",
        "1 late" in shown and len(commands) == 2,
        shown,
    )
    check(
        "the first lists the record",
        "Query.RecordLate" in sluice(*shlex.split(commands[0])),
    )
    sluice(*shlex.split(commands[1]))
    await_select("FROM hours", [(2,)])
    click("00:21", "00:22")
    await_select("FROM minutes", [(0, 2)], f"view minutes {lacks('minutes', 2)}")

    create_stream("copies")
    sluice("dead-letter", "replay", "--job", "query:minutes", "--to", "copies")
    equal("a replay has all of them", len(sluice("get", "copies").splitlines()), 3)
    sluice("sql", "DROP MATERIALIZED VIEW hours; DROP MATERIALIZED VIEW minutes")
    sluice("sql", create.format(", delay := INTERVAL 1 HOUR"))
    equal("they are deleted with the query", letters("minutes"), [])


def rebuilds_replace_the_failures():
    create_stream("sales", "v VARCHAR", ("--shards", "1"))
    view = "CREATE OR REPLACE MATERIALIZED VIEW total AS SELECT sum(v)::INT AS n FROM "
    view += "(SELECT {} AS v FROM sales)"
    sluice("sql", view.format("v::INT"))
    put("sales", [{"v": v} for v in ("1", "$20", "300")], ONE_KEY)
    await_select("FROM total", [(301,)], f"view total {lacks('total', 1)}")
    sluice("sql", view.format("ltrim(v, '$')::INT"))
    await_select("FROM total", [(321,)])
    equal("the repaired record is no longer listed", letters("total"), [])
    equal("but it is kept", len(letters("total", "--since", "2020-01-01T00:00:00Z")), 1)

    sluice("sql", view.format("ltrim(v, '$')::TINYINT"))
    await_select("FROM total", [(21,)], f"view total {lacks('total', 1)}")
    equal("a rebuild keeps what fails in it", failed_data("total"), [{"v": "300"}])
    put("sales", [{"v": "4"}], ONE_KEY)
    sluice("query", "resync", "total", "--force")
    put("sales", [{"v": "5"}], ONE_KEY)
    await_select("FROM total", [(30,)], f"view total {lacks('total', 1)}")
    equal("a resync counts it once", failed_data("total"), [{"v": "300"}])

    sluice("stream", "delete", "sales", "--force")
    create_stream("sales", "v VARCHAR", ("--shards", "1"))
    put("sales", [{"v": "7"}, {"v": "400"}], ONE_KEY)
    sluice("query", "resync", "total", "--force")
    await_select("FROM total", [(7,)], f"view total {lacks('total', 1)}")
    sluice("dead-letter", "replay", "--job", "query:total", "--to", "sales")
    values = [json.loads(line)["v"] for line in sluice("get", "sales").splitlines()]
    equal("a replay omits the deleted stream's records", values, ["7", "400", "400"])


def a_kept_sum_fails_in_a_rebuild():
    """The rebuild reads no record, and lists the kept state when it begins."""
    create_stream("loads", "v INTEGER", ("--shards", "1"))
    view = "CREATE OR REPLACE MATERIALIZED VIEW load AS SELECT sum(v)::{} AS n FROM loads"
    sluice("sql", view.format("INT"))
    put("loads", [{"v": 300}], ONE_KEY)
    await_select("FROM load", [(300,)])
    sluice("sql", view.format("TINYINT"))
    check("the row is counted", until(12, lambda: lacks("load", 1) in select("FROM load")[1]))
    codes = [letter["error_code"] for letter in letters("load")]
    equal("the row is a dead letter", codes, ["Query.RowRejected"])
    check("and is deleted", until(12, lambda: not sluice("get", "load").splitlines()[-1]))


def no_owner_feeds_updates_to_an_appending_delivery():
    """This owner may not describe the delivery."""
    create_stream("clicks", "k INTEGER", ("--shards", "1"))
    sluice(*"connection create search --kind opensearch --address http://127.0.0.1:1".split())
    sluice(*"delivery create counts --to opensearch:counts --connection search".split())
    sluice("delivery", "pause", "counts")
    owner = sluice.add_user(
        "analyst",
        ("Allow", ["kinesisanalytics:*", "firehose:PutRecord*"], "*"),
        ("Allow", [*READS, "kinesis:ListShards"], STREAM + "clicks"),
    )
    check_refused("firehose:DescribeDeliveryStream", "delivery", "describe", "counts", user=owner)
    query = "INSERT INTO delivery.counts SELECT k, count(*) AS n FROM clicks GROUP BY k"
    sluice("query", "create", "counts", query, user=owner)
    put("clicks", [{"k": 1}], ONE_KEY)
    stops = until(12, lambda: "only appends" in describe("counts")["reason"])
    check("the query stops", stops, describe("counts"))
    equal("before its first result", describe("counts")["records_out"], 0)
    sluice("delivery", "update", "counts", "--mode", "append")
    continues = until(20, lambda: describe("counts")["records_out"] > 0)
    check("the advice continues it", continues, describe("counts"))


def only_readers_of_the_sources_read_them():
    for name in "secret", "public", "out":
        create_stream(name, "n INTEGER", ("--shards", "1"))
    sluice("key", "create", "--alias", "alias/secret")
    sluice("stream", "encrypt", "secret", "alias/secret")
    queries = ("Allow", "kinesisanalytics:*", "*")

    def reads(*streams):
        return ("Allow", [*READS, "kinesis:ListShards"], [STREAM + s for s in streams])

    writes = ("Allow", ["kinesis:PutRecord*", "kinesis:DescribeStream"], STREAM + "out")
    owner = sluice.add_user("owner", queries, reads("secret", "public"), writes)
    other = sluice.add_user("other", queries, reads("public", "out"))
    sluice(
        "query", "create", "copy", "INSERT INTO out SELECT n FROM secret", user=owner
    )
    put("secret", [{"n": "hidden"}], ONE_KEY)
    found = until(12, lambda: letters("copy", user=owner))
    check("the owner needs no further permission", found, describe("copy"))
    listing = ("dead-letter", "list", "--job", "query:copy")
    check_refused("stream/secret", *listing, user=other)
    refusal = sluice.run(*listing, user=other)[1]
    check("a refusal reports no deletions", "were deleted" not in refusal, refusal)
    request = {"stream": ">dead-letters:copy", "from": "oldest", "whole": True}
    equal("the console refuses too", console("records", other, **request)[0], 403)
    page = json.loads(console("records", owner, **request)[1])
    equal("and serves the owner", len(page["records"]), 1)
    check_refused("can only be read", "put", ">dead-letters:copy", __file__, user=owner)

    sluice("key", "disable", "alias/secret")
    check(
        "the source's key locks them",
        until(10, lambda: "disabled" in sluice.run(*listing)[1]),
    )
    sluice("key", "enable", "alias/secret")
    sluice(
        "query", "update", "copy", "INSERT INTO out SELECT n FROM public", user=owner
    )
    check_refused("stream/secret", *listing, user=other)
    equal("an update keeps them", len(letters("copy", user=owner)), 1)


def delays_are_stated():
    for name in "a", "b", "joined":
        create_stream(name, "k INTEGER, t TIMESTAMPTZ")
    marked = "watermark(a, time := t{})"
    interval = "JOIN b ON a.k = b.k AND b.t BETWEEN a.t AND a.t + INTERVAL 1 HOUR"
    needing = [
        "SELECT count(*) AS n FROM session(a, INTERVAL 1 MINUTE, k, time := t{})",
        f"SELECT a.k FROM {marked} {interval}",
        f"SELECT lag(k) OVER (ORDER BY t) AS k FROM {marked}",
        f"SELECT a.k FROM {marked} JOIN latest(b, time := t, as_of := a.t) r ON r.k = a.k",
    ]
    create = ("query", "create", "q")
    for sql in needing:
        check_refused("needs a delay", *create, f"INSERT INTO joined {sql.format('')}")
    check_refused(
        "watermark(",
        *create,
        "INSERT INTO joined SELECT a.k FROM a ASOF JOIN b USING (k, t)",
    )
    flink = "SELECT count(*) AS n FROM TABLE(TUMBLE(TABLE a, DESCRIPTOR(t), INTERVAL '1' MINUTE)) "
    flink += "GROUP BY window_start, window_end"
    inherited = (
        f"CREATE STREAM w AS FROM {marked.format(', delay := INTERVAL 5 SECOND')}; "
    )
    inherited += "INSERT INTO joined SELECT count(*) AS n FROM tumble(w, INTERVAL 1 HOUR, time := t)"
    zero = [
        f"INSERT INTO joined {sql.format(', delay := to_seconds(0)')}"
        for sql in needing
    ]
    for i, text in enumerate([f"INSERT INTO joined {flink}", inherited, zero[3]]):
        sluice("query", "create", f"accepted{i}", text)
    sluice(*create, zero[0])
    check_refused(
        "needs a delay",
        "query",
        "update",
        "q",
        f"INSERT INTO joined {needing[0].format('')}",
    )
    query = {
        "text": f"INSERT INTO joined {needing[0].format('')}",
        "engine": 2,
        "revision": 4,
    }
    columns = [{"name": "k", "type": "INTEGER"}, {"name": "t", "type": "TIMESTAMPTZ"}]
    _, plan = console(
        "query_plan", query=query | {"inputs": [{"stream": "a", "columns": columns}]}
    )
    check("the console's plan has the refusal", "needs a delay" in str(plan), plan)


def no_job_writes_to_a_view():
    for name in "events", "results", "later":
        create_stream(name, "n INTEGER")
    view = "CREATE MATERIALIZED VIEW {} AS SELECT count(*) AS n FROM events"
    sluice("sql", view.format("counted"))
    query = ("query", "create", "q", "INSERT INTO results SELECT n FROM events")
    sluice(
        "connection",
        "create",
        "hook",
        "--kind",
        "webhook",
        "--address",
        "http://127.0.0.1:9/",
    )
    delivery = (
        "delivery",
        "create",
        "d",
        "--from",
        "events",
        "--to",
        "webhook",
        "--connection",
        "hook",
    )
    for words in (
        (*query, "--errors"),
        (*query, "--dead-letter"),
        (*delivery, "--dead-letter"),
    ):
        check_refused("counted is the table of a materialized view", *words, "counted")
    sluice(*query, "--errors", "later")
    check_refused("run 'sluice get later'", "dead-letter", "list", "--job", "query:q")
    sluice("stream", "delete", "later", "--force")
    check_refused("query:q writes to a stream named later", "sql", view.format("later"))


if __name__ == "__main__":
    with worker():
        run_cases(
            [
                late_rows_are_kept_and_reported,
                rebuilds_replace_the_failures,
                a_kept_sum_fails_in_a_rebuild,
                no_owner_feeds_updates_to_an_appending_delivery,
                only_readers_of_the_sources_read_them,
                delays_are_stated,
                no_job_writes_to_a_view,
            ]
        )
