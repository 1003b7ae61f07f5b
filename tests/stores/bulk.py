"""A mock OpenSearch that supports little more than _bulk, for errors that a real one has only under load.

Documents with "busy" get 429 until the third attempt, and those with "bad" get 400. Requests above
100,000 bytes get 413, and a wrong password gets 401. GET / returns the documents by index and id, or
the version if the request has a password.

A document with "item" gets that as its result, and one with "response" makes the whole response
"cut" or "short". The index "orders" is not created automatically. _mget gets 403 for a document
with "private".
"""

import base64
import json
import sys

import mock_http

documents: dict[str, dict[str, object]] = {}
seen: dict[str, int] = {}
settings: dict[str, dict[str, str]] = {}
data_streams: set[str] = set()
BACKING = ".ds-"  # _mget needs the name of a backing index
ACKNOWLEDGED = {"acknowledged": True}


def failure(status: int, kind: str, reason: str) -> dict[str, object]:
    return {"status": status, "error": {"type": kind, "reason": reason}}


def check_index(name: str, action: str) -> dict[str, object] | None:
    if name == "orders" and name not in settings:
        return failure(404, "index_not_found_exception", "no such index")
    if settings.get(name, {}).get("index.verified_before_close") == "true":
        return failure(400, "index_closed_exception", "closed")
    if settings.get(name, {}).get("index.blocks.write") == "true":
        return failure(403, "cluster_block_exception", "blocked by: [FORBIDDEN/8/index write]")
    if name in data_streams and action != "create":
        reason = "only write ops with an op_type of create are allowed in data streams"
        return failure(400, "illegal_argument_exception", reason)
    return None


class Store(mock_http.Handler):
    disable_nagle_algorithm = True

    def answer(self, status: int, value: object, end: int | None = None) -> None:
        self.respond(status, json.dumps(value)[:end], {"Content-Type": "application/json"})

    def has_password(self) -> bool:
        expected = "Basic " + base64.b64encode(b"me:open sesame").decode()
        return self.headers["Authorization"] == expected

    def do_GET(self) -> None:
        name, *rest = self.path[1:].split("/")
        if rest[:1] == ["_doc"]:
            self.answer(200, {"_source": documents[name].get(rest[1])})
        elif rest:
            found = name in settings
            self.answer(200 if found else 404, {name: {"settings": settings.get(name)}})
        elif "Authorization" in self.headers:
            self.answer(200 if self.has_password() else 401, {"version": {"number": "2.19.0"}})
        else:
            self.answer(200, documents)

    def do_PUT(self) -> None:
        body = json.loads(self.body)
        name = self.path.split("/")[1]
        if name == "_index_template":
            data_streams.update(body["index_patterns"])
        else:
            settings.setdefault(name, {}).update(body)
        self.answer(200, ACKNOWLEDGED)

    def outcome(
        self, action: dict[str, dict[str, str]], document: dict[str, object]
    ) -> dict[str, object]:
        ((kind, names),) = action.items()
        key = names["_id"]
        if result := check_index(names["_index"], kind) or document.get("item"):
            return {kind: result}
        if kind == "delete":
            if names["_index"] not in documents:
                return {kind: failure(404, "index_not_found_exception", "no such index")}
            if documents[names["_index"]].pop(key, None) is None:
                return {kind: {"status": 404, "result": "not_found"}}
            return {kind: {"status": 200, "result": "deleted"}}
        if document.get("bad") in ("half", "\0"):  # errors quote a part of the value
            quoted = "\ud83d" if document["bad"] == "half" else "\0"
            return {kind: failure(400, "mapper_parsing_exception", "cannot parse " + quoted)}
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
            conflict = {"type": "version_conflict_engine_exception", "reason": "exists"}
            return {kind: {"status": 409, "error": conflict | {"index": BACKING + names["_index"]}}}
        index[key] = document
        return {kind: {"status": 201}}

    def get_documents(self, wanted: list[dict[str, str]]) -> None:
        indexes = {BACKING + name: index for name, index in documents.items()}
        found = [indexes[w["_index"]][w["_id"]] for w in wanted]
        if any("private" in str(document) for document in found):
            self.answer(403, failure(403, "security_exception", "no permissions"))
        else:
            self.answer(200, {"docs": [{"found": True, "_source": d} for d in found]})

    def do_POST(self) -> None:
        body = self.body
        if self.path.endswith(("/_close", "/_open")):
            closed = json.dumps(self.path.endswith("/_close"))
            settings[self.path.split("/")[1]]["index.verified_before_close"] = closed
            self.answer(200, ACKNOWLEDGED)
        elif not self.has_password():
            self.answer(
                401,
                {
                    "error": {"type": "security_exception", "reason": "missing authentication"},
                    "status": 401,
                },
            )
        elif self.path == "/_mget":
            self.get_documents(json.loads(body)["docs"])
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
            lines = map(json.loads, body.decode().split("\n")[:-1])
            actions = [(a, {} if "delete" in a else next(lines)) for a in lines]
            ids = [n["_id"].encode() for a, _ in actions for n in a.values()]
            if any(len(i) > 512 or not i.strip() for i in ids):
                reason = "Validation Failed: 1: id is too long or blank;"
                error = {"type": "action_request_validation_exception", "reason": reason}
                self.answer(400, {"error": error})
                return
            items = [self.outcome(a, d) for a, d in actions]
            faults = [d.get("response") for _, d in actions]
            if "short" in faults:
                items.pop()
            self.answer(200, {"items": items}, -2 if "cut" in faults else None)


mock_http.Server(Store, sys.argv[1]).serve_forever()
