"""Checks that internal streams are authorized as their owners, also under wildcard policies."""

import json

from common import ACCOUNT, DENIED, INVALID, NOT_FOUND, OK, await_setup
from entry import Entry, allow, deny
from job_changes import add_mapping
from table_native import native, put
from table_native_jobs import action, create, settings
from tenant import ARN_FORMS, SHARD
from world import ALLOW_ALL

START = {"start": {"kind": "LATEST"}}
WRITE = {"writes": [{"key": b"changed".hex(), "value": "00", "any": True}]}
SHARD_REQUESTS = [
    ("fetch", {"mode": "FRESH"}),
    ("position", {"kind": "LATEST"}),
    ("stream_trim", {"to_end": True}),
    ("compaction", {}),
    ("items read", {"limit": 100}),
    ("items write", WRITE),
    ("application", {}),
    ("application_sync", {"worker": "w", "leaving": True}),
    ("application_checkpoint", {"worker": "w", "run": 1}),
    ("application_reset", START),
    ("application_streams", {"streams": ["victim"]}),
]


def job_entries(kind):
    noun = kind.lower()
    describe, update = (f"{action(kind, column)} {noun}" for column in ("DESCRIBE", "UPDATE"))
    source = ";?kinesis:GetRecords stream" if kind in ("MAPPING", "QUERY") else ""

    def entry(name, needs, fields, **options):
        def build(t):
            return t.shard(f"@{noun}:{getattr(t, noun)}") | fields

        return native(f"{name}-{noun}", needs, build, **options)

    def reset_verdict(response):  # a paused job may never have started
        return OK if response.outcome == INVALID else response.outcome

    reset = f"{action(kind, 'RESUME')} {noun}" if kind == "QUERY" else update + source
    reset += f";sluice:ResetApplication state.{noun}"
    edit = f"sluice:RunJobs {noun};sluice:UseApplication state.{noun}"
    return [
        entry("items read", describe, {"prefix": b"j/l/".hex(), "limit": 100}, shows="log"),
        entry("items write", f"{edit};{update};{describe}{source}", WRITE),
        entry("application_reset of", reset, START, verdict=reset_verdict),
    ]


NATIVE = [entry for kind in ("DELIVERY", "MAPPING", "QUERY") for entry in job_entries(kind)]


def internal_streams(t):
    """Returns the names of the internal streams by the tenant's property that owns them."""
    return {
        "delivery": [f"@delivery:{t.delivery}", f">{t.delivery}"],
        "mapping": [f"@mapping:{t.mapping}"],
        "query": [f"@query:{t.query}", f">query:{t.query}"],
        "function": [f"@function:{t.function}", f">function:{t.function}"],
        "layer": [f"@layer:{t.layer}", f">layer:{t.layer}"],
        "log": [t.log_shard(mark)["stream"] for mark in "@>"],
        "compacted_stream": [t.compacted_copy()["stream"]],
        "application": [f"@{t.application}"],
    }


def wildcard_policies(t, owner):
    """Returns broad policies that do not cover the owner."""
    own = ARN_FORMS[owner.split("_")[-1]]
    types = [f"arn:aws:{s}:*:*:{p}*" for s, p in ARN_FORMS.values() if p and (s, p) != own]
    its = [f"{own[0]}:*"]
    if owner == "compacted_stream":  # World.grant() needs kinesis:DeleteStream
        its = ["kinesis:Get*", "kinesis:Put*", "kinesis:Desc*", "kinesis:List*", "sluice:*"]
    services = sorted({f"{s}:*" for s, _ in ARN_FORMS.values() if s != own[0]} - set(its))
    return {
        "other types": [allow("*", types)],
        "other services": [allow(services, "*")],
        "owner denied": [*ALLOW_ALL, deny("*", t.arn(owner))],
        "service denied": [*ALLOW_ALL, deny(its, "*")],
    }


def requests_for(t, name):
    shard = t.shard(name)
    for front in "native", "console":
        for label, fields in SHARD_REQUESTS:
            if (front, label) != ("console", "fetch"):
                yield front, label, shard | fields
        yield front, "stream_describe", {"account": ACCOUNT, "name": name}
        yield front, "stream_describe by-id", {"account": ACCOUNT, "stream_id": shard["stream_id"]}
    yield "native", "put", put(t, name)
    yield "console", "/api/records", {"stream": name, "from": "oldest", "limit": 1}


def plain_uses(t, name):
    """Yields requests that take a plain stream or table."""
    named = {"account": ACCOUNT, "name": name}
    iterator = {"ShardId": SHARD, "ShardIteratorType": "TRIM_HORIZON"}
    arn = t.arn("stream").removesuffix(t.stream) + name
    yield "native", "stream_update", named | {"retention_hours": 48}
    yield "native", "consumer_register", named | {"stream": name, "name": "c"}
    yield "kinesis", "GetShardIterator", iterator | {"StreamName": name}
    yield "kinesis", "GetShardIterator by-arn", iterator | {"StreamARN": arn}
    yield "kinesis", "PutRecord", {"StreamName": name, "PartitionKey": "k", "Data": "e30="}
    yield "dynamodb", "Scan", {"TableName": name[1:]}
    yield "logs", "FilterLogEvents", {"logGroupName": name}
    yield "kafka", "Metadata", {"topics": [{"name": name}]}
    mapping, query = settings(t, "MAPPING"), settings(t, "QUERY")
    yield "native", "job_change source", create(t, "MAPPING", **mapping | {"stream": name})
    query["query"]["inputs"][0]["stream"] = name
    yield "native", "job_change input", create(t, "QUERY", **query)
    mapping["mapping"]["dead_letter"] = name
    yield "native", "job_change target", create(t, "MAPPING", **mapping)


