"""Decodes real Debezium's events for a table of many types, from its snapshot and its stream, with
each setting of the connector. PostgreSQL must read each value as the one that it has stored.

Usage: debezium_types.py JAVA...
"""

import base64
import json
import os
import subprocess
import sys
from pathlib import Path

from checks import check, equal, finish
from decoder import PLAIN, run

EXACT = "interval.handling.mode=string,decimal.handling.mode=string"
RUNS = [
    "provide.transaction.metadata=true,heartbeat.interval.ms=1",
    EXACT + ",column.propagate.source.type=.*,hstore.handling.mode=map",
    # In these modes, Debezium itself replaces an unchanged date[] in TOAST with NULL.
    "time.precision.mode=isostring,column.exclude.list=public.toasted.t8",
    "time.precision.mode=structured,column.exclude.list=public.toasted.t8",
]
INFINITE = ["infinity", "-infinity"]
TIMESTAMPS = ["2024-10-04 13:05:00.123456", "1969-12-31 23:59:59.5", "12345-01-01", *INFINITE]
SAMPLES = {
    "smallint": ["-32768"],
    "bigint": ["9223372036854775807", "-9223372036854775808"],
    "real": ["0.1", "3.4028235e38", "NaN", "-Infinity"],
    "float8": ["0.30000000000000004", "5e-324", "Infinity"],
    "numeric(10,2)": ["12.5", "-0.01", "0"],
    "numeric": ["1.25", "-" + "9" * 60 + ".5", "0.000000000001", "1e20"],
    "money": ["-1234.56"],
    "boolean": ["t", "f"],
    "text": ["", 'ä "\\ \n'],
    "char(3)": ["a"],
    "bytea": ["\\x000102ff", ""],
    "uuid": ["123e4567-e89b-12d3-a456-426614174000"],
    "json": ['{"a": 1.10,\n "a": 2}', "null"],
    "jsonb": ['"text"', "null", "[1e30]"],
    "xml": ["<a/>"],
    "mood": ["sad"],
    "date": ["2024-10-04", "0001-01-01", "12345-01-01", *INFINITE],
    "time": ["13:05:00.000001", "00:00"],
    "time(3)": ["23:59:59.999"],
    "timetz": ["13:05:00.5Z"],
    "timestamp": TIMESTAMPS,
    "timestamp(3)": TIMESTAMPS,
    "timestamptz": [*TIMESTAMPS, "0044-03-15 12:00 BC"],
    "interval": ["1 day", "-1 day -01:01:01.5", "0", "00:00:00.000001"],
    "bit(10)": ["0100000101", "0000000000"],
    "varbit": ["101"],
    "inet": ["10.0.0.1/8"],
    "int4range": ["[1,5)"],
    "point": ["(1.5,-2)"],
    "circle": ["<(1,2),3>"],
    "line": ["{1,2,3}"],
    "box": ["(3,4),(1,2)"],
    "lseg": ["[(1,2),(3,4)]"],
    "path": ["[(1,2),(3,4),(5,0)]", "((1,2),(3,4),(5,0))"],
    "polygon": ["((1,2),(3,4),(5,0))"],
    "hstore": ['"a"=>"1", "b"=>NULL'],
    "int[]": ["{1,NULL}", "{}"],
    "text[]": ['{"a,b",NULL}'],
    "date[]": ["{2024-10-04}"],
    "timestamp[]": ['{"2024-10-04 13:05:00.123456"}'],
    "numeric(6,2)[]": ["{1.5}"],
}
COLUMNS = {f"c{i}": kind for i, kind in enumerate(SAMPLES)}
ROWS = max(map(len, SAMPLES.values()))
MANY = "FROM generate_series(1, 3000) i"
TOASTED = {
    "text": "string_agg(md5(i::text), '')",
    "bytea": "string_agg(md5(i::text)::bytea, '')",
    "jsonb": "jsonb_agg(md5(i::text))",
    "hstore": "hstore(array_agg(i::text), array_agg(md5(i::text)))",
    "text[]": "array_agg(md5(i::text))",
    "bytea[]": "array_agg(md5(i::text)::bytea)",
    "uuid[]": "array_agg(md5(i::text)::uuid)",
    "int[]": "array_agg(hashint4(i))",
    "date[]": "array_agg(date '2000-01-01' + hashint4(i) % 30000)",
}
CHANGES = f"""
    INSERT INTO samples SELECT id + 100, {", ".join(COLUMNS)} FROM samples;
    DELETE FROM samples WHERE id >= 100;
    UPDATE toasted SET n = n + 1;
    SELECT pg_logical_emit_message(true, 'prefix', 'content');
    TRUNCATE finished"""


