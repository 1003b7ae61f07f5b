"""Decodes the sample files of Apache Avro's test jar. Usage: avro_samples.py JAR

The product reads no container files, so their blocks are decoded here as one Avro array.
"""

import ctypes
import io
import json
import re
import sys
import zipfile
import zlib

import fastavro
from checks import check, equal, finish
from decoder import AVRO, matches, run

DATA, FILES = "share/test/data/", r"\.avro(12)?$"
jar = zipfile.ZipFile(sys.argv[1])


def decode(schema, records):
    results = run([{"open": AVRO, "avro": schema}, *({"value": data.hex()} for data in records)])
    return [result["value"] if result["outcome"] == "row" else result for result in results]


def uncompress(codec, data):
    if codec == b"snappy":  # ends with a checksum
        out = ctypes.create_string_buffer(1 << 20)
        size = ctypes.c_size_t(len(out))
        library = ctypes.CDLL("libsnappy.so.1")
        length = ctypes.c_size_t(len(data) - 4)
        assert library.snappy_uncompress(data, length, out, ctypes.byref(size)) == 0
        return out.raw[: size.value]
    return zlib.decompress(data, -15) if codec == b"deflate" else data


def read_container(data):
    """Returns the schema, and each block as its count followed by its records."""
    if data[3] == 0:  # Avro 1.2 ends each block with a marker, and has the metadata last
        _, *blocks, footer = data.split(data[4:20], 2)
        return re.search(rb'\{"type".*\}\]\}', footer)[0].decode(), blocks
    source, blocks = io.BytesIO(data[4:]), []
    meta = fastavro.schemaless_reader(source, {"type": "map", "values": "bytes"})
    while source.seek(16, io.SEEK_CUR) < len(data) - 4:  # skips the marker
        count = io.BytesIO()
        fastavro.schemaless_writer(count, "long", fastavro.schemaless_reader(source, "long"))
        records = uncompress(meta.get("avro.codec"), fastavro.schemaless_reader(source, "bytes"))
        blocks.append(count.getvalue() + records)
    return meta["avro.schema"].decode(), blocks


def decode_container(name):
    """Returns the decoder's values, after comparing them with fastavro's."""
    schema, blocks = read_container(jar.read(name))
    array, data = f'{{"type":"array","items":{schema}}}', b"".join(blocks) + b"\0"
    wanted = fastavro.schemaless_reader(io.BytesIO(data), json.loads(array))
    (values,) = decode(array, [data])
    check(name, wanted and matches(values, wanted), f"{values!r:.1000}")
    return values


decoded = {name: decode_container(name) for name in jar.namelist() if re.search(FILES, name)}
check("the jar has its samples", len(decoded) >= 13, list(decoded))
weather = [json.loads(line) for line in jar.read(DATA + "weather.json").splitlines()]
for name in ("weather.avro", "weather-snappy.avro"):
    equal(f"{name} equals weather.json", decoded[DATA + name], weather)

# The message has a header of 10 bytes. Its value is documented in the README next to it.
message = jar.read(DATA + "messageV1/test_message.bin")[10:]
equal(
    "the single-object message",
    decode(jar.read(DATA + "messageV1/test_schema.avsc").decode(), [message]),
    [{"id": 42, "name": "Bill", "tags": ["dog_lover", "cat_hater"]}],
)

# run() fails if a schema is refused. A registry stores no comments.
cases = jar.read(DATA + "schema-tests.txt").decode()
schemas = [a or b for a, b in re.findall(r"^<<INPUT(?: (.*?)$|\n(.*?)^INPUT)", cases, re.M | re.S)]
schemas += [
    jar.read(name).decode()
    for name in jar.namelist()
    if name.startswith("share/") and name.endswith(".avsc") and b"/*" not in jar.read(name)
]
run([{"open": AVRO, "avro": schema} for schema in schemas])
check("the sample schemas are accepted", len(schemas) > 35, len(schemas))
print(f"{len(decoded)} files, {sum(map(len, decoded.values()))} records, {len(schemas)} schemas")
finish("avro_samples")
