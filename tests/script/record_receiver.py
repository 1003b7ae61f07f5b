"""An HTTP destination for tests: prints its port, and appends each record to a file as a line."""

import base64
import http.server
import json
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with open(sys.argv[1], "ab") as out:
            out.writelines(base64.b64decode(r["data"]) + b"\n" for r in request.get("records", []))
        body = json.dumps({"requestId": request.get("requestId"), "timestamp": 1}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
server.serve_forever()
