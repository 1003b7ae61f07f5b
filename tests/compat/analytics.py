"""Tests Kinesis Data Analytics for SQL on the Kinesis port.

boto3 creates, describes, updates, starts, stops and deletes applications through each node in turn,
and discovers record schemas.
"""

import itertools
import json
import os
import re
import subprocess
from typing import Any, Callable

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from checks import check, equal, until
from fixture import account, arn as stream_arn, create, drop, read
from harness import matches, run, soon
from wire import endpoints, good, region

config = Config(
    retries={"total_max_attempts": 3, "mode": "standard"}, connect_timeout=5, read_timeout=30
)
clients = [
    boto3.client("kinesisanalytics", endpoint_url=e, region_name=region, config=config)
    for e in endpoints
]
turn = itertools.count()
program = os.environ["COMPAT_SLUICE"]
ROLE = "arn:aws:iam::%s:role/none" % account
OTHER_ROLE = "arn:aws:iam::111122223333:role/none"
CODE = 'CREATE OR REPLACE STREAM "OUT" (ticker VARCHAR(4), n INTEGER);\nCREATE OR REPLACE PUMP "P" AS INSERT INTO "OUT" SELECT STREAM ticker, COUNT(*) FROM "IN_001" GROUP BY ticker, STEP("IN_001".ROWTIME BY INTERVAL \'1\' SECOND);'


def f() -> Any:
    return clients[next(turn) % len(clients)]


def application(name: str) -> str:
    return "arn:aws:kinesisanalytics:%s:%s:application/%s" % (region, account, name)


def refused(
    what: str, error: str, call: Callable[..., Any], words: str = "", **members: Any
) -> Any:
    try:
        check(what, False, "it was done: %s" % call(**members))
    except ClientError as e:
        equal(what, e.response["Error"]["Code"], error)
        if words:
            matches(what + ": words", e.response["Error"]["Message"], words)
        return e.response


def at(resource: str) -> dict[str, str]:
    return {"ResourceARN": resource, "RoleARN": ROLE}


def schema(**more: Any) -> dict[str, Any]:
    return {
        "RecordFormat": {
            "RecordFormatType": "JSON",
            "MappingParameters": {"JSONMappingParameters": {"RecordRowPath": "$"}},
        },
        "RecordEncoding": "UTF-8",
        "RecordColumns": [
            {"Name": "ticker", "Mapping": "$.ticker", "SqlType": "VARCHAR(4)"},
            {"Name": "price", "Mapping": "$.trade.price", "SqlType": "DECIMAL(10,2)"},
        ],
        **more,
    }


CSV = {
    "RecordFormat": {
        "RecordFormatType": "CSV",
        "MappingParameters": {
            "CSVMappingParameters": {"RecordRowDelimiter": "\n", "RecordColumnDelimiter": "|"}
        },
    },
    "RecordColumns": [
        {"Name": "ticker", "SqlType": "VARCHAR(4)"},
        {"Name": "company", "SqlType": "VARCHAR(64)"},
    ],
}
INPUT = {
    "NamePrefix": "IN",
    "KinesisStreamsInput": at(stream_arn("trades")),
    "InputSchema": schema(),
}
OUTPUT = {
    "Name": "OUT",
    "KinesisStreamsOutput": at(stream_arn("counts")),
    "DestinationSchema": {"RecordFormatType": "JSON"},
}


def described(name: str) -> Any:
    return f().describe_application(ApplicationName=name)["ApplicationDetail"]


def version(name: str, number: int) -> Any:
    """Returns the application once it has this version.

    A change made through one node reaches the others after a short delay.
    """

    def there() -> Any:
        d = described(name)
        return d if d["ApplicationVersionId"] == number else None

    return until(10, there) or described(name)


def state(name: str) -> Any:
    try:
        return described(name)["ApplicationStatus"]
    except ClientError as e:
        return e.response["Error"]["Code"]


def remove(name: str) -> None:
    f().delete_application(ApplicationName=name, CreateTimestamp=described(name)["CreateTimestamp"])
    soon("%s is gone" % name, lambda: state(name), "ResourceNotFoundException", 30)


