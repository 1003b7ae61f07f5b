"""Compares the decoder with fastavro on random schemas and values. Usage: avro_random.py SEEDS

This program encodes the values itself, because fastavro writes no negative block counts. Each
record is also read with a later version of its schema.
"""

import copy
import io
import json
import random
import struct
import sys
import uuid

import fastavro
from checks import check, finish
from decoder import AVRO, REGISTRY, matches, run

DAY_S, FIRST_DAY, LAST_DAY = 86400, -719161, 2932895  # within Python's years
RANGES = {
    ("int", None): (-(2**31), 2**31 - 1),
    ("long", None): (-(2**63), 2**63 - 1),
    ("int", "date"): (FIRST_DAY, LAST_DAY),
    ("int", "time-millis"): (0, DAY_S * 10**3 - 1),
    ("long", "time-micros"): (0, DAY_S * 10**6 - 1),
}
for prefix in ("", "local-"):
    for unit, per_day in (("millis", DAY_S * 10**3), ("micros", DAY_S * 10**6)):
        RANGES["long", f"{prefix}timestamp-{unit}"] = (FIRST_DAY * per_day, LAST_DAY * per_day)
DEFAULTS = [("long", -5), ("string", "ä"), (["null", "int"], None), ("boolean", True)]
DEFAULTS += [({"type": "array", "items": "int"}, [1, 2]), ("double", 0.1)]


def encode_long(number):
    bits, out = (number << 1) ^ (number >> 63), bytearray()
    while bits > 127:
        out.append(bits & 127 | 128)
        bits >>= 7
    return bytes([*out, bits])


def encode_bytes(data):
    return encode_long(len(data)) + data


