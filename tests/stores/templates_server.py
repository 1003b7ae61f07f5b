"""One loopback server that stands in for S3, Splunk, OpenSearch and two functions.

The first component of a POST's path selects the service. For Splunk, the second one names the
collector and selects a fault.
"""

import base64
import collections
import hashlib
import json
import threading
import uuid
from urllib.parse import parse_qsl, unquote, urlsplit

import mock_http
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

TOKEN, SECRET, REGION = "hec-token", "search-secret", "eu-west-1"
objects: dict[str, bytes] = {}  # by "BUCKET/KEY"
storage_classes: dict[str, str] = {}  # by bucket
owners: dict[str, str] = {}  # the expected owner, by bucket
withheld: list[str] = []  # keys in the bucket "slow" whose PUT got no response
responding = threading.Event()
received = collections.defaultdict(list)  # by collector: the bodies, whose indexes are their ackIds
acknowledged = collections.defaultdict(list)  # by collector: lines
polled: set[tuple[str, int]] = set()
documents = collections.defaultdict(dict)  # by authentication method and id
calls = collections.defaultdict(list)  # by function: the events


class Handler(mock_http.Handler):
    def do_GET(self) -> None:
        self.respond(501)

    def do_PUT(self) -> None:
        key = unquote(self.path[1:])
        objects[key] = self.body
        storage_classes[key.split("/")[0]] = self.headers["X-Amz-Storage-Class"]
        owners[key.split("/")[0]] = self.headers["X-Amz-Expected-Bucket-Owner"]
        if key.startswith("slow/"):
            withheld.append(key)
            responding.wait()
        self.respond(200, headers={"ETag": '"e"'})

    def do_POST(self) -> None:
        _, service, *rest = urlsplit(self.path).path.split("/", 3)
        getattr(self, f"serve_{service}")(*rest)

    def serve_function(self, name: str) -> None:
        event = json.loads(self.body)
        calls[name].append(event)
        if name == "failing":
            self.respond(200, {"errorMessage": "no"}, {"X-Amz-Function-Error": "Unhandled"})
            return
        results = []
        for record in reversed(event["records"]):
            data = base64.b64decode(record["data"])
            result = {"result": "ProcessingFailed" if data == b"bad" else "Ok"}
            results.append(record | result | {"data": base64.b64encode(data.upper()).decode()})
        self.respond(200, {"records": results})

    def serve_splunk(self, name: str, path: str) -> None:
        uuid.UUID(self.headers["X-Splunk-Request-Channel"])
        if self.headers["Authorization"] != f"Splunk {TOKEN}":
            self.respond(403, {"text": f"Invalid: {self.headers['Authorization']}", "code": 4})
        elif path == "services/collector/ack":
            ids = json.loads(self.body)["acks"]
            self.respond(200, {"acks": {i: self.acknowledge(name, i) for i in ids}})
        elif not self.body:
            self.respond(400, {"text": "No data", "code": 5})
        elif path != "services/collector/" + ("event" if name == "events" else "raw"):
            self.respond(404)
        elif b"no-such-index" in self.body:
            self.respond(400, {"text": "Incorrect index", "code": 7})
        elif name == "proxy":
            self.respond(200, {})
        else:
            ack = {} if self.path.endswith("?sourcetype=plain") else {"ackId": len(received[name])}
            received[name].append(self.body)
            self.respond(200, {"code": 0} | ack, {"Set-Cookie": "AWSELB=one; PATH=/"})

    def acknowledge(self, name: str, ack: int) -> bool:
        """Confirms a request at the second poll that reaches the same indexer."""
        lost = name == "silent" or (name == "lossy" and ack == 0)
        done = (name, ack) in polled and self.headers["Cookie"] == "AWSELB=one" and not lost
        polled.add((name, ack))
        acknowledged[name] += received[name][ack].splitlines() if done else []
        return done

    def has_valid_signature(self, service: str, token: str | None) -> bool:
        """Verifies the request with botocore, which encodes the query again, as AWS does."""
        url, given = urlsplit(self.path), self.headers["Authorization"]
        names = given.split("SignedHeaders=")[1].split(",")[0].split(";")
        headers = {name: self.headers[name] for name in names}
        headers["x-amz-content-sha256"] = hashlib.sha256(self.body).hexdigest()
        request = AWSRequest("POST", URL + url.path, headers, params=dict(parse_qsl(url.query)))
        request.context["timestamp"] = headers["x-amz-date"]
        signer = SigV4Auth(Credentials("id", SECRET), service, REGION)
        text = signer.string_to_sign(request, signer.canonical_request(request))
        signed = given.endswith(signer.signature(text, request))
        return signed and headers.get("x-amz-security-token") == token

    def serve_search(self, method: str, _: str) -> None:
        allowed = {
            "api-key": lambda: self.headers["Authorization"] == f"ApiKey {SECRET}",
            "sigv4": lambda: self.has_valid_signature("es", None),
            "sigv4-serverless": lambda: self.has_valid_signature("aoss", "session"),
        }
        if not allowed[method]():
            self.respond(403)
            return
        lines = self.body.splitlines()
        for action, document in zip(lines[::2], lines[1::2], strict=True):
            documents[method][json.loads(action)["create"]["_id"]] = document
        item = {"create": {"status": 201, "result": "created"}}
        self.respond(200, {"items": [item] * (len(lines) // 2)})


server = mock_http.Server(Handler).start()
URL = server.url
