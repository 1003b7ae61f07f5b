"""The cases of templates.sh. Usage: templates.py SLUICE CLUSTER_SCRIPT CLUSTER_DIRECTORY

Each case is a generator: it creates its jobs and yields, so that all of them run at the same time,
and then checks the results.
"""

import base64
import gzip
import json
import re
import subprocess
import sys
from collections.abc import Iterator

import templates_server as server
from checks import wait_for
from templates_client import (
    ACCOUNT,
    ENDPOINT,
    ROLE,
    call,
    connect,
    create_stream,
    deliver,
    describe,
    expect_counts,
    get_status,
    list_deliveries,
    list_objects,
    put,
    read_failures,
    read_objects,
    session,
    sluice,
)

MIB = 1 << 20
BUFFER = {"BufferingHints": {"IntervalInSeconds": 1, "SizeInMBs": 1}}


def bucket(name: str) -> dict:
    prefixes = {"Prefix": "data/", "ErrorOutputPrefix": "failed/"}
    return {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{name}"} | prefixes


def processors(**types: dict) -> dict:
    def convert(parameters: dict) -> list[dict]:
        return [{"ParameterName": k, "ParameterValue": v} for k, v in parameters.items()]

    items = [{"Type": name, "Parameters": convert(p)} for name, p in types.items()]
    return {"ProcessingConfiguration": {"Enabled": True, "Processors": items}}


def create(name: str, kind: str, destination: dict) -> None:
    source = {"KinesisStreamARN": create_stream(name), "RoleARN": ROLE}
    request = {"DeliveryStreamName": name, "DeliveryStreamType": "KinesisStreamAsSource"}
    request[f"{kind}DestinationConfiguration"] = destination | BUFFER
    call("firehose:CreateDeliveryStream", KinesisStreamSourceConfiguration=source, **request)


def log_record(*messages: str, kind: str = "DATA_MESSAGE") -> bytes:
    events = [{"id": "1", "message": message} for message in messages]
    return gzip.compress(json.dumps({"messageType": kind, "logEvents": events}).encode())


def documents_are_partitioned_separately() -> Iterator:
    steps = processors(
        AppendDelimiterToRecord={},
        RecordDeAggregation={"SubRecordType": "JSON"},
        MetadataExtraction={"MetadataExtractionQuery": "{c:.c}"},
    )
    create("json", "ExtendedS3", bucket("json") | steps | {"Prefix": "!{partitionKeyFromQuery:c}/"})
    put("json", b'{"c":"a","n":1.10}{"c":"b"}\r\n{}{"c":"a","t":"}{"}', b'{"c":"a"}{', b"[{}]")
    yield
    expect_counts("json", processed=3, failed=3)
    assert read_objects("json/a/") == b'{"c":"a","n":1.10}\n{"c":"a","t":"}{"}\n'
    assert read_objects("json/b/") == b'{"c":"b"}\n'
    assert set(read_failures("json/failed/processing-failed/")) == {b"{}", b'{"c":"a"}{', b"[{}]"}


def a_function_gets_each_part() -> Iterator:
    steps = processors(
        Lambda={"LambdaArn": "upper", "BufferSizeInMBs": "0.2"},
        RecordDeAggregation={"SubRecordType": "DELIMITED", "Delimiter": "IwAj"},
        AppendDelimiterToRecord={},
    )
    create("parts", "ExtendedS3", bucket("parts") | steps)
    parts = [letter * 100000 for letter in (b"a", b"b", b"c")]
    put("parts", b"#\0#".join([*parts, b"", b"bad", b"#"]), b"#\0#")
    yield
    expect_counts("parts", processed=4, failed=1, dropped=1)
    assert read_objects("parts/data/").splitlines() == [p.upper() for p in parts] + [b"#"]
    assert list(read_failures("parts/failed/")) == [b"bad"]
    calls = [c for c in server.calls["upper"] if c["deliveryStreamArn"].endswith("/parts")]
    assert [len(c["records"]) for c in calls] == [2, 3]


def a_dead_letter_is_the_source_record() -> Iterator:
    create_stream("dead")
    record = gzip.compress(b"bad\r\ngood\nbad")
    options = "--decompress gzip --split lines --transform function:upper --dead-letter dead"
    deliver("letters", f"--to s3://letters/ {options}", record)
    yield
    expect_counts("letters", processed=1, failed=2)
    assert base64.b64decode(json.loads(sluice("get dead"))["data"]) == record


def log_messages_are_extracted() -> Iterator:
    steps = processors(CloudWatchLogProcessing={"DataMessageExtraction": "true"}, Decompression={})
    backup = {"S3BackupMode": "Enabled", "S3BackupConfiguration": bucket("originals")}
    create("logs", "ExtendedS3", bucket("logs") | steps | backup)
    good = [
        log_record('"é😀"\0', "two\n") + log_record("3"),
        log_record("x", kind="CONTROL_MESSAGE"),
    ]
    bad = [b"plain", good[0][:-1], good[0] + b"rest", gzip.compress(b'{"logEvents":[{}]}')]
    put("logs", *good, *bad)
    yield
    expect_counts("logs", processed=1, dropped=1, failed=4)
    assert read_objects("logs/data/") == '"é😀"\0\ntwo\n3\n'.encode()
    assert list(read_failures("logs/failed/decompression-failed/")) == bad
    assert read_objects("originals/") == b"".join(good + bad)


def a_disabled_backup_receives_nothing(name: str, updated: bool) -> Iterator:
    backup = {"S3BackupConfiguration": bucket(f"{name}-backup")}
    backup["S3BackupMode"] = "Enabled" if updated else "Disabled"
    create(name, "ExtendedS3", bucket(name) | processors(Decompression={}) | backup)
    if updated:
        request = {"DeliveryStreamName": name, "DestinationId": "destinationId-000000000001"}
        request["ExtendedS3DestinationUpdate"] = {"S3BackupMode": "Disabled"}
        call("firehose:UpdateDestination", CurrentDeliveryStreamVersionId="1", **request)
    yield
    put(name, b"plain")
    expect_counts(name, processed=0, failed=1)
    assert list(read_failures(f"{name}/failed/")) == [b"plain"]
    assert not list_objects(f"{name}-backup/")


def expansion_is_limited() -> Iterator:
    largest, too_large = (gzip.compress(bytes(16 * MIB + more)) for more in (0, 1))
    bad = [too_large, largest * 40, gzip.compress(b"x\n" * 100001)]
    options = "--to s3://bombs/data/ --error-prefix failed/ --decompress gzip --split lines"
    deliver("bombs", f"{options} --format as-is", largest, largest, *bad)
    yield
    expect_counts("bombs", processed=2, failed=3)
    assert [len(data) for data in list_objects("bombs/data/").values()] == [16 * MIB] * 2
    assert list(read_failures("bombs/failed/")) == bad


def splunk_gets_events() -> Iterator:
    splunk = {"HECEndpoint": f"{server.URL}/splunk/events/services/collector/event"}
    splunk |= {"HECEndpointType": "Event", "HECToken": server.TOKEN, "S3BackupMode": "AllEvents"}
    create("events", "Splunk", splunk | {"S3Configuration": bucket("events")})
    good = [b'{"event":"a"}{"event":{"n":1.10}}', b'{"event":"b"}']
    bad = [b"text", b'{"a":1}', b'{"event":"c","index":"no-such-index"}']
    put("events", good[0], *bad, good[1])
    yield
    expect_counts("events", processed=2, failed=3)
    assert server.acknowledged["events"] == good
    assert read_failures("events/failed/splunk-failed/") == dict.fromkeys(
        bad, "Splunk.InvalidDataFormat"
    )
    assert read_objects("events/data/") == b"".join([good[0], *bad, good[1]])
    assert "accepts the token" in sluice("connection test firehose.events")
    update = {"HECAcknowledgmentTimeoutInSeconds": 600}
    version = {"CurrentDeliveryStreamVersionId": "1", "DestinationId": "destinationId-000000000001"}
    call(
        "firehose:UpdateDestination",
        DeliveryStreamName="events",
        SplunkDestinationUpdate=update,
        **version,
    )
    described = describe("events")["Destinations"][0]["SplunkDestinationDescription"]
    assert described == described | splunk | update, described
    assert server.TOKEN not in json.dumps(get_status("events"))


def unacknowledged_events_are_sent_again() -> Iterator:
    connect("lossy", "splunk", "/splunk/lossy", secret=server.TOKEN)
    deliver("lossy", "--to splunk --connection lossy --ack-timeout 2s", b"one", b"two\n")
    yield
    expect_counts("lossy", processed=2)
    assert server.acknowledged["lossy"] == [b"one", b"two"]


def splunk_failures_are_backed_up(name: str, token: str, code: str) -> Iterator:
    connect(name, "splunk", f"/splunk/{name}", secret=token)
    options = f"--connection {name} --ack-timeout 1s --retry 1s --backup s3://{name}/"
    deliver(name, f"--to splunk {options}", b"one")
    yield
    expect_counts(name, failed=1)
    assert read_failures(f"{name}/splunk-failed/") == {b"one": code}


def a_bad_record_blocks_until_it_is_skipped() -> Iterator:
    connect("plain", "splunk", "/splunk/plain?sourcetype=plain", secret=server.TOKEN)
    deliver("plain", "--to splunk --connection plain --split json", b"{}{}", b"text")
    yield
    wait_for(list_deliveries, 24, lambda: "not a JSON object" in sluice("delivery describe plain"))
    assert not server.received["plain"]
    sluice("delivery skip plain")
    expect_counts("plain", processed=2, skipped=1)
    assert server.received["plain"] == [b"{}\n{}\n"]
    wait_for(
        list_deliveries, 24, lambda: "acknowledgement is disabled" in sluice("delivery logs plain")
    )


def opensearch_authenticates(method: str, secret: str) -> Iterator:
    key = "" if method == "api-key" else f"--user id --region {server.REGION}"
    connect(method, "opensearch", f"/search/{method}", f"--auth {method} {key}", secret)
    deliver(method, f"--to opensearch:i --connection {method} --split json", b'{"n":1}{"n":2}')
    yield
    expect_counts(method, processed=2)
    assert list(server.documents[method].values()) == [b'{"n":1}', b'{"n":2}']


def a_bucket_gets_a_mappings_failures() -> Iterator:
    client = session.create_client("lambda", "us-east-1", endpoint_url=ENDPOINT)
    destination = {"OnFailure": {"Destination": "arn:aws:s3:::reports"}}
    mapping = client.create_event_source_mapping(
        FunctionName="failing",
        EventSourceArn=create_stream("mapped"),
        StartingPosition="TRIM_HORIZON",
        MaximumRetryAttempts=0,
        DestinationConfig=destination,
    )
    assert mapping["DestinationConfig"] == destination
    sluice("mapping create m --from mapped --function failing --retries 0 --failures s3://own/dir")
    put("mapped", b"\xff\0")
    yield
    for prefix in f"reports/aws/lambda/{mapping['UUID']}/", "own/dir/aws/lambda/m/":
        ((key, body),) = wait_for(
            list_deliveries, 24, lambda prefix=prefix: list_objects(prefix)
        ).items()
        report = json.loads(body)
        at, request = report["timestamp"], report["requestContext"]["requestId"]
        name = f"{at[:10].replace('-', '/')}/{at[:19].replace(':', '.')}-{request}"
        assert key == f"{prefix}shardId-000000000000/{name}"
        assert json.loads(report["payload"]) in server.calls["failing"]


def create_channel(
    name: str, stream: str, form: str, refused: str = "", role: str = ROLE, **storage: str
) -> dict:
    owned = {"BucketARN": "arn:aws:s3:::channels", "ExpectedBucketOwner": ACCOUNT}
    s3 = {"StorageConfiguration": owned | {"CompressionType": "NONE"} | storage}
    s3["DeadLetterQueueS3Configuration"] = owned | {"ErrorOutputPrefix": f"{form}/"}
    request = {"ChannelName": name, "ServiceExecutionRoleARN": role, "Tags": {"a": "1"}}
    request["S3DestinationConfiguration"] = s3 | {"DataFreshnessInSeconds": 1}
    request["LoggingConfiguration"] = {"CloudWatchLogs": {"Enabled": name == "a"}}
    source = {"StreamARN": stream, "RecordConfiguration": {"RecordFormatType": form}}
    response = call("kinesis:CreateChannel", refused, StreamConfigurationList=[source], **request)
    return response.get("ChannelDescription")


def channels_deliver() -> Iterator:
    stream = create_stream("source")
    log_group = {"logGroupName": "/aws/kinesis/a/a"}
    call("logs:CreateLogGroup", **log_group)
    first = create_channel("a", stream, "JSON", CompressionType="GZIP")
    cold = {"BucketARN": "arn:aws:s3:::cold", "StorageClass": "GLACIER_IR"}
    cold |= {"ExpectedBucketOwner": "1" * 12}
    cold |= {"OutputKeyTemplate": "!{stream-name}/x!{extension:.txt}"}
    role = f"arn:aws:iam::{ACCOUNT}:role/channel"
    create_channel("b" * 128, stream, "STRING", "there is no role", role)
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole"}
    trust |= {"Principal": {"Service": "kinesis.amazonaws.com"}}
    iam = session.create_client("iam", "us-east-1", endpoint_url=ENDPOINT)
    iam.create_role(RoleName="channel", AssumeRolePolicyDocument=json.dumps({"Statement": trust}))
    sluice("role attach channel AmazonKinesisReadOnlyAccess")
    second = create_channel("b" * 128, stream, "STRING", "", role, **cold)
    assert f"runs as     {role}" in sluice(f"delivery describe channel.{second['ChannelId']}")
    put("source", b"{}", b"text", b"\xff")
    create_channel("a", stream, "JSON", "ResourceInUseException")
    create_channel("c", stream + "x", "JSON", "ResourceNotFoundException")
    create_channel("c", stream, "GSR_JSON", "Glue")
    for template in "!{ss}", "!{yyyy", "/a", "a/../b", "!{extension}a", "a" * 512, "!{mm}" * 30:
        create_channel("c", stream, "JSON", "OutputKeyTemplate", OutputKeyTemplate=template)
    yield
    expect_counts("channel.a", processed=1, failed=2)
    expect_counts(f"channel.{second['ChannelId']}", processed=2, failed=1)
    ((key, data),) = list_objects("channels/kinesis-channel/").items()
    assert re.search(r"/a/a/\d{4}(/\d\d){3}/a-a-\d{4}(-\d\d){4}-[^/]+\.gz$", key), key
    assert gzip.decompress(data) == b"{}\n"
    ((key, data),) = list_objects("cold/").items()
    assert re.fullmatch(r"cold/source/x-[^/]+\.txt", key) and data == b"{}text", key
    assert server.storage_classes["cold"] == "GLACIER_IR"
    assert (server.owners["cold"], server.owners["channels"]) == ("1" * 12, ACCOUNT)
    assert list(read_failures("channels/STRING/")) == [b"\xff"]
    wait_for(
        list_deliveries,
        24,
        lambda: "not a JSON object" in str(call("logs:FilterLogEvents", **log_group)),
    )
    manage_channels(stream, first)


def manage_channels(stream: str, created: dict) -> None:
    arn = created["ChannelARN"]
    page = call("kinesis:ListChannels", MaxResults=1, StreamFilter=[{"StreamARN": stream}])
    rest = call("kinesis:ListChannels", NextToken=page["NextToken"])
    names = [c["ChannelName"] for p in (page, rest) for c in p["ChannelSummaries"]]
    assert names == ["a", "b" * 128] and "NextToken" not in rest
    others = call("kinesis:ListChannels", StreamFilter=[{"StreamARN": stream + "x"}])
    assert others == {"ChannelSummaries": []}
    update = {"DataFreshnessInSeconds": 600}
    updated = call("kinesis:UpdateChannel", ChannelARN=arn, S3DestinationConfiguration=update)
    described = call("kinesis:DescribeChannel", ChannelARN=arn)
    created["S3DestinationConfiguration"] |= update
    assert updated["ChannelDescription"] == created | {"ChannelStatus": "UPDATING"}, updated
    assert described["ChannelDescription"] == created | {"ChannelStatus": "ACTIVE"}, described
    call("kinesis:TagResource", ResourceARN=arn, Tags={"b": "2"})
    call("kinesis:UntagResource", ResourceARN=arn, TagKeys=["a"])
    tags = call("kinesis:ListTagsForResource", ResourceARN=arn)["Tags"]
    assert tags == [{"Key": "b", "Value": "2"}]
    call("kinesis:DeleteChannel", ChannelARN=arn)
    wait_for(
        list_deliveries, 24, lambda: len(call("kinesis:ListChannels")["ChannelSummaries"]) == 1
    )
    call("kinesis:DescribeChannel", "ResourceNotFoundException", ChannelARN=arn)


def wrong_settings_are_refused() -> Iterator:
    splunk = {"HECEndpoint": server.URL, "HECEndpointType": "Raw", "HECToken": "t"}
    splunk["S3Configuration"] = bucket("none")
    twice = {"Enabled": True, "Processors": [{"Type": "Decompression"}] * 2}
    for reason, more in {
        "HECToken": {"HECToken": ""},
        "SecretsManager": {"SecretsManagerConfiguration": {"Enabled": True}},
        "Only one": {"ProcessingConfiguration": twice},
        "SubRecordType": processors(RecordDeAggregation={}),
        "base64": processors(RecordDeAggregation={"SubRecordType": "DELIMITED", "Delimiter": "#"}),
        "GZIP": processors(Decompression={"CompressionFormat": "ZIP"}),
        "Decompression": processors(CloudWatchLogProcessing={"DataMessageExtraction": "true"}),
        "a number": processors(Lambda={"LambdaArn": "upper", "BufferSizeInMBs": "0.2.1"}),
    }.items():
        request = {"DeliveryStreamName": "x", "SplunkDestinationConfiguration": splunk | more}
        call("firehose:CreateDeliveryStream", reason, **request)
    request = {"DeliveryStreamName": "x", "SnowflakeDestinationConfiguration": {}}
    call("firehose:CreateDeliveryStream", "Snowflake", **request)
    for reason, command in {
        "--split must": "delivery create x --to splunk --split text:",
        "database": "delivery create x --to postgres:t --split lines",
        "uppercase": "delivery create x --to s3://bucket/ --storage-class cold",
        "bucket name": "mapping create x --from s --function f --failures s3://A",
        "--region": f"connection create x --kind opensearch --address {server.URL} --auth sigv4",
    }.items():
        assert reason in sluice(command, status=2)
    yield


def a_delimiter_does_not_disable_parquet() -> Iterator:
    parquet = {"DataFormatConversionConfiguration": {"Enabled": True}}
    create(
        "typed", "ExtendedS3", bucket("typed") | parquet | processors(AppendDelimiterToRecord={})
    )
    assert re.search(r"format +parquet", sluice("delivery describe typed"))
    yield


def a_crash_repeats_no_part() -> None:
    lines = [b"%d\n" % i for i in range(1000)]
    records = [gzip.compress(b"".join(lines[i : i + 100])) for i in range(0, 1000, 100)]
    deliver("slow", "--to s3://slow/ --decompress gzip --split lines --format lines", *records)
    wait_for(list_deliveries, 24, lambda: server.withheld)
    for action in ("kill", "1"), ("start", "1"), ("kill", "2"):  # node 1 has the worker
        subprocess.run([sys.argv[2], *action, "--dir", sys.argv[3]], check=True)
    server.responding.set()
    expect_counts("slow", processed=1000)
    assert len(server.withheld) > 1 and read_objects("slow/") == b"".join(lines)


def main() -> None:
    connect("store", "s3", "", "--user id --default")
    for name in "upper", "failing":
        connect(name, "http", f"/function/{name}")
        sluice(f"function create {name} --http {name}")
    cases = [
        unacknowledged_events_are_sent_again(),
        splunk_failures_are_backed_up("silent", server.TOKEN, "Splunk.AckTimeout"),
        splunk_failures_are_backed_up("proxy", server.TOKEN, "Splunk.ServerError"),
        splunk_failures_are_backed_up("denied", server.TOKEN + "-old", "Splunk.InvalidToken"),
        splunk_gets_events(),
        a_bad_record_blocks_until_it_is_skipped(),
        documents_are_partitioned_separately(),
        a_function_gets_each_part(),
        a_dead_letter_is_the_source_record(),
        log_messages_are_extracted(),
        a_disabled_backup_receives_nothing("disabled", updated=False),
        a_disabled_backup_receives_nothing("switched", updated=True),
        expansion_is_limited(),
        opensearch_authenticates("api-key", server.SECRET),
        opensearch_authenticates("sigv4", server.SECRET),
        opensearch_authenticates("sigv4-serverless", server.SECRET + ":session"),
        a_bucket_gets_a_mappings_failures(),
        channels_deliver(),
        wrong_settings_are_refused(),
        a_delimiter_does_not_disable_parquet(),
    ]
    for case in cases + cases:
        next(case, None)
    a_crash_repeats_no_part()


main()