def made() -> None:
    create("trades")
    create("counts")
    about = f().create_application(
        ApplicationName="ticks",
        ApplicationDescription="How often",
        ApplicationCode=CODE,
        Inputs=[INPUT],
        Outputs=[OUTPUT],
        Tags=[{"Key": "team", "Value": "a b"}, {"Key": "x"}],
        CloudWatchLoggingOptions=[
            {"LogStreamARN": "arn:aws:logs:x:1:log-group:g:log-stream:s", "RoleARN": ROLE}
        ],
    )["ApplicationSummary"]
    equal(
        "what was made",
        about,
        {
            "ApplicationName": "ticks",
            "ApplicationARN": application("ticks"),
            "ApplicationStatus": "READY",
        },
    )
    soon("READY everywhere", lambda: state("ticks"), "READY")
    d = described("ticks")
    equal(
        "description, code and version",
        (d["ApplicationDescription"], d["ApplicationCode"], d["ApplicationVersionId"]),
        ("How often", CODE, 1),
    )
    equal(
        "its input",
        d["InputDescriptions"],
        [
            {
                "InputId": "1.1",
                "NamePrefix": "IN",
                "InAppStreamNames": ["IN_001"],
                "KinesisStreamsInputDescription": at(stream_arn("trades")),
                "InputSchema": schema(),
                "InputParallelism": {"Count": 1},
                "InputStartingPositionConfiguration": {"InputStartingPosition": "NOW"},
            }
        ],
    )
    equal(
        "its output",
        d["OutputDescriptions"],
        [
            {
                "OutputId": "1.1",
                "Name": "OUT",
                "KinesisStreamsOutputDescription": at(stream_arn("counts")),
                "DestinationSchema": {"RecordFormatType": "JSON"},
            }
        ],
    )
    equal(
        "its log", d["CloudWatchLoggingOptionDescriptions"][0]["CloudWatchLoggingOptionId"], "1.1"
    )
    soon(
        "its tags",
        lambda: f().list_tags_for_resource(ResourceARN=application("ticks"))["Tags"],
        [{"Key": "team", "Value": "a b"}, {"Key": "x", "Value": ""}],
    )
    refused(
        "the name again", "ResourceInUseException", f().create_application, ApplicationName="ticks"
    )


def wrong() -> None:
    def no(what: str, words: str, error: str = "InvalidArgumentException", **members: Any) -> None:
        refused(what, error, f().create_application, words, ApplicationName="wrong", **members)

    no(
        "a stream that is not there",
        "none",
        Inputs=[{**INPUT, "KinesisStreamsInput": at(stream_arn("none"))}],
    )
    no(
        "another account's stream",
        "not a stream of account",
        Inputs=[
            {
                **INPUT,
                "KinesisStreamsInput": at(stream_arn("trades").replace(account, "999999999999")),
            }
        ],
    )
    no("no source", "KinesisStreamsInput", Inputs=[{"NamePrefix": "IN", "InputSchema": schema()}])
    no(
        "a type that no SQL has",
        "price.*MONEY",
        Inputs=[
            {
                **INPUT,
                "InputSchema": schema(
                    RecordColumns=[{"Name": "price", "SqlType": "MONEY", "Mapping": "$.price"}]
                ),
            }
        ],
    )
    no(
        "a row path that is not a path",
        "RecordRowPath",
        Inputs=[
            {
                **INPUT,
                "InputSchema": schema(
                    RecordFormat={
                        "RecordFormatType": "JSON",
                        "MappingParameters": {"JSONMappingParameters": {"RecordRowPath": "items"}},
                    }
                ),
            }
        ],
    )
    no(
        "a function before an input",
        "event source mapping",
        Inputs=[
            {
                **INPUT,
                "InputProcessingConfiguration": {
                    "InputLambdaProcessor": at("arn:aws:lambda:x:1:function:f")
                },
            }
        ],
    )
    no(
        "a function as output",
        "event source mapping",
        Inputs=[INPUT],
        Outputs=[
            {
                "Name": "OUT",
                "LambdaOutput": at("arn:aws:lambda:x:1:function:f"),
                "DestinationSchema": {"RecordFormatType": "JSON"},
            }
        ],
    )
    no(
        "a delivery stream that is not there",
        "no delivery stream d",
        Inputs=[
            {
                "NamePrefix": "IN",
                "KinesisFirehoseInput": at(
                    "arn:aws:firehose:%s:%s:deliverystream/d" % (region, account)
                ),
                "InputSchema": schema(),
            }
        ],
    )
    refused(
        "a long name",
        "InvalidArgumentException",
        f().create_application,
        "64",
        ApplicationName="x" * 100,
    )
    refused(
        "no name",
        "ValidationException",
        f().create_application,
        "ApplicationName|applicationName",
        ApplicationName="a b",
    )
    refused(
        "an application that is not there",
        "ResourceNotFoundException",
        f().describe_application,
        "wrong",
        ApplicationName="wrong",
    )
    refused(
        "its tags",
        "ResourceNotFoundException",
        f().list_tags_for_resource,
        ResourceARN=application("wrong"),
    )


