"""Encodings that the product implements too, written from their specifications."""

import hashlib
import struct
from base64 import b64decode, b64encode

KPL_MAGIC = b"\xf3\x89\x9a\xc2"
NO_KEY = b"\xff"


def murmur2(data):
    """Returns the hash by which Kafka's Java client selects a partition."""
    m, mask = 0x5BD1E995, 0xFFFFFFFF
    whole = len(data) // 4 * 4
    h = 0x9747B28C ^ len(data)
    for (k,) in struct.iter_unpack("<I", data[:whole]):
        k = k * m & mask
        h = (h * m ^ (k ^ k >> 24) * m) & mask
    if whole < len(data):
        h = (h ^ int.from_bytes(data[whole:], "little")) * m & mask
    h = (h ^ h >> 13) * m & mask
    return (h ^ h >> 15) & 0x7FFFFFFF


def hash_key(partition_key):
    return int(hashlib.md5(partition_key).hexdigest(), 16)


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def field(number, data):
    return varint(number << 3 | 2) + varint(len(data)) + data


def read_varint(stream):
    byte = next(stream)
    return byte if byte < 128 else byte & 127 | read_varint(stream) << 7


def read_fields(message):
    stream = iter(message)
    for tag in stream:
        n = read_varint(stream)
        yield tag >> 3, bytes(next(stream) for _ in range(n)) if tag & 7 == 2 else n


def aggregate(pairs):
    """Returns the KPL's aggregate of the pairs of key and data."""
    body = b"".join(field(1, key) for key, _ in pairs)
    for i, (_, data) in enumerate(pairs):
        body += field(3, b"\x08" + varint(i) + field(3, data))
    return KPL_MAGIC + body + hashlib.md5(body).digest()


def deaggregate(data):
    """Returns the pairs of key and data, or None if the data is no aggregate."""
    body = data[4:-16]
    if data != KPL_MAGIC + body + hashlib.md5(body).digest():
        return None
    keys = [value for number, value in read_fields(body) if number == 1]
    records = (dict(read_fields(value)) for number, value in read_fields(body) if number == 3)
    return [(keys[record[1]], record[3]) for record in records]


def to_member(name, data):
    """Returns a member of Sluice's JSON format of records."""
    if data is None or (data.isascii() and b"\0" not in data):
        return {name: data if data is None else data.decode()}
    return {f"{name}_base64": b64encode(data).decode()}


def from_member(parent, name):
    if f"{name}_base64" in parent:
        return b64decode(parent[f"{name}_base64"])
    if f"{name}_hex" in parent:  # the console's
        return bytes.fromhex(parent[f"{name}_hex"])
    return None if parent.get(name) is None else parent[name].encode()


def to_json(record):
    extras = {}
    if record.headers:
        extras["headers"] = [{"name": n} | to_member("value", v) for n, v in record.headers]
    if record.timestamp is not None:
        extras["timestamp_ms"] = record.timestamp
    if record.value is None:
        extras["null_value"] = True
    if record.key != record.partition_key:
        extras |= to_member("key", record.key)
    members = to_member("key", record.partition_key or NO_KEY) | to_member("data", record.data)
    return members | ({"extras": extras} if extras else {})


def headers_from_json(headers):
    return tuple((header["name"], from_member(header, "value")) for header in headers or ())


def fields_from_extras(partition_key, extras):
    """Returns the fields of a row that follow from a partition key and the member `extras`."""
    partition_key = None if partition_key == NO_KEY else partition_key
    kafka_key = from_member(extras, "key")
    return {
        "partition_key": partition_key,
        "key": partition_key if kafka_key is None else kafka_key,
        "null": extras.get("null_value", False),
        "headers": headers_from_json(extras.get("headers")),
        "timestamp": extras.get("timestamp_ms"),
    }


def from_json(line):
    """Returns the fields of a record as the command line and the console print it."""
    positions = ("shard", "offset", "sequence", "partition", "kafka_offset")
    return (
        {name: line.get(name) for name in positions}
        | {"data": from_member(line, "data"), "arrival": line["time_ms"]}
        | fields_from_extras(from_member(line, "key"), line.get("extras", {}))
    )
