"""Serves a transformation that repeats a record's data as often as the record says.

Usage: transform_size.py PORT. /large responds with whatever results, /lambda reports a large
response as Lambda does, and /small refuses large requests. GET returns the number of calls.
"""

import base64
import json
import sys

import mock_http

LIMIT = 6 << 20
calls = []


def enlarge(record):
    data = base64.b64decode(record["data"])
    result = base64.b64encode(data * int(data.split()[0])).decode()
    return {"recordId": record["recordId"], "result": "Ok", "data": result}


class Function(mock_http.Handler):
    protocol_version = "HTTP/1.0"

    def do_GET(self):
        self.respond(200, str(calls.count(self.path)).encode())

    def do_POST(self):
        calls.append(self.path)
        records = json.loads(self.body)["records"]
        data = json.dumps({"records": [enlarge(record) for record in records]}).encode()
        if self.path == "/small" and len(records) > 50:
            self.respond(413, b"")
        elif self.path == "/lambda" and len(data) > LIMIT:
            error = b'{"errorType": "Function.ResponseSizeTooLarge"}'
            self.respond(200, error, headers={"X-Amz-Function-Error": "Unhandled"})
        else:
            self.respond(200, data)


mock_http.Server(Function, sys.argv[1]).serve_forever()
