"""Runs the loopback HTTP server that every connection of the test points to."""

import collections
import json

import mock_http


class Handler(mock_http.Handler):
    protocol_version = "HTTP/1.0"

    def do_GET(self):
        """Serves a registry. The connection's entry in `results` names each schema's one field."""
        name = self.server.results.get(self.path.partition("/schemas/")[0], "")
        schema = {"type": "record", "name": "R", "fields": [{"name": name, "type": "null"}]}
        self.respond(200, {"schema": json.dumps(schema)})

    def do_POST(self):
        self.server.calls[self.path] += 1
        self.respond(200, json.dumps({"result": self.server.results.get(self.path, "")}))


class Endpoint(mock_http.Server):
    """Counts the calls of each path, and responds with the path's entry in `results`."""

    def __init__(self):
        super().__init__(Handler)
        self.calls = collections.Counter()
        self.results = {}
        self.start()
