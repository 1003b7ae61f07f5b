"""A transformation that converts text to upper case, drops 'drop', and fails for 'fail'.

Every third call fails as a whole.
"""

import base64
import json
import sys

import mock_http

calls = 0


def answer(record: dict[str, str]) -> dict[str, object]:
    text = base64.b64decode(record["data"]).decode()
    result = {"drop": "Dropped", "fail": "ProcessingFailed"}.get(text, "Ok")
    number = "".join(c for c in text if c.isdigit())
    return {
        "recordId": record["recordId"],
        "result": result,
        "data": base64.b64encode(text.upper().encode()).decode(),
        "metadata": {"partitionKeys": {"size": "large" if len(number) > 2 else "small"}},
    }


class Function(mock_http.Handler):
    protocol_version = "HTTP/1.0"

    def do_GET(self) -> None:
        self.respond(200, headers={"Content-Length": None})

    def do_POST(self) -> None:
        global calls
        calls += 1
        body = json.loads(self.body)
        data = json.dumps({"records": [answer(r) for r in body["records"]]}).encode()
        self.respond(500 if calls % 3 == 1 else 200, data)


mock_http.Server(Function, sys.argv[1]).serve_forever()
