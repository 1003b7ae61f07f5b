"""The requests and checks that the cases of templates.py share."""

import base64
import json
import os
import ssl
import subprocess
import sys
import time
import urllib.error
import urllib.request

import botocore.session
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from checks import wait_for
from templates_server import URL, objects

ACCOUNT = "000000000000"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/none"
ENDPOINT = os.environ["AWS_ENDPOINT_URL_KINESIS"]
TARGETS = {"firehose": "Firehose_20150804", "kinesis": "Kinesis_20131202", "logs": "Logs_20140328"}
TLS = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
session = botocore.session.get_session()


def sluice(command: str, *words: str, secret: str = "s", status: int = 0) -> str:
    done = subprocess.run(
        [sys.argv[1], *command.split(), *words],
        env=os.environ | {"SLUICE_SECRET": secret},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == status, done
    return done.stdout + (done.stderr if status else "")


def list_deliveries() -> str:
    return sluice("delivery list")


def call(action: str, refused: str = "", **members: object) -> dict:
    """Sends a signed request, because Debian's botocore lacks the newer operations and members.

    With `refused`, the request must fail with an error that contains that text.
    """
    service, operation = action.split(":")
    headers = {"Content-Type": "application/x-amz-json-1.1"}
    headers["X-Amz-Target"] = f"{TARGETS[service]}.{operation}"
    signed = AWSRequest("POST", ENDPOINT, headers, json.dumps(members).encode())
    SigV4Auth(session.get_credentials(), service, "us-east-1").add_auth(signed)
    request = urllib.request.Request(ENDPOINT, signed.data, dict(signed.headers))
    try:
        with urllib.request.urlopen(request, context=TLS) as response:
            assert not refused, members
            return json.loads(response.read() or "{}")
    except urllib.error.HTTPError as error:
        text = error.read().decode()
        if "Rate exceeded" in text:  # an SDK would retry, too
            time.sleep(1)
            return call(action, refused, **members)
        assert refused and refused in text, text
        return {}


def connect(name: str, kind: str, path: str, options: str = "", secret: str = "s") -> None:
    sluice(f"connection create {name} --kind {kind} --address {URL}{path} {options}", secret=secret)


def create_stream(name: str) -> str:
    sluice(f"stream create {name} --shards 1")
    return f"arn:aws:kinesis:us-east-1:{ACCOUNT}:stream/{name}"


def describe(name: str) -> dict:
    return call("firehose:DescribeDeliveryStream", DeliveryStreamName=name)[
        "DeliveryStreamDescription"
    ]


def put(name: str, *data: bytes) -> None:
    records = [{"Data": base64.b64encode(d).decode(), "PartitionKey": "k"} for d in data]
    assert call("kinesis:PutRecords", StreamName=name, Records=records)["FailedRecordCount"] == 0


def deliver(name: str, options: str, *data: bytes) -> None:
    """Creates a stream with the records, and a native delivery from it."""
    create_stream(name)
    put(name, *data)
    sluice(f"delivery create {name} --from {name} --every 1s {options}")


def get_status(name: str) -> dict:
    return json.loads(sluice(f"-o json delivery describe {name}"))


def expect_counts(name: str, **counts: int) -> None:
    wait_for(
        list_deliveries, 24, lambda: (get_status(name)["records_in"] or 0) >= sum(counts.values())
    )
    status = get_status(name)
    counts["in"] = sum(counts.values())
    assert {key: status[f"records_{key}"] for key in counts} == counts, status


def list_objects(prefix: str) -> dict[str, bytes]:
    return {key: data for key, data in sorted(objects.copy().items()) if key.startswith(prefix)}


def read_objects(prefix: str) -> bytes:
    return b"".join(list_objects(prefix).values())


def read_failures(prefix: str) -> dict[bytes, str]:
    """Returns the error code of each failed record."""
    lines = map(json.loads, read_objects(prefix).splitlines())
    return {base64.b64decode(line["rawData"]): line["errorCode"] for line in lines}
