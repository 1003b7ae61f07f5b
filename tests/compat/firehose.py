"""Tests Amazon Data Firehose on the Kinesis port.

boto3 creates, describes, updates, writes to and deletes delivery streams through each node in turn.
tests/stores/delivery.sh tests the workers that deliver.
"""

import itertools
import json
import os
import subprocess

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from checks import check, equal, until
from fixture import account, arn as stream_arn, create, drop
from harness import matches, run, soon
from wire import endpoints, region

config = Config(
    retries={"total_max_attempts": 3, "mode": "standard"}, connect_timeout=5, read_timeout=30
)
clients = [
    boto3.client("firehose", endpoint_url=e, region_name=region, config=config) for e in endpoints
]
turn = itertools.count()
program = os.environ["COMPAT_SLUICE"]
ROLE = "arn:aws:iam::%s:role/none" % account
BUCKET = "arn:aws:s3:::logs"


def f():
    return clients[next(turn) % len(clients)]


def sluice(*words, **environment):
    subprocess.run(
        [program, *words], check=True, stdout=subprocess.DEVNULL, env={**os.environ, **environment}
    )


def refused(what, name, call, words=None, **input):
    try:
        check(what, False, "it was done: %s" % call(**input))
    except ClientError as e:
        equal(what, e.response["Error"]["Code"], name)
        if words:
            matches(what + ": words", e.response["Error"]["Message"], words)


def described(name):
    return f().describe_delivery_stream(DeliveryStreamName=name)["DeliveryStreamDescription"]


def options(name):
    shown = subprocess.check_output([program, "delivery", "describe", name, "-o", "json"])
    return json.loads(shown)["options"]


def ready(name):
    return until(
        30,
        lambda: all(
            c.describe_delivery_stream(DeliveryStreamName=name)["DeliveryStreamDescription"][
                "DeliveryStreamStatus"
            ]
            == "ACTIVE"
            for c in clients
        ),
    )


def gone(name):
    def nowhere():
        try:
            described(name)
            return False
        except ClientError as e:
            return e.response["Error"]["Code"] == "ResourceNotFoundException"

    return until(30, nowhere)


def connections():
    refused(
        "a bucket without a connection",
        "InvalidArgumentException",
        f().create_delivery_stream,
        "sluice connection create",
        DeliveryStreamName="logs",
        ExtendedS3DestinationConfiguration={"RoleARN": ROLE, "BucketARN": BUCKET},
    )
    sluice(
        "connection",
        "create",
        "store",
        "--kind",
        "s3",
        "--address",
        "http://127.0.0.1:9",
        "--user",
        "u",
        "--default",
        SLUICE_SECRET="secret",
    )
    sluice(
        "connection",
        "create",
        "search",
        "--kind",
        "opensearch",
        "--address",
        "http://127.0.0.1:9",
        "--default",
        SLUICE_SECRET="",
    )


