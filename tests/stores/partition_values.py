"""The records of partition_values.sh, and the check of what the store received.

Usage: partition_values.py records | check DELIVERY LOG
"""

import base64
import json
import sys
import urllib.parse

ORDINARY = ["eu", "a b", "München", "12:30", "a=b", "2026/12/23", "50%", "a..b", "CORP\\ann"]
UNSAFE = [
    "..",
    ".",
    "../../other",
    "a/../b",
    "a/.",
    "/a",
    "a/",
    "https://a.example/x",
    " .. ",
    "..\\..\\x",
    "%2E%2E",
    "a\x7fb",
]
CONTROL = ["a\nb"]  # fails as a query result, but is escaped as a function result
FAILING = ["", "x" * 300, "x" * 600, "/" * 200]


def check_objects(delivery, log):
    written, failed = {}, []
    for request in map(json.loads, open(log)):
        path, lines = request["path"], request["body"].splitlines()
        if path.startswith(f"/lake/{delivery}/"):
            for line in lines:
                written[json.loads(line)["v"]] = path.split("/", 3)[3].rpartition("/")[0]
        elif path.startswith(f"/lake/{delivery}-failed/"):
            failed += [json.loads(base64.b64decode(json.loads(x)["rawData"]))["v"] for x in lines]
    escaped = UNSAFE + (CONTROL if delivery == "function" else [])
    assert sorted(failed) == sorted(FAILING + (CONTROL if delivery == "query" else [])), failed
    assert sorted(written) == sorted(ORDINARY + escaped), written
    for value in ORDINARY:
        assert written[value] == value, written[value]
    for value in escaped:
        assert written[value] != value and "/" not in written[value], written[value]
    for value, part in written.items():
        assert urllib.parse.unquote(part) == value, part


if sys.argv[1] == "records":
    for v in UNSAFE + CONTROL + FAILING + ORDINARY:
        print(json.dumps({"v": v}))
else:
    check_objects(*sys.argv[2:])
