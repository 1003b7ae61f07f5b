"""An HTTP endpoint that validates Firehose requests against the published format.

The path selects the behavior:
  /       accepts everything
  /busy   returns 503 with Retry-After for each first attempt
  /small  accepts bodies of up to 2,000 bytes
  /strict enforces Firehose's limits on records
  /wrong  returns 200 as a web page would
  /moved  redirects
  /hang   never responds

GET / returns the accepted records as JSON. With a certificate and its key as arguments after the
port, the server uses TLS.
"""

import base64
import gzip
import json
import sys
import time
import uuid

import mock_http

taken: dict[str, list[str]] = {}  # records by requestId
headers: dict[str, str] = {}
busy: set[str] = set()
wrong: list[str] = []


class Endpoint(mock_http.Handler):
    def answer(self, status: int, body: bytes, more: dict[str, str] | None = None) -> None:
        self.respond(status, body, {"Content-Type": "application/json", **(more or {})})

    def do_GET(self) -> None:
        self.answer(200, json.dumps({"taken": taken, "headers": headers, "wrong": wrong}).encode())

    def do_POST(self) -> None:
        body = self.body
        size = len(body)
        if self.headers["Content-Encoding"] == "gzip":
            body = gzip.decompress(body)
        request = json.loads(body)
        name = request["requestId"]
        for ok, what in (
            (
                str(uuid.UUID(name)) == name == self.headers["X-Amz-Firehose-Request-Id"],
                "requestId",
            ),
            (isinstance(request["timestamp"], int) and request["timestamp"] > 1e12, "timestamp"),
            (set(request) == {"requestId", "timestamp", "records"}, "members"),
            (all(set(record) == {"data"} for record in request["records"]), "records"),
            (self.headers["X-Amz-Firehose-Protocol-Version"] == "1.0", "version"),
            (self.headers["Content-Type"] == "application/json", "type"),
            (
                (self.headers["X-Amz-Firehose-Source-Arn"] or "").startswith("arn:aws:firehose:"),
                "source",
            ),
        ):
            if not ok:
                wrong.append(what)
        headers.update(self.headers)
        answer = json.dumps({"requestId": name, "timestamp": int(time.time() * 1000)}).encode()
        failure = json.dumps(
            {"requestId": name, "timestamp": 1, "errorMessage": "not now"}
        ).encode()
        if self.path == "/hang":
            time.sleep(60)
        elif self.path == "/wrong":
            self.answer(200, b"<html>Welcome</html>")
        elif self.path == "/moved":
            self.answer(301, b"", {"Location": "/"})
        elif self.path == "/busy" and name not in busy:
            busy.add(name)
            self.answer(503, failure, {"Retry-After": "3"})
        elif self.path == "/small" and size > 2000:
            self.answer(413, failure)
        elif self.path == "/strict":
            sizes = [len(base64.b64decode(record["data"])) for record in request["records"]]
            self.answer(200 if len(sizes) <= 10000 and max(sizes) <= 1024000 else 400, answer)
        elif self.path == "/key?a=b" and self.headers["X-Amz-Firehose-Access-Key"] != "open sesame":
            self.answer(401, failure)
        else:
            taken[name] = [
                base64.b64decode(record["data"], validate=True).decode()
                for record in request["records"]
            ]
            self.answer(200, answer)


wrap = mock_http.tls(*sys.argv[2:]) if len(sys.argv) > 2 else None
mock_http.Server(Endpoint, sys.argv[1], wrap=wrap).serve_forever()
