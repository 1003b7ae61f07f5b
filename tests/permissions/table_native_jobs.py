"""Lists the native requests about jobs, connections and workers."""

import hashlib

from common import DENIED, INVALID, NOT_FOUND
from table_native import native, tag

RUN_JOBS = "sluice:RunJobs *"
USE_REGISTRY = "sluice:UseConnection registry_connection"
INVOKE = "lambda:InvokeFunction function"
# For each kind of job: its service, then the actions for the changes, describing and listing.
COLUMNS = [
    "CREATE",
    "UPDATE",
    "PAUSE",
    "RESUME",
    "DELETE",
    "TAG",
    "UNTAG",
    "DESCRIBE",
    "LIST",
]
ACTIONS = {
    "DELIVERY": "firehose CreateDeliveryStream UpdateDestination UpdateDestination "
    "UpdateDestination DeleteDeliveryStream TagDeliveryStream UntagDeliveryStream "
    "DescribeDeliveryStream ListDeliveryStreams",
    "MAPPING": "lambda CreateEventSourceMapping UpdateEventSourceMapping UpdateEventSourceMapping "
    "UpdateEventSourceMapping DeleteEventSourceMapping TagResource UntagResource "
    "GetEventSourceMapping ListEventSourceMappings",
    "QUERY": "kinesisanalytics CreateApplication UpdateApplication StopApplication "
    "StartApplication DeleteApplication TagResource UntagResource DescribeApplication "
    "ListApplications",
    "FUNCTION": "lambda CreateFunction UpdateFunctionConfiguration PutFunctionConcurrency "
    "DeleteFunctionConcurrency DeleteFunction TagResource UntagResource "
    "GetFunction|GetFunctionConfiguration ListFunctions",
}
# Permissions for the other resources that settings() names.
USES = {"DELIVERY": ";sluice:UseConnection connection", "MAPPING": f";{INVOKE}"}


def action(kind, column):
    service, *names = ACTIONS[kind].split()
    return f"{service}:{names[COLUMNS.index(column)]}"


def settings(t, kind):
    """Returns settings without markers, so that any marker in the reply is a stored one."""
    if kind == "DELIVERY":
        return {
            "delivery": {
                "to": "HTTP",
                "connection": t.connection,
                "http": {"name": "n"},
            }
        }
    if kind == "MAPPING":
        return {"stream": t.stream, "mapping": {"function": t.function}}
    if kind == "FUNCTION":
        return {"function": {"runtime": "python3.12", "handler": "app.handler"}}
    source = {"stream": t.stream, "columns": [{"name": "v", "type": "VARCHAR"}]}
    text = f'INSERT INTO "{t.output_stream}" SELECT v FROM "{t.stream}"'
    return {"query": {"text": text, "inputs": [source]}}


def change(t, what, kind, name=None, **job):
    job |= {"kind": kind, "name": name or getattr(t, kind.lower())}
    return {"account": t.account, "change": what, "job": job}


def create(t, kind, **job):
    return change(t, "CREATE", kind, t.new, paused=True, **job)


def code(t):
    archive = t.archive()
    fields = {"sha256": hashlib.sha256(archive).hexdigest(), "size": len(archive)}
    return {"function": {"code": fields}}


def skip(_):
    number = 2 << 184 | 1600000000 << 148 | 1700000000 << 36 | 2  # see proto/seqno.h
    return {"skips": [{"sequence_number": str(number)}]}


def cache_victims_schema(t):
    victim = t.world.victim
    victim.native("schema_get", stream=victim.avro_stream, id=1)


def job_entries(kind):
    resource = kind.lower()

    def entry(case, column, build, more="", **options):
        needs = f"{action(kind, column)} {resource}{more}"
        name = f"job_change.{case}.{kind}" + (" untag" if column == "UNTAG" else "")
        return native(name, needs, build, **options)

    new = "*" if kind == "MAPPING" else f"new_{resource}"
    uses = USES.get(kind, "")
    fresh = (
        "mapping function" if kind == "MAPPING" else resource
    )  # one mapping for each pair
    creation = (
        f"{action(kind, 'CREATE')} {new};{action(kind, 'TAG')} new_{resource}{uses}"
    )
    return [
        native(
            f"job_change.CREATE.{kind}",
            creation,
            lambda t: create(t, kind, tags=tag(t), **settings(t, kind)),
            fresh="function",
        ),
        entry(
            "UPDATE",
            "UPDATE",
            # Without `force`, the JSON API reads and plans a query as the caller.
            lambda t: change(t, "UPDATE", kind, **settings(t, kind)) | {"force": kind == "QUERY"},
            uses + (";kinesis:GetRecords stream" if kind == "QUERY" else ""),
            fresh=fresh,
        ),
        entry("PAUSE", "PAUSE", lambda t: change(t, "PAUSE", kind)),
        entry(
            "RESUME",
            "RESUME",
            lambda t: change(t, "RESUME", kind),
            cleanup=lambda t, _: t.change_job("PAUSE", kind),
        ),
        entry("DELETE", "DELETE", lambda t: change(t, "DELETE", kind), fresh=fresh),
        entry("TAG", "TAG", lambda t: change(t, "TAG", kind, tags=tag(t))),
        entry(
            "TAG", "UNTAG", lambda t: change(t, "TAG", kind) | {"untag": ["changed"]}
        ),
        native(
            f"job_list.{kind}",
            f"{action(kind, 'LIST')} *",
            lambda t: {"account": t.account, "kind": kind},
        ),
        native(
            f"job_list.{kind} one",
            f"{action(kind, 'DESCRIBE')} {resource}",
            lambda t: {
                "account": t.account,
                "kind": kind,
                "name": getattr(t, resource),
            },
            "settings, description, environment, tag",
        ),
        native(
            f"job_status.{kind}",
            f"{action(kind, 'LIST')} *",
            lambda t: {
                "account": t.account,
                "kind": kind,
                "names": [getattr(t, resource)],
            },
        ),
        native(
            f"job_status.{kind} one",
            f"{action(kind, 'DESCRIBE')} {resource}",
            lambda t: {
                "account": t.account,
                "kind": kind,
                "name": getattr(t, resource),
                "shards": True,
            },
        ),
        native(f"job_task.{kind}", "", lambda t: task(t, kind), closed=DENIED),
        native(
            f"job_task.{kind} as-worker",
            RUN_JOBS,
            lambda t: (
                task(t, kind) | {"acting_for": f"{resource}/{getattr(t, resource)}"}
            ),
            "settings, description, environment, tag, endpoint key, connection secret",
        ),
    ]


