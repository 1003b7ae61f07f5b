"""Values of PostgreSQL's types, for the tests with real Debezium."""

import base64
import json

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


def quote(text):
    return "NULL" if text is None else "'" + text.replace("'", "''") + "'"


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