def direct():
    configuration = {
        "RoleARN": ROLE,
        "BucketARN": BUCKET,
        "Prefix": "in/!{partitionKeyFromQuery:customer}/",
        "ErrorOutputPrefix": "failed/!{firehose:error-output-type}/",
        "BufferingHints": {"SizeInMBs": 64, "IntervalInSeconds": 60},
        "CompressionFormat": "GZIP",
        "CloudWatchLoggingOptions": {"Enabled": True, "LogGroupName": "g", "LogStreamName": "s"},
        "ProcessingConfiguration": {
            "Enabled": True,
            "Processors": [
                {
                    "Type": "MetadataExtraction",
                    "Parameters": [
                        {
                            "ParameterName": "MetadataExtractionQuery",
                            "ParameterValue": "{customer: .customer}",
                        },
                        {"ParameterName": "JsonParsingEngine", "ParameterValue": "JQ-1.6"},
                    ],
                },
                {
                    "Type": "AppendDelimiterToRecord",
                    "Parameters": [{"ParameterName": "Delimiter", "ParameterValue": "\\n"}],
                },
            ],
        },
        "DynamicPartitioningConfiguration": {"Enabled": True},
    }
    made = f().create_delivery_stream(
        DeliveryStreamName="logs",
        DeliveryStreamType="DirectPut",
        ExtendedS3DestinationConfiguration=configuration,
        Tags=[{"Key": "team", "Value": "a b"}],
    )
    equal(
        "its ARN",
        made["DeliveryStreamARN"],
        "arn:aws:firehose:%s:%s:deliverystream/logs" % (region, account),
    )
    check("ACTIVE on every node", ready("logs"))
    d = described("logs")
    equal(
        "type and version",
        (d["DeliveryStreamType"], d["VersionId"], d["HasMoreDestinations"]),
        ("DirectPut", "1", False),
    )
    told = d["Destinations"][0]["ExtendedS3DestinationDescription"]
    equal("what was said is told again", {k: told.get(k) for k in configuration}, configuration)
    equal(
        "and what AWS adds",
        (told["S3BackupMode"], told["EncryptionConfiguration"]),
        ("Disabled", {"NoEncryptionConfig": "NoEncryption"}),
    )
    refused(
        "the name again",
        "ResourceInUseException",
        f().create_delivery_stream,
        DeliveryStreamName="logs",
        S3DestinationConfiguration={"RoleARN": ROLE, "BucketARN": BUCKET},
    )

    equal(
        "a record",
        len(f().put_record(DeliveryStreamName="logs", Record={"Data": b"x"})["RecordId"]) > 20,
        True,
    )
    answer = f().put_record_batch(
        DeliveryStreamName="logs", Records=[{"Data": b"%d" % i} for i in range(500)]
    )
    equal(
        "a batch",
        (answer["FailedPutCount"], len({r["RecordId"] for r in answer["RequestResponses"]})),
        (0, 500),
    )
    refused(
        "a batch above 4 MiB",
        "InvalidArgumentException",
        f().put_record_batch,
        "4 MB",
        DeliveryStreamName="logs",
        Records=[{"Data": bytes(1000000)}] * 5,
    )
    refused(
        "a delivery that is not there",
        "ResourceNotFoundException",
        f().put_record,
        DeliveryStreamName="other",
        Record={"Data": b"x"},
    )

    refused(
        "an old version",
        "ConcurrentModificationException",
        f().update_destination,
        DeliveryStreamName="logs",
        CurrentDeliveryStreamVersionId="7",
        DestinationId=d["Destinations"][0]["DestinationId"],
        ExtendedS3DestinationUpdate={"Prefix": "x/"},
    )
    f().update_destination(
        DeliveryStreamName="logs",
        CurrentDeliveryStreamVersionId="1",
        DestinationId=d["Destinations"][0]["DestinationId"],
        ExtendedS3DestinationUpdate={
            "CompressionFormat": "Snappy",
            "BufferingHints": {"SizeInMBs": 5, "IntervalInSeconds": 90},
        },
    )

    def updated():
        told = described("logs")["Destinations"][0]["ExtendedS3DestinationDescription"]
        return (
            told["CompressionFormat"],
            told["Prefix"],
            told["BufferingHints"]["IntervalInSeconds"],
        )

    soon("an update changes what it names", updated, ("Snappy", configuration["Prefix"], 90))

    f().tag_delivery_stream(DeliveryStreamName="logs", Tags=[{"Key": "cost", "Value": "7"}])
    f().untag_delivery_stream(DeliveryStreamName="logs", TagKeys=["team"])
    soon(
        "tags",
        lambda: f().list_tags_for_delivery_stream(DeliveryStreamName="logs")["Tags"],
        [{"Key": "cost", "Value": "7"}],
    )


