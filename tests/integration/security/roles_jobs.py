"""Jobs with roles, as AWS's templates write them. Usage: roles_jobs.py SLUICE PART..."""

import io
import json
import sys
import zipfile
from typing import Any

from checks import check, equal, until
from job_permissions_world import JOBS, ROLE, Store, await_nodes, aws, error_of
from roles import (
    IAM,
    MANAGED,
    STREAM,
    Fields,
    allow,
    assume,
    create_role,
    grant,
    iam,
    put,
    refused,
    session_client,
    sluice,
    trust,
)

READ = [
    f"kinesis:{name}" for name in ("DescribeStream", "GetShardIterator", "GetRecords", "ListShards")
]
PASS = ("Allow", "iam:PassRole", "*")
# Returns its credentials, and the records of a transformation unchanged.
BOOTSTRAP = """#!/usr/bin/python3
import http.client, json, os
api = http.client.HTTPConnection(os.environ["AWS_LAMBDA_RUNTIME_API"])
path = "/2018-06-01/runtime/invocation/"
while True:
    api.request("GET", path + "next")
    call = api.getresponse()
    event = json.load(call)
    for record in event.get("Records", []):
        print("key", record["kinesis"]["partitionKey"], flush=True)
    result = {
        "records": [r | {"result": "Ok"} for r in event.get("records", [])],
        "AccessKeyId": os.getenv("AWS_ACCESS_KEY_ID"),
        "SecretAccessKey": os.getenv("AWS_SECRET_ACCESS_KEY"),
        "SessionToken": os.getenv("AWS_SESSION_TOKEN"),
    }
    request = call.headers["Lambda-Runtime-Aws-Request-Id"]
    api.request("POST", f"{path}{request}/response", json.dumps(result))
    api.getresponse().read()
"""
functions, kinesis = aws("lambda"), aws("kinesis")


def archive() -> bytes:
    data, entry = io.BytesIO(), zipfile.ZipInfo("bootstrap")
    entry.external_attr = 0o100755 << 16
    with zipfile.ZipFile(data, "w") as out:
        out.writestr(entry, BOOTSTRAP)
    return data.getvalue()


def create_function(name: str, role: str, client: Any = functions) -> str:
    settings = {"Runtime": "provided.al2023", "Handler": "x", "Timeout": 60}
    reply = client.create_function(
        FunctionName=name, Role=role, Code={"ZipFile": archive()}, **settings
    )
    return str(reply["FunctionArn"])


def invoke(name: str) -> Fields:
    until(18, lambda: not error_of(functions.invoke, FunctionName=name, Payload="{}"))
    return dict(json.load(functions.invoke(FunctionName=name, Payload="{}")["Payload"]))


def write(stream: str, word: str) -> None:
    kinesis.put_record(StreamName=stream, PartitionKey=word, Data=json.dumps({"v": word}))


def shows(what: str, expected: str, *command: str) -> None:
    check(what, until(18, lambda: expected in sluice.run(*command)[1]), sluice.run(*command)[1])


def delivery() -> None:
    store = Store()
    sluice(
        "connection",
        "create",
        "s3",
        "--kind",
        "s3",
        "--address",
        store.url,
        "--user",
        "u",
        "--default",
        secret="s",
    )
    sluice("stream", "create", "events")
    trusts = trust(
        "firehose.amazonaws.com", Condition={"StringEquals": {"sts:ExternalId": "000000000000"}}
    )
    source, target = create_role("source", trusts), create_role("target", trusts, allow("s3:*"))
    function = create_function("transform", ROLE)
    processor = {
        "Type": "Lambda",
        "Parameters": [
            {"ParameterName": "LambdaArn", "ParameterValue": function},
            {"ParameterName": "BufferIntervalInSeconds", "ParameterValue": "0"},
        ],
    }
    request = {
        "DeliveryStreamName": "lake",
        "DeliveryStreamType": "KinesisStreamAsSource",
        "KinesisStreamSourceConfiguration": {
            "KinesisStreamARN": STREAM + "events",
            "RoleARN": source,
        },
        "ExtendedS3DestinationConfiguration": {
            "RoleARN": target,
            "BucketARN": "arn:aws:s3:::lake",
            "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 0},
            "ProcessingConfiguration": {"Enabled": True, "Processors": [processor]},
        },
    }
    firehose = aws("firehose", sluice.add_user("dora", JOBS, ("Allow", "iam:PassRole", source)))
    refused("passing one of two roles", "iam:PassRole", firehose.create_delivery_stream, **request)
    sluice.set_policy("dora", JOBS, PASS)
    firehose.create_delivery_stream(**request)
    sluice("user", "disable", "dora")
    write("events", "early")
    shows(
        "the output role calls the function",
        "assumed-role/target/lake",
        "delivery",
        "describe",
        "lake",
    )
    grant("target", allow("lambda:InvokeFunction", function + ":$LATEST"), "call")
    shows("the source role reads", "assumed-role/source/lake", "delivery", "describe", "lake")
    equal("nothing is delivered yet", store.received, [])
    grant("source", allow(READ, STREAM + "events"))
    check("late policies lose no record", until(18, lambda: store.requests_with("early")))