def changed() -> None:
    """Builds an application step by step, as AWS's guide does. Each change is a new version."""
    f().create_application(ApplicationName="parts")
    soon(
        "made without anything",
        lambda: (state("parts"), described("parts")["ApplicationVersionId"]),
        ("READY", 1),
    )
    refused(
        "nothing to run",
        "InvalidApplicationConfigurationException",
        f().start_application,
        ApplicationName="parts",
        InputConfigurations=[],
    )
    f().add_application_input(ApplicationName="parts", CurrentApplicationVersionId=1, Input=INPUT)
    f().add_application_output(
        ApplicationName="parts", CurrentApplicationVersionId=2, Output=OUTPUT
    )
    refused(
        "an old version",
        "ConcurrentModificationException",
        f().add_application_output,
        "version 3, not 1",
        ApplicationName="parts",
        CurrentApplicationVersionId=1,
        Output={**OUTPUT, "Name": "MORE"},
    )
    f().add_application_output(
        ApplicationName="parts", CurrentApplicationVersionId=3, Output={**OUTPUT, "Name": "MORE"}
    )
    f().add_application_cloud_watch_logging_option(
        ApplicationName="parts",
        CurrentApplicationVersionId=4,
        CloudWatchLoggingOption={"LogStreamARN": "arn:aws:logs:x", "RoleARN": ROLE},
    )
    d = version("parts", 5)
    equal(
        "ids tell the version",
        (
            [x["InputId"] for x in d["InputDescriptions"]],
            [x["OutputId"] for x in d["OutputDescriptions"]],
            [x["CloudWatchLoggingOptionId"] for x in d["CloudWatchLoggingOptionDescriptions"]],
        ),
        (["2.1"], ["3.1", "4.1"], ["5.1"]),
    )
    refused(
        "a function before the input",
        "UnsupportedOperationException",
        f().add_application_input_processing_configuration,
        "event source mapping",
        ApplicationName="parts",
        CurrentApplicationVersionId=5,
        InputId="2.1",
        InputProcessingConfiguration={"InputLambdaProcessor": at("arn:aws:lambda:x:1:function:f")},
    )
    refused(
        "there is none to delete",
        "InvalidArgumentException",
        f().delete_application_input_processing_configuration,
        "has no",
        ApplicationName="parts",
        CurrentApplicationVersionId=5,
        InputId="2.1",
    )
    refused(
        "an input that is not there",
        "InvalidArgumentException",
        f().delete_application_input_processing_configuration,
        "InputId 9.1",
        ApplicationName="parts",
        CurrentApplicationVersionId=5,
        InputId="9.1",
    )
    code = (
        CODE
        + '\nCREATE STREAM "OTHER" (ticker VARCHAR(4));\nCREATE PUMP "Q" AS INSERT INTO "OTHER" SELECT STREAM ticker FROM "IN_001";'
    )
    f().update_application(
        ApplicationName="parts",
        CurrentApplicationVersionId=5,
        ApplicationUpdate={
            "ApplicationCodeUpdate": code,
            "InputUpdates": [
                {
                    "InputId": "2.1",
                    "NamePrefixUpdate": "IN",
                    "InputSchemaUpdate": {"RecordColumnUpdates": schema()["RecordColumns"][:1]},
                    "InputParallelismUpdate": {"CountUpdate": 1},
                }
            ],
            "OutputUpdates": [
                {"OutputId": "3.1", "KinesisStreamsOutputUpdate": {"RoleARNUpdate": OTHER_ROLE}},
                {
                    "OutputId": "4.1",
                    "NameUpdate": "OTHER",
                    "KinesisStreamsOutputUpdate": {"RoleARNUpdate": OTHER_ROLE},
                    "DestinationSchemaUpdate": {"RecordFormatType": "CSV"},
                }
            ],
            "CloudWatchLoggingOptionUpdates": [
                {"CloudWatchLoggingOptionId": "5.1", "LogStreamARNUpdate": "arn:aws:logs:y"}
            ],
        },
    )
    d = version("parts", 6)
    equal(
        "an update changes what it names",
        (
            d["ApplicationVersionId"],
            d["ApplicationCode"],
            d["InputDescriptions"][0]["InputSchema"]["RecordColumns"],
            d["InputDescriptions"][0]["InputSchema"]["RecordFormat"],
        ),
        (6, code, schema()["RecordColumns"][:1], schema()["RecordFormat"]),
    )
    equal(
        "of outputs, too",
        d["OutputDescriptions"][1],
        {
            "OutputId": "4.1",
            "Name": "OTHER",
            "KinesisStreamsOutputDescription": {
                "ResourceARN": stream_arn("counts"),
                "RoleARN": OTHER_ROLE,
            },
            "DestinationSchema": {"RecordFormatType": "CSV"},
        },
    )
    equal(
        "and of logs", d["CloudWatchLoggingOptionDescriptions"][0]["LogStreamARN"], "arn:aws:logs:y"
    )
    f().delete_application_output(
        ApplicationName="parts", CurrentApplicationVersionId=6, OutputId="3.1"
    )
    f().delete_application_cloud_watch_logging_option(
        ApplicationName="parts", CurrentApplicationVersionId=7, CloudWatchLoggingOptionId="5.1"
    )
    d = version("parts", 8)
    equal(
        "what was deleted is gone",
        (
            d["ApplicationVersionId"],
            [x["OutputId"] for x in d["OutputDescriptions"]],
            d["CloudWatchLoggingOptionDescriptions"],
        ),
        (8, ["4.1"], []),
    )