def from_a_stream():
    create("orders")
    f().create_delivery_stream(
        DeliveryStreamName="orders-to-search",
        DeliveryStreamType="KinesisStreamAsSource",
        KinesisStreamSourceConfiguration={
            "KinesisStreamARN": stream_arn("orders"),
            "RoleARN": ROLE,
        },
        AmazonopensearchserviceDestinationConfiguration={
            "RoleARN": ROLE,
            "ClusterEndpoint": "http://127.0.0.1:9",
            "IndexName": "orders",
            "S3Configuration": {"RoleARN": ROLE, "BucketARN": BUCKET},
        },
    )
    check("ACTIVE", ready("orders-to-search"))
    d = described("orders-to-search")
    equal(
        "its source",
        d["Source"]["KinesisStreamSourceDescription"]["KinesisStreamARN"],
        stream_arn("orders"),
    )
    equal(
        "its destination",
        d["Destinations"][0]["AmazonopensearchserviceDestinationDescription"]["IndexName"],
        "orders",
    )
    refused(
        "records are put to the stream",
        "InvalidArgumentException",
        f().put_record,
        "KinesisStreamAsSource",
        DeliveryStreamName="orders-to-search",
        Record={"Data": b"x"},
    )


def to_an_endpoint():
    f().create_delivery_stream(
        DeliveryStreamName="http",
        HttpEndpointDestinationConfiguration={
            "EndpointConfiguration": {
                "Url": "https://collector.example/firehose",
                "Name": "collector",
                "AccessKey": "hidden",
            },
            "S3Configuration": {"RoleARN": ROLE, "BucketARN": BUCKET},
            "RequestConfiguration": {
                "ContentEncoding": "GZIP",
                "CommonAttributes": [{"AttributeName": "env", "AttributeValue": "test"}],
            },
        },
    )
    check("ACTIVE", ready("http"))
    told = described("http")["Destinations"][0]["HttpEndpointDestinationDescription"]
    equal(
        "the address is told, its key is not",
        told["EndpointConfiguration"],
        {"Url": "https://collector.example/firehose", "Name": "collector"},
    )
    refused(
        "a destination in a VPC",
        "InvalidArgumentException",
        f().create_delivery_stream,
        "VpcConfiguration",
        DeliveryStreamName="s",
        ElasticsearchDestinationConfiguration={
            "RoleARN": ROLE,
            "IndexName": "i",
            "VpcConfiguration": {"SubnetIds": ["s"], "RoleARN": ROLE, "SecurityGroupIds": ["g"]},
            "S3Configuration": {"RoleARN": ROLE, "BucketARN": BUCKET},
        },
    )


def natively():
    sluice(
        "delivery",
        "create",
        "native",
        "--from",
        "orders",
        "--to",
        "s3://archive/raw/",
        "--connection",
        "store",
        "--gzip",
    )
    told = described("native")["Destinations"][0]["ExtendedS3DestinationDescription"]
    equal(
        "what the command line made",
        (told["BucketARN"], told["Prefix"], told["CompressionFormat"]),
        ("arn:aws:s3:::archive", "raw/", "GZIP"),
    )


def parquet_options():
    """An option for the schema is refused, and an update keeps the columns declared natively."""

    def settings(deserializer=None, **more):
        return {
            "RoleARN": ROLE,
            "BucketARN": BUCKET,
            "DataFormatConversionConfiguration": {
                "InputFormatConfiguration": {
                    "Deserializer": deserializer or {"OpenXJsonSerDe": {}}
                },
                "OutputFormatConfiguration": {"Serializer": {"ParquetSerDe": {}}},
                **more,
            },
        }

    def update(**changes):
        f().update_destination(
            DeliveryStreamName="columns",
            CurrentDeliveryStreamVersionId=described("columns")["VersionId"],
            DestinationId="destinationId-000000000001",
            ExtendedS3DestinationUpdate=changes,
        )

    glue = settings(SchemaConfiguration={"DatabaseName": "shop", "TableName": "orders"})
    unsupported = {
        "Glue": glue,
        "KeyMappings": settings({"OpenXJsonSerDe": {"ColumnToJsonKeyMappings": {"a": "b"}}}),
        "CaseInsensitive": settings({"OpenXJsonSerDe": {"CaseInsensitive": False}}),
        "ConvertDots": settings({"OpenXJsonSerDe": {"ConvertDotsInJsonKeysToUnderscores": True}}),
        "TimestampFormats": settings({"HiveJsonSerDe": {"TimestampFormats": ["yyyy"]}}),
    }
    for name, configuration in unsupported.items():
        refused(
            name,
            "InvalidArgumentException",
            f().create_delivery_stream,
            name,
            DeliveryStreamName="columns",
            ExtendedS3DestinationConfiguration=configuration,
        )
    columns = "id:bigint,items:array<struct<sku:string,n:int>>=order.items"
    sluice(*"delivery create columns --to s3://logs/ --format parquet --columns".split(), columns)
    check("created", ready("columns"))
    refused("Glue in an update", "InvalidArgumentException", update, "Glue", **glue)
    update(Prefix="other/")
    kept = {"to": "s3://logs/other/", "format": "parquet", "columns": columns}
    soon("format and columns remain", lambda: options("columns"), kept)


