"""Tests AWS Lambda on the Kinesis port.

boto3 creates, describes, updates and deletes functions and event source mappings through each node
in turn, and checks the states that scripts wait for.
"""

import base64
import hashlib
import io
import itertools
import json
import os
import subprocess
import zipfile
from typing import Any, Callable

import boto3
import mock_http
from botocore.config import Config
from botocore.exceptions import ClientError

from checks import check, equal, until
from fixture import account, arn as stream_arn, consumer, create, drop
from harness import matches, run, soon
from wire import endpoints, region

config = Config(
    retries={"total_max_attempts": 3, "mode": "standard"}, connect_timeout=5, read_timeout=30
)
clients = [
    boto3.client("lambda", endpoint_url=e, region_name=region, config=config) for e in endpoints
]
turn = itertools.count()
program = os.environ["COMPAT_SLUICE"]
ROLE = "arn:aws:iam::%s:role/none" % account
NAME = "arn:aws:lambda:%s:%s:function:" % (region, account)


def f() -> Any:
    return clients[next(turn) % len(clients)]


def everywhere(waiter: str, name: str) -> None:
    for c in clients:
        c.get_waiter(waiter).wait(FunctionName=name, WaiterConfig={"Delay": 1, "MaxAttempts": 30})


def archive(
    text: str = "def handler(event, context):\n    return event\n", stuffing: int = 0
) -> bytes:
    """Returns a compressed archive with directories, as `sam build` and `zip -r` create it."""
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w", zipfile.ZIP_DEFLATED) as z:
        z.writestr("app.py", text)
        z.mkdir("library") if hasattr(z, "mkdir") else z.writestr("library/", "")
        z.writestr("library/__init__.py", "")
        if stuffing:
            z.writestr(zipfile.ZipInfo("library/data"), os.urandom(stuffing))  # uncompressed
    return out.getvalue()


def refused(
    what: str,
    error: str,
    call: Callable[..., Any],
    words: str = "",
    status: int = 0,
    **members: Any,
) -> None:
    try:
        check(what, False, "it was done: %s" % call(**members))
    except ClientError as e:
        equal(what, e.response["Error"]["Code"], error)
        if words:
            matches(what + ": words", e.response["Error"]["Message"], words)
        if status:
            equal(what + ": status", e.response["ResponseMetadata"]["HTTPStatusCode"], status)


def with_member(call: Callable[..., Any], *path: str) -> Callable[..., Any]:
    """Makes a call send a key's ARN as a member that Debian's botocore is too old to know."""

    def add(params: Any, **_: Any) -> None:
        body = parent = json.loads(params["body"])
        for name in path[:-1]:
            parent = parent[name]
        parent[path[-1]] = f"arn:aws:kms:us-east-1:{account}:key/k"
        params["body"] = json.dumps(body).encode()

    def send(**members: Any) -> Any:
        for c in clients:
            c.meta.events.register("before-call.lambda", add)
        try:
            return call(**members)
        finally:
            for c in clients:
                c.meta.events.unregister("before-call.lambda", add)

    return send


def make(name: str, **more: Any) -> Any:
    members = {
        "FunctionName": name,
        "Runtime": "python3.12",
        "Role": ROLE,
        "Handler": "app.handler",
        "Code": {"ZipFile": archive()},
        **more,
    }
    return f().create_function(**members)


