"""The log groups and CloudWatch metrics of functions, mappings and deliveries."""

import base64
import hashlib
import io
import json
import os
import re
import subprocess
import threading
import time
import zipfile
from pathlib import Path
from typing import Any

import boto3
import logs_client as client
import mock_http
from botocore.config import Config
from checks import check, equal, until
from harness import matches, run, soon
from logs_client import ARN, DIRECTORY, ENDPOINTS, await_messages, logs, messages, post, sluice

FIRST = ENDPOINTS[0]  # node 1, which has the worker
ROLE = "arn:aws:iam::000000000000:role/none"
TEST_KEY = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}  # causes a warning
JSON = {"Content-Type": "application/json"}
watch, firehose, kinesis, functions = (
    boto3.client(name, endpoint_url=FIRST)
    for name in ("cloudwatch", "firehose", "kinesis", "lambda")
)
# Executes the string that it is invoked with, and fails for other events.
BOOTSTRAP = """#!/usr/bin/python3 -u
import json, os, time
from urllib.request import urlopen
api = "http://" + os.environ["AWS_LAMBDA_RUNTIME_API"] + "/2018-06-01/runtime/invocation/"
print("init", os.environ["AWS_LAMBDA_LOG_GROUP_NAME"], os.environ["AWS_LAMBDA_LOG_STREAM_NAME"])
while True:
    call = urlopen(api + "next")
    event, url = json.load(call), api + call.headers["Lambda-Runtime-Aws-Request-Id"]
    good = isinstance(event, str) and not exec(event)
    urlopen(url + ("/response" if good else "/error"), b"{}")
"""


def create_function(name: str, user: Any = client.ADMIN, **settings: Any) -> str:
    archive, entry = io.BytesIO(), zipfile.ZipInfo("bootstrap")
    entry.external_attr = 0o100755 << 16
    with zipfile.ZipFile(archive, "w") as output:
        output.writestr(entry, BOOTSTRAP)
    request = {"FunctionName": name, "Runtime": "provided.al2023", "Role": ROLE, "Timeout": 200}
    request |= {"Handler": "x", "Code": {"ZipFile": base64.b64encode(archive.getvalue()).decode()}}
    request["Environment"] = {"Variables": TEST_KEY}
    created = post("lambda", "/2015-03-31/functions", JSON, request | settings, user)
    return created["LoggingConfig"]["LogGroup"]


def invoke(name: str, code: Any) -> Any:
    return post("lambda", f"/2015-03-31/functions/{name}/invocations", JSON, code)


def metric(name: str, unit: str = "Count", **dimensions: str) -> float:
    points = watch.get_metric_statistics(
        Namespace="AWS/Firehose" if "DeliveryStreamName" in dimensions else "AWS/Lambda",
        MetricName=name,
        Dimensions=[{"Name": key, "Value": value} for key, value in dimensions.items()],
        StartTime=time.time() - 3600,
        EndTime=time.time() + 60,
        Period=60,
        Statistics=["Sum"],
        Unit=unit,
    )["Datapoints"]
    return sum(point["Sum"] for point in points)


def text_format() -> None:
    group = create_function("text")
    invoke("text", r"os.write(1, b'one\n\n\xff\n'); os.write(2, b'no newline')")
    invoke("text", None)
    invoke("text", "print('last words'); os._exit(3)")
    await_messages(group, "REPORT", 3)
    until(10, lambda: logs("DescribeLogStreams", group)["logStreams"])
    (stream,) = (s["logStreamName"] for s in logs("DescribeLogStreams", group)["logStreams"])
    equal("the group has a size limit", sluice(f"logs describe {group}")["max_bytes"], 256 << 20)
    matches("the stream's name", stream, r"^\d{4}/\d\d/\d\d/\[\$LATEST\][0-9a-f]{32}$")
    warning, first, *rest = messages(group)
    matches("the test key is reported", warning, "^LAMBDA_WARNING: the function sets AWS_ACCESS")
    equal("the environment names it", first, f"init {group} {stream}\n")
    start, end = "START RequestId: N Version: $LATEST\n", "END RequestId: N\n"
    report = "REPORT RequestId: N\tDuration: N ms\tBilled Duration: N ms\tMemory Size: N MB\t"
    report += "Max Memory Used: N MB\t"
    wanted = [start, "one\n", "\n", "?\n", "no newline", end, report + "Init Duration: N ms\t\n"]
    wanted += [start, end, report + "\n", start, "last words\n", end]
    wanted += [report + "Status: error\tError Type: Runtime.ExitError\n"]
    equal("the lines", [re.sub(r"[0-9a-f-]{36}|\d[\d.]*", "N", line) for line in rest], wanted)


