"""Writes and checks the records of tiering.bash.

lines PART MIB    prints that many MiB of lines: a key, a running number and random text
check PARTS MIB   checks that standard input has each of those lines once, each key's in order
kinesis STREAM    prints a stream's records through the Kinesis API, parents first
"""

import base64
import os
import random
import sys

import boto3

KEYS = 97
LINES_PER_MIB = 1024


def line(number):
    text = base64.b64encode(random.Random(number).randbytes(756))
    return b"k%02d %010d %s\n" % (number % KEYS, number, text)


def print_lines(part, mib):
    count = int(mib) * LINES_PER_MIB
    sys.stdout.buffer.writelines(map(line, range(int(part) * count, (int(part) + 1) * count)))


def check_lines(parts, mib):
    expected = list(range(KEYS))
    for got in sys.stdin.buffer:
        key = int(got[1:3])
        assert got == line(expected[key]), (got[:15], expected[key])
        expected[key] += KEYS
    total = int(parts) * int(mib) * LINES_PER_MIB
    assert sorted(expected) == list(range(total, total + KEYS)), (min(expected), total)


def print_stream(stream):
    kinesis = boto3.client("kinesis", endpoint_url=os.environ["KINESIS_ENDPOINTS"].split(",")[-1])
    for shard in kinesis.list_shards(StreamName=stream)["Shards"]:
        iterator = kinesis.get_shard_iterator(
            StreamName=stream, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON"
        )["ShardIterator"]
        is_open = "EndingSequenceNumber" not in shard["SequenceNumberRange"]
        while iterator:
            reply = kinesis.get_records(ShardIterator=iterator)
            sys.stdout.buffer.writelines(record["Data"] + b"\n" for record in reply["Records"])
            at_end = is_open and reply["MillisBehindLatest"] == 0
            iterator = None if at_end else reply.get("NextShardIterator")


{"lines": print_lines, "check": check_lines, "kinesis": print_stream}[sys.argv[1]](*sys.argv[2:])