def function_and_mapping() -> None:
    sluice("stream", "create", "clicks")
    trusts, late = trust("lambda.amazonaws.com"), IAM + "role/late"
    refused(
        "a role for another service",
        "trust policy",
        create_function,
        name="f",
        role=IAM + "role/source",
    )
    create_function("f", ROLE)
    functions.publish_version(FunctionName="f")
    create_role("late", trusts, allow("kinesis:PutRecord", STREAM + "orders"))
    equal("without a role there is no session", invoke("f")["SessionToken"], None)
    functions.update_function_configuration(FunctionName="f", Role=late)
    check("an update binds one", until(18, lambda: invoke("f")["SessionToken"]))
    put(invoke("f"), node=2)
    refused("more than the role", "AccessDenied", put, session=invoke("f"), stream="clicks")
    equal("code published before has no credentials", invoke("f:1")["SessionToken"], None)
    functions.publish_version(FunctionName="f")
    put(invoke("f:2"))

    request = {"EventSourceArn": STREAM + "clicks", "StartingPosition": "TRIM_HORIZON"}
    eve = aws("lambda", sluice.add_user("eve", ("Allow", "lambda:*", "*")))
    own = eve.create_event_source_mapping(FunctionName="f", **request)["UUID"]
    shows(
        "a mapping needs iam:PassRole for the role", "runs as     eve", "mapping", "describe", own
    )
    eve.delete_event_source_mapping(UUID=own)
    mapping = functions.create_event_source_mapping(FunctionName="f:2", **request)["UUID"]
    refused(
        "updating a mapping with a role",
        "iam:PassRole",
        eve.update_event_source_mapping,
        UUID=mapping,
        BatchSize=5,
    )
    write("clicks", "one")
    shows(
        "the mapping has its function's role", "assumed-role/late/", "mapping", "describe", mapping
    )
    execution = {
        "RoleName": "late",
        "PolicyArn": MANAGED + "service-role/AWSLambdaKinesisExecutionRole",
    }
    iam.attach_role_policy(**execution)
    shows("AWS's execution policy suffices", "key one", "function", "logs", "f")

    iam.detach_role_policy(**execution)
    iam.delete_role_policy(RoleName="late", PolicyName="own")
    iam.delete_role(RoleName="late")
    create_role("late", trusts, allow("*"))
    shows("a recreated role is another role", "was deleted", "mapping", "describe", mapping)
    write("clicks", "two")
    create_role("next", trusts, allow(READ))
    sluice("function", "update", "f", "--role", "next")
    shows("the mapping follows its function", "key two", "function", "logs", "f")
    equal(
        "Lambda reports the role",
        functions.get_function_configuration(FunctionName="f")["Role"],
        IAM + "role/next",
    )
    sluice("function", "update", "f", "--role", "none")
    check("the role can be removed", until(18, lambda: not invoke("f")["SessionToken"]))
    output = sluice.run("function", "update", "f", "--role", "typo")[1]
    check("a plain name must exist", "there is no role typo" in output, output)
    output = sluice.run("function", "update", "f", "--role", "")[1]
    check("the command refuses an empty role", "--role must not be empty" in output, output)


def mistakes() -> None:
    def reports(expected: str, *words: str) -> None:
        output = sluice.run(*words)[1]
        check(" ".join(words), expected in output, output)

    create_function("g", IAM + "role/next")
    reports(f"runs as     {IAM}role/next", "function", "describe", "g")
    sluice("mapping", "create", "g", "--from", "clicks", "--function", "g")
    (mapping,) = functions.list_event_source_mappings(FunctionName="g")["EventSourceMappings"]
    equal("Lambda reports the default start", mapping["StartingPosition"], "TRIM_HORIZON")
    reports("there is no role", "function", "update", "g", "--role", IAM + "role/typo")
    reports(f"runs as     {IAM}role/next", "function", "describe", "g")
    sluice("function", "update", "g", "--role", "none")
    reports("runs as     admin", "function", "describe", "g")
    reports("without one as admin", "mapping", "describe", "g")
    for command in "describe", "logs":
        reports("without a version or alias", "function", command, "f:1")
    reports("only to roles", "policy", "attach", "AmazonKinesisFullAccess", "--user", "eve")
    sluice("mapping", "delete", "g")
    sluice("function", "delete", "g")


def query() -> None:
    sluice("stream", "create", "rows")
    sluice("stream", "create", "results")
    sluice("stream", "columns", "rows", "v VARCHAR")
    create_role("sql", trust("kinesisanalytics.amazonaws.com"), allow(READ))
    sluice("query", "create", "copy", "INSERT INTO results SELECT v FROM rows", "--role", "sql")
    write("rows", "row")
    shows(
        "a query has its role's permissions", "assumed-role/sql/copy", "query", "describe", "copy"
    )
    grant("sql", allow("kinesis:PutRecords", STREAM + "results"), "write")
    shows("and writes once it may", '"row"', "get", "results")
    sluice("query", "update", "copy", "--role", "none")
    shows("an update removes its role", "runs as     admin", "query", "describe", "copy")


def session_as_owner() -> None:
    arn = create_role("deployer", trust(), allow("lambda:*"))
    request = {"name": "owned", "role": ROLE}
    client = session_client("lambda", assume("deployer"))
    refused(
        "a job that outlives its session", "iam:PassRole", create_function, **request, client=client
    )
    grant("deployer", allow("iam:PassRole", arn), "pass")
    restricted = session_client("lambda", assume("deployer", Policy=allow("*")))
    refused(
        "shedding a session policy", "session policy", create_function, **request, client=restricted
    )
    create_function(**request, client=client)
    await_nodes()
    equal("its code gets no credentials", invoke("owned")["SessionToken"], None)


if __name__ == "__main__":
    for part in sys.argv[2:]:
        globals()[part]()
