"""The records that each writer writes in each round."""

import hashlib
import json

from model import Record

T0 = 1_700_000_000_000
HEADERS = (("a", b"1"), ("a", b"2"), ("null", None), ("empty", b""), ("é", b"\xff\0"))


def generate(name, features, number):
    """Returns the records of a round. No two records of a stream have the same key and value."""

    def document(label, padding=40):
        body = {"id": f"{name}/{number}/{label}", "pad": "x" * padding}
        return json.dumps(body, separators=(",", ":")).encode()

    def key(label):
        return f"{name}:{label}".encode()

    if "key" not in features:
        return [Record(hashlib.md5(v).hexdigest().encode(), v) for v in map(document, range(4))]
    samples = [
        ("key", key(f"é{number}"), document("kept")),
        ("repeated_key", key("updated"), document("first")),
        ("key", key("updated"), document("second")),
        ("empty_value", key(f"empty{number}"), b""),
        ("binary_value", key(f"binary{number}"), b"\xff\0\n" + document("binary")),
        ("kafka_key", b"\xfe\0" + key("binary"), document("binary key")),
        ("kafka_key", b"", document("empty key")),
        ("kafka_key", key("long" * 70), document("long key")),
        ("null_key", None, document("null key")),
        *(("large_batch", key("large"), document(i, 700)) for i in range(12)),
        ("key", key(f"deleted{number}"), document("deleted")),
        *([("null_value", key(f"deleted{number - 1}"), None)] if number > 0 else []),
        ("key", b"shared", document("shared")),
    ]
    records = []
    for i, (feature, its_key, value) in enumerate(samples):
        headers = HEADERS if "headers" in features and (i + number) % 2 == 0 else ()
        timed = "timestamp" in features and (i % 3 != 0 or "no_timestamp" not in features)
        if feature in features:  # the timestamps fall, unlike arrival times
            records.append(Record(its_key, value, headers, T0 - 1000 * i if timed else None))
    return records
