"""A server that stands in for S3, OpenSearch, an HTTP endpoint and a transformation.

Usage: strict_store.py PORT LOG [CERTIFICATE KEY]

Every accepted request appends a line of JSON to LOG. Like MinIO, it rejects keys with a segment
that is empty, "." or "..", or longer than 255 bytes. The bucket "lenient" accepts every key.
"""

import base64
import json
import re
import sys
import urllib.parse

import mock_http


def is_bad_key(key):
    return "//" in key or any(
        s.strip() in (".", "..") or len(s.encode()) > 255 for s in re.split(r"[/\\]", key)
    )


def transformed(record):
    keys = {"v": json.loads(base64.b64decode(record["data"]))["v"]}
    return {**record, "result": "Ok", "metadata": {"partitionKeys": keys}}


class Store(mock_http.Handler):
    def accept(self, body, response):
        with open(sys.argv[2], "a") as log:
            log.write(json.dumps({"path": urllib.parse.unquote(self.path), "body": body}) + "\n")
        self.respond(200, response)

    def do_PUT(self):
        body, key = self.body.decode(), urllib.parse.unquote(self.path)
        if is_bad_key(key) and not key.startswith("/lenient/"):
            self.respond(400, "<Error><Code>XMinioInvalidObjectName</Code></Error>")
        else:
            self.accept(body, "")

    def do_POST(self):
        body = self.body.decode()
        if "/_bulk" in self.path:
            response = {"items": [{"create": {"status": 201}}] * (body.count("\n") // 2)}
        elif self.path == "/transform":
            response = {"records": [transformed(r) for r in json.loads(body)["records"]]}
        else:
            response = {"requestId": json.loads(body).get("requestId"), "timestamp": 1}
        self.accept(body if "/_bulk" in self.path else "", json.dumps(response))


wrap = mock_http.tls(*sys.argv[3:]) if len(sys.argv) > 3 else None
mock_http.Server(Store, sys.argv[1], wrap=wrap).serve_forever()
