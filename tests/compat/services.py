"""Checks the manual's list of AWS operations against a node, and the refusal of other services."""

import http.client
import re
import sys
from pathlib import Path

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

import users
from checks import check, equal
from harness import matches, run
from wire import endpoints, trusted

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/permissions"))
import source  # noqa: E402 (needs the path above)

# The page's headings, with the services' names in the source tree and in botocore.
SERVICES = {
    "Kinesis Data Streams": ("kinesis", "kinesis"),
    "Firehose": ("firehose", "firehose"),
    "Lambda": ("lambda", "lambda"),
    "Kinesis Data Analytics": ("analytics", "kinesisanalytics"),
    "KMS": ("kms", "kms"),
    "CloudWatch": ("cloudwatch", "cloudwatch"),
    "CloudWatch Logs": ("logs", "logs"),
    "DynamoDB": ("dynamodb", "dynamodb"),
    "IAM": ("iam", "iam"),
    "STS": ("sts", "sts"),
}
REFUSED_BY_HANDLER = {"AddApplicationInputProcessingConfiguration"}
QUERY, JSON = "InvalidAction", "UnknownOperationException"
NOBODY = Credentials(*users.user("nobody"))
connection = http.client.HTTPSConnection(endpoints[0].removeprefix("https://"), context=trusted())


def read_page() -> dict[str, dict[str, bool]]:
    page = {}
    for section in source.read("deploy/manual/reference/aws-operations.md").split("\n### ")[1:]:
        rows = re.findall(r"\| `(\w+)` \| (\S+) \|", section)
        page[section.partition("\n")[0]] = {name: served != "no" for name, served in rows}
    return page


def page_matches_tables() -> None:
    page, tables = read_page(), source.aws_operations()
    equal("the services", {SERVICES[title][0] for title in page}, set(tables))
    for title, listed in page.items():
        served = {name for name, yes in tables[SERVICES[title][0]].items() if yes}
        promised = {name for name, yes in listed.items() if yes}
        equal(
            f"{title}: deploy/manual/generate has run",
            promised ^ (served - REFUSED_BY_HANDLER),
            set(),
        )


def is_refused(metadata: dict[str, str], name: str, routes: dict[str, source.Route]) -> bool:
    """Sends an operation without input, as a user without permissions."""
    method, path, body, headers = "POST", "/", "{}", {}
    if metadata["protocol"] == "rest-json":
        method, path, query = routes[name]
        path = re.sub(r"\{\w+\+?\}", "1", path) + (f"?{query}" if query else "")
    elif metadata["protocol"] == "json":
        headers["Content-Type"] = f"application/x-amz-json-{metadata['jsonVersion']}"
        headers["X-Amz-Target"] = f"{metadata['targetPrefix']}.{name}"
    else:
        headers["Content-Type"] = "application/x-www-form-urlencoded"
        body = f"Action={name}&Version={metadata['apiVersion']}"
    request = AWSRequest(method, endpoints[0] + path, headers, body.encode())
    SigV4Auth(NOBODY, metadata["endpointPrefix"], "us-east-1").add_auth(request)
    connection.request(method, path, body, dict(request.headers))
    response = connection.getresponse()
    return f"{name} is not supported".encode() in response.read() and response.status == 400


def page_matches_node() -> None:
    routes = source.lambda_routes()
    for title, listed in read_page().items():
        model = boto3.client(SERVICES[title][1], endpoint_url=endpoints[0]).meta.service_model
        equal(f"{title}: no operation is missing", set(model.operation_names) - set(listed), set())
        for name in sorted(set(listed) - REFUSED_BY_HANDLER):
            equal(
                f"{title} {name} is served",
                not is_refused(model.metadata, name, routes),
                listed[name],
            )


def expect_refusal(service: str, method: str, code: str, pattern: str, **request: object) -> None:
    try:
        getattr(boto3.client(service, endpoint_url=endpoints[0]), method)(**request)
        check(f"{service} is refused", False)
    except ClientError as e:
        error, metadata = e.response["Error"], e.response["ResponseMetadata"]
        seen = error["Code"], metadata["HTTPStatusCode"], metadata["RetryAttempts"]
        equal(f"{service}: code, status and retries", seen, (code, 400, 0))
        matches(f"{service}: the message", error["Message"], pattern)


def other_services() -> None:
    expect_refusal("cloudwatch", "describe_alarms", QUERY, "^DescribeAlarms .* CloudWatch")
    expect_refusal("sns", "create_topic", QUERY, "^CreateTopic .* 'sns'", Name="a")
    expect_refusal("sqs", "create_queue", QUERY, "CreateQueue .* 'sqs'", QueueName="a")
    expect_refusal("ec2", "describe_vpcs", QUERY, "^DescribeVpcs .* 'ec2'")
    expect_refusal("s3", "create_bucket", QUERY, "^PUT /lake .* 's3'", Bucket="lake")
    expect_refusal("s3", "put_object", QUERY, "'s3'", Bucket="lake", Key="<&>", Body=b"x")
    expect_refusal("s3", "head_bucket", "400", "", Bucket="lake")
    expect_refusal("route53", "list_hosted_zones", QUERY, "'route53'")
    expect_refusal("events", "list_rules", JSON, "ListRules .* 'events'")
    expect_refusal("apigateway", "get_rest_apis", JSON, "^GET /restapis .* 'apigateway'")
    expect_refusal("dynamodbstreams", "list_streams", JSON, "^DynamoDBStreams_.*ListStreams")
    expect_refusal("kinesisanalyticsv2", "list_applications", JSON, "_20180523.ListApplications")


run("services", other_services, page_matches_tables, page_matches_node)
