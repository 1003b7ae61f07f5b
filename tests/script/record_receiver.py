"""An HTTP destination for tests: prints its port, and appends each record to a file as a line."""

import base64
import json
import sys
import threading

import mock_http


class Handler(mock_http.Handler):
    protocol_version = "HTTP/1.0"
    lock = threading.Lock()

    def do_POST(self):
        request = json.loads(self.body)
        with self.lock, open(sys.argv[1], "ab") as out:
            out.writelines(base64.b64decode(r["data"]) + b"\n" for r in request.get("records", []))
        self.respond(200, {"requestId": request.get("requestId"), "timestamp": 1})


server = mock_http.Server(Handler)
print(server.server_port, flush=True)
server.serve_forever()
