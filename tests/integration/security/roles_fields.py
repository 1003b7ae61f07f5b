"""With authentication, a job's security settings are honored or refused in every API.

Usage: roles_fields.py SLUICE PART...
"""

import json
import re
import sys
from typing import Any

from checks import check, equal
from job_permissions_world import ROLE, aws, console, error_of
from roles import IAM, STREAM, create_role, refused, sluice, trust
from roles_jobs import archive, functions

KEY = "arn:aws:kms:us-east-1:000000000000:key/12345678-1234-1234-1234-123456789012"
CHECK = "-o", "json", "cluster", "check"
OWNER = "111122223333"
BUCKET = {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::lake"}
firehose, analytics = aws("firehose"), aws("kinesisanalytics")


def create_function(name: str = "new", **more: Any) -> None:
    settings = {"Runtime": "provided.al2023", "Handler": "x", "Role": ROLE} | more
    functions.create_function(FunctionName=name, Code={"ZipFile": archive()}, **settings)


def create_delivery(name: str = "new", reader: str = ROLE, **destination: Any) -> None:
    source = {"KinesisStreamARN": STREAM + "fields", "RoleARN": reader}
    request = {"DeliveryStreamName": name, "DeliveryStreamType": "KinesisStreamAsSource"}
    members = {"KinesisStreamSourceConfiguration": source}
    members |= destination or {"S3DestinationConfiguration": BUCKET}
    body = json.dumps(request | members).encode()
    client = aws("firehose")  # Debian's botocore cannot serialize the newer members
    client.meta.events.register("before-call", lambda params, **_: params.update(body=body))
    client.create_delivery_stream(**request)


def update_delivery(name: str, **update: Any) -> None:
    described = firehose.describe_delivery_stream(DeliveryStreamName=name)
    firehose.update_destination(
        DeliveryStreamName=name,
        CurrentDeliveryStreamVersionId=described["DeliveryStreamDescription"]["VersionId"],
        DestinationId="destinationId-000000000001",
        **update,
    )


def create_application(readers: list[str], writers: list[str]) -> None:
    schema = {
        "RecordFormat": {"RecordFormatType": "JSON"},
        "RecordColumns": [{"Name": "v", "Mapping": "$.v", "SqlType": "VARCHAR(8)"}],
    }
    inputs = [
        {"NamePrefix": f"IN{i}", "InputSchema": schema}
        | {"KinesisStreamsInput": {"ResourceARN": STREAM + "fields", "RoleARN": role}}
        for i, role in enumerate(readers)
    ]
    outputs = [
        {"Name": f"OUT{i}", "DestinationSchema": {"RecordFormatType": "JSON"}}
        | {"KinesisStreamsOutput": {"ResourceARN": STREAM + "results", "RoleARN": role}}
        for i, role in enumerate(writers)
    ]
    analytics.create_application(ApplicationName="new", Inputs=inputs, Outputs=outputs)


def unknown_roles() -> None:
    sluice("stream", "create", "fields")
    sluice("connection", "create", "web", "--kind", "http", "--address", "http://127.0.0.1:9")
    reader = create_role("fields", trust("firehose.amazonaws.com"))
    create_function("stored")
    sluice("delivery", "create", "stored", "--from", "fields", "--to", "http")
    commands = [
        "delivery create new --from fields --to http",
        "delivery update stored",
        "function create new --http web",
        "function update stored",
        "query update copy",
    ]
    for role in IAM + "role/feilds", f"arn:aws:iam::{OWNER}:role/fields":
        message, bucket = f"there is no role {role}", BUCKET | {"RoleARN": role}
        for command in commands:
            status, output = sluice.run(*command.split(), "--role", role)
            check(f"{command} is refused", status == 1 and message in output, output)
        job = {"kind": "FUNCTION", "name": "new", "role": role, "function": {"connection": "web"}}
        response = console("job_change", change="CREATE", job=job)[1]
        check("the JSON API refuses it", message in response, response)
        refused("a function's role", message, create_function, Role=role)
        update = functions.update_function_configuration
        refused("its next role", message, update, FunctionName="stored", Role=role)
        refused("a source's role", message, create_delivery, reader=role)
        destination = {"S3DestinationConfiguration": bucket}
        refused("a destination's role", message, create_delivery, reader=reader, **destination)
        refused("that role alone", "without one", create_delivery, **destination)
        refused("a first role", message, update_delivery, name="stored", S3DestinationUpdate=bucket)
        refused("an input's role", message, create_application, readers=[role], writers=[])
        refused("an output's role", message, create_application, readers=[], writers=[role])
    mixed = [IAM + "role/sql", reader]
    refused("two input roles", "one role", create_application, readers=mixed, writers=[])
    refused("two output roles", "one role", create_application, readers=[], writers=mixed)
    create_role("feilds", trust("firehose.amazonaws.com"))
    equal("the advice works", error_of(create_delivery, reader=IAM + "role/feilds"), "")


def ignored_fields() -> None:
    for network in {"SubnetIds": ["subnet-1"]}, {"SecurityGroupIds": ["sg-1"]}:
        refused("a network", "VpcConfig", create_function, VpcConfig=network)
    refused("a key of variables", "KMSKeyArn", create_function, KMSKeyArn=KEY)
    locked = BUCKET | {"EncryptionConfiguration": {"KMSEncryptionConfig": {"AWSKMSKeyARN": KEY}}}
    for bucket in locked, BUCKET | {"S3BackupConfiguration": locked}:
        destination = {"ExtendedS3DestinationConfiguration": bucket}
        refused("a bucket's key", "KMSEncryptionConfig", create_delivery, **destination)
    refused(
        "a key of the wrong type",
        "CUSTOMER_MANAGED_CMK",
        firehose.start_delivery_stream_encryption,
        DeliveryStreamName="stored",
        DeliveryStreamEncryptionConfigurationInput={"KeyType": "AWS_OWNED_CMK", "KeyARN": KEY},
    )


def endpoints() -> None:
    """Needs a cluster without authentication and workers, and the stream "fields"."""
    host = "search-logs-abc.eu-west-1.es.amazonaws.com.invalid"
    domain = f"arn:aws:es:eu-west-1:{OWNER}:domain/"
    catalog = f"arn:aws:glue:eu-west-1:{OWNER}:catalog"
    glue = f"glue.eu-west-1.amazonaws.com.invalid/iceberg --warehouse {OWNER}:s3tablescatalog/a"
    for kind, address in ("opensearch", host), ("iceberg", glue):
        sluice(*f"connection create {kind} --kind {kind} --address https://{address}".split())
    table = {"DestinationDatabaseName": "d", "DestinationTableName": "t"}
    cases = [
        ("ClusterEndpoint", f"https://{host.upper()}:443/", True),
        ("ClusterEndpoint", "https://other.invalid", False),
        ("DomainARN", domain + "logs", True),
        ("DomainARN", domain + "log", False),
        ("DomainARN", domain.replace("west", "east") + "logs", False),
        ("CatalogARN", catalog + "/s3tablescatalog/a", True),
        ("CatalogARN", catalog + "/s3tablescatalog/b", False),
        ("CatalogARN", catalog, False),
    ]
    for i, (member, value, matches) in enumerate(cases):
        kind, settings = "Amazonopensearchservice", {"IndexName": "i", member: value}
        if member == "CatalogARN":
            kind = "Iceberg"
            settings = {"CatalogConfiguration": {member: value}}
            settings["DestinationTableConfigurationList"] = [table]
        settings |= {"RoleARN": IAM + "role/any", "S3Configuration": BUCKET}
        destination = {kind + "DestinationConfiguration": settings}
        error = error_of(create_delivery, name=f"d{i}", **destination)
        check(f"{member} {value}", not error if matches else f"{member} names" in error, error)
    update = {"AmazonopensearchserviceDestinationUpdate": {"ClusterEndpoint": "https://x.invalid"}}
    refused("a change of the server", "ClusterEndpoint names", update_delivery, name="d0", **update)
    template = {"Role": IAM + "role/any", "VpcConfig": {"SubnetIds": ["subnet-1"]}}
    equal("an emulator accepts roles and networks", error_of(create_function, **template), "")
    check("cluster check accepts these jobs", "does not follow" not in sluice.run(*CHECK)[1])
    moved = "https://" + host.replace("logs", "other")
    sluice("connection", "update", "opensearch", "--address", moved)
    listed = re.findall(r"Job delivery:(\w+) of account \d+ has a (\w+)", sluice.run(*CHECK)[1])
    equal("until their connection moves", listed, [("d0", "ClusterEndpoint"), ("d2", "DomainARN")])


for part in sys.argv[2:]:
    globals()[part]()