def functions() -> None:
    made = make(
        "echo",
        Description="d",
        Timeout=7,
        MemorySize=256,
        Environment={"Variables": {"TABLE": "t=1"}},
        Tags={"team": "a b"},
        Architectures=["arm64"],
    )
    equal(
        "201 and what was said",
        (
            made["ResponseMetadata"]["HTTPStatusCode"],
            made["FunctionArn"],
            made["State"],
            made["Timeout"],
        ),
        (201, NAME + "echo", "Pending", 7),
    )
    everywhere("function_exists", "echo")
    everywhere("function_active_v2", "echo")
    told = f().get_function(FunctionName=NAME + "echo")
    now = told["Configuration"]
    equal(
        "told again",
        [
            now[k]
            for k in (
                "Runtime",
                "Role",
                "Handler",
                "Description",
                "MemorySize",
                "Architectures",
                "Environment",
                "Version",
                "LastUpdateStatus",
            )
        ],
        [
            "python3.12",
            ROLE,
            "app.handler",
            "d",
            256,
            ["arm64"],
            {"Variables": {"TABLE": "t=1"}},
            "$LATEST",
            "Successful",
        ],
    )
    equal("tags", told["Tags"], {"team": "a b"})
    equal("the archive's hash", now["CodeSha256"], made["CodeSha256"])
    refused(
        "the name again",
        "ResourceConflictException",
        make,
        "Function already exist",
        409,
        name="echo",
    )

    changed = f().update_function_configuration(
        FunctionName="echo", Timeout=9, RevisionId=now["RevisionId"]
    )
    equal(
        "an update goes on, and leaves the rest",
        (
            changed["LastUpdateStatus"],
            changed["Timeout"],
            changed["Description"],
            changed["Environment"],
        ),
        ("InProgress", 9, "d", {"Variables": {"TABLE": "t=1"}}),
    )
    everywhere("function_updated_v2", "echo")
    refused(
        "an old revision",
        "PreconditionFailedException",
        f().update_function_configuration,
        "does not match",
        412,
        FunctionName="echo",
        Timeout=3,
        RevisionId=now["RevisionId"],
    )
    code = archive("x = 1\n", 3 << 20)
    changed = f().update_function_code(FunctionName="echo", ZipFile=code)
    equal(
        "other code",
        (changed["CodeSize"], changed["CodeSha256"] != now["CodeSha256"]),
        (len(code), True),
    )
    everywhere("function_updated_v2", "echo")

    equal(
        "no concurrency",
        f().get_function_concurrency(FunctionName="echo").get("ReservedConcurrentExecutions"),
        None,
    )
    equal(
        "some",
        f().put_function_concurrency(FunctionName="echo", ReservedConcurrentExecutions=5)[
            "ReservedConcurrentExecutions"
        ],
        5,
    )
    soon(
        "is told",
        lambda: f().get_function(FunctionName="echo").get("Concurrency"),
        {"ReservedConcurrentExecutions": 5},
    )
    f().delete_function_concurrency(FunctionName="echo")
    soon("and gone", lambda: f().get_function(FunctionName="echo").get("Concurrency"), None)


def errors() -> None:
    c = f()
    refused(
        "no such function",
        "ResourceNotFoundException",
        c.get_function,
        "Function not found: %snone" % NAME,
        404,
        FunctionName="none",
    )
    refused(
        "no such version",
        "ResourceNotFoundException",
        c.get_function,
        "function:echo:7",
        404,
        FunctionName="echo:7",
    )
    refused(
        "another region",
        "ResourceNotFoundException",
        c.get_function_configuration,
        "not reachable",
        404,
        FunctionName=NAME.replace(region, "eu-north-9") + "echo",
    )
    refused(
        "two qualifiers",
        "InvalidParameterValueException",
        c.get_function,
        "does not match the specified qualifier",
        400,
        FunctionName="echo:1",
        Qualifier="2",
    )
    create_with_key = with_member(make, "Code", "SourceKMSKeyArn")
    invalid = "InvalidParameterValueException"
    refused("a key of the code", invalid, create_with_key, "SourceKMSKeyArn", 400, name="x")
    refused(
        "a wrong role",
        "ValidationException",
        make,
        "at 'role' failed to satisfy constraint",
        400,
        name="x",
        Role="r1",
    )
    refused(
        "no archive",
        "InvalidParameterValueException",
        make,
        "Could not unzip",
        400,
        name="x",
        Code={"ZipFile": b"PK?"},
    )
    whole = archive()
    directory = whole.index(b"PK\1\2")
    for what, words, code in (
        ("an empty archive", "non-empty", b"PK\5\6" + bytes(18)),
        ("half an archive", "Could not unzip", whole[:-30]),
        ("an encrypted one", "encrypted", whole[: directory + 8] + b"\1" + whole[directory + 9 :]),
        (
            "one that unpacks to 4 GiB",
            "262144000",
            whole[: directory + 24] + b"\xff" * 4 + whole[directory + 28 :],
        ),
        (
            "a path outside",
            "outside its root directory",
            whole.replace(b"library/__init__.py", b"library/../../a.pyc"),
        ),
    ):
        refused(
            what,
            "InvalidParameterValueException",
            make,
            words,
            400,
            name="x",
            Code={"ZipFile": code},
        )
    refused(
        "code in a bucket",
        "InvalidParameterValueException",
        make,
        "ZipFile",
        400,
        name="x",
        Code={"S3Bucket": "bucket", "S3Key": "k"},
    )
    refused(
        "layers",
        "InvalidParameterValueException",
        make,
        "layer:l:1 does not exist",
        400,
        name="x",
        Layers=["arn:aws:lambda:us-east-1:000000000000:layer:l:1"],
    )
    refused(
        "no such mapping",
        "ResourceNotFoundException",
        c.get_event_source_mapping,
        "does not exist",
        404,
        UUID="00000000-0000-0000-0000-000000000000",
    )
    refused(
        "an operation that is not there",
        "UnsupportedOperationException",
        c.list_code_signing_configs,
        "ListCodeSigningConfigs is not supported",
    )
    refused("no policy", "ResourceNotFoundException", c.get_policy, status=404, FunctionName="echo")
    refused(
        "a foreign marker",
        "InvalidParameterValueException",
        c.list_functions,
        status=400,
        Marker="x",
    )


