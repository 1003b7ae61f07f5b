"""A mock OpenSearch that supports only _bulk, for errors that a real one has only under load.

Documents with "busy" get 429 until the third attempt, and those with "bad" get 400. Requests above
100,000 bytes get 413, and a wrong password gets 401. GET / returns the documents by index and id.
"""

import base64
import http.server
import json
import sys

documents: dict[str, dict[str, object]] = {}
seen: dict[str, int] = {}


class Store(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, status: int, value: object) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        self.answer(200, documents)

    def outcome(
        self, action: dict[str, dict[str, str]], document: dict[str, object]
    ) -> dict[str, object]:
        ((kind, names),) = action.items()
        key = names["_id"]
        index = documents.setdefault(names["_index"], {})
        seen[key] = seen.get(key, 0) + 1
        if "bad" in document:
            error = {
                "type": "mapper_parsing_exception",
                "reason": "failed to parse",
                "caused_by": {"reason": "not\na number"},
            }
            return {kind: {"status": 400, "error": error}}
        if "busy" in document and seen[key] < 3:
            return {
                kind: {
                    "status": 429,
                    "error": {"type": "rejected_execution_exception", "reason": "queue is full"},
                }
            }
        if kind == "create" and key in index:
            return {
                kind: {
                    "status": 409,
                    "error": {"type": "version_conflict_engine_exception", "reason": "exists"},
                }
            }
        index[key] = document
        return {kind: {"status": 201}}

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.headers["Authorization"] != "Basic " + base64.b64encode(b"me:open sesame").decode():
            self.answer(
                401,
                {
                    "error": {"type": "security_exception", "reason": "missing authentication"},
                    "status": 401,
                },
            )
        elif len(body) > 100_000:
            self.answer(413, "too large")
        elif not body.endswith(b"\n"):
            self.answer(
                400,
                {
                    "error": {
                        "type": "illegal_argument_exception",
                        "reason": "must end with a newline",
                    }
                },
            )
        else:
            lines = [json.loads(line) for line in body.decode().split("\n")[:-1]]
            if any(len(n["_id"].encode()) > 512 for a in lines[::2] for n in a.values()):
                error = {"type": "action_request_validation_exception", "reason": "id is too long"}
                self.answer(400, {"error": error})
                return
            self.answer(
                200,
                {
                    "items": [
                        self.outcome(a, d) for a, d in zip(lines[::2], lines[1::2], strict=True)
                    ]
                },
            )

    def log_message(self, format: str, *args: object) -> None:
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Store).serve_forever()
