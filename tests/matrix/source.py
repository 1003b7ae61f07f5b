"""Finds the product's writers, readers and states in the source tree."""

import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
WRITE_CALLS = (
    "sluice_producer_open|sluice_publisher_open|sluice_put|sluice_put_extras|front_producer_open"
    "|sluice_transform_(?:run|start)|transform_open_hosted|core_stream_new"
)
READ_CALLS = (
    "sluice_fetch|job_fetch|sluice_get|sluice_subscription_open|sluice_reader_open|front_fetch"
    "|front_subscription_open|partition_read_start|sluice_consumer_(?:open|run|run_until|start)"
    "|sluice_transform_(?:run|start)|transform_open_hosted"
)
# These implement the calls. All writers and readers depend on them.
LIBRARIES = (
    "client/lib/",
    "client/consumer/",
    "client/publisher/",
    "client/transform/",
    "server/front/",
    "server/partition/",
)


def find_all(pattern, path):
    """Returns all matches. Fails if there is none, so that a reformatted table is not skipped."""
    found = re.findall(pattern, (ROOT / path).read_text(), re.DOTALL)
    if not found:
        raise SystemExit(f"cannot find {pattern} in {path}: update {__file__}")
    return found


def callers(calls):
    """Returns the C files that call one of the functions."""
    pattern = re.compile(rf"\b(?:{calls})\(".encode())
    paths = (path for top in ("client", "server") for path in (ROOT / top).rglob("*.c"))
    names = {str(path.relative_to(ROOT)) for path in paths if pattern.search(path.read_bytes())}
    return {name for name in names if not name.startswith(LIBRARIES)}


def proto_enum(name):
    body = find_all(rf"enum {name} \{{(.*?)\}}", "proto/sluice.proto")[0]
    return [value for value, number in re.findall(r"(\w+) = (\d+);", body) if number != "0"]


def codecs():
    body = find_all(r"enum batch_codec \{(.*?)\}", "proto/batch.h")[0]
    return [name.lower() for name in re.findall(r"BATCH_(\w+) =", body)]


def kafka_codecs():
    return [name.removeprefix("kafka_") for name in codecs() if name.startswith("kafka_")]


def labeled(label, names):
    return {f"{label} {name}" for name in names}


def kinesis_operations(pattern):
    return find_all(rf"OPERATION\(({pattern}),", "server/aws/kinesis/kinesis_operations.c")


def writers():
    return (
        callers(WRITE_CALLS)
        | labeled("Kinesis", kinesis_operations(r"PutRecord\w*"))
        | labeled("codec", codecs())
    )


def readers():
    return (
        callers(READ_CALLS)
        | labeled("Kinesis", kinesis_operations(r"GetRecord\w*|Subscribe\w*"))
        | labeled("job", proto_enum("JobKind"))
    )


def states():
    """A shard changes only through its log, so each kind of entry can lead to another state."""
    kinds = find_all(r"enum shard_entry_kind \{(.*?)\}", "server/shard/shard_entry.h")[0]
    reshards = find_all(r"enum Kind \{ (SPLIT.*?)\}", "proto/sluice.proto")[0]
    return (
        labeled("entry", re.findall(r"SHARD_ENTRY_(\w+)", kinds))
        | labeled("reshard", re.findall(r"(\w+) = \d+;", reshards))
        | labeled("cleanup", proto_enum("Cleanup"))
        | labeled("distribution", proto_enum("Distribution"))
    )
