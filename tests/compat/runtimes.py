"""Function runtimes, through the Lambda API. The arguments select the parts to run.

missing_runtimes installs Python for the later parts. tests/registry/functions.sh runs javascript.
"""

import functools
import io
import json
import os
import re
import subprocess
import zipfile
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from checks import check, equal, until
from harness import matches, run, soon

SLUICE = Path(os.environ["COMPAT_SLUICE"])
CLUSTER = Path(__file__).resolve().parents[2] / "deploy/cluster"
ENDPOINT = os.environ["KINESIS_ENDPOINT"]
NO_ROLE = "arn:aws:iam::000000000000:role/none"
kinesis, functions, iam = (
    boto3.client(service, endpoint_url=ENDPOINT, config=Config(read_timeout=120))
    for service in ("kinesis", "lambda", "iam")
)

# Evaluates the expression that it is invoked with.
EVALUATE = """
import boto3, functools, getpass, os, zoneinfo
@functools.cache
def client(n=0):
    made = boto3.client("kinesis")
    assert made.meta.endpoint_url.startswith("http://127.0.0.1:")
    return made
def put(stream, data=b"x", n=0):
    return client(n).put_record(StreamName=stream, PartitionKey="k", Data=data)["ShardId"]
def handler(event, context):
    if isinstance(event, str):
        return eval(event)
    put("out-identity", event["Records"][0]["invokeIdentityArn"])
    raise ValueError("rejected")
"""
SHELL_BOOTSTRAP = """#!/bin/sh
set -euo pipefail
api=http://$AWS_LAMBDA_RUNTIME_API/2018-06-01/runtime/invocation
while [[ $(curl -si "$api/next") =~ Request-Id:\\ ([0-9a-f-]+) ]]; do
    curl -s -d '"from the shell"' "$api/${BASH_REMATCH[1]}/response"
done
"""
SHARD = "shardId-000000000000"


def allow(**statement: Any) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


