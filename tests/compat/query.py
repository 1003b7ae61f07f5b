"""Tests the supported parts of STS and CloudWatch: caller identity, and KCL and KPL metrics.

Uses boto3 and the protocols of newer SDKs.
"""

import gzip
import json
import os
import time
import urllib.parse
import urllib.request

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

import cbor
import users
from checks import check, equal
from harness import run, soon
from wire import credentials, endpoints, exchange, region

RPC = "/service/GraniteServiceVersion20100801/operation/"
URL = endpoints[0]


def client(service, **more):
    return boto3.client(service, endpoint_url=URL, **more)


def code(call, **input):
    try:
        call(**input)
    except ClientError as e:
        return e.response["Error"]["Code"]
    return "done"


def page():
    """Returns the PutMetricData samples on the first node's metrics page.

    The result maps each name to its labels and value.
    """
    with urllib.request.urlopen(
        os.environ["ADMIN_ENDPOINTS"].split(",")[0] + "/metrics", timeout=10
    ) as answer:
        lines = answer.read().decode().splitlines()
    return {
        line.rpartition(" ")[0]: float(line.rpartition(" ")[2])
        for line in lines
        if line.startswith("sluice_cloudwatch_")
    }


def sample(name, namespace, metric, dimensions="", unit=""):
    return page().get(
        f'sluice_cloudwatch_{name}{{namespace="{namespace}",metric="{metric}",dimensions="{dimensions}",unit="{unit}",account="000000000000"}}'
    )


def send(path, body, headers, keys=credentials):
    request = AWSRequest("POST", URL + path, data=body, headers=headers)
    SigV4Auth(keys, "monitoring", region).add_auth(request)
    return exchange("POST", path, body, dict(request.headers.items()), URL)


def rpc(operation, input, **how):
    answer = send(
        RPC + operation,
        cbor.encode(input, indefinite=True),
        {
            "smithy-protocol": "rpc-v2-cbor",
            "Content-Type": "application/cbor",
            "x-amzn-query-mode": "true",
        },
        **how,
    )
    equal(
        "the protocol of the answer",
        (answer.headers.get("smithy-protocol"), answer.headers.get("content-type")),
        ("rpc-v2-cbor", "application/cbor"),
    )
    return answer.status, cbor.decode(answer.body)


def form():
    put = client("cloudwatch").put_metric_data
    statistics = {"SampleCount": 4, "Sum": 10.5, "Minimum": 1, "Maximum": 5}
    shard = [
        {"Name": "ShardId", "Value": "shardId-0"},
        {"Name": "Operation", "Value": 'Process "Task"'},
    ]
    for _ in range(2):
        put(
            Namespace="app",
            MetricData=[
                {
                    "MetricName": "MillisBehindLatest",
                    "Unit": "Milliseconds",
                    "Dimensions": shard,
                    "StatisticValues": statistics,
                },
                {"MetricName": "one", "Value": -2},
            ],
        )
    which = (
        "app",
        "MillisBehindLatest",
        'Operation=Process \\"Task\\",ShardId=shardId-0',
        "Milliseconds",
    )
    equal(
        "statistics are added up",
        [sample(n, *which) for n in ("samples_total", "sum", "last_maximum")],
        [8, 21, 5],
    )
    equal(
        "a value",
        [sample(n, "app", "one") for n in ("samples_total", "sum", "last_maximum")],
        [2, -4, -2],
    )
    put(Namespace="app", MetricData=[{"MetricName": "many", "Values": [1, 7], "Counts": [3, 1]}])
    equal(
        "values and counts",
        [sample(n, "app", "many") for n in ("samples_total", "sum", "last_maximum")],
        [4, 10, 7],
    )
    equal(
        "a value that is none",
        code(put, Namespace="app", MetricData=[{"MetricName": "x"}]),
        "InvalidParameterValue",
    )
    equal("another operation", code(client("cloudwatch").describe_alarms), "InvalidAction")


def packed():
    fields = {
        "Action": "PutMetricData",
        "Version": "2010-08-01",
        "Namespace": "packed",
        "MetricData.member.1.MetricName": "m",
        "MetricData.member.1.Value": "1e3",
    }
    headers = {
        "Content-Type": "application/x-www-form-urlencoded; charset=utf-8",
        "Content-Encoding": "gzip",
    }
    body = gzip.compress(urllib.parse.urlencode(fields).encode())
    equal("a packed form", send("/", body, headers).status, 200)
    equal("was read", sample("sum", "packed", "m"), 1000)
    equal("cut off", send("/", body[:-9], headers).status, 400)
    equal(
        "a small one that is large",
        send("/", gzip.compress(b"Action=PutMetricData&x=" + bytes(2 << 20)), headers).status,
        400,
    )


def rpc_cbor():
    data = [
        {
            "MetricName": "Time",
            "Unit": "Milliseconds",
            "Dimensions": [{"Name": "Operation", "Value": "RenewAllLeases"}],
            "StatisticValues": {"SampleCount": 2.0, "Sum": 3.0, "Minimum": 1.0, "Maximum": 2.0},
        }
    ]
    equal("CBOR", rpc("PutMetricData", {"Namespace": "kcl", "MetricData": data}), (200, {}))
    equal("was read", sample("sum", "kcl", "Time", "Operation=RenewAllLeases", "Milliseconds"), 3)
    status, error = rpc("PutMetricData", {"Namespace": "kcl"})
    equal("without metrics", (status, error["__type"]), (400, "InvalidParameterValueException"))
    status, error = rpc("DescribeAlarms", {})
    equal("another operation", (status, error["__type"]), (400, "UnknownOperationException"))
    check("is named", "DescribeAlarms" in error["message"], error)


