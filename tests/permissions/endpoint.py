"""Runs the loopback HTTP server that every connection of the test points to."""

import collections
import http.server
import json
import threading


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.calls[self.path] += 1
        body = json.dumps({"result": self.server.results.get(self.path, "")}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Endpoint(http.server.ThreadingHTTPServer):
    """Counts the calls of each path, and responds with the path's entry in `results`."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.calls = collections.Counter()
        self.results = {}
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """Ignores workers that disconnect in the middle of a call."""