class Generator(random.Random):
    def __init__(self, seed):
        super().__init__(seed)
        self.named = {}

    def name(self, schema):
        full = f"{self.choice(['a', 'a.b'])}.T{len(self.named)}"
        self.named[full] = schema
        schema["name"] = full
        return schema

    def scalar(self):
        precision = self.choice([1, 9, 18, 19, 38, 90])
        digits = {"precision": precision, "scale": self.randint(0, precision)}
        kind = self.randrange(7)
        if kind < 2:
            return self.choice(["null", "boolean", "int", "long", "float", "double", "bytes"])
        if kind == 2:
            return self.choice(["string", {"type": "string", "logicalType": "uuid"}])
        if kind == 3:
            base, logical = self.choice([key for key in RANGES if key[1]])
            return {"type": base, "logicalType": logical}
        if kind == 4:
            return {"type": "bytes", "logicalType": "decimal", **digits}
        if kind == 5:
            return self.name({"type": "fixed", "size": 40, "logicalType": "decimal", **digits})
        symbols = {"type": "enum", "symbols": ["A", "B", "C"]}
        return self.name(self.choice([symbols, {"type": "fixed", "size": self.randrange(5)}]))

    def record(self, depth):
        schema = self.name({"type": "record", "fields": []})
        for i in range(self.randrange(6)):
            schema["fields"].append({"name": f"f{i}", "type": self.schema(depth + 1)})
        return schema

    def schema(self, depth):
        kind = self.randrange(12 if depth < 4 else 7)
        if kind < 6:
            return self.scalar()
        if kind == 6:  # may be recursive
            return ["null", self.choice(list(self.named))]
        if kind == 7:
            return {"type": "array", "items": self.schema(depth + 1)}
        if kind == 8:
            return {"type": "map", "values": self.schema(depth + 1)}
        if kind == 9:
            return [*self.sample(["null", "boolean", "long", "string"], 2), self.record(depth)]
        return self.record(depth)

    def integer(self, low, high):
        size = self.getrandbits(self.randint(1, high.bit_length()))
        return self.choice([low, high, *[max(low, min(high, size * self.choice([1, -1])))] * 6])

    def text(self):
        alphabet = self.choice(["abc ", 'a\0\n"\\\x7fä€\U0001f600'])
        return "".join(self.choices(alphabet, k=self.randrange(20))).encode()

    def floating(self, code):
        if self.random() < 0.5:
            return self.randbytes(struct.calcsize(code))
        short = round(self.uniform(-1, 1) * 10 ** self.randrange(-6, 17), self.randrange(9))
        return struct.pack(code, self.choice([short] * 9 + [-0.0, float("nan"), float("inf")]))

    def blocks(self, entry, depth):
        out = b""
        for _ in range(self.randrange(3) if depth < 6 else 0):
            count = self.randint(1, 3)
            block = b"".join(entry() for _ in range(count))
            sized = encode_long(-count) + encode_bytes(block)
            out += self.choice([sized, encode_long(count) + block])
        return out + b"\0"

    def value(self, schema, depth=0):
        if isinstance(schema, list):
            index = self.randrange(len(schema)) if depth < 6 else 0
            return encode_long(index) + self.value(schema[index], depth + 1)
        if isinstance(schema, str):
            schema = self.named.get(schema, {"type": schema})
        kind, logical = schema["type"], schema.get("logicalType")
        if (kind, logical) in RANGES:
            return encode_long(self.integer(*RANGES[kind, logical]))
        if logical == "decimal":
            number = self.integer(1 - 10 ** schema["precision"], 10 ** schema["precision"] - 1)
            size = schema.get("size", number.bit_length() // 8 + self.randint(1, 2))
            data = number.to_bytes(size, "big", signed=True)
            return data if kind == "fixed" else encode_bytes(data)
        if logical == "uuid":
            return encode_bytes(str(uuid.UUID(int=self.getrandbits(128))).encode())
        return {
            "null": lambda: b"",
            "boolean": lambda: bytes([self.randrange(2)]),
            "float": lambda: self.floating("<f"),
            "double": lambda: self.floating("<d"),
            "bytes": lambda: encode_bytes(self.randbytes(self.randrange(40))),
            "string": lambda: encode_bytes(self.text()),
            "fixed": lambda: self.randbytes(schema["size"]),
            "enum": lambda: encode_long(self.randrange(3)),
            "array": lambda: self.blocks(lambda: self.value(schema["items"], depth + 1), depth),
            "map": lambda: self.blocks(
                lambda: encode_bytes(self.text()) + self.value(schema["values"], depth + 1), depth
            ),
            "record": lambda: b"".join(self.value(f["type"], depth + 1) for f in schema["fields"]),
        }[kind]()

    def evolve(self, schema):
        """Renames, widens and adds fields, in place."""
        if isinstance(schema, list):
            for branch in schema:
                self.evolve(branch)
        elif isinstance(schema, dict) and schema["type"] == "record":
            for field in schema["fields"]:
                self.evolve(field["type"])
                if self.random() < 0.3:
                    field.update(aliases=[field["name"]], name=field["name"] + "_new")
                if field["type"] in ("int", "float", "string"):
                    wider = {"int": "long", "float": "double", "string": "bytes"}
                    field["type"] = self.choice([field["type"], wider[field["type"]]])
            kind, default = self.choice(DEFAULTS)
            schema["fields"].append({"name": "added", "type": kind, "default": default})
        elif isinstance(schema, dict):
            self.evolve(schema.get("items", schema.get("values")))


def main():
    commands, wanted = [], []
    for seed in range(int(sys.argv[1])):
        generator = Generator(seed)
        writer = generator.record(0)
        reader = copy.deepcopy(writer)
        generator.evolve(reader)
        records = [generator.value(writer) for _ in range(10)]
        commands.append({"open": AVRO, "avro": json.dumps(writer)})
        commands += [{"value": data.hex()} for data in records]
        commands.append({"open": REGISTRY, "reader": 2})
        commands += [{"id": i, "schema": json.dumps(s)} for i, s in ((1, writer), (2, reader))]
        commands += [{"value": "0000000001" + data.hex()} for data in records]
        parsed = fastavro.parse_schema(writer)
        for schema in (None, fastavro.parse_schema(reader)):
            for data in records:
                wanted.append((seed, fastavro.schemaless_reader(io.BytesIO(data), parsed, schema)))
    for result, (seed, value) in zip(run(commands), wanted, strict=True):
        ok = result["outcome"] == "row" and matches(result["value"], value)
        if not check(f"seed {seed}", ok, "" if ok else f"{result!r:.2000}\n{value!r:.2000}"):
            break
    finish("avro_random")


main()