def references() -> None:
    source = {
        "TableName": "companies",
        "S3ReferenceDataSource": {
            "BucketARN": "arn:aws:s3:::tables",
            "FileKey": "companies.csv",
            "ReferenceRoleARN": ROLE,
        },
        "ReferenceSchema": CSV,
    }
    refused(
        "no store is known",
        "InvalidArgumentException",
        f().add_application_reference_data_source,
        "sluice connection create",
        ApplicationName="parts",
        CurrentApplicationVersionId=8,
        ReferenceDataSource=source,
    )
    subprocess.run(
        [
            program,
            "connection",
            "create",
            "tables",
            "--kind",
            "s3",
            "--address",
            "http://127.0.0.1:9",
            "--user",
            "u",
            "--default",
        ],
        check=True,
        stdout=subprocess.DEVNULL,
        env={**os.environ, "SLUICE_SECRET": "secret"},
    )
    f().add_application_reference_data_source(
        ApplicationName="parts", CurrentApplicationVersionId=8, ReferenceDataSource=source
    )
    told = version("parts", 9)["ReferenceDataSourceDescriptions"]
    equal(
        "a table",
        told,
        [
            {
                "ReferenceId": "9.1",
                "TableName": "companies",
                "S3ReferenceDataSourceDescription": source["S3ReferenceDataSource"],
                "ReferenceSchema": CSV,
            }
        ],
    )
    f().update_application(
        ApplicationName="parts",
        CurrentApplicationVersionId=9,
        ApplicationUpdate={
            "ReferenceDataSourceUpdates": [
                {"ReferenceId": "9.1", "S3ReferenceDataSourceUpdate": {"FileKeyUpdate": "new.csv"}}
            ]
        },
    )
    equal(
        "its object changes",
        version("parts", 10)["ReferenceDataSourceDescriptions"][0][
            "S3ReferenceDataSourceDescription"
        ]["FileKey"],
        "new.csv",
    )
    f().delete_application_reference_data_source(
        ApplicationName="parts", CurrentApplicationVersionId=10, ReferenceId="9.1"
    )
    equal("it is gone", version("parts", 11)["ReferenceDataSourceDescriptions"], [])


