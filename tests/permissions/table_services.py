"""Lists the operations of DynamoDB, STS and CloudWatch."""

import functools

from entry import Entry
from tenant import TABLE_KEY

dynamodb = functools.partial(Entry, "dynamodb", own_account=True)
KEY = {"Key": {"id": {"S": "planted"}}}
OTHER_KEY = {"Key": {"id": {"S": "other"}}}
NEW_VALUE = {"UpdateExpression": "SET n = :n", "ExpressionAttributeValues": {":n": {"N": "1"}}}
OWNED = {"KeyConditionExpression": "id = :k", "ExpressionAttributeValues": {":k": {"S": "planted"}}}
INDEX = {
    "IndexName": "owners",
    "KeySchema": [{"AttributeName": "owner", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "KEYS_ONLY"},
}
NEW_INDEX = {
    "AttributeDefinitions": [{"AttributeName": "owner", "AttributeType": "S"}],
    "GlobalSecondaryIndexUpdates": [{"Create": INDEX}],
}
BACKUPS = {"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True}}
EXPIRY = {"TimeToLiveSpecification": {"Enabled": True, "AttributeName": "expires"}}
PERIOD = {"StartTime": "2026-01-01T00:00:00Z", "EndTime": "2026-01-01T01:00:00Z"}


def on_table(name, fields=None, **options):
    needs = f"dynamodb:{name.split()[0]} table"
    return Entry(
        "dynamodb",
        name,
        needs,
        lambda t: {"TableName": t.arn("table"), **(fields or {})},
        **options,
    )


def on_resource(name, fields):
    return Entry(
        "dynamodb",
        name,
        f"dynamodb:{name} table",
        lambda t: {"ResourceArn": t.arn("table")} | fields,
    )


def batch(name, part, **options):
    needs = f"dynamodb:{name} table"
    return dynamodb(name, needs, lambda t: {"RequestItems": {t.table: part}}, **options)


def transaction(t):
    table = {"TableName": t.table}
    parts = [
        {"Put": table | {"Item": {"id": {"S": t.unique()}}}},
        {"Update": table | {"Key": {"id": {"S": "updated"}}} | NEW_VALUE},
        {"Delete": table | OTHER_KEY},
        {"ConditionCheck": table | KEY | {"ConditionExpression": "attribute_exists(id)"}},
    ]
    return {"TransactItems": parts}


def cloudwatch(name, fields):
    return Entry("cloudwatch", name, f"cloudwatch:{name} *", fields, own_account=True)


def metric_query(t):
    prefix = "MetricDataQueries.member.1"
    return PERIOD | {
        f"{prefix}.Id": "q",
        f"{prefix}.MetricStat.Metric.Namespace": t.name,
        f"{prefix}.MetricStat.Metric.MetricName": "m",
        f"{prefix}.MetricStat.Period": 60,
        f"{prefix}.MetricStat.Stat": "Sum",
    }


def metric_statistics(t):
    fields = {"Namespace": t.name, "MetricName": "m", "Period": 60, "Statistics.member.1": "Sum"}
    return PERIOD | fields


def metric_data(t):
    datum = {"MetricData.member.1.MetricName": "m", "MetricData.member.1.Value": 1}
    return {"Namespace": t.name} | datum


PARTS = "PutItem", "UpdateItem", "DeleteItem", "ConditionCheckItem"

ENTRIES = [
    dynamodb(
        "CreateTable", "dynamodb:CreateTable new_table", lambda t: {"TableName": t.new, **TABLE_KEY}
    ),
    on_table("DescribeTable"),
    on_table("UpdateTable", NEW_INDEX),
    on_table("UpdateContinuousBackups", BACKUPS),
    on_table("DescribeContinuousBackups"),
    on_table("DescribeTimeToLive"),
    on_table("UpdateTimeToLive", EXPIRY, fresh="table"),
    on_table("DeleteTable", fresh="table"),
    dynamodb("ListTables", "dynamodb:ListTables *", lambda t: {}),
    on_resource("ListTagsOfResource", {}),
    on_resource("TagResource", {"Tags": [{"Key": "team", "Value": "a"}]}),
    on_resource("UntagResource", {"TagKeys": ["team"]}),
    batch("BatchGetItem", {"Keys": [KEY["Key"]]}, shows="row"),
    batch("BatchWriteItem", [{"PutRequest": {"Item": OTHER_KEY["Key"]}}]),
    on_table("GetItem", KEY, shows="row"),
    on_table("Scan", shows="row"),
    on_table("Query", OWNED, shows="row"),
    on_table("PutItem", {"Item": OTHER_KEY["Key"]}),
    on_table("UpdateItem", KEY | NEW_VALUE),
    on_table("DeleteItem", KEY, fresh="table"),
    dynamodb("TransactWriteItems", ";".join(f"dynamodb:{p} table" for p in PARTS), transaction),
    Entry("sts", "GetCallerIdentity", "", lambda t: {}, own_account=True),
    cloudwatch("PutMetricData", metric_data),
    cloudwatch("GetMetricData", metric_query),
    cloudwatch("GetMetricStatistics", metric_statistics),
    cloudwatch("ListMetrics", lambda t: {}),
]
