"""Reads the uncompressed Avro files of Iceberg's metadata, without any of Sluice's code."""

import io
import itertools
import json

SYNC_BYTES = 16


def read_long(file):
    number = 0
    for shift in itertools.count(0, 7):
        (byte,) = file.read(1)
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return (number >> 1) ^ -(number & 1)


def read_blocks(file, read_item):
    return [read_item() for count in iter(lambda: read_long(file), 0) for _ in range(count)]


def read_value(file, schema):
    match schema:
        case "null":
            return None
        case "boolean":
            return {b"\0": False, b"\1": True}[file.read(1)]
        case "int" | "long":
            return read_long(file)
        case "bytes":
            return file.read(read_long(file))
        case "string":
            return read_value(file, "bytes").decode()
        case list():
            return read_value(file, schema[read_long(file)])
        case {"type": "record"}:
            return {field["name"]: read_value(file, field["type"]) for field in schema["fields"]}
        case {"type": "array"}:
            return read_blocks(file, lambda: read_value(file, schema["items"]))
    return read_value(file, schema["type"])


def read_avro(data):
    """Returns the schema and the records of a container file."""
    file, records = io.BytesIO(data), []
    assert file.read(4) == b"Obj\1"
    pairs = read_blocks(file, lambda: (read_value(file, "string"), read_value(file, "bytes")))
    schema, sync = json.loads(dict(pairs)["avro.schema"]), file.read(SYNC_BYTES)
    while file.tell() < len(data):
        count, _size = read_long(file), read_long(file)
        records += [read_value(file, schema) for _ in range(count)]
        assert file.read(SYNC_BYTES) == sync
    return schema, records