def started() -> None:
    def start(position: str, **more: Any) -> Any:
        return f().start_application(
            ApplicationName="ticks",
            InputConfigurations=[
                {
                    "Id": "1.1",
                    "InputStartingPositionConfiguration": {"InputStartingPosition": position},
                }
            ],
        )

    refused(
        "it does not run", "ResourceInUseException", f().stop_application, ApplicationName="ticks"
    )
    refused(
        "an input that is not there",
        "InvalidArgumentException",
        f().start_application,
        "InputId 7.7",
        ApplicationName="ticks",
        InputConfigurations=[
            {"Id": "7.7", "InputStartingPositionConfiguration": {"InputStartingPosition": "NOW"}}
        ],
    )
    for position, told in (
        ("TRIM_HORIZON", "TRIM_HORIZON"),
        ("LAST_STOPPED_POINT", "TRIM_HORIZON"),
        ("NOW", "NOW"),
    ):
        start(position)
        soon("from %s: it runs" % position, lambda: state("ticks"), "RUNNING", 30)
        soon(
            "where it began",
            lambda: described("ticks")["InputDescriptions"][0][
                "InputStartingPositionConfiguration"
            ],
            {"InputStartingPosition": told},
        )
        refused("it runs already", "ResourceInUseException", start, position=position)
        f().stop_application(ApplicationName="ticks")
        soon("it stopped", lambda: state("ticks"), "READY", 30)
    equal("none of it is a new version", described("ticks")["ApplicationVersionId"], 1)


def natively() -> None:
    """`sluice query` shows and changes the same applications."""

    def sluice(*words: str) -> str:
        return subprocess.run([program, *words], check=True, capture_output=True, text=True).stdout

    told = json.loads(sluice("-o", "json", "query", "describe", "ticks"))
    equal("its code", told.get("text"), CODE)
    other = CODE.replace("STEP", "FLOOR").replace(" BY INTERVAL '1' SECOND", " TO SECOND")
    sluice("query", "update", "ticks", other)
    d = version("ticks", 2)
    equal("a change is a version", (d["ApplicationVersionId"], d["ApplicationCode"]), (2, other))
    equal(
        "the rest stays",
        (
            d["ApplicationDescription"],
            d["InputDescriptions"][0]["KinesisStreamsInputDescription"],
            d["InputDescriptions"][0]["InputSchema"],
        ),
        ("How often", at(stream_arn("trades")), schema()),
    )
    f().update_application(
        ApplicationName="ticks",
        CurrentApplicationVersionId=2,
        ApplicationUpdate={"ApplicationCodeUpdate": CODE},
    )
    equal("and goes on from there", version("ticks", 3)["ApplicationCode"], CODE)
    sluice("stream", "columns", "trades", "ticker VARCHAR, price DOUBLE")
    sluice("query", "create", "native", "INSERT INTO counts SELECT ticker FROM trades")
    soon("what is made natively is told, too", lambda: state("native"), "RUNNING", 30)
    d = described("native")
    equal(
        "its input",
        (
            d["ApplicationCode"],
            d["InputDescriptions"][0]["KinesisStreamsInputDescription"]["ResourceARN"],
        ),
        ("INSERT INTO counts SELECT ticker FROM trades", stream_arn("trades")),
    )
    f().update_application(
        ApplicationName="native",
        CurrentApplicationVersionId=d["ApplicationVersionId"],
        ApplicationUpdate={"ApplicationCodeUpdate": "INSERT INTO counts SELECT price FROM trades"},
    )
    equal(
        "it can be changed",
        json.loads(sluice("-o", "json", "query", "describe", "native")).get("text"),
        "INSERT INTO counts SELECT price FROM trades",
    )
    remove("native")


