"""The test cases of job_edits.sh. Usage: job_edits.py SLUICE DIRECTORY [CASE...]"""

import collections
import json
import time
from pathlib import Path

import mock_http
from checks import check, equal, until
from job_permissions_world import ROLE, aws
from query_world import create_stream, directory, put, records, run_cases, sluice, worker

ROUND = 50


class Function(mock_http.Handler):
    """Collects the ids that it receives. A call takes long enough for edits to interrupt it."""

    protocol_version = "HTTP/1.0"

    def do_POST(self):
        event = json.loads(self.body)
        time.sleep(0.05)
        self.server.calls.append((self.path, [r["kinesis"] for r in event["Records"]]))
        self.respond(200, json.dumps({"state": {}}).encode())


def edits_of_a_mapping_and_its_function_lose_no_record():
    server = mock_http.Server(Function)
    server.calls = []
    server.start()
    create_stream("m", options=("--shards", "2"))
    for name in ("first", "second", "third"):
        sluice("connection", "create", name, "--kind", "http", "--address", f"{server.url}/{name}")
    sluice("function", "create", "f", "--http", "first")
    sluice("function", "create", "g", "--http", "third")
    sluice("mapping", "create", "m", "--from", "m", "--function", "f", "--start", "oldest")
    changes = [
        ("mapping", "update", "m", "--batch", "10"),
        ("mapping", "update", "m", "--parallel", "4"),
        ("function", "update", "f", "--http", "second"),
        ("mapping", "update", "m", "--parallel", "2", "--batch", "1000", "--window", "5m"),
        ("function", "update", "f", "--timeout", "1m"),
        ("mapping", "update", "m", "--window", "0s", "--batch", "20"),
        ("mapping", "update", "m", "--function", "g"),
    ]
    total = 0

    def received():
        return [record for _, batch in list(server.calls) for record in batch]

    def put_round():
        nonlocal total
        put("m", ({"key": i % 7, "id": i} for i in range(total, total + ROUND)))
        total += ROUND

    def has_started(noun, name):
        put_round()
        version = json.loads(sluice("-o", "json", noun, "describe", name))["version"]
        line = f"{noun}:{name}: started with configuration version {version}"
        return line in Path(directory, "workers.log").read_text(encoding="utf-8")

    with worker():
        put_round()
        assert until(18, received)
        for noun, verb, name, *options in changes:
            sluice(noun, verb, name, *options)
            assert until(18, lambda noun=noun, name=name: has_started(noun, name), 0.4)
        put_round()
        until(18, lambda: len({r["data"] for r in received()}) == total)
    equal("every record reaches a function", len({r["data"] for r in received()}), total)
    equal("exactly once", len(received()), total)
    by_key = collections.defaultdict(list)
    for record in received():
        by_key[record["partitionKey"]].append(int(record["sequenceNumber"]))
    check("each key stays in order", all(v == sorted(v) for v in by_key.values()))
    equal("the last function gets the last records", server.calls[-1][0], "/third")


def an_application_keeps_and_rebuilds_its_state():
    """Updates through the Kinesis Data Analytics API, which has no member for a preview."""
    code = """CREATE OR REPLACE STREAM "OUT" ("total" BIGINT);
        CREATE OR REPLACE PUMP "P" AS INSERT INTO "OUT" SELECT STREAM
            SUM("v") OVER (ROWS 100 PRECEDING) FROM "IN_001";"""
    for name in ("k", "k_out"):
        create_stream(name)
    arn = "arn:aws:kinesis:us-east-1:000000000000:stream/"
    schema = {
        "RecordFormat": {"RecordFormatType": "JSON"},
        "RecordColumns": [{"Name": "v", "SqlType": "BIGINT", "Mapping": "$.v"}],
    }
    source = {"ResourceARN": arn + "k", "RoleARN": ROLE}
    api = aws("kinesisanalytics")
    api.create_application(
        ApplicationName="k",
        ApplicationCode=code,
        Inputs=[{"NamePrefix": "IN", "KinesisStreamsInput": source, "InputSchema": schema}],
        Outputs=[
            {
                "Name": "OUT",
                "KinesisStreamsOutput": source | {"ResourceARN": arn + "k_out"},
                "DestinationSchema": {"RecordFormatType": "JSON"},
            }
        ],
    )
    position = {"InputStartingPosition": "TRIM_HORIZON"}
    start = {"Id": "1.1", "InputStartingPositionConfiguration": position}
    api.start_application(ApplicationName="k", InputConfigurations=[start])

    def add(value):
        n = len(records("k_out"))
        put("k", [{"v": value}])
        assert until(18, lambda: len(records("k_out")) > n)
        return json.loads(records("k_out")[-1]["data"])["total"]

    def update(text):
        detail = api.describe_application(ApplicationName="k")["ApplicationDetail"]
        api.update_application(
            ApplicationName="k",
            CurrentApplicationVersionId=detail["ApplicationVersionId"],
            ApplicationUpdate={"ApplicationCodeUpdate": text},
        )

    with worker():
        add(100)
        update(code)
        equal("identical code keeps the total", add(1), 101)
        update("-- a comment\n" + code)
        until(18, lambda: "in effect" in sluice("query", "logs", "k"))
        equal("so does a comment", add(1), 102)
        update(code.replace('SUM("v")', 'SUM(2 * "v")'))
        until(18, lambda: sluice("query", "logs", "k").count("in effect") == 2)
        equal("other code is rebuilt", add(1), 206)
        check("which the log shows", "rebuil" in sluice("query", "logs", "k"))


run_cases(
    [
        edits_of_a_mapping_and_its_function_lose_no_record,
        an_application_keeps_and_rebuilds_its_state,
    ]
)
