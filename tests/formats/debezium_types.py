"""Decodes real Debezium's events for a table of many types, from its snapshot and its stream, with
each setting of the connector. PostgreSQL must read each value as the one that it has stored.

Usage: debezium_types.py JAVA...
"""

import os
import subprocess
import sys
from pathlib import Path

from checks import check, equal, finish
from decoder import PLAIN, run
from postgres_samples import SAMPLES, quote, to_literal

EXACT = "interval.handling.mode=string,decimal.handling.mode=string"
RUNS = [
    "provide.transaction.metadata=true,heartbeat.interval.ms=1",
    EXACT + ",column.propagate.source.type=.*,hstore.handling.mode=map",
    # In these modes, Debezium itself replaces an unchanged date[] in TOAST with NULL.
    "time.precision.mode=isostring,column.exclude.list=public.toasted.t8",
    "time.precision.mode=structured,column.exclude.list=public.toasted.t8",
]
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