def moved() -> None:
    """Copies an application from its description with the AWS CLI, as the manual shows."""
    manual = os.path.join(
        os.path.dirname(os.path.abspath(__file__)), "../../deploy/manual/jobs/sql-kinesis.md"
    )
    with open(manual, encoding="utf-8") as page:
        program = re.findall(r"jq '(.*?)'", page.read(), re.S)[0]

    def aws(*words: str) -> Any:
        run = subprocess.run(
            [
                "aws",
                "--endpoint-url",
                endpoints[0],
                "--region",
                region,
                "--output",
                "json",
                "kinesisanalytics",
                *words,
            ],
            capture_output=True,
            text=True,
            timeout=200,
        )
        return json.loads(run.stdout or "{}") if run.returncode == 0 else run.stderr

    saved = aws("describe-application", "--application-name", "ticks")
    wanted = json.loads(
        subprocess.run(
            ["jq", program], input=json.dumps(saved), capture_output=True, text=True, check=True
        ).stdout
    )
    made = aws(
        "create-application", "--cli-input-json", json.dumps({**wanted, "ApplicationName": "moved"})
    )
    equal(
        "it is made",
        made,
        {
            "ApplicationSummary": {
                "ApplicationName": "moved",
                "ApplicationARN": application("moved"),
                "ApplicationStatus": "READY",
            }
        },
    )
    equal(
        "it starts",
        aws(
            "start-application",
            "--application-name",
            "moved",
            "--input-configurations",
            "Id=1.1,InputStartingPositionConfiguration={InputStartingPosition=NOW}",
        ),
        {},
    )
    soon("it runs", lambda: state("moved"), "RUNNING", 30)
    equal(
        "what it does",
        [described("moved")[key] for key in ("ApplicationCode", "OutputDescriptions")],
        [described("ticks")[key] for key in ("ApplicationCode", "OutputDescriptions")],
    )
    remove("moved")


def computed() -> None:
    """Each result row reaches the output stream exactly once, across stops.

    A start from the oldest record recomputes the rows.
    """
    create("ticks")
    create("results", 2)
    told: dict[str, Any] = {}

    def put(n: int, ticker: str) -> None:
        good(
            "PutRecords",
            {
                "StreamName": "ticks",
                "Records": [
                    {"Data": json.dumps({"ticker": ticker}).encode(), "PartitionKey": str(i)}
                    for i in range(n)
                ],
            },
        )

    def start(position: str) -> None:
        f().start_application(
            ApplicationName="computed",
            InputConfigurations=[
                {
                    "Id": "1.1",
                    "InputStartingPositionConfiguration": {"InputStartingPosition": position},
                }
            ],
        )

    def counts() -> dict[str, int]:
        """Returns the counts by ticker. The records that only close windows have the ticker Z."""
        found: dict[str, int] = {}
        for shard in ("shardId-000000000000", "shardId-000000000001"):
            for record in read("results", shard, wanted=100000, seconds=0)[0]:
                row = json.loads(record["Data"])
                found[row["TICKER"]] = found.get(row["TICKER"], 0) + row["N"]
        found.pop("Z", None)
        return found

    def becomes(what: str, wanted: dict[str, int]) -> None:
        def there() -> bool:
            put(1, "Z")
            told["seen"] = counts()
            return told["seen"] == wanted

        check(what, until(30, there), told)

    put(30, "A")
    f().create_application(
        ApplicationName="computed",
        ApplicationCode=CODE,
        Inputs=[
            {
                **INPUT,
                "KinesisStreamsInput": at(stream_arn("ticks")),
                "InputSchema": schema(RecordColumns=schema()["RecordColumns"][:1]),
            }
        ],
        Outputs=[{**OUTPUT, "KinesisStreamsOutput": at(stream_arn("results"))}],
    )
    start("TRIM_HORIZON")
    becomes("rows of what was there before", {"A": 30})
    f().stop_application(ApplicationName="computed")
    put(20, "B")
    start("LAST_STOPPED_POINT")
    becomes("and of what came while it was stopped, each once", {"A": 30, "B": 20})
    f().stop_application(ApplicationName="computed")
    put(10, "C")
    start("NOW")
    put(5, "D")
    becomes("from now on", {"A": 30, "B": 20, "D": 5})
    for times in (2, 3):
        f().stop_application(ApplicationName="computed")
        start("TRIM_HORIZON")
        becomes(
            "all anew, whatever was kept",
            {"A": 30 * times, "B": 20 * times, "C": 10 * (times - 1), "D": 5 * times},
        )
    remove("computed")
    check("its streams can go", drop("ticks") and drop("results"))


