"""Encodes and decodes the native protocol: messages, frames, batches and key boxes.

A message is a dict in the console's JSON form: bytes are hexadecimal and enums are names.
"""

import hashlib
import hmac
import struct
import time

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import x25519
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from source import ENUMS, MESSAGES

BATCH_HEADER = 160
FIELDS = {name: {f.number: f for f in fields.values()} for name, fields in MESSAGES.items()}
ENUM_NAMES = {name: {n: word for word, n in values.items()} for name, values in ENUMS.items()}


def crc_table_entry(crc):
    for _ in range(8):
        crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc


TRANSACTIONAL = 0x10
CRC_TABLE = [crc_table_entry(byte) for byte in range(256)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def kafka_batch(producer: int) -> bytes:
    """With a producer id, the batch is the first of a transaction."""
    attributes, first = (TRANSACTIONAL, 0) if producer >= 0 else (0, -1)
    now, record = int(time.time() * 1000), b"\x12\0\0\0\x02k\x04{}\0"
    body = struct.pack(">hiqqqhii", attributes, 0, now, now, producer, first, first, 1) + record
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, crc32c(body)) + body


def write_varint(number):
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    return bytes(out) + bytes([number])


def read_varint(data, at):
    number = shift = 0
    while data[at] > 127:
        number |= (data[at] & 127) << shift
        shift += 7
        at += 1
    return number | data[at] << shift, at + 1


def encode_value(field, value):
    if field.type in MESSAGES:
        data = encode(field.type, value)
    elif field.type in ("string", "bytes"):
        data = value.encode() if field.type == "string" else bytes.fromhex(value)
    else:
        number = ENUMS[field.type][value] if field.type in ENUMS else int(value)
        return write_varint(field.number << 3) + write_varint(number)
    return write_varint(field.number << 3 | 2) + write_varint(len(data)) + data


def encode(name, message):
    parts = []
    for key, value in message.items():
        field = MESSAGES[name][key]
        parts += [encode_value(field, one) for one in (value if field.repeated else [value])]
    return b"".join(parts)


def decode_value(field, value):
    """Converts one value. Packed lists of numbers and doubles stay hexadecimal."""
    if field.type in MESSAGES:
        return decode(field.type, value)
    if isinstance(value, int):
        return ENUM_NAMES.get(field.type, {}).get(value, value)
    return value.decode(errors="replace") if field.type == "string" else value.hex()


def decode(name, data):
    message, at = {}, 0
    while at < len(data):
        key, at = read_varint(data, at)
        if key & 7 == 0:
            value, at = read_varint(data, at)
        else:
            size, at = read_varint(data, at) if key & 7 == 2 else (8 if key & 7 == 1 else 4, at)
            value, at = data[at : at + size], at + size
        field = FIELDS[name].get(key >> 3)
        if field and field.repeated:
            message.setdefault(field.name, []).append(decode_value(field, value))
        elif field:
            message[field.name] = decode_value(field, value)
    return message


def frame(kind, correlation, message, payload=b""):
    first = struct.pack("<HBBII", 0x4C53, 1, kind, len(message), len(payload))
    last = struct.pack("<Q", correlation)
    return first + struct.pack("<I", crc32c(message + first + last)) + last + message + payload


def batch(stream_id, records, key=b"key"):
    """Returns an uncompressed batch for shard 0, without a producer id (proto/batch.h)."""
    body = b"".join(struct.pack("<IHH", len(data), len(key), 0) + key + data for data in records)
    key_hash = hashlib.md5(key).digest()
    first = struct.pack("<BBBBI", 1, 1, 0, 0, BATCH_HEADER + len(body))
    rest = struct.pack("<IQII", crc32c(body), 0, len(records), len(body)) + bytes(48)
    rest += bytes.fromhex(stream_id) + key_hash + key_hash + bytes(32)
    return first + struct.pack("<I", crc32c(rest + first)) + rest + body


def lz4_length(block, at, length):
    more = length == 15
    while more:
        length, more, at = length + block[at], block[at] == 255, at + 1
    return length, at


def lz4_decompress(block):
    out, at = bytearray(), 0
    while True:
        token = block[at]
        length, at = lz4_length(block, at + 1, token >> 4)
        out += block[at : at + length]
        at += length
        if at >= len(block):
            return bytes(out)
        distance = block[at] | block[at + 1] << 8
        length, at = lz4_length(block, at + 2, token & 15)
        for _ in range(length + 4):
            out.append(out[-distance])


def batch_bodies(payload):
    """Returns the records of all batches in a payload, decompressed."""
    out = b""
    while payload:
        (size,) = struct.unpack_from("<I", payload, 4)
        body = payload[BATCH_HEADER:size]
        out += lz4_decompress(body) if payload[2] == 1 else body
        payload = payload[size:]
    return out


def mac(key, data):
    return hmac.digest(key, data, "sha256")


def public_key(pair):
    return pair.public_key().public_bytes(
        serialization.Encoding.Raw, serialization.PublicFormat.Raw
    )


def box_cipher(pair, other, ends, purpose):
    secret = mac(ends, pair.exchange(x25519.X25519PublicKey.from_public_bytes(other)))
    return AESGCM(mac(secret, purpose.encode() + b"\0" + ends + b"\1"))


def box_close(recipient, purpose, data):
    """Encrypts data for a public key, as crypt_box_close() in proto/crypt.h does."""
    pair = x25519.X25519PrivateKey.generate()
    cipher = box_cipher(pair, recipient, public_key(pair) + recipient, purpose)
    return public_key(pair) + cipher.encrypt(bytes(12), data, None)


def box_open(pair, purpose, box):
    cipher = box_cipher(pair, box[:32], box[:32] + public_key(pair), purpose)
    return cipher.decrypt(bytes(12), box[32:], None)
