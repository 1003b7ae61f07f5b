"""Encodes and decodes record batches with each of Kafka's codecs."""

import ctypes
import gzip
import struct
from typing import NamedTuple

from reports_client import FRAMING, HEADER, LOG_APPEND_TIME, read_signed, write_signed
from wire import crc32c, read_varint, write_varint

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
CODEC_MASK, CONTROL = 7, 32
XERIAL = b"\x82SNAPPY\0\0\0\0\1\0\0\0\1"
BUFFER_BYTES = 1 << 20
LZ4F_VERSION = 100
LZ4, ZSTD = ctypes.CDLL("liblz4.so.1"), ctypes.CDLL("libzstd.so.1")
Size = ctypes.c_size_t


class Record(NamedTuple):
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[bytes, bytes | None], ...]


class Batch(NamedTuple):
    codec: str
    records: tuple[Record, ...]
    damage: str = ""  # "crc", "count" or "truncated"


def decompress_snappy_block(block: bytes) -> bytes:
    out, position = bytearray(), read_varint(block, 0)[1]
    while position < len(block):
        kind, size = block[position] & 3, (block[position] >> 2) + 1
        width = (0, 1, 2, 4)[kind] or max(size - 60, 0)
        number = int.from_bytes(block[position + 1 : position + 1 + width], "little")
        position += 1 + width
        if kind == 0:
            size = number + 1 if width else size
            out += block[position : position + size]
            position += size
            continue
        if kind == 1:
            size, number = (size - 1) % 8 + 4, (size - 1) // 8 * 256 + number
        for _ in range(size):
            out.append(out[-number])
    return bytes(out)


def decompress_snappy(data: bytes) -> bytes:
    if not data.startswith(XERIAL[:8]):
        return decompress_snappy_block(data)
    out, data = b"", data[len(XERIAL) :]
    while data:
        end = 4 + int.from_bytes(data[:4], "big")
        out, data = out + decompress_snappy_block(data[4:end]), data[end:]
    return out


def decompress(codec: str, data: bytes) -> bytes:
    if codec in ("none", "gzip", "snappy"):
        return {"none": bytes, "gzip": gzip.decompress, "snappy": decompress_snappy}[codec](data)
    out, size = ctypes.create_string_buffer(BUFFER_BYTES), Size(BUFFER_BYTES)
    if codec == "zstd":
        length = ZSTD.ZSTD_decompress(out, size, data, Size(len(data)))
        assert length >= 0, "invalid zstd"
        return out[:length]
    context = ctypes.c_void_p()
    LZ4.LZ4F_createDecompressionContext(ctypes.byref(context), LZ4F_VERSION)
    consumed = ctypes.byref(Size(len(data)))
    missing = LZ4.LZ4F_decompress(context, out, ctypes.byref(size), data, consumed, None)
    LZ4.LZ4F_freeDecompressionContext(context)
    assert missing == 0, "invalid LZ4"
    return out[: size.value]


def compress(codec: str, data: bytes) -> bytes:
    if codec in ("none", "gzip"):
        return gzip.compress(data, mtime=0) if codec == "gzip" else data
    if codec == "snappy":  # one literal, without xerial's framing, as librdkafka sends it
        return write_varint(len(data)) + b"\xf8" + (len(data) - 1).to_bytes(3, "little") + data
    out, size = ctypes.create_string_buffer(BUFFER_BYTES), Size(BUFFER_BYTES)
    if codec == "zstd":
        return out[: ZSTD.ZSTD_compress(out, size, data, Size(len(data)), 1)]
    return out[: LZ4.LZ4F_compressFrame(out, size, data, Size(len(data)), None)]


def write_bytes(data: bytes | None) -> bytes:
    return write_signed(-1) if data is None else write_signed(len(data)) + data


def encode(batch: Batch) -> bytes:
    first, body = batch.records[0].timestamp, b""
    for i, record in enumerate(batch.records):
        fields = b"\0" + write_signed(record.timestamp - first) + write_signed(i)
        fields += write_bytes(record.key) + write_bytes(record.value)
        fields += write_signed(len(record.headers))
        fields += b"".join(write_bytes(name) + write_bytes(value) for name, value in record.headers)
        body += write_bytes(fields)
    highest = max(record.timestamp for record in batch.records)
    count = len(batch.records) + (batch.damage == "count")
    header = HEADER.pack(
        CODECS.index(batch.codec), len(batch.records) - 1, first, highest, -1, -1, -1, count
    )
    body = header + compress(batch.codec, body)
    data = FRAMING.pack(0, len(body) + 9, -1, 2, crc32c(body) ^ (batch.damage == "crc")) + body
    return data[:-1] if batch.damage == "truncated" else data


class Reader:
    def __init__(self, data: bytes) -> None:
        self.data, self.position = data, 0

    def number(self) -> int:
        number, self.position = read_signed(self.data, self.position)
        return number

    def bytes(self) -> bytes | None:
        size = self.number()
        self.position += max(size, 0)
        return None if size < 0 else self.data[self.position - size : self.position]


def decode(data: bytes) -> list[tuple[int, bool, Record]]:
    """Returns each record of the complete batches, after its offset and whether its timestamp has
    the type LogAppendTime."""
    records = []
    while len(data) >= (end := 12 + int.from_bytes(data[8:12], "big")):
        base, *_, crc = FRAMING.unpack_from(data)
        assert crc == crc32c(data[FRAMING.size : end]), "invalid CRC"
        attributes, _, first, highest, *_, count = HEADER.unpack_from(data, FRAMING.size)
        body = data[FRAMING.size + HEADER.size : end]
        reader = Reader(decompress(CODECS[attributes & CODEC_MASK], body))
        appended = bool(attributes & LOG_APPEND_TIME)
        for _ in range(0 if attributes & CONTROL else count):
            _size, _attributes, delta, offset = (reader.number() for _ in range(4))
            key, value = reader.bytes(), reader.bytes()
            headers = tuple((reader.bytes(), reader.bytes()) for _ in range(reader.number()))
            record = Record(highest if appended else first + delta, key, value, headers)
            records.append((base + offset, appended, record))
        data = data[end:]
    return records


def encode_subscription(topics: list[str]) -> bytes:
    """Returns version 0 of a classic consumer's metadata."""
    names = b"".join(struct.pack(">h", len(name)) + name.encode() for name in topics)
    return struct.pack(">hi", 0, len(topics)) + names + struct.pack(">i", -1)
