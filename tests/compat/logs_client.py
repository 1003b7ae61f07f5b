"""What the tests of log groups share. Requests are not validated, and rotate over the nodes."""

import json
import os
import ssl
import subprocess
import time
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from checks import equal, until

ENDPOINTS = os.environ["KINESIS_ENDPOINTS"].split(",")
TLS = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
ADMIN = Credentials(os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
DIRECTORY = Path(os.environ["COMPAT_DIR"])
ARN = "arn:aws:logs:us-east-1:000000000000:log-group:"


def post(service: str, path: str, headers: dict, body: Any, user: Credentials = ADMIN) -> Any:
    ENDPOINTS.append(ENDPOINTS.pop(0))
    request = AWSRequest("POST", ENDPOINTS[0] + path, headers, json.dumps(body).encode())
    SigV4Auth(user, service, "us-east-1").add_auth(request)
    try:
        signed = Request(request.url, request.data, dict(request.headers))
        return json.load(urlopen(signed, context=TLS, timeout=300))
    except HTTPError as error:
        return json.load(error)


def attempt(operation: str, group: str = "", user: Credentials = ADMIN, **members: Any) -> Any:
    """Returns the response of a CloudWatch Logs operation, or its error."""
    headers = {"Content-Type": "application/x-amz-json-1.1"}
    headers["X-Amz-Target"] = f"Logs_20140328.{operation}"
    return post("logs", "/", headers, members | ({"logGroupName": group} if group else {}), user)


def logs(operation: str, group: str = "", **members: Any) -> Any:
    response = attempt(operation, group, **members)
    assert "__type" not in response, (operation, response)
    return response


def refused(error: str, operation: str, group: str = "", **members: Any) -> None:
    response = attempt(operation, group, **members)
    equal(f"{operation} {str(members)[:80]}", response.get("__type"), f"{error}Exception")


def pages(operation: str, member: str, group: str = "", **members: Any) -> list:
    found = []
    while True:
        response = logs(operation, group, **members)
        found += response[member]
        if "nextToken" not in response:
            return found
        members["nextToken"] = response["nextToken"]


def messages(group: str, **members: Any) -> list[str]:
    return [event["message"] for event in pages("FilterLogEvents", "events", group, **members)]


def await_messages(group: str, pattern: str, count: int = 1) -> list[str]:
    until(30, lambda: "events" in attempt("FilterLogEvents", group, limit=1))
    until(30, lambda: len(messages(group, filterPattern=pattern)) >= count or time.sleep(0.3))
    return messages(group, filterPattern=pattern)


def sluice(words: str, text: str = "") -> Any:
    """Runs a command, and returns its JSON output; a list if that has several lines."""
    command = [os.environ["COMPAT_SLUICE"], "-o", "json", *words.split()]
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    assert done.returncode == 0, (words, done.stderr)
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    return lines[0] if len(lines) == 1 else lines


def set_policy(name: str, grants: dict[str, str]) -> None:
    allowed = [{"Effect": "Allow", "Action": a, "Resource": r} for a, r in grants.items()]
    sluice(f"policy set {name} -", json.dumps({"Version": "2012-10-17", "Statement": allowed}))


def create_user(name: str, grants: dict[str, str]) -> Credentials:
    sluice(f"user create {name}")
    set_policy(name, grants)
    sluice(f"policy attach {name} --user {name}")
    key = sluice(f"user key create {name}")
    user = Credentials(key["access_key"], key["secret"])

    def is_known() -> bool:
        errors = [attempt("DescribeLogGroups", user=user).get("__type") for _ in range(3)]
        return "UnrecognizedClientException" not in errors

    until(10, is_known)
    return user
