"""Writes records at chosen offsets, as a migration does, to nodes without TLS or authentication.

It follows proto/batch.h, proto/batch_extras.h and proto/sluice.proto, and needs no Kafka.
"""

import contextlib
import hashlib
import os
import socket
import struct

from checks import wait_for

HELLO, PUT, STREAM_CREATE, STREAM_UPDATE, STREAM_DESCRIBE = 2, 4, 8, 10, 16
HEADER_SIZE, SPAN_MAX, SPARSE, SKIP = 160, 2**31 - 1, 2, 2 << 48


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return struct.pack("<I", crc ^ 0xFFFFFFFF)


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def zigzag(n):
    return varint(n << 1 ^ n >> 63)


def sized(data):
    return zigzag(-1) if data is None else zigzag(len(data)) + data


def exchange(stream, kind, fields, payload=b""):
    """`fields` maps numbers to integers or bytes. Returns whether the request has succeeded."""
    message = b"".join(
        varint(n << 3) + varint(v)
        if isinstance(v, int)
        else varint(n << 3 | 2) + varint(len(v)) + v
        for n, v in fields.items()
    )
    first = struct.pack("<HBBII", 0x4C53, 1, kind, len(message), len(payload))
    last = struct.pack("<Q", kind)
    stream.write(first + crc32c(message + first + last) + last + message + payload)
    stream.flush()
    reply, size = struct.unpack("<3xBI16x", stream.read(24))
    stream.read(size)
    return reply == kind + 1


def request(kind, fields, payload=b""):
    def succeeds_at(node):
        address = tuple(node.rsplit(":", 1))
        with socket.create_connection(address, 60) as s, s.makefile("rwb") as stream:
            return exchange(stream, HELLO, {1: 1, 2: 1}) and exchange(stream, kind, fields, payload)

    nodes = os.environ["SLUICE_ENDPOINTS"].split(",")
    wait_for(f"a node accepts request {kind}", 10, lambda: any(map(succeeds_at, nodes)))


def create(name, partitions):
    request(STREAM_CREATE, {1: name.encode(), 2: partitions, 7: os.urandom(16), 12: 1, 21: b"test"})


def report(name, lag, stalled_partitions):
    progress = b"\x08" + varint(lag) + b"\x10\x01\x18" + varint(stalled_partitions)
    request(STREAM_DESCRIBE, {1: name.encode(), 6: 1, 9: progress})


def finish(name):
    request(STREAM_UPDATE, {1: name.encode(), 5: os.urandom(16), 31: 1})


def partition_key(key):
    if key is None:
        return b"\xff"
    with contextlib.suppress(UnicodeDecodeError):
        if 1 <= len(key.decode()) <= 256:
            return key
    return hashlib.md5(key).hexdigest().encode()


def encode(records, position, hash_key):
    """Returns the body and the extras section of a batch that begins at `position`."""
    body, extras, previous_ms = b"", b"", 0
    for offset, (key, value, headers, timestamp_ms) in records:
        short, data = partition_key(key), value or b""
        has_key = key not in (None, short)
        body += struct.pack("<Q", SKIP | offset - position) if offset > position else b""
        body += struct.pack("<IHH", len(data), len(short), 1) + hash_key + short + data
        extras += bytes([1 | 2 * has_key | 4 * bool(headers) | 8 * (value is None)])
        extras += zigzag(timestamp_ms - previous_ms) + (sized(key) if has_key else b"")
        if headers:
            pairs = b"".join(sized(name.encode()) + sized(text) for name, text in headers)
            extras += zigzag(len(headers)) + sized(pairs)
        position, previous_ms = offset + 1, timestamp_ms
    return body, extras


def put(stream_id, offsets, records, shard=0, hash_key=bytes(16)):
    """Puts a range of offsets. `records` maps offsets to (key, value, headers, timestamp)."""
    for start in offsets[::SPAN_MAX]:
        span = min(offsets.stop - start, SPAN_MAX)
        part = [(offset, r) for offset, r in records.items() if start <= offset < start + span]
        body, extras = encode(part, start, hash_key)
        sparse = len(part) < span
        first = struct.pack("<BBxxI", 1, 1, HEADER_SIZE + len(body + extras))
        rest = crc32c(body + extras)
        rest += struct.pack("<8xII28xI8xQ", len(part), len(body), shard, span * sparse)
        rest += stream_id + 2 * hash_key + struct.pack("<I28x", len(extras) | SPARSE * sparse << 24)
        batch = first + crc32c(rest + first) + rest + body + extras
        request(PUT, {1: stream_id, 2: shard, 3: start, 10: 1}, batch)