def json_protocol():
    """Tests the JSON protocol that newer versions of boto3 use."""

    def post(operation, body):
        return send(
            "/",
            body,
            {
                "X-Amz-Target": "GraniteServiceVersion20100801." + operation,
                "Content-Type": "application/x-amz-json-1.0",
            },
        )

    answer = post(
        "PutMetricData", b'{"Namespace":"json","MetricData":[{"MetricName":"m","Value":3.5}]}'
    )
    equal("JSON", (answer.status, answer.body), (200, b"{}"))
    equal("was read", sample("sum", "json", "m"), 3.5)
    answer = post("DescribeAlarms", b"{}")
    check(
        "another operation",
        answer.status == 400 and b"UnknownOperationException" in answer.body,
        answer,
    )


def history():
    """Reads the metrics back in each protocol. The installed boto3 uses forms and XML.

    A metric is visible once its node has reported it, so metrics may appear a second apart.
    """
    now = int(time.time())
    span = {"StartTime": now - 1800, "EndTime": now + 60}
    dimensions = [
        {"Name": "ShardId", "Value": "shardId-0"},
        {"Name": "Operation", "Value": 'Process "Task"'},
    ]
    named = {
        "Namespace": "app",
        "MetricName": "MillisBehindLatest",
        "Dimensions": dimensions,
        "Unit": "Milliseconds",
    }
    asked = {
        **span,
        **named,
        "Period": 3600,
        "Statistics": ["Sum", "Average", "Minimum", "Maximum", "SampleCount"],
    }

    def points():
        found = client("cloudwatch").get_metric_statistics(**asked)["Datapoints"]
        return sum(p["SampleCount"] for p in found), {
            (p["Average"], p["Minimum"], p["Maximum"], p["Unit"]) for p in found
        }

    soon("statistics", points, (8, {(2.625, 1, 5, "Milliseconds")}))
    metric = {"Namespace": "packed", "MetricName": "m"}
    queries = [
        {"Id": "a", "MetricStat": {"Metric": metric, "Period": 3600, "Stat": "Sum"}},
        {
            "Id": "b",
            "MetricStat": {"Metric": metric, "Period": 60, "Stat": "p99"},
            "ReturnData": False,
        },
    ]

    def data():
        return [
            (r["Id"], sum(r["Values"]))
            for r in client("cloudwatch").get_metric_data(MetricDataQueries=queries, **span)[
                "MetricDataResults"
            ]
        ]

    soon("data", data, [("a", 1000)])
    status, answer = rpc(
        "GetMetricData", {"MetricDataQueries": queries, **{k: float(v) for k, v in span.items()}}
    )
    equal("data in CBOR", (status, sum(answer["MetricDataResults"][0]["Values"])), (200, 1000))
    body = json.dumps(
        {
            **span,
            "Namespace": "json",
            "MetricName": "m",
            "Period": 3600,
            "ExtendedStatistics": ["p50"],
        }
    ).encode()

    def percentiles():
        sent = send(
            "/",
            body,
            {
                "X-Amz-Target": "GraniteServiceVersion20100801.GetMetricStatistics",
                "Content-Type": "application/x-amz-json-1.0",
            },
        )
        return [p["ExtendedStatistics"] for p in json.loads(sent.body)["Datapoints"]]

    soon("a percentile of equal samples in JSON", percentiles, [{"p50": 3.5}])
    names = {
        m["MetricName"]
        for m in client("cloudwatch").list_metrics(
            Namespace="app", Dimensions=[{"Name": "Operation"}]
        )["Metrics"]
    }
    equal("names", names, {"MillisBehindLatest"})
    for what, wrong in {
        "a period of seconds": {"Period": 10},
        "the end before the begin": {"EndTime": now - 3600},
        "no statistic of CloudWatch": {"ExtendedStatistics": ["tm90"]},
    }.items():
        equal(
            what,
            code(client("cloudwatch").get_metric_statistics, **{**asked, **wrong}),
            "InvalidParameterValue",
        )


def rights():
    key, secret = users.user("watcher")
    own = {"aws_access_key_id": key, "aws_secret_access_key": secret}
    soon(
        "everyone may ask who he is", lambda: code(client("sts", **own).get_caller_identity), "done"
    )
    me = client("sts", **own).get_caller_identity()
    equal(
        "he is",
        (me["Account"], me["Arn"], me["UserId"]),
        ("000000000000", "arn:aws:iam::000000000000:user/watcher", "watcher"),
    )
    one = {"Namespace": "w", "MetricData": [{"MetricName": "m", "Value": 1}]}
    put = client("cloudwatch", **own).put_metric_data
    equal("metrics need a right", code(put, **one), "AccessDenied")
    equal(
        "in CBOR, too",
        rpc("PutMetricData", one, keys=Credentials(key, secret))[1]["__type"],
        "AccessDeniedException",
    )
    users.policy(
        "watcher", {"Effect": "Allow", "Action": "cloudwatch:PutMetricData", "Resource": "*"}
    )
    users.cli("policy", "attach", "watcher", "--user", "watcher")
    soon("which he gets", lambda: code(put, **one), "done")
    equal(
        "a wrong secret",
        code(client("sts", aws_access_key_id=key, aws_secret_access_key="x").get_caller_identity),
        "SignatureDoesNotMatch",
    )
    equal(
        "a wrong key",
        code(
            client(
                "sts", aws_access_key_id="AKNOBODY", aws_secret_access_key="x"
            ).get_caller_identity
        ),
        "InvalidClientTokenId",
    )


run("STS and CloudWatch", form, packed, rpc_cbor, json_protocol, history, rights)