def several_rows() -> None:
    """Arrays and row delimiters give several rows per record, and errors go to error_stream."""
    streams = ("carts", "lines", "sold", "failed")
    for name in streams:
        create(name)
    items = schema(
        RecordFormat={
            "RecordFormatType": "JSON",
            "MappingParameters": {"JSONMappingParameters": {"RecordRowPath": "$.items[0:]"}},
        },
        RecordColumns=[{"Name": "n", "Mapping": "$.n", "SqlType": "INTEGER"}],
    )
    lines = schema(
        RecordFormat={
            "RecordFormatType": "CSV",
            "MappingParameters": {
                "CSVMappingParameters": {"RecordRowDelimiter": ";", "RecordColumnDelimiter": "::"}
            },
        },
        RecordColumns=[
            {"Name": "sku", "SqlType": "VARCHAR(4)"},
            {"Name": "n", "SqlType": "INTEGER"},
        ],
    )
    code = """CREATE STREAM "OUT" (share INTEGER);
        CREATE PUMP CARTS AS INSERT INTO "OUT" SELECT STREAM 60 / n FROM C_001;
        CREATE PUMP LINES AS INSERT INTO "OUT" SELECT STREAM n FROM L_001
            UNION ALL SELECT STREAM n FROM L_002"""
    f().create_application(
        ApplicationName="rows",
        ApplicationCode=code,
        Inputs=[
            {
                "NamePrefix": "C",
                "KinesisStreamsInput": at(stream_arn("carts")),
                "InputSchema": items,
            },
            {
                "NamePrefix": "L",
                "KinesisStreamsInput": at(stream_arn("lines")),
                "InputSchema": lines,
                "InputParallelism": {"Count": 2},
            },
        ],
        Outputs=[
            {**OUTPUT, "KinesisStreamsOutput": at(stream_arn("sold"))},
            {**OUTPUT, "Name": "error_stream", "KinesisStreamsOutput": at(stream_arn("failed"))},
        ],
    )
    bad = b'{"items":[{"n":0}]}'
    records = [("carts", b'{"items":[{"n":2},{"n":3}]}'), ("carts", bad), ("lines", b"a::7;b::8;")]
    for name, data in records:
        good("PutRecord", {"StreamName": name, "PartitionKey": "k", "Data": data})
    soon("it is created", lambda: state("rows"), "READY")
    inputs = described("rows")["InputDescriptions"]
    equal("its schemas are described", [x["InputSchema"] for x in inputs], [items, lines])
    equal("and its parallel streams", inputs[1]["InAppStreamNames"], ["L_001", "L_002"])
    oldest = {"InputStartingPosition": "TRIM_HORIZON"}
    f().start_application(
        ApplicationName="rows",
        InputConfigurations=[
            {"Id": x["InputId"], "InputStartingPositionConfiguration": oldest} for x in inputs
        ],
    )

    def rows(stream: str, wanted: int) -> list[Any]:
        found = read(stream, "shardId-000000000000", wanted=wanted, seconds=30)[0]
        return [json.loads(record["Data"]) for record in found]

    equal("a row for each element", sorted(x["SHARE"] for x in rows("sold", 4)), [7, 8, 20, 30])
    equal(
        "the error has the pump and the record",
        [(x["PUMP_NAME"], bytes.fromhex(x["DATA_ROW"]), x["MESSAGE"]) for x in rows("failed", 1)],
        [("CARTS", bad, "Invalid Input Error: division by zero")],
    )
    remove("rows")
    check("its streams can be deleted", all(drop(name) for name in streams))


def mistaken() -> None:
    """A worker validates the code. A node that knows no such worker accepts any code."""

    def said() -> Any:
        try:
            f().create_application(
                ApplicationName="typo",
                ApplicationCode=CODE.replace("STREAM ticker", "STREAM tikcer"),
                Inputs=[INPUT],
                Outputs=[OUTPUT],
            )
        except ClientError as e:
            return e.response["Error"]["Code"], e.response["Error"]["Message"]
        remove("typo")
        return None

    code, words = until(30, said) or ("", "")
    equal("code with a mistake", code, "CodeValidationException")
    matches("where it is", words, "^2:63: there is no column TIKCER")
    change = {"ApplicationCodeUpdate": "CREATE STREEM x"}
    refused(
        "an update with one",
        "CodeValidationException",
        f().update_application,
        "^1:8: ",
        ApplicationName="ticks",
        CurrentApplicationVersionId=described("ticks")["ApplicationVersionId"],
        ApplicationUpdate=change,
    )
    equal("changes nothing", described("ticks")["ApplicationCode"], CODE)