def sql(text):
    address = f"postgresql://postgres@{os.environ['STORE_POSTGRES']}"
    command = ["psql", address, "-qAt", "-v", "ON_ERROR_STOP=1"]
    return subprocess.check_output(command, input=text, text=True)


def quote(text):
    return "NULL" if text is None else "'" + text.replace("'", "''") + "'"


def create_tables():
    columns = ", ".join(f"{name} {kind}" for name, kind in COLUMNS.items())
    toasted = ", ".join(f"{value} AS t{i}" for i, value in enumerate(TOASTED.values()))
    rows = ", ".join(
        f"({i}, {', '.join(quote(s[i] if i < len(s) else None) for s in SAMPLES.values())})"
        for i in range(ROWS)
    )
    sql(f"""CREATE EXTENSION hstore; CREATE TYPE mood AS ENUM ('sad');
        CREATE TABLE samples (id int PRIMARY KEY, {columns}); INSERT INTO samples VALUES {rows};
        CREATE TABLE toasted AS SELECT 0 AS n, {toasted} {MANY};
        ALTER TABLE toasted ADD k int PRIMARY KEY DEFAULT 1; CREATE TABLE finished (id int);
        CREATE FUNCTION reads_as(value text, kind text) RETURNS text LANGUAGE plpgsql AS $$
        BEGIN
            EXECUTE format('SELECT %L::%s::text', value, kind) INTO value;
            RETURN value;
        EXCEPTION WHEN OTHERS THEN RETURN SQLERRM;
        END $$""")


def to_literal(value, kind):
    """Returns a decoded value as PostgreSQL's input."""
    if value is None:
        return None
    if isinstance(value, list):
        return "{" + ",".join("NULL" if v is None else json.dumps(str(v)) for v in value) + "}"
    if kind == "bytea":
        return "\\x" + base64.b64decode(value).hex()
    if kind == "hstore":
        pairs = json.loads(value) if isinstance(value, str) else value
        return ",".join(f"{json.dumps(k)}=>{json.dumps(v)}" for k, v in pairs.items())
    return str(value)


def check_rows(settings, rows):
    equal(f"{settings}: rows of the snapshot and the stream", len(rows), 2 * ROWS)
    query = "".join(
        f"SELECT {row['id']}, {quote(kind)}, {name}::text, v, {quote(str(row.get(name)))} "
        f"FROM samples, reads_as({quote(to_literal(row.get(name), kind))}, {quote(kind)}) v "
        f"WHERE id = {row['id'] % 100} AND {name}::text IS DISTINCT FROM v;\n"
        for row in rows
        for name, kind in COLUMNS.items()
    )
    equal(f"{settings}: values that differ", sql(query).splitlines(), [])


def main():
    create_tables()
    port = os.environ["STORE_POSTGRES"].split(":")[1].split("/")[0]
    source = str(Path(__file__).with_name("Capture.java"))
    command = [*sys.argv[1:], "-Dfile.encoding=UTF-8", source, port, CHANGES, *RUNS]
    lines = [line.split(b"\t") for line in subprocess.check_output(command).splitlines()]
    for number, settings in enumerate(RUNS):
        records = [
            {"key": key.hex() or None, "value": value.hex() or None}
            for run_number, key, value in lines
            if int(run_number) == number
        ]
        results = run([{"open": PLAIN, "debezium": 1}, *records])
        by_outcome = {"failed": [], "skipped": []}
        for result in results:
            by_outcome.setdefault(result["outcome"], []).append(result)
        equal(f"{settings}: failures", [r["reason"] for r in by_outcome["failed"]], [])
        check_rows(settings, [r["value"] for r in by_outcome["row"] if "id" in r["value"]])
        deleted = [r["key"]["id"] for r in by_outcome["delete"]]
        equal("deletes and tombstones", sorted(deleted), sorted([*range(100, 100 + ROWS)] * 2))
        equal("truncations", len(by_outcome["truncate"]), 1)
        snapshot, update = (r for r in by_outcome["row"] if "n" in r["value"])
        equal("the snapshot has all values", snapshot["unavailable"], [])
        equal("the update lacks those in TOAST", update["value"], {"n": number + 1, "k": 1})
        names = [f"t{i}" for i in range(len(TOASTED) - ("exclude" in settings))]
        equal("and names them", update["unavailable"], names)
        reasons = {r["reason"] for r in by_outcome["skipped"]}
        check(f"{settings}: records without rows", len(reasons) == (1 if number else 3), reasons)
    finish("debezium_types")


main()
