"""Lists the console's calls: the native requests by name, and the admin port's own routes."""

import dataclasses
import functools

import client_console
from common import DENIED, NOT_FOUND, OK
from entry import Entry
from source import REQUESTS

console = functools.partial(Entry, "console")
FOR_WORKERS = ("work_take", "work_done", "job_task", "job_metrics")


def with_other_name(entry):
    """Returns the mixed form of a request for a shard: one tenant's `stream`, another's id."""
    return lambda names, ids: entry.build(ids) | {"stream": entry.build(names)["stream"]}


def from_native(entries):
    """Returns the console's entries for the native ones."""
    result, absent = [], set()
    for entry in entries:
        label = entry.operation.split(".")[0]
        request = REQUESTS[label]
        if request.sender != "CALL" or label in FOR_WORKERS:
            if label != "put" and entry.operation not in absent:  # /api/put is a call of its own
                absent.add(entry.operation)
                result.append(console(entry.operation, "", lambda t: {}, closed=NOT_FOUND))
            continue
        if entry.name.endswith("as-worker"):
            continue
        copy = dataclasses.replace(entry, front="console")
        if entry.name == "application_reset of-query":  # its user may not check the query's source
            copy.build = lambda t, build=entry.build: build(t) | {"force": True}
        if request.permission == "SHARD" and not entry.closed:
            copy.mixed = with_other_name(entry)
            if entry.mixed:
                result.append(
                    dataclasses.replace(copy, name=f"{entry.name} ids", mixed=entry.mixed)
                )
        result.append(copy)
    return result


def may(t):
    deletion = {"request": "stream_delete", "message": {"name": t.stream, "account": t.account}}
    return {"asks": [deletion]}


def may_verdict(response):
    return DENIED if response.outcome == OK and response.body["may"] != [True] else response.outcome


def records(t):
    return {"stream": t.stream, "from": "oldest", "limit": 1}


def query_plan(t):
    source = {"stream": "source", "columns": [{"name": "v", "type": "VARCHAR"}]}
    return {"query": {"text": "INSERT INTO target SELECT v FROM source", "inputs": [source]}}


def query_preview(t):
    stored = {"kind": "QUERY", "name": "stored"} | query_plan(t)
    return query_plan(t) | {"replaces": stored}


def public(path):
    return console(path, "", lambda t: {}, public=True, own_account=True)


def session(method, **options):
    name = f"/api/session {method}"
    return console(name, "", lambda t: {"method": method}, own_account=True, **options)


ROUTES = [
    console("/api/records", "kinesis:GetRecords stream", records, "record"),
    console(  # without the permission for the registry, no decoded record may reveal the schema
        "/api/records undecoded",
        "kinesis:GetRecords avro_stream",
        lambda t: records(t) | {"stream": t.avro_stream},
        prepare=lambda t: t.native("schema_get", stream=t.avro_stream, id=1),
    ),
    console(
        "/api/records basic",
        "kinesis:GetRecords stream",
        lambda t: records(t) | {"basic": True},
        "record",
    ),
    console(
        "/api/records code",
        "lambda:GetFunction function",
        lambda t: records(t) | {"stream": f">function:{t.function}"},
        "code",
    ),
    console(
        "/api/put",
        "kinesis:PutRecords|PutRecord stream",
        lambda t: {"stream": t.stream, "key": "k", "data": "{}"},
    ),
    console(
        "/api/job",
        "firehose:DescribeDeliveryStream delivery",
        lambda t: {"kind": "delivery", "name": t.delivery},
        "log",
    ),
    console("/api/stream_readers", "kinesis:DeleteStream stream", lambda t: {"stream": t.stream}),
    console("/api/job_kinds", "", lambda t: {}, own_account=True),
    console("/api/job_build", "", lambda t: {"kind": "query"}, own_account=True),
    console("/api/query_plan", "kinesisanalytics:RunStatement *", query_plan, own_account=True),
    console(
        "/api/query_plan replaces",
        "kinesisanalytics:RunStatement *",
        query_preview,
        own_account=True,
    ),
    console("/api/audit", "sluice:GetAuditLog *", lambda t: {}),
    console("/api/may", "kinesis:DeleteStream stream", may, verdict=may_verdict),
    session("GET"),
    session("POST"),
    session("DELETE", public=True),
    public("/"),
    public("/health/live"),
    public("/health/ready"),
    console(
        "/metrics",
        "sluice:GetMetrics *",
        lambda t: {},
        verdict=lambda response: response.outcome if response.outcome == OK else DENIED,
    )
    if client_console.REMOTE_ADDRESS
    else public("/metrics"),
]