def send(checker, column, target, request, expected, user="holder"):
    front, label, message = request
    entry = Entry(front, f"{label} on {target}", "", None)
    return checker.cell(entry, column, checker.world.users[user], message, expected)


def run_job_permissions(checker):
    """Permissions on a job replace neither a request's own action nor iam:PassRole."""
    world, t = checker.world, checker.world.victim
    world.grant([allow(["firehose:*", "sluice:RunJobs"], "*")])
    for name in internal_streams(t)["delivery"]:
        for label, fields in SHARD_REQUESTS:
            if label not in ("items read", "application"):
                request = "native", label, t.shard(name) | fields
                send(checker, "job permissions only", name, request, {DENIED})
    t = world.scratch.derive("role bound_function")
    name = f"@mapping:{add_mapping(t, t.bound_function)}"
    describe = (
        "native",
        world.users["everything"],
        "stream_describe",
        {"account": ACCOUNT, "name": name},
    )
    await_setup("the mapping's application", lambda: world.send(*describe).outcome == OK)
    for role, expected in (t.arn("role"), {DENIED}), (t.arn("new_role"), {OK, INVALID}):
        world.grant([*ALLOW_ALL, deny("iam:PassRole", role)])
        for label, fields in ("application_reset", START), ("items write", WRITE):
            send(checker, "changer", name, ("native", label, t.shard(name) | fields), expected)


def run_owner(checker, owner, names):
    world, t = checker.world, checker.world.victim
    for case, policy in wildcard_policies(t, owner).items():
        world.grant(policy)
        column = f"wildcard ({case})"
        for name in names:
            for request in requests_for(t, name):
                send(checker, column, name, request, {DENIED})
        if owner != "application":
            request = "native", "stream_list", {"account": ACCOUNT, "applications": True}
            listing = world.send(request[0], world.users["holder"], *request[1:]).body
            if json.dumps(names[0]) in json.dumps(listing):
                checker.report("native stream_list", column, f"lists {names[0]}")
    for name in names:
        by_id = {"account": world.foreign.account, "stream_id": t.stream_id(name)}
        request = "native", "stream_describe", by_id
        send(checker, "own account, victim's id", name, request, {DENIED, NOT_FOUND}, "outsider")


def run_parts(checker):
    """A Deny on a lease table or on a layer's version covers the stream that holds it."""
    t = checker.world.victim
    checker.world.grant([*ALLOW_ALL, deny("*", [t.arn("table"), t.arn("version_layer")])])
    table, row = t.shard(f"@{t.table}"), f"t/{t.table}/x".encode().hex()
    uses = [{"limit": 100, "prefix": prefix.hex()} for prefix in (b"", b"t", b"t/")]
    uses += [{"get": ["00", row]}, {"writes": [{"key": row, "remove": True, "any": True}]}]
    for front in "native", "console":
        send(checker, "control", "leases", (front, "application", table), {OK})
        for fields in uses:
            send(checker, "wildcard", "a table", (front, "items", table | fields), {DENIED})
    send(
        checker, "wildcard", "a layer", ("native", "fetch", t.shard(f">layer:{t.layer}")), {DENIED}
    )


def run_table_deletion(checker):
    """A Deny on deleting a lease table covers the application that holds it."""
    t = checker.world.scratch.derive("table")
    request = "stream_delete", {"account": ACCOUNT, "name": f"@{t.table}"}
    for suffix in "", "-CoordinatorState", "-WorkerMetricStats":
        checker.world.grant([*ALLOW_ALL, deny("dynamodb:DeleteTable", t.arn("table") + suffix)])
        for front in "native", "console":
            send(checker, "wildcard", f"a table{suffix}", (front, *request), {DENIED})
    checker.world.grant([*ALLOW_ALL, deny("dynamodb:DeleteTable", t.arn("table") + "-other")])
    send(checker, "control", "a table", ("native", *request), {OK})


def run(checker):
    t = checker.world.victim
    streams = internal_streams(t)
    for owner, names in streams.items():
        run_owner(checker, owner, names)
    run_parts(checker)
    run_table_deletion(checker)
    slots = [f"@{kind}:{n}" for kind in ("kafka", "transactions") for n in range(16)]
    for name in [*slots, "@future:x", ">future:x"]:
        request = "console", "items", {"stream": name, "limit": 100}
        send(checker, "everything", name, request, {DENIED}, "everything")
    for name in [slots[0], slots[-1], *(name for names in streams.values() for name in names)]:
        for request in plain_uses(t, name):
            if send(checker, "everything", name, request, None, "everything").outcome == OK:
                checker.report(f"{request[0]} {request[1]}", "everything", f"accepts {name}")
    checker.check_state("internal streams", "one of the refused users")
    run_job_permissions(checker)
