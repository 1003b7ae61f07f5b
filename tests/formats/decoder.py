"""Runs sluice-format-decode, and computes its expected output from fastavro's values."""

import base64
import datetime
import decimal
import json
import math
import os
import struct
import subprocess
import uuid

PLAIN, AVRO, REGISTRY = range(3)


def run(commands):
    """Returns the result of each command that is a record. Fractions are Decimals."""
    done = subprocess.run(
        [os.environ["SLUICE_FORMAT_DECODE"]],
        input="".join(json.dumps(command) + "\n" for command in commands).encode(),
        stdout=subprocess.PIPE,
        check=True,
    )
    return [json.loads(line, parse_float=decimal.Decimal) for line in done.stdout.splitlines()]


def single(number):
    return struct.unpack("<f", struct.pack("<f", number))[0]


def matches_float(actual, wanted):
    if not math.isfinite(wanted):
        return actual == {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}[str(wanted)]
    if isinstance(actual, int):  # the reader's schema has promoted it
        return wanted in (float(actual), single(actual))
    if not isinstance(actual, decimal.Decimal) or actual.is_signed() != (str(wanted)[0] == "-"):
        return False
    # fastavro widens a float. Its own digits are those that are read back as the same float.
    return float(actual) == wanted or (abs(actual) < 1e39 and single(float(actual)) == wanted)


def matches(actual, wanted):
    """Returns whether the decoder's JSON means the same as fastavro's value."""
    if isinstance(wanted, dict):
        same_keys = isinstance(actual, dict) and actual.keys() == wanted.keys()
        return same_keys and all(matches(actual[key], wanted[key]) for key in wanted)
    if isinstance(wanted, list):
        same_size = isinstance(actual, list) and len(actual) == len(wanted)
        return same_size and all(map(matches, actual, wanted))
    if isinstance(wanted, float):
        return matches_float(actual, wanted)
    if isinstance(wanted, bytes):
        return actual == base64.b64encode(wanted).decode()
    if isinstance(wanted, decimal.Decimal):
        return str(decimal.Decimal(actual)) == str(wanted)
    if isinstance(wanted, (datetime.date, datetime.time)):
        return isinstance(actual, str) and type(wanted).fromisoformat(actual) == wanted
    if isinstance(wanted, uuid.UUID):
        return actual == str(wanted)
    return type(actual) is type(wanted) and actual == wanted