def change_of_one_kind(what, owner, cases, others=ACTIONS):
    """Returns the entries for a change that only one kind of job has.

    `cases` maps the action of each case to a function that returns the job's fields.
    The kinds in `others` must refuse the change.
    """

    def builder(kind, fields):
        return lambda t: change(t, what, kind, **fields(t))

    valid = [
        native(
            f"job_change.{what}.{owner} {name.split(':')[1]}",
            f"{name} {owner.lower()}",
            builder(owner, fields),
            cleanup=lambda t, _: t.change_job("PAUSE", owner),
            fresh="function" if what == "CODE" else "",  # that no mapping calls
        )
        for name, fields in cases.items()
    ]
    fields = next(iter(cases.values()))
    return valid + [
        native(f"job_change.{what}.{kind}", "", builder(kind, fields), closed=INVALID)
        for kind in others
        if kind != owner
    ]


def task(t, kind):
    name = getattr(t, kind.lower())
    return {"account": t.account, "kind": kind, "name": name, "features": 15}


def connection(t, what, name):
    fields = {
        "name": name,
        "kind": "HTTP",
        "address": f"{t.world.endpoint.url}/{t.new}",
    }
    return {"account": t.account, "change": what, "connection": fields}


def rewrite_connection(t):
    """Keeps the address, so that the stored secret is kept, too."""
    request = connection(t, "UPDATE", t.connection)
    request["connection"] |= {
        "address": t.world.endpoint.url + t.function_path(t.connection)
    }
    request["connection"] |= {"user": t.unique()}
    return request


def with_own_connection(t):
    request = create(t, "DELIVERY", delivery={"to": "HTTP", "http": {"name": "n"}})
    return request | {"connection": connection(t, "CREATE", t.new)["connection"]}


def query_with_table(t):
    job = settings(t, "QUERY")
    table = {"name": "t", "bucket": "bucket", "object": "o"}
    job["query"]["tables"] = [table | {"columns": [{"name": "v", "type": "VARCHAR"}]}]
    return create(t, "QUERY", **job)


def select(t):
    return {
        "account": t.account,
        "text": f'SELECT v FROM "{t.stream}" WHERE v IS NOT NULL',
    }


def statement_verdict(response):
    """The worker reports a stream that the user may not read as a failure of the statement."""
    message = response.body.get("message", "")
    refused = (
        "is not authorized to perform" in message or "a user, not a job," in message
    )
    return DENIED if refused else response.outcome


CREATE_DELIVERY = "firehose:CreateDeliveryStream new_delivery"

SPECIAL_CHANGES = [
    *change_of_one_kind("CODE", "FUNCTION", {"lambda:UpdateFunctionCode": code}),
    *change_of_one_kind(
        "CONCURRENCY",
        "FUNCTION",
        {
            "lambda:PutFunctionConcurrency": lambda t: {"function": {"processes": 2}},
            "lambda:DeleteFunctionConcurrency": lambda t: {"function": {}},
        },
    ),
    *change_of_one_kind(
        "ENCRYPTION",
        "DELIVERY",
        {
            "firehose:StartDeliveryStreamEncryption": lambda t: {
                "encryption": "ENABLED"
            },
            "firehose:StopDeliveryStreamEncryption": lambda t: {
                "encryption": "DISABLED"
            },
        },
    ),
    *change_of_one_kind(
        "SKIP", "DELIVERY", {"firehose:UpdateDestination": skip}, ["FUNCTION"]
    ),
    *change_of_one_kind(
        "SKIP", "MAPPING", {"lambda:UpdateEventSourceMapping": skip}, ["QUERY"]
    ),
    *change_of_one_kind(
        "ACKNOWLEDGE", "QUERY", {"kinesisanalytics:UpdateApplication": lambda t: {}}
    ),
]

