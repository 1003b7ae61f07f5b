"""Checks that a call of several steps leaves nothing behind when a later step is refused."""

from collections import namedtuple

from common import OK
from entry import Entry, exact_policy, parse_needs
from table_jobs import customer_key, destination_update, processor
from tenant import BUCKET, ROLE, TABLE_KEY, b64

# `needs` is what the caller has. With `may_succeed`, the victim's resources stay the same either
# way ("always"), or only if the call is refused ("if refused").
Case = namedtuple("Case", "front name needs build may_succeed", defaults=[""])

USE = "sluice:UseConnection *"
CREATE_DELIVERY = f"{USE};firehose:CreateDeliveryStream"
CREATE_FUNCTION = "lambda:CreateFunction"
CREATE_QUERY = "kinesisanalytics:CreateApplication"


def other_delivery(t, name):
    """Returns the input for a delivery to the caller's own address."""
    return t.world.scratch.delivery_input(name)


def missing_source(t):
    source = {"KinesisStreamARN": t.arn("new_stream"), "RoleARN": ROLE}
    fields = {"DeliveryStreamType": "KinesisStreamAsSource"}
    return t.delivery_input(t.new) | fields | {"KinesisStreamSourceConfiguration": source}


def redshift(t):
    """Returns a delivery whose COPY would send the default S3 secret to the caller's server."""
    destination = {
        "RoleARN": ROLE,
        "ClusterJDBCURL": f"jdbc:redshift://127.0.0.1:{t.world.endpoint.server_port}/database",
        "CopyCommand": {"DataTableName": "t"},
        "Username": "user",
        "Password": "password",
        "S3Configuration": BUCKET,
    }
    return {"DeliveryStreamName": t.new, "RedshiftDestinationConfiguration": destination}


def missing_output(t):
    request = t.query_input(t.new)
    request["Outputs"][0]["KinesisStreamsOutput"]["ResourceARN"] = t.arn("new_stream")
    return request


def transaction(t, later):
    first = {"Put": {"TableName": t.table, "Item": {"id": {"S": "first"}}}}
    return {"TransactItems": [first, later]}


def failing_put(t):
    put = {"TableName": t.table, "Item": {"id": {"S": "planted"}}}
    return {"Put": put | {"ConditionExpression": "attribute_not_exists(id)"}}


CASES = [
    Case(
        "firehose",
        "CreateDeliveryStream existing-name",
        f"{CREATE_DELIVERY} delivery",
        lambda t: other_delivery(t, t.delivery),
    ),
    Case(
        "firehose",
        "CreateDeliveryStream same-long-prefix",
        f"{CREATE_DELIVERY} *",
        lambda t: other_delivery(t, t.long_delivery[:57] + "scratch"),
        "always",
    ),
    Case(
        "firehose",
        "CreateDeliveryStream forbidden-connection",
        "firehose:CreateDeliveryStream *",
        lambda t: t.delivery_input(t.new),
    ),
    Case("firehose", "CreateDeliveryStream missing-source", f"{CREATE_DELIVERY} *", missing_source),
    Case("firehose", "CreateDeliveryStream staging-secret", f"{CREATE_DELIVERY} *", redshift),
    Case(
        "firehose",
        "CreateDeliveryStream forbidden-function",
        f"{CREATE_DELIVERY} *",
        lambda t: t.delivery_input(t.new, ProcessingConfiguration=processor(t)),
    ),
    Case(
        "firehose",
        "UpdateDestination forbidden-function",
        f"{USE};firehose:UpdateDestination delivery",
        lambda t: (
            {"DeliveryStreamName": t.delivery}
            | destination_update(t, ProcessingConfiguration=processor(t))
        ),
    ),
    Case(
        "firehose",
        "StartDeliveryStreamEncryption alone",
        "firehose:StartDeliveryStreamEncryption long_delivery",
        lambda t: {"DeliveryStreamName": t.long_delivery} | customer_key(t),
        "if refused",
    ),
    Case(
        "lambda",
        "CreateFunction existing-name",
        f"{CREATE_FUNCTION} function",
        lambda t: t.world.scratch.function_input(t.function),
    ),
    Case(
        "lambda",
        "CreateFunction invalid-archive",
        f"{CREATE_FUNCTION} *",
        lambda t: t.function_input(t.new) | {"Code": {"ZipFile": b64("no archive")}},
    ),
    Case(
        "lambda",
        "CreateFunction invalid-publish",
        f"{CREATE_FUNCTION} *",
        lambda t: t.function_input(t.new) | {"PublishTo": "LATEST_PUBLISHED"},
    ),
    Case(
        "lambda",
        "UpdateFunctionCode old-revision",
        "lambda:UpdateFunctionCode function",
        lambda t: {"FunctionName": t.function, "ZipFile": b64(t.archive()), "RevisionId": "old"},
    ),
    Case(
        "lambda",
        "UpdateEventSourceMapping forbidden-function",
        "lambda:UpdateEventSourceMapping mapping",
        lambda t: {"UUID": t.mapping, "Enabled": True, "FunctionName": t.http_function},
    ),
    Case(
        "analytics",
        "CreateApplication existing-name",
        f"{CREATE_QUERY} query",
        lambda t: t.query_input(t.query),
    ),
    Case("analytics", "CreateApplication missing-output", f"{CREATE_QUERY} *", missing_output),
    Case(
        "analytics",
        "CreateApplication invalid-code",
        f"{CREATE_QUERY} *",
        lambda t: t.query_input(t.new) | {"ApplicationCode": "CREATE NOTHING"},
    ),
    Case(
        "analytics",
        "AddApplicationReferenceDataSource old-version",
        "kinesisanalytics:* query",
        lambda t: (
            {"ApplicationName": t.query, "CurrentApplicationVersionId": 77} | t.reference_input("t")
        ),
    ),
    Case(
        "dynamodb",
        "CreateTable existing-name",
        "dynamodb:CreateTable table",
        lambda t: {"TableName": t.table, **TABLE_KEY},
    ),
    Case(
        "dynamodb",
        "CreateTable invalid-key",
        "dynamodb:CreateTable *",
        lambda t: {"TableName": t.new, **TABLE_KEY, "KeySchema": []},
    ),
    Case(
        "dynamodb",
        "TransactWriteItems forbidden-part",
        "dynamodb:PutItem table",
        lambda t: transaction(t, {"Delete": {"TableName": t.table, "Key": {"id": {"S": "a"}}}}),
    ),
    Case(
        "dynamodb",
        "TransactWriteItems failing-part",
        "dynamodb:PutItem table",
        lambda t: transaction(t, failing_put(t)),
    ),
]


def run(checker, case):
    world, column = checker.world, "partly permitted"
    entry = Entry(case.front, case.name, case.needs, case.build, public=True)
    world.victim.choose_new_name()
    request = case.build(world.victim)
    world.grant(exact_policy(parse_needs(case.needs), world.victim))
    response = checker.cell(entry, column, world.users["holder"], request, None)
    if response.outcome == OK and not case.may_succeed:
        checker.report(entry.title, column, "succeeded, expected a refusal")
    if response.outcome == OK and case.may_succeed == "if refused":
        checker.accept_state()
    may_create = response.outcome == OK and case.may_succeed == "always"
    checker.check_state(entry.title, f"{column} ({response.outcome})", may_create)