@functools.cache
def writer_role() -> str:
    """Creates a role that may read all streams, and write those named out-*."""
    trust = allow(Action="sts:AssumeRole", Principal={"Service": "lambda.amazonaws.com"})
    arn: str = iam.create_role(RoleName="writer", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.attach_role_policy(
        RoleName="writer",
        PolicyArn="arn:aws:iam::aws:policy/service-role/AWSLambdaKinesisExecutionRole",
    )
    policy = allow(Action="kinesis:Put*", Resource="arn:aws:kinesis:*:*:stream/out-*")
    iam.put_role_policy(RoleName="writer", PolicyName="write", PolicyDocument=policy)
    return arn


def create_function(
    name: str,
    files: dict[str, str] | None = None,
    variables: dict[str, str] | None = None,
    **settings: Any,
) -> Any:
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as output:
        for path, content in {"app.py": EVALUATE, **(files or {})}.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = 0o100755 << 16
            output.writestr(entry, content)
    return functions.create_function(
        FunctionName=name,
        Handler="app.handler",
        Timeout=50,  # shorter than boto3's read timeout, which therefore cannot rescue a call
        Code={"ZipFile": archive.getvalue()},
        Environment={"Variables": {"AWS_EC2_METADATA_DISABLED": "true", **(variables or {})}},
        **{"Runtime": "python3.12", "Role": writer_role(), **settings},
    )


def invoke(name: str, event: str) -> Any:
    return json.load(functions.invoke(FunctionName=name, Payload=json.dumps(event))["Payload"])


def create_stream(name: str) -> Any:
    kinesis.create_stream(StreamName=name, ShardCount=1)
    kinesis.get_waiter("stream_exists").wait(StreamName=name, WaiterConfig={"Delay": 1})
    return kinesis.describe_stream(StreamName=name)["StreamDescription"]["StreamARN"]


def read_stream(name: str) -> list[bytes]:
    iterator = kinesis.get_shard_iterator(
        StreamName=name, ShardId=SHARD, ShardIteratorType="TRIM_HORIZON"
    )["ShardIterator"]
    return [record["Data"] for record in kinesis.get_records(ShardIterator=iterator)["Records"]]


def missing_runtimes() -> None:
    def refusal() -> str:
        try:
            create_function("java-" + os.urandom(4).hex(), Runtime="java21")
        except ClientError as error:
            return str(error)
        return ""  # the worker has not announced itself yet

    message = until(10, refusal)
    matches("Java is refused", message, "InvalidParameterValue.*no worker has the runtime java21")
    bootstrap = Path(re.findall(r"create (/\S+/bootstrap)", message)[0])
    bootstrap.parent.mkdir(parents=True)
    bootstrap.write_text(SHELL_BOOTSTRAP)
    bootstrap.chmod(0o755)
    create_function("java", Runtime="java21")
    equal("the advice works at once, and sh is bash", invoke("java", ""), "from the shell")

    update = [str(SLUICE), "function", "update", "java", "--runtime", "ruby3.3"]
    warning = subprocess.run(update, check=True, capture_output=True, text=True).stderr
    matches("the CLI warns", warning, "warning: no worker has the runtime ruby3.3")

    reason = create_function("early")["StateReason"]
    program, *arguments = re.findall("'(sluice-runtime .*)'", reason)[0].split()
    subprocess.run([SLUICE.parent / program, *arguments], check=True)
    equal("the advised command installs boto3", invoke("early", "boto3.__name__"), "boto3")


def surroundings() -> None:
    create_function(
        "wrapped",
        {"wrap": '#!/bin/sh\nWRAPPED=yes exec "$@"\n', "vendor/boto3.py": "own = True"},
        {"AWS_LAMBDA_EXEC_WRAPPER": "/var/task/wrap", "PYTHONPATH": "/var/task/vendor"},
    )
    equal("the wrapper runs", invoke("wrapped", "os.environ['WRAPPED']"), "yes")
    equal("a bundled SDK takes precedence", invoke("wrapped", "boto3.own"), True)
    equal("the user has a name", invoke("wrapped", "getpass.getuser()"), "function")


def credentials() -> None:
    create_stream("out-python")
    create_stream("private")
    create_function("writer")
    written = invoke("writer", "put('out-python', bytes(range(250)) * 4000)")
    equal("boto3 needs no arguments", written, SHARD)
    equal("a large record is intact", read_stream("out-python"), [bytes(range(250)) * 4000])
    matches("the role limits it", str(invoke("writer", "put('private')")), "AccessDenied")

    def aws_variables(name: str) -> set[str]:
        names = invoke(name, "list(os.environ)")
        return {n for n in names if re.match("AWS_(ENDPOINT|ACCESS|SECRET|SESSION|CA)", n)}

    others = {"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_CA_BUNDLE"}
    check("other services are not affected", not aws_variables("writer") & others)
    key = {"AWS_ACCESS_KEY_ID": "own", "AWS_SECRET_ACCESS_KEY": "own"}
    create_function("own-key", variables=key)
    endpoints = {n for n in aws_variables("writer") if "ENDPOINT" in n} | {"AWS_ENDPOINT_URL"}
    equal("a function's own key goes to the cluster", aws_variables("own-key"), {*key, *endpoints})
    create_function("own-url", variables={"AWS_ENDPOINT_URL": ENDPOINT})
    expected = {*key, "AWS_SESSION_TOKEN", "AWS_ENDPOINT_URL"}
    equal("its own endpoint is not overridden", aws_variables("own-url"), expected)
    create_function("unbound", Role=NO_ROLE)
    equal("without a role, no SDK calls AWS", aws_variables("unbound"), {*key, *endpoints})


def mappings() -> None:
    create_stream("out-identity")
    create_function("rejects")
    created = functions.create_event_source_mapping(
        FunctionName="rejects",
        EventSourceArn=create_stream("source"),
        StartingPosition="TRIM_HORIZON",
        MaximumRetryAttempts=1,
        DestinationConfig={"OnFailure": {"Destination": create_stream("out-failures")}},
    )
    equal("a new mapping's result", created["LastProcessingResult"], "No records processed")
    kinesis.put_record(StreamName="source", PartitionKey="k", Data=b"x")
    failure = json.loads(until(20, lambda: read_stream("out-failures"))[0])
    equal("a raised error is Unhandled", failure["responseContext"]["functionError"], "Unhandled")
    soon("events name the role", lambda: read_stream("out-identity"), [writer_role().encode()] * 2)


def node_loss() -> None:
    def control(*words: str) -> None:
        subprocess.run([CLUSTER, *words, "--dir", os.environ["COMPAT_DIR"]], check=True)

    def write_through_each_node(phase: str) -> None:
        # Three new connections, one for each node, are added to those of the earlier phases.
        phases.append(phase)
        n = 3 * len(phases)
        result = invoke("survivor", f"[put('out-loss', '{phase}', n) for n in range({n})]")
        equal(f"{phase}: the first invocation succeeds", result, [SHARD] * n)
        check(f"{phase}: all are stored", read_stream("out-loss").count(phase.encode()) >= n)

    phases: list[str] = []
    create_stream("out-loss")
    create_function("survivor")
    write_through_each_node("healthy")
    control("pause", "2")
    write_through_each_node("frozen")
    control("resume", "2")
    control("kill", "3")
    write_through_each_node("killed")
    functions.update_function_configuration(FunctionName="survivor", Description="replaced")
    write_through_each_node("updated")


def javascript() -> None:
    record = "{StreamName: 'out-js', PartitionKey: 'k', Data: Buffer.from(data)}"
    sources = {
        "app.mjs": f"""
            import {{ ok }} from "node:assert";
            import {{ KinesisClient, PutRecordCommand }} from "@aws-sdk/client-kinesis";
            ok(process.env.AWS_ENDPOINT_URL_KINESIS);
            const client = new KinesisClient();
            export const handler = (data) => client.send(new PutRecordCommand({record}));""",
        "app.js": f"""
            const client = new (require("aws-sdk").Kinesis)();
            require("node:assert").equal(client.endpoint.hostname, "127.0.0.1");
            exports.handler = (data) => client.putRecord({record}).promise();""",
    }
    create_stream("out-js")
    for path, source in sources.items():
        name = path.replace(".", "-")
        create_function(name, {path: source}, Runtime="nodejs20.x")
        matches(f"{path} puts a record", str(invoke(name, path)), SHARD)
    equal("both records are stored", read_stream("out-js"), [path.encode() for path in sources])


run("runtimes", missing_runtimes, surroundings, credentials, mappings, node_loss, javascript)