CONNECTIONS = [
    native(
        "job_change.CREATE.DELIVERY own-connection",
        f"{CREATE_DELIVERY};sluice:UseConnection firehose.new",
        with_own_connection,
    ),
    native(
        "connection_change.CREATE",
        "sluice:CreateConnection new_connection",
        lambda t: connection(t, "CREATE", t.new),
    ),
    native(
        "connection_change.UPDATE",
        "sluice:UpdateConnection connection",
        rewrite_connection,
        "address",
    ),
    native(
        "connection_change.DELETE",
        "sluice:DeleteConnection connection",
        lambda t: connection(t, "DELETE", t.connection),
        fresh="connection",
    ),
    native(
        "connection_list", "sluice:ListConnections *", lambda t: {"account": t.account}
    ),
    native(
        "connection_list one",
        "sluice:DescribeConnection|ListConnections connection",
        lambda t: {"account": t.account, "name": t.connection},
        "address",
    ),
    native(
        "job_change.CREATE.DELIVERY default-connection",
        f"{CREATE_DELIVERY};?sluice:UseConnection =default-s3",
        lambda t: create(
            t, "DELIVERY", delivery={"to": "S3", "objects": {"bucket": "bucket"}}
        ),
    ),
    native(
        "job_change.CREATE.DELIVERY iceberg",
        f"{CREATE_DELIVERY};sluice:UseConnection catalog_connection;"
        "sluice:UseConnection store_connection",
        lambda t: create(
            t,
            "DELIVERY",
            delivery={
                "to": "ICEBERG",
                "connection": t.catalog_connection,
                "staging_connection": t.store_connection,
                "table": {"name": "a.t"},
            },
        ),
    ),
    native(
        "job_change.CREATE.DELIVERY only-connection",
        f"{CREATE_DELIVERY};sluice:UseConnection =only-search",
        lambda t: create(
            t, "DELIVERY", delivery={"to": "OPENSEARCH", "index": {"name": "i"}}
        ),
    ),
    native(
        "job_change.CREATE.QUERY default-connection",
        "kinesisanalytics:CreateApplication new_query;?sluice:UseConnection =default-s3",
        query_with_table,
    ),
    native(
        "job_change.CREATE.DELIVERY source-registry",
        f"{CREATE_DELIVERY};sluice:UseConnection connection;{USE_REGISTRY}",
        lambda t: create(
            t, "DELIVERY", stream=t.avro_stream, **settings(t, "DELIVERY")
        ),
    ),
    native(
        "job_change.CREATE.FUNCTION over-http",
        "lambda:CreateFunction new_function;sluice:UseConnection connection",
        lambda t: create(t, "FUNCTION", function={"connection": t.connection}),
    ),
]

WORK = [
    native("hello for-job", RUN_JOBS, lambda t: {"job": f"delivery/{t.delivery}"}),
    native(
        "job_list.JOB_NONE",
        ";".join(f"{action(kind, 'LIST')} *" for kind in ACTIONS),
        lambda t: {"account": t.account},
    ),
    native(
        "job_list.JOB_NONE all-accounts",
        RUN_JOBS,
        lambda t: {"account": t.account, "all_accounts": True},
        "settings, description, tag",
    ),
    native(
        "job_status.JOB_NONE",
        RUN_JOBS,
        lambda t: {"account": t.account},
        control=INVALID,
    ),
    native(
        "job_task.JOB_NONE",
        "",
        lambda t: task(t, "DELIVERY") | {"kind": "JOB_NONE"},
        closed=NOT_FOUND,
    ),
    native(
        "direct_trim as-worker",
        RUN_JOBS,
        lambda t: t.shard(f">{t.delivery}") | {"acting_for": f"delivery/{t.delivery}"},
    ),
    native("work_take", RUN_JOBS, lambda t: {"look": True}),
    native("work_done", RUN_JOBS, lambda t: {"id": 1 << 60}),
    native(
        "connection_test",
        "sluice:UseConnection connection",
        lambda t: {"account": t.account, "name": t.connection},
    ),
    native(
        "connection_test delivery",
        "firehose:DescribeDeliveryStream delivery;sluice:UseConnection firehose.delivery",
        lambda t: {"account": t.account, "delivery": t.delivery},
    ),
    native(
        "schema_get",
        f"kinesis:GetRecords avro_stream;{USE_REGISTRY}",
        lambda t: {"account": t.account, "stream": t.avro_stream, "id": 1},
        "schema",
        prepare=cache_victims_schema,
    ),
    native(
        "invoke",
        "lambda:InvokeFunction http_function",
        lambda t: {"account": t.account, "function": t.http_function, "payload": "{}"},
        "result",
    ),
    native(
        "statement",
        "kinesisanalytics:RunStatement *;kinesis:GetRecords stream",
        select,
        "record",
        verdict=statement_verdict,
    ),
]

ENTRIES = [entry for kind in ACTIONS for entry in job_entries(kind)]
ENTRIES += SPECIAL_CHANGES + CONNECTIONS + WORK