def json_format() -> None:
    create_function("json", Timeout=1, LoggingConfig={"LogFormat": "JSON", "LogGroup": "shared"})
    invoke("json", "time.sleep(100)")
    (report,) = await_messages("shared", '{ $.type = "platform.report" }')
    (warning,) = await_messages("shared", '{ $.level = "WARN" }')
    matches("the test key is reported", json.loads(warning)["message"], "^the function sets AWS_")
    equal("a timeout is reported", json.loads(report)["record"]["status"], "timeout")


def role_and_version() -> None:
    iam = boto3.client("iam", endpoint_url=FIRST)
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole"}
    trust |= {"Principal": {"Service": "lambda.amazonaws.com"}}
    document = json.dumps({"Version": "2012-10-17", "Statement": [trust]})
    role = iam.create_role(RoleName="basic", AssumeRolePolicyDocument=document)["Role"]["Arn"]
    policy = "arn:aws:iam::aws:policy/service-role/AWSLambdaBasicExecutionRole"
    iam.attach_role_policy(RoleName="basic", PolicyArn=policy)
    group = create_function("published", Role=role, Publish=True)
    invoke("published%3A1", "pass")
    matches("a role can log a version", await_messages(group, "START")[0], "Version: 1$")


def tail() -> None:
    group, path = create_function("tail"), DIRECTORY / "tail"
    invoke("tail", "print('wanted 1'); print('other')")
    await_messages(group, "REPORT")
    command = ["/usr/bin/aws", "--endpoint-url", FIRST, "logs", "tail", group, "--follow"]
    command += ["--since", "5m", "--filter-pattern", "wanted"]
    with path.open("w") as output, subprocess.Popen(command, stdout=output) as process:
        try:
            until(20, lambda: "wanted 1" in path.read_text())
            invoke("tail", "print('wanted 2')")
            until(20, lambda: "wanted 2" in path.read_text())
        finally:
            process.kill()
    printed = [line.split(" ", 2)[2] for line in path.read_text().splitlines()]
    equal("aws logs tail follows", printed, ["wanted 1", "wanted 2"])


def dropped_lines() -> None:
    grants = {"lambda:*": "*", "iam:PassRole": "*"}
    group = create_function("mute", client.create_user("owner", grants))
    invoke("mute", "pass")
    reported = until(20, lambda: "logs:CreateLogGroup" in str(sluice("function logs mute")))
    check("the missing permission is reported", reported)
    invoke("mute", "print(('x' * 999 + '\\n') * 999)")
    client.set_policy("owner", grants | {"logs:*": f"{ARN}{group}:*"})
    (notice,) = await_messages(group, "SLUICE_LOGS_DROPPED")
    dropped = int(re.findall(r"\d+", notice)[0])
    equal("each line is stored or counted", len(messages(group)) - 1 + dropped, 2 + 6 + 1000)
    counts = re.compile(r"up to (\d+) events are missing")

    def count_reported() -> int:
        return sum(map(int, counts.findall(str(sluice("function logs mute")))))

    soon("the function's own log has the count", count_reported, dropped)


def storage_quota() -> None:
    group = create_function("full", client.create_user("hoarder", {"*": "*"}))
    invoke("full", "pass")
    await_messages(group, "REPORT")
    sluice("quota set --user hoarder --stored-bytes 1")
    until(20, lambda: any(user.get("refusing_puts") for user in sluice("quota usage")["users"]))
    invoke("full", "pass")
    reported = until(20, lambda: "storage quota of user" in str(sluice("function logs full")))
    check("the quota is reported", reported)
    invoke("full", "print(('x' * 99999 + '\\n') * 199)")
    sluice("quota delete --user hoarder")
    (notice,) = await_messages(group, "SLUICE_LOGS_DROPPED")
    dropped = int(re.findall(r"\d+", notice)[0])
    equal("each line is stored or counted", len(messages(group)) - 1 + dropped, 2 + 9 + 200)
    reported = until(20, lambda: "events are missing" in str(sluice("function logs full")))
    check("the loss is reported", reported)


class Bucket(mock_http.Handler):
    protocol_version = "HTTP/1.0"
    status = 403

    def do_PUT(self) -> None:
        error = b"<Error><Code>AccessDenied</Code><Message>Keep out</Message></Error>"
        self.respond(self.status, b"" if self.status == 200 else error, {"Content-Length": None})


