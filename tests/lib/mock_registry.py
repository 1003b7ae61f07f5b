"""A mock of Confluent's schema registry: its read API, and registration for real serializers.

    registry = Registry()                        # serves in the background, at registry.url
    id = registry.register("orders-value", {"type": "record", ...})
    registry.fault = "down"                      # see FAULTS; None ends it

As a program: mock_registry.py PORT. `curl -X PUT URL/mock/fault -d down` sets a fault, and an
empty body ends it.
"""

import json
import sys
import threading
import urllib.parse
from collections.abc import Sequence
from typing import Any

import mock_http

Json = dict[str, Any]
# The responses of a registry or proxy that does not work. "down" closes the connection instead.
FAULTS: dict[str, tuple[int, object]] = {
    "unauthorized": (401, {"error_code": 401, "message": "Unauthorized"}),
    "forbidden": (403, {"error_code": 40301, "message": "User is denied operation Read"}),
    "proxy-404": (404, "<html><h1>404 Not Found</h1></html>"),
    "wrong-path": (404, {"error_code": 404, "message": "HTTP 404 Not Found"}),
    "login-page": (200, "<html>Sign in</html>"),
    "other-json": (200, {"status": "ok"}),
    "redirect": (302, ""),
    "store-error": (500, {"error_code": 50001, "message": "Error in the backend data store"}),
}


def prefix(schema_id: int) -> bytes:
    """Returns the bytes that precede a key or value with this schema."""
    return b"\0" + schema_id.to_bytes(4, "big")


def missing(code: int, what: str) -> tuple[int, object]:
    return 404, {"error_code": code, "message": f"{what} not found"}


class Registry:
    """`path` precedes every request's path. `authorization` is the header that is required."""

    def __init__(
        self,
        port: int = 0,
        path: str = "",
        authorization: str | None = None,
        wrap: mock_http.Wrapper | None = None,
    ) -> None:
        self.fault: str | None = None
        self.authorization = authorization
        self.requests: list[str] = []  # the paths of all GET requests, after `path`
        self.schemas: list[Json] = []  # the id is the index plus one
        self.subjects: dict[str, list[int]] = {}  # the ids of the versions
        self.deleted: set[str] = set()  # subjects that are soft-deleted
        self._path = path
        self._lock = threading.Lock()
        registry = self

        class Handler(mock_http.Handler):
            def do_GET(self) -> None:
                registry.serve(self)

            def do_POST(self) -> None:
                registry.serve(self)

            def do_PUT(self) -> None:
                registry.fault = self.body.decode() or None
                self.respond(204)

        self.server = mock_http.Server(Handler, port, wrap=wrap).start()
        self.url = self.server.url + path

    def register(
        self, subject: str, schema: object, kind: str = "AVRO", references: Sequence[Json] = ()
    ) -> int:
        """Returns the id. A reference has "name", "subject" and "version"."""
        entry: Json = {"schema": schema if isinstance(schema, str) else json.dumps(schema)}
        if kind != "AVRO":
            entry["schemaType"] = kind
        if references:
            entry["references"] = list(references)
        with self._lock:
            if entry not in self.schemas:
                self.schemas.append(entry)
            schema_id = self.schemas.index(entry) + 1
            versions = self.subjects.setdefault(subject, [])
            if schema_id not in versions:
                versions.append(schema_id)
        return schema_id

    def serve(self, request: mock_http.Handler) -> None:
        url = urllib.parse.urlsplit(request.path)
        path = url.path.removeprefix(self._path)
        if request.command == "GET":
            self.requests.append(path)
        fault = self.fault
        if not url.path.startswith(self._path + "/"):
            fault = "proxy-404"
        elif self.authorization not in (None, request.headers["Authorization"]):
            fault = "unauthorized"
        if fault == "down":
            request.close_connection = True
        elif fault is not None:
            request.respond(*FAULTS[fault], {"Location": self.url + "/login"})
        else:
            parts = [urllib.parse.unquote(part) for part in path.split("/")[1:]]
            body = json.loads(request.body) if request.command == "POST" else None
            request.respond(*self._route(parts, body, "deleted=true" in url.query))

    def _route(self, parts: list[str], body: Json | None, deleted: bool) -> tuple[int, object]:
        match parts:
            case ["schemas", "ids", number] if int(number) < 2**31:
                found = 0 < int(number) <= len(self.schemas)
                return (200, self.schemas[int(number) - 1]) if found else missing(40403, "Schema")
            case ["subjects", subject, "versions"] if body is not None:
                kind, references = body.get("schemaType", "AVRO"), body.get("references", ())
                return 200, {"id": self.register(subject, body["schema"], kind, references)}
            case ["subjects", subject, "versions", version]:
                if subject not in self.subjects or (subject in self.deleted and not deleted):
                    return missing(40401, "Subject")
                ids = self.subjects[subject]
                n = len(ids) if version in ("latest", "-1") else int(version)
                if not 0 < n <= len(ids):
                    return missing(40402, "Version")
                found_version = {"subject": subject, "version": n, "id": ids[n - 1]}
                return 200, found_version | self.schemas[ids[n - 1] - 1]
        return FAULTS["wrong-path"]


if __name__ == "__main__":
    Registry(int(sys.argv[1]))
    threading.Event().wait()