def discovered() -> None:
    create("samples")
    response = refused(
        "no records",
        "UnableToDetectSchemaException",
        f().discover_input_schema,
        "no records",
        **at(stream_arn("samples")),
        InputStartingPositionConfiguration={"InputStartingPosition": "NOW"},
    )
    equal("none are told", response.get("RawInputRecords", []), [])
    for i in range(30):
        good(
            "PutRecord",
            {
                "StreamName": "samples",
                "PartitionKey": str(i),
                "Data": json.dumps(
                    {"ticker": "T%d" % i, "trade": {"price": i + 0.5}, "at": "2026-01-31 12:00:00"}
                ).encode(),
            },
        )
    found = f().discover_input_schema(
        **at(stream_arn("samples")),
        InputStartingPositionConfiguration={"InputStartingPosition": "TRIM_HORIZON"},
    )
    equal(
        "JSON's columns",
        found["InputSchema"],
        {
            "RecordFormat": schema()["RecordFormat"],
            "RecordEncoding": "UTF-8",
            "RecordColumns": [
                {"Name": "ticker", "SqlType": "VARCHAR(4)", "Mapping": "$.ticker"},
                {"Name": "price", "SqlType": "DOUBLE", "Mapping": "$.trade.price"},
                {"Name": "at", "SqlType": "TIMESTAMP", "Mapping": "$.at"},
            ],
        },
    )
    equal(
        "records",
        (
            found["ParsedInputRecords"][0],
            json.loads(found["RawInputRecords"][0])["ticker"],
            len(found["RawInputRecords"]),
        ),
        (["T0", "0.5", "2026-01-31 12:00:00"], "T0", 10),
    )
    f().create_application(
        ApplicationName="found",
        Inputs=[
            {
                "NamePrefix": "IN",
                "KinesisStreamsInput": at(stream_arn("samples")),
                "InputSchema": found["InputSchema"],
            }
        ],
    )
    soon(
        "an application takes it as it is",
        lambda: (
            state("found") == "READY" and described("found")["InputDescriptions"][0]["InputSchema"]
        ),
        found["InputSchema"],
    )
    for i in range(60):
        good(
            "PutRecord",
            {"StreamName": "samples", "PartitionKey": str(i), "Data": b"%d|x y|%d.25" % (i, i)},
        )
    found = f().discover_input_schema(
        **at(stream_arn("samples")),
        InputStartingPositionConfiguration={"InputStartingPosition": "NOW"},
    )
    equal(
        "the newest are looked at: CSV",
        [(c["Name"], c["SqlType"]) for c in found["InputSchema"]["RecordColumns"]],
        [("COL1", "INTEGER"), ("COL2", "VARCHAR(4)"), ("COL3", "DOUBLE")],
    )
    refused(
        "objects in S3",
        "InvalidArgumentException",
        f().discover_input_schema,
        "discovery from S3 objects is not supported",
        S3Configuration={"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::b", "FileKey": "k"},
    )


def tags() -> None:
    f().tag_resource(ResourceARN=application("ticks"), Tags=[{"Key": "cost", "Value": "7"}])
    f().untag_resource(ResourceARN=application("ticks"), TagKeys=["team", "x"])
    soon(
        "tags",
        lambda: f().list_tags_for_resource(ResourceARN=application("ticks"))["Tags"],
        [{"Key": "cost", "Value": "7"}],
    )


def listed_and_deleted() -> None:
    def names(**more: Any) -> Any:
        page = f().list_applications(**more)
        return [x["ApplicationName"] for x in page["ApplicationSummaries"]], page[
            "HasMoreApplications"
        ]

    soon("all, in order", names, (["found", "parts", "ticks"], False))
    equal("a page", names(Limit=1, ExclusiveStartApplicationName="found"), (["parts"], True))
    refused(
        "another's time",
        "ConcurrentModificationException",
        f().delete_application,
        "does not match the creation time",
        ApplicationName="ticks",
        CreateTimestamp=7,
    )
    for name in ("found", "parts", "ticks"):
        remove(name)
    equal("none is left", until(10, lambda: names() == ([], False)), True)
    check("their streams can go", drop("trades") and drop("counts") and drop("samples"))


run(
    "analytics",
    made,
    wrong,
    changed,
    references,
    started,
    natively,
    moved,
    computed,
    several_rows,
    mistaken,
    discovered,
    tags,
    listed_and_deleted,
)
