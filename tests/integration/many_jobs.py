"""The destination of many_jobs.sh: many_jobs.py PORT FILE.

Accepts deliveries and calls of functions, and appends "JOB ROUND" to FILE for each record.
Requests to /blocked get no response.
"""

import base64
import http.server
import json
import sys
import threading
from typing import Any


class Destination(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    lock = threading.Lock()

    def parse_records(self, body: dict[str, Any]) -> list[tuple[str, str]]:
        """Returns the job and the encoded data of each record."""
        if "Records" in body:
            return [
                (self.path[1:] + "-" + r["eventSourceARN"].split("/")[-1], r["kinesis"]["data"])
                for r in body["Records"]
            ]
        job = self.headers["X-Amz-Firehose-Source-Arn"].split("/")[-1]
        return [(job, r["data"]) for r in body["records"]]

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/blocked":
            threading.Event().wait()
        with self.lock, open(sys.argv[2], "a", encoding="utf-8") as out:
            for job, data in self.parse_records(body):
                print(job, json.loads(base64.b64decode(data))["round"], file=out)
        response = json.dumps({"requestId": body.get("requestId"), "timestamp": 1}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(response)))
        self.end_headers()
        self.wfile.write(response)

    def log_message(self, format: str, *args: Any) -> None:
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 4096


Server(("127.0.0.1", int(sys.argv[1])), Destination).serve_forever()