def delivery() -> None:
    server = mock_http.Server(Bucket).start()
    address = server.url
    sluice(f"connection create store --kind s3 --address {address} --user u --secret-file -", "s")
    logs("CreateLogGroup", "errors")
    grants = dict.fromkeys(["firehose:*", "sluice:UseConnection", "iam:PassRole"], "*")
    user = client.create_user("hose", grants | {"logs:PutLogEvents": f"{ARN}errors:log-stream:s"})
    keys = {"aws_access_key_id": user.access_key, "aws_secret_access_key": user.secret_key}
    options = {"Enabled": True, "LogGroupName": "errors", "LogStreamName": "s"}
    config = Config(parameter_validation=False)  # older models require an interval of 60 s
    boto3.client("firehose", endpoint_url=FIRST, config=config, **keys).create_delivery_stream(
        DeliveryStreamName="hose",
        ExtendedS3DestinationConfiguration={
            "RoleARN": ROLE,
            "BucketARN": "arn:aws:s3:::bucket",
            "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 1},
            "CloudWatchLoggingOptions": options,
        },
    )
    firehose.put_record_batch(DeliveryStreamName="hose", Records=[{"Data": "x" * 60}] * 2)
    error = json.loads(await_messages("errors", "")[0])
    matches("the error is logged", error["message"], "Keep out")
    equal("with its code", error["errorCode"], "S3.AccessDenied")
    matches("with the delivery", error["deliveryStreamARN"], ":deliverystream/hose$")
    Bucket.status = 200


def mapping() -> None:
    create_function("failing")
    sluice("stream create source --shards 1")
    kinesis.put_record(StreamName="source", PartitionKey="k", Data=b"x")
    uuid = functions.create_event_source_mapping(
        EventSourceArn="arn:aws:kinesis:us-east-1:000000000000:stream/source",
        FunctionName="failing",
        StartingPosition="TRIM_HORIZON",
        MaximumRetryAttempts=1,
    )["UUID"]

    def get_result() -> str:
        return functions.get_event_source_mapping(UUID=uuid)["LastProcessingResult"]

    soon("LastProcessingResult", get_result, "PROBLEM: Function call failed")


def metrics() -> None:
    """Checks what the earlier parts have caused."""
    uuid = functions.list_event_source_mappings()["EventSourceMappings"][0]["UUID"]
    hose = {"DeliveryStreamName": "hose"}
    for name, options, wanted in (
        ("Invocations", {"FunctionName": "text"}, 3),
        ("Errors", {"FunctionName": "text", "Resource": "text"}, 2),
        ("Invocations", {"FunctionName": "published", "Resource": "published:1"}, 1),
        ("Errors", {}, 5),
        ("FailedInvokeEventCount", {"EventSourceMappingUUID": uuid}, 2),
        ("DroppedEventCount", {"EventSourceMappingUUID": uuid}, 1),
        ("IncomingRecords", hose, 2),
        ("PutRecordBatch.Requests", hose, 1),
        ("DeliveryToS3.Records", hose, 2),
        ("DeliveryToS3.Bytes", hose | {"unit": "Bytes"}, 120),
    ):
        soon(name, lambda n=name, o=options: metric(n, **o), wanted, 30)
    check("Duration", metric("Duration", "Milliseconds", FunctionName="json") >= 999)
    check("IteratorAge", metric("IteratorAge", "Milliseconds", FunctionName="failing") > 0)
    check("DataFreshness", metric("DeliveryToS3.DataFreshness", "Seconds", **hose) > 0)


def idle_output() -> None:
    """What a process prints after its last call is stored when the function stops."""
    group = create_function("idle")
    invoke("idle", "import threading; threading.Timer(0.2, print, ['afterward']).start()")
    await_messages(group, "REPORT")
    time.sleep(1)
    sluice("function pause idle")
    check("the log group has it", until(10, lambda: "afterward\n" in messages(group)))
    check("and the job's log", until(10, lambda: "afterward" in str(sluice("function logs idle"))))


def node_loss() -> None:
    """Kills the group's leader while a function prints. The function's worker stays alive."""
    group = create_function("loud")
    invoke("loud", "print('\u20ac' * 100000)")
    equal("a long line is split", "".join(await_messages(group, "\u20ac", 2)).count("\u20ac"), 1e5)
    hidden = f">logs:{hashlib.md5(group.encode()).hexdigest()}"
    leader = sluice(f"shard list {hidden}")[0]["leader"]
    ENDPOINTS.remove(os.environ["KINESIS_ENDPOINTS"].split(",")[leader - 1])
    code = "for n in range(30000): print(f'line {n}'); n % 100 or time.sleep(0.01)"
    call = threading.Thread(target=invoke, args=("loud", code))
    call.start()
    await_messages(group, '"line 0"')
    os.kill(int(Path(DIRECTORY, f"node-{leader}/pid").read_text()), 9)
    call.join()
    await_messages(group, "REPORT", 2)
    lines = messages(group, filterPattern="line")
    equal("every line is there once, in order", lines, [f"line {n}\n" for n in range(30000)])


parts = delivery, mapping, text_format, json_format, role_and_version, tail, dropped_lines
run("job logs", *parts, metrics, idle_output, storage_quota, node_loss)