def updates_keep_native_settings():
    """UpdateDestination changes only what it names, whichever API made the delivery."""

    def set_interval(name, member, version):
        soon("version of " + name, lambda: described(name)["VersionId"], str(version))
        expected = {**options(name), "every": f"{70 + version}s"}
        f().update_destination(
            DeliveryStreamName=name,
            CurrentDeliveryStreamVersionId=str(version),
            DestinationId="destinationId-000000000001",
            **{
                member + "DestinationUpdate": {
                    "BufferingHints": {"IntervalInSeconds": 70 + version}
                }
            },
        )
        soon("settings of " + name, lambda: options(name), expected)

    for kind in "s3", "http", "opensearch":
        words = f"connection create keep-{kind} --kind {kind} --address http://127.0.0.1:9 --user u"
        sluice(*words.split(), SLUICE_SECRET="s")
    for kind, member, words in (
        ("s3", "ExtendedS3", "s3://logs/ --format lines --compression zstd --transform keep-http"),
        ("http", "HttpEndpoint", "http --retry 10s"),
        ("opensearch", "Amazonopensearchservice", "opensearch:logs --id key --rotate month"),
    ):
        sluice(*f"delivery create keep-{kind} --connection keep-{kind} --to {words}".split())
        check("created", ready("keep-" + kind))
        set_interval("keep-" + kind, member, 1)
        set_interval("keep-" + kind, member, 2)  # now from the stored configuration
    f().create_delivery_stream(
        DeliveryStreamName="keep-aws",
        ExtendedS3DestinationConfiguration={"RoleARN": ROLE, "BucketARN": BUCKET},
    )
    check("created", ready("keep-aws"))
    sluice(*"delivery update keep-aws --to s3://new/ --gzip".split())
    soon(
        "the description follows a native update",
        lambda: described("keep-aws")["Destinations"][0]["S3DestinationDescription"]["BucketARN"],
        "arn:aws:s3:::new",
    )
    set_interval("keep-aws", "ExtendedS3", 2)


def updated_are_deleted():
    names = "columns", "keep-aws", "keep-s3", "keep-http", "keep-opensearch"
    for name in names:
        f().delete_delivery_stream(DeliveryStreamName=name, AllowForceDelete=True)
    check("deleted", all(gone(name) for name in names))
    for kind in "s3", "http", "opensearch":
        sluice("connection", "delete", "keep-" + kind)


