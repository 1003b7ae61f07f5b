"""Access to the cluster that matrix.bash has started."""

import contextlib
import json
import os
import pathlib
import subprocess
import urllib.request

import boto3
import formats
from checks import TIMEOUT_FACTOR, wait_for
from model import Model

SLUICE = os.environ["COMPAT_SLUICE"]
WORK = pathlib.Path(os.environ["COMPAT_WORK"])
KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0}
WAIT_S = 30
TIMEOUT_S = WAIT_S * TIMEOUT_FACTOR
kinesis = boto3.client("kinesis", endpoint_url=os.environ["KINESIS_ENDPOINT"])


def run(words, *args, stdin=b""):
    """Returns the output of a `sluice` command."""
    command = [SLUICE, *words.split(), *args]
    done = subprocess.run(command, input=stdin, capture_output=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, (words, done.returncode, done.stderr)
    return done.stdout


def describe(words):
    return json.loads(run(f"-o json {words}"))


def json_lines(output):
    return [json.loads(line) for line in output.splitlines()]


def get(words):
    """Returns the rows that a command prints."""
    return [formats.from_json(r) for r in json_lines(run(f"{words} --format json --kafka-offsets"))]


def put(stream, records, options=""):
    lines = "".join(json.dumps(formats.to_json(record)) + "\n" for record in records)
    run(f"put {stream} --format json {options}", stdin=lines.encode())


@contextlib.contextmanager
def running(log, *command):
    """Runs a program until the block ends. Yields the path of its output."""
    path = WORK / log
    with (
        path.open("wb") as out,
        (WORK / f"{log}.err").open("ab") as err,
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=err) as process,
    ):
        try:
            yield path
        finally:
            process.terminate()


def call_console(name, body):
    node = os.environ["ADMIN_ENDPOINTS"].split(",")[0]
    url = f"{node if '://' in node else f'http://{node}'}/api/{name}"
    request = urllib.request.Request(url, json.dumps(body).encode(), {"X-Sluice": "1"})
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(request, timeout=TIMEOUT_S) as response:
        return json.load(response)


def count_written(stream):
    """Returns the number of offsets that the stream's shards have used."""
    return sum(shard["next"] or 0 for shard in describe(f"shard list {stream}"))


def await_written(stream, count):
    wait_for(f"{stream} has {count} records", WAIT_S, lambda: count_written(stream) >= count)


class Layout:
    """A stream's shards and partitions."""

    def __init__(self, stream):
        self.shards = {s["shard"]: s for s in describe(f"shard list {stream}")}
        self.open = [shard for shard, s in self.shards.items() if s["open"]]
        links = describe(f"stream describe {stream} --partitions")
        self.partition_of = {link["shard"]: link["partition"] for link in links}
        self.partitions = max(self.partition_of.values()) + 1
        self.ancestors = {}
        for shard, s in sorted(self.shards.items()):
            parents = s["parents"]
            self.ancestors[shard] = set(parents).union(*(self.ancestors[p] for p in parents))

    def shard_of(self, partition_key):
        key = formats.hash_key(partition_key)
        ranges = ((shard, self.shards[shard]) for shard in self.open)
        return next(n for n, s in ranges if int(s["start_hash"]) <= key <= int(s["end_hash"]))


class Stream:
    def __init__(self, name, distribution):
        self.name, self.distribution = name, distribution
        self.model = Model(name, distribution)
        self.rounds = 0
        self.compacts = False
        self.layout = None
        self.transaction = None  # see states.begin()