def state(uuid: str) -> str:
    try:
        return f().get_event_source_mapping(UUID=uuid)["State"]
    except ClientError as e:
        return e.response["Error"]["Code"]


def mappings() -> None:
    create("orders")
    create("failures")
    pattern = '{"data": {"kind": ["a"]}}'
    made = f().create_event_source_mapping(
        FunctionName="echo",
        EventSourceArn=stream_arn("orders"),
        StartingPosition="TRIM_HORIZON",
        BatchSize=500,
        MaximumBatchingWindowInSeconds=2,
        ParallelizationFactor=3,
        BisectBatchOnFunctionError=True,
        MaximumRetryAttempts=0,
        MaximumRecordAgeInSeconds=3600,
        FunctionResponseTypes=["ReportBatchItemFailures"],
        FilterCriteria={"Filters": [{"Pattern": pattern}]},
        DestinationConfig={"OnFailure": {"Destination": stream_arn("failures")}},
    )
    uuid = made["UUID"]
    equal(
        "202, being created",
        (made["ResponseMetadata"]["HTTPStatusCode"], made["State"], made["FunctionArn"]),
        (202, "Creating", NAME + "echo"),
    )
    soon("enabled", lambda: state(uuid), "Enabled")
    told = f().get_event_source_mapping(UUID=uuid)
    wanted = {
        "EventSourceArn": stream_arn("orders"),
        "BatchSize": 500,
        "MaximumBatchingWindowInSeconds": 2,
        "ParallelizationFactor": 3,
        "BisectBatchOnFunctionError": True,
        "MaximumRetryAttempts": 0,
        "MaximumRecordAgeInSeconds": 3600,
        "FunctionResponseTypes": ["ReportBatchItemFailures"],
        "FilterCriteria": {"Filters": [{"Pattern": pattern}]},
        "StartingPosition": "TRIM_HORIZON",
        "DestinationConfig": {"OnFailure": {"Destination": stream_arn("failures")}},
        "TumblingWindowInSeconds": 0,
    }
    equal("what was said is told again", {k: told.get(k) for k in wanted}, wanted)
    refused(
        "a key of the filters",
        "InvalidParameterValueException",
        with_member(f().update_event_source_mapping, "KMSKeyArn"),
        "KMSKeyArn",
        400,
        UUID=uuid,
        BatchSize=10,
    )
    refused(
        "the pair again",
        "ResourceConflictException",
        f().create_event_source_mapping,
        uuid,
        409,
        FunctionName="echo",
        EventSourceArn=stream_arn("orders"),
        StartingPosition="LATEST",
    )

    changed = f().update_event_source_mapping(
        UUID=uuid, Enabled=False, MaximumRetryAttempts=-1, FilterCriteria={}
    )
    equal(
        "being disabled",
        (
            changed["State"],
            changed["MaximumRetryAttempts"],
            changed.get("FilterCriteria"),
            changed["BatchSize"],
        ),
        ("Disabling", -1, None, 500),
    )
    soon("disabled", lambda: state(uuid), "Disabled")
    equal(
        "being enabled",
        f().update_event_source_mapping(UUID=uuid, Enabled=True)["State"],
        "Enabling",
    )
    soon("enabled again", lambda: state(uuid), "Enabled")
    equal(
        "another batch",
        f().update_event_source_mapping(UUID=uuid, BatchSize=7)["State"],
        "Updating",
    )
    soon("stays", lambda: f().get_event_source_mapping(UUID=uuid)["BatchSize"], 7)

    pushed = consumer("orders", "fast")
    other = f().create_event_source_mapping(
        FunctionName=NAME + "echo", EventSourceArn=pushed, StartingPosition="LATEST", Enabled=False
    )["UUID"]
    soon("a consumer's", lambda: f().get_event_source_mapping(UUID=other)["EventSourceArn"], pushed)
    soon("made disabled", lambda: state(other), "Disabled")
    subprocess.run(
        [program, "mapping", "create", "native", "--from", "failures", "--function", "echo"],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    soon(
        "all, with a native one",
        lambda: len(f().list_event_source_mappings()["EventSourceMappings"]),
        3,
    )
    pages = list(
        f()
        .get_paginator("list_event_source_mappings")
        .paginate(FunctionName="echo", PaginationConfig={"PageSize": 1})
    )
    found = [m["UUID"] for page in pages for m in page["EventSourceMappings"]]
    equal("page by page", (len(found), len(set(found)), {uuid, other} < set(found)), (3, 3, True))
    native = f().list_event_source_mappings(EventSourceArn=stream_arn("failures"))[
        "EventSourceMappings"
    ]
    equal("by stream", [m["FunctionArn"] for m in native], [NAME + "echo"])
    equal(
        "the native one has a UUID",
        f().get_event_source_mapping(UUID=native[0]["UUID"])["EventSourceArn"],
        stream_arn("failures"),
    )
    for m in found:
        equal("being deleted", f().delete_event_source_mapping(UUID=m)["State"], "Deleting")
    for m in found:
        soon("deleted", lambda: state(m), "ResourceNotFoundException", 20)


def wrong_mappings() -> None:
    def wrong(what: str, name: str, words: str, **members: Any) -> None:
        refused(
            what,
            name,
            f().create_event_source_mapping,
            words,
            400,
            **{
                "FunctionName": "echo",
                "EventSourceArn": stream_arn("orders"),
                "StartingPosition": "LATEST",
                **members,
            },
        )

    wrong(
        "no such function",
        "InvalidParameterValueException",
        "Function does not exist",
        FunctionName="none",
    )
    wrong(
        "no such stream",
        "InvalidParameterValueException",
        "Stream not found",
        EventSourceArn=stream_arn("none"),
    )
    wrong(
        "a queue",
        "InvalidParameterValueException",
        "Unrecognized event source",
        EventSourceArn="arn:aws:sqs:us-east-1:000000000000:q",
    )
    wrong("no time", "InvalidParameterValueException", "Timestamp", StartingPosition="AT_TIMESTAMP")
    wrong(
        "a pattern that is none",
        "InvalidParameterValueException",
        "Invalid filter pattern",
        FilterCriteria={"Filters": [{"Pattern": "{"}]},
    )
    wrong(
        "a pattern that has no list",
        "InvalidParameterValueException",
        "kind",
        FilterCriteria={"Filters": [{"Pattern": '{"data":{"kind":"order"}}'}]},
    )
    wrong(
        "failures into a queue",
        "InvalidParameterValueException",
        "delivery stream",
        DestinationConfig={"OnFailure": {"Destination": "arn:aws:sqs:us-east-1:000000000000:q"}},
    )
    wrong(
        "successes",
        "InvalidParameterValueException",
        "Unsupported DestinationConfig",
        DestinationConfig={"OnSuccess": {"Destination": stream_arn("orders")}},
    )
    wrong(
        "windows and parallel batches",
        "InvalidParameterValueException",
        "tumbling",
        TumblingWindowInSeconds=30,
        ParallelizationFactor=2,
    )
    refused(
        "without a start",
        "InvalidParameterValueException",
        f().create_event_source_mapping,
        "startingPosition",
        400,
        FunctionName="echo",
        EventSourceArn=stream_arn("orders"),
    )


def tags() -> None:
    f().tag_resource(Resource=NAME + "echo", Tags={"cost": "7", "x": "y"})
    f().untag_resource(Resource=NAME + "echo", TagKeys=["team", "x"])
    soon("tags", lambda: f().list_tags(Resource=NAME + "echo")["Tags"], {"cost": "7"})
    refused(
        "of a version",
        "InvalidParameterValueException",
        f().list_tags,
        status=400,
        Resource=NAME + "echo:1",
    )
    refused(
        "of nothing", "ResourceNotFoundException", f().list_tags, status=404, Resource=NAME + "none"
    )


def as_terraform_does() -> None:
    """Replays the calls of Terraform's aws_lambda_function and aws_lambda_event_source_mapping.

    The calls include the fields that Terraform always sends.
    """

    def read() -> Any:
        told = f().get_function(FunctionName="tf")
        latest = f().list_versions_by_function(FunctionName="tf", MaxItems=10000)["Versions"][-1]
        equal("the newest version", latest["Version"], "$LATEST")
        equal(
            "no signing",
            f().get_function_code_signing_config(FunctionName="tf")["CodeSigningConfigArn"],
            "",
        )
        return told

    make("tf", Description="", MemorySize=128, PackageType="Zip", Publish=False, Timeout=3, Tags={})
    until(10, lambda: f().get_function(FunctionName="tf")["Configuration"]["State"] == "Active")
    first = read()["Configuration"]
    equal(
        "no difference",
        [
            first.get(k)
            for k in (
                "Description",
                "MemorySize",
                "PackageType",
                "Timeout",
                "Role",
                "TracingConfig",
                "EphemeralStorage",
                "VpcConfig",
                "DeadLetterConfig",
                "Layers",
            )
        ],
        ["", 128, "Zip", 3, ROLE, {"Mode": "PassThrough"}, {"Size": 512}, None, None, None],
    )
    f().update_function_configuration(
        FunctionName="tf",
        Environment={"Variables": {"MODE": "fast"}},
        VpcConfig={"SecurityGroupIds": [], "SubnetIds": []},
        Layers=[],
        FileSystemConfigs=[],
    )
    everywhere("function_updated_v2", "tf")
    code = f().update_function_code(FunctionName="tf", ZipFile=archive("y = 2\n"))["CodeSha256"]
    for c in clients:  # a node that lacks the update also says "Successful"
        until(10, lambda c=c: c.get_function_configuration(FunctionName="tf")["CodeSha256"] == code)
    everywhere("function_updated_v2", "tf")
    second = read()["Configuration"]
    equal(
        "both updates",
        (second["Environment"]["Variables"], second["CodeSha256"] != first["CodeSha256"]),
        ({"MODE": "fast"}, True),
    )

    uuid = f().create_event_source_mapping(
        Enabled=True,
        FunctionName=NAME + "tf",
        EventSourceArn=stream_arn("orders"),
        StartingPosition="LATEST",
    )["UUID"]
    soon("its mapping", lambda: state(uuid), "Enabled")
    mapping = f().get_event_source_mapping(UUID=uuid)
    equal(
        "its tags, by its ARN",
        f().list_tags(
            Resource=mapping.get("EventSourceMappingArn")
            or "arn:aws:lambda:%s:%s:event-source-mapping:%s" % (region, account, uuid)
        )["Tags"],
        {},
    )
    equal(
        "no difference, either",
        [
            mapping.get(k)
            for k in (
                "BatchSize",
                "MaximumRecordAgeInSeconds",
                "MaximumRetryAttempts",
                "ParallelizationFactor",
                "FunctionArn",
            )
        ],
        [100, -1, -1, 1, NAME + "tf"],
    )
    f().update_event_source_mapping(UUID=uuid, BatchSize=10)
    soon("updated", lambda: state(uuid), "Enabled")
    f().delete_event_source_mapping(UUID=uuid)
    soon("deleted", lambda: state(uuid), "ResourceNotFoundException", 20)
    f().delete_function(FunctionName="tf")
    soon("the function, too", lambda: [n for n in names() if n == "tf"], [])


def names() -> list[str]:
    return [
        x["FunctionName"]
        for page in f().get_paginator("list_functions").paginate(PaginationConfig={"PageSize": 2})
        for x in page["Functions"]
    ]


class Function(mock_http.Handler):
    """An HTTP function that returns its event, or fails if the event requests that."""

    protocol_version = "HTTP/1.0"

    def do_POST(self) -> None:
        event = json.loads(self.body)
        fails = event.get("fail") if isinstance(event, dict) else None
        body = json.dumps(
            {"errorMessage": fails, "errorType": "Wrong"} if fails else {"event": event}
        ).encode()
        self.respond(200, body, {"X-Amz-Function-Error": "Unhandled" if fails else None})


def called() -> None:
    """Invokes a function through each node. A worker next to one node runs it."""
    server = mock_http.Server(Function).start()
    environment = {**os.environ, "SLUICE_SECRET": ""}
    for words in (
        [
            "connection",
            "create",
            "service",
            "--kind",
            "http",
            "--address",
            "http://127.0.0.1:%d/" % server.server_port,
        ],
        ["function", "create", "remote", "--http", "service"],
    ):
        subprocess.run([program, *words], check=True, stdout=subprocess.DEVNULL, env=environment)

    def invoke(c: Any, event: str = '{"a": "\\u00fc"}', **more: Any) -> Any:
        answer = c.invoke(FunctionName="remote", Payload=event, **more)
        return (
            answer["StatusCode"],
            answer.get("FunctionError"),
            json.loads(answer["Payload"].read() or b"null"),
        )

    def ready(c: Any) -> bool:
        try:
            return invoke(c)[0] == 200
        except ClientError:
            return False

    check("a worker takes calls from each node", all(until(40, lambda: ready(c)) for c in clients))
    equal("its answer", invoke(f()), (200, None, {"event": {"a": "\u00fc"}}))
    equal(
        "nothing is an empty event",
        json.loads(f().invoke(FunctionName=NAME + "remote:$LATEST")["Payload"].read()),
        {"event": {}},
    )
    equal(
        "6 MiB at most come and go",
        len(invoke(f(), json.dumps("x" * (6000000)))[2]["event"]),
        6000000,
    )
    equal(
        "its error",
        invoke(f(), '{"fail": "no good"}'),
        (200, "Unhandled", {"errorMessage": "no good", "errorType": "Wrong"}),
    )
    tail = f().invoke(FunctionName="remote", LogType="Tail", Payload="1")
    equal(
        "what it printed, and its version",
        (base64.b64decode(tail.get("LogResult", "")), tail["ExecutedVersion"]),
        (b"", "$LATEST"),
    )
    equal("a dry run", invoke(f(), InvocationType="DryRun"), (204, None, None))
    refused(
        "an event that nobody would keep",
        "InvalidParameterValueException",
        f().invoke,
        "event source mapping",
        400,
        FunctionName="remote",
        InvocationType="Event",
    )
    refused(
        "more than 6 MiB",
        "RequestTooLargeException",
        f().invoke,
        "smaller than 6291456",
        413,
        FunctionName="remote",
        Payload=json.dumps("x" * 6300000),
    )
    refused(
        "no JSON",
        "InvalidRequestContentException",
        f().invoke,
        "Could not parse",
        400,
        FunctionName="remote",
        Payload="{",
    )
    refused(
        "a function that is not there",
        "ResourceNotFoundException",
        f().invoke,
        status=404,
        FunctionName="none",
    )
    f().delete_function(FunctionName="remote")
    server.shutdown()


def largest() -> None:
    """Sends a request above the endpoint's 15 MiB limit for other requests."""
    code = archive("x = 1\n", 16 << 20)
    made = make("large", Code={"ZipFile": code})
    equal(
        "its size",
        (made["CodeSize"], made["CodeSha256"]),
        (len(code), base64.b64encode(hashlib.sha256(code).digest()).decode()),
    )
    f().delete_function(FunctionName="large")


def listed_and_deleted() -> None:
    for name in ("a", "b"):
        make(name)
    soon("page by page, in order", names, ["a", "b", "echo"])
    for name in ("a", "b", "echo"):
        equal(
            "204", f().delete_function(FunctionName=name)["ResponseMetadata"]["HTTPStatusCode"], 204
        )
    soon("none", names, [])
    check("streams can go", drop("orders") and drop("failures"))


run(
    "lambda",
    functions,
    errors,
    mappings,
    wrong_mappings,
    tags,
    as_terraform_does,
    called,
    largest,
    listed_and_deleted,
)
