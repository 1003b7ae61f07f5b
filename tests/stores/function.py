"""A transformation that converts text to upper case, drops 'drop', and fails for 'fail'.

Every third call fails as a whole.
"""

import base64
import http.server
import json
import sys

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


class Function(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()

    def do_POST(self) -> None:
        global calls
        calls += 1
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        data = json.dumps({"records": [answer(r) for r in body["records"]]}).encode()
        self.send_response(500 if calls % 3 == 1 else 200)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Function).serve_forever()
