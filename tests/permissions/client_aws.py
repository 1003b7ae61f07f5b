"""Sends signed requests to the AWS port. Inputs are not validated, so they may be inconsistent."""

import http.client
import json
import os
import re
import select
import ssl
from urllib.parse import quote, urlencode

import source
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from common import (
    DENIED,
    INVALID,
    NOT_FOUND,
    OK,
    REGION,
    TIMEOUT_S,
    UNAUTHENTICATED,
    UNSUPPORTED,
    Response,
    addresses,
    when_available,
)

NODES = addresses("KINESIS_ENDPOINTS")
TLS = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
LAMBDA_ROUTES = source.lambda_routes()
SIGNING_NAMES = {"analytics": "kinesisanalytics", "cloudwatch": "monitoring"}
TARGETS = {
    "kinesis": "Kinesis_20131202",
    "kms": "TrentService",
    "logs": "Logs_20140328",
    "firehose": "Firehose_20150804",
    "analytics": "KinesisAnalytics_20150814",
    "dynamodb": "DynamoDB_20120810",
}
OUTCOMES = {
    "AccessDenied": DENIED,
    "InvalidClientTokenId": UNAUTHENTICATED,
    "MissingAuthenticationToken": UNAUTHENTICATED,
    "UnrecognizedClient": UNAUTHENTICATED,
    "NoSuchEntity": NOT_FOUND,
    "NotFound": NOT_FOUND,
    "ResourceNotFound": NOT_FOUND,
    "IncorrectKey": INVALID,
    "InvalidArgument": INVALID,
    "InvalidParameterValue": INVALID,
    "UnsupportedOperation": UNSUPPORTED,
}


def lambda_request(operation, request):
    route, members = LAMBDA_ROUTES[operation], dict(request)
    path = re.sub(r"\{(\w+)\}", lambda m: quote(members.pop(m[1], "1"), safe=""), route.path)
    query = "&".join(filter(None, [route.query, urlencode(members.pop("query", {}))]))
    body = json.dumps(members) if route.method in ("POST", "PUT") else ""
    return route.method, f"{path}?{query}" if query else path, {}, body


def http_request(front, operation, request):
    """Returns method, path, headers and body in the protocol of the front."""
    if front == "lambda":
        return lambda_request(operation, request)
    if front in TARGETS:
        content = "application/x-amz-json-" + ("1.0" if front == "dynamodb" else "1.1")
        headers = {"Content-Type": content, "X-Amz-Target": f"{TARGETS[front]}.{operation}"}
        return "POST", "/", headers, json.dumps(request)
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    return "POST", "/", headers, urlencode({"Action": operation, **request})


def connection_of(user, node):
    """Returns the user's connection. It is replaced only if the node closed it while idle."""
    connection = user.connections.get(("aws", node))
    if connection is None:
        connection = http.client.HTTPSConnection(*NODES[node], timeout=TIMEOUT_S, context=TLS)
        user.connections["aws", node] = connection
    elif connection.sock and select.select([connection.sock], [], [], 0)[0]:
        connection.close()
    return connection


def read_events(reply):
    """Reads an event stream up to its first event with records, or to its end."""
    raw = b""
    while b"ContinuationSequenceNumber" not in raw and (prelude := reply.read(4)):
        raw += prelude + reply.read(int.from_bytes(prelude, "big") - 4)
    return raw


def parse(reply, raw):
    try:
        body = json.loads(raw)
    except ValueError:
        body = dict(re.findall(r"<(Code|Message)>([^<]*)", raw.decode(errors="replace")))
    outcome = OK
    if reply.status >= 300:
        code = reply.getheader("x-amzn-ErrorType") or body.get("__type") or body.get("Code")
        code = (code or f"HTTP {reply.status}").split("#")[-1].split(":")[0]
        code = code.removesuffix("Exception")
        outcome = OUTCOMES.get(code, code)
    return Response(outcome, body, str(reply.headers).encode() + raw)


def send_once(front, user, node, operation, request):
    method, path, headers, body = http_request(front, operation, request)
    host, port = NODES[node]
    signed = AWSRequest(method, f"https://{host}:{port}{path}", headers, body.encode())
    if user.access_key:
        credentials = Credentials(user.access_key, user.secret, user.session_token or None)
        SigV4Auth(credentials, SIGNING_NAMES.get(front, front), REGION).add_auth(signed)
    connection = connection_of(user, node)
    connection.request(method, path, body.encode(), dict(signed.headers))
    reply = connection.getresponse()
    if operation == "SubscribeToShard" and reply.status == 200:
        raw = read_events(reply)
        reply.close()
        connection.close()
        return parse(reply, raw)
    return parse(reply, reply.read())


def send(front, user, nodes, operation, request):
    return when_available(operation, lambda: send_once(front, user, nodes[0], operation, request))