def as_terraform_does():
    """Replays the calls of Terraform's aws_kinesis_firehose_delivery_stream resource.

    The calls include the fields that Terraform always sends.
    """

    def encryption():
        return described("tf")["DeliveryStreamEncryptionConfiguration"]["Status"]

    bucket = {
        "RoleARN": ROLE,
        "BucketARN": BUCKET,
        "BufferingHints": {"IntervalInSeconds": 300, "SizeInMBs": 5},
        "CompressionFormat": "UNCOMPRESSED",
        "CustomTimeZone": "UTC",
        "FileExtension": "",
        "DataFormatConversionConfiguration": {"Enabled": False},
        "EncryptionConfiguration": {"NoEncryptionConfig": "NoEncryption"},
        "ProcessingConfiguration": {"Enabled": False, "Processors": []},
        "DynamicPartitioningConfiguration": {"Enabled": False},
        "CloudWatchLoggingOptions": {"Enabled": False},
        "S3BackupMode": "Disabled",
    }
    # the fields that the installed boto3 supports; it may be old
    known = f().meta.service_model.shape_for("ExtendedS3DestinationConfiguration").members
    bucket = {name: value for name, value in bucket.items() if name in known}
    f().create_delivery_stream(
        DeliveryStreamName="tf",
        DeliveryStreamType="DirectPut",
        ExtendedS3DestinationConfiguration=bucket,
    )
    check("created", ready("tf"))
    f().start_delivery_stream_encryption(
        DeliveryStreamName="tf",
        DeliveryStreamEncryptionConfigurationInput={"KeyType": "AWS_OWNED_CMK"},
    )
    soon("encryption is enabled", encryption, "ENABLED")
    read = described("tf")
    told = read["Destinations"][0]["ExtendedS3DestinationDescription"]
    equal(
        "no difference between what is wanted and what is there",
        {k: told.get(k) for k in bucket},
        bucket,
    )
    equal("nor in tags", f().list_tags_for_delivery_stream(DeliveryStreamName="tf")["Tags"], [])
    f().update_destination(
        DeliveryStreamName="tf",
        CurrentDeliveryStreamVersionId=read["VersionId"],
        DestinationId=read["Destinations"][0]["DestinationId"],
        ExtendedS3DestinationUpdate={**bucket, "Prefix": "new/", "ErrorOutputPrefix": ""},
    )
    f().stop_delivery_stream_encryption(DeliveryStreamName="tf")
    soon("encryption is disabled", encryption, "DISABLED")
    soon(
        "the update stays",
        lambda: described("tf")["Destinations"][0]["ExtendedS3DestinationDescription"]["Prefix"],
        "new/",
    )
    f().delete_delivery_stream(DeliveryStreamName="tf")
    check("deleted", gone("tf"))


def listed():
    names = ["http", "logs", "native", "orders-to-search"]
    soon(
        "all, in order", lambda: f().list_delivery_streams(Limit=100)["DeliveryStreamNames"], names
    )
    equal(
        "by type",
        f().list_delivery_streams(DeliveryStreamType="DirectPut")["DeliveryStreamNames"],
        ["http", "logs"],
    )
    found, last = [], {}
    while len(found) < 9:
        page = f().list_delivery_streams(Limit=1, **last)
        found += page["DeliveryStreamNames"]
        last = {"ExclusiveStartDeliveryStreamName": found[-1]}
        if not page["HasMoreDeliveryStreams"]:
            break
    equal("page by page", found, names)
    equal(
        "their hidden streams are not listed",
        boto3.client("kinesis", endpoint_url=endpoints[0], region_name=region).list_streams()[
            "StreamNames"
        ],
        ["orders"],
    )


def deleted():
    for name in ("http", "logs", "native", "orders-to-search"):
        f().delete_delivery_stream(DeliveryStreamName=name, AllowForceDelete=True)  # no worker runs
    check("deleted", all([gone(name) for name in ("http", "logs", "native", "orders-to-search")]))
    left = subprocess.run(
        [program, "-o", "json", "connection", "list"], check=True, capture_output=True, text=True
    ).stdout
    check(
        "the endpoint's address went with its delivery",
        "firehose.http" not in left and "store" in left,
        left,
    )
    for name in ("store", "search"):
        sluice("connection", "delete", name)
    drop("orders")


run(
    "firehose",
    connections,
    direct,
    from_a_stream,
    to_an_endpoint,
    natively,
    as_terraform_does,
    listed,
    deleted,
    updates_keep_native_settings,
    parquet_options,
    updated_are_deleted,
)
