"""Overloads on-demand streams that Kafka clients use; read_pause.sh runs it.

Time runs 30 times as fast for the scaling, so a Fetch pauses it for 30 to 40 seconds, and a
group for one to two minutes at a time.
"""

import itertools
import json
import os
import re
import shlex
import subprocess
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
import confluent_kafka
from checks import check, equal, finish, until, wait_for
from confluent_kafka.admin import AdminClient, NewPartitions

KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
KEYS = 60  # each is written twice a second, which is three times the limit of four shards
WARNING = "an on-demand stream is above its usual limits, and does not grow"


def sluice(*words):
    command = [os.environ["COMPAT_SLUICE"], *words]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    return done.stdout + done.stderr


def describe(stream):
    return json.loads(sluice("-o", "json", "stream", "describe", stream))


def find_warnings(stream):
    logs = "".join(log.read_text() for log in Path(os.environ["COMPAT_DIR"]).glob("node-*/log"))
    return re.findall(f"{WARNING}.*stream={stream} .*", logs)


def read_audit():
    logs = Path(os.environ["COMPAT_DIR"]).glob("node-*/data/audit/*.log")
    return "".join(log.read_text() for log in logs)


def read_metrics():
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    addresses = re.findall(r"(?:127\.0\.0\.1|localhost):\d+", os.environ["ADMIN_ENDPOINTS"])
    return "".join(opener.open(f"http://{a}/metrics").read().decode() for a in addresses)


def count_held_back(stream):
    pattern = rf'^sluice_stream_held_back_shards{{stream="{stream}".* (\d+)$'
    return sum(map(int, re.findall(pattern, read_metrics(), re.MULTILINE)))


class Background(threading.Thread):
    def __init__(self, stream):
        super().__init__(daemon=True)
        self.stream, self.stopping = stream, False
        self.start()

    def stop(self):
        self.stopping = True
        self.join()


class Load(Background):
    rounds = refused = 0

    def __init__(self, stream, hot=0):
        self.keys = [*range(KEYS), *[0] * hot]
        super().__init__(stream)

    def run(self):
        endpoint = os.environ["AWS_ENDPOINT_URL_KINESIS"]
        kinesis = boto3.session.Session().client("kinesis", endpoint_url=endpoint)
        began = time.monotonic()
        while not self.stopping:
            time.sleep(max(0, began + self.rounds / 2 - time.monotonic()))
            records = [{"PartitionKey": str(k), "Data": str(self.rounds)} for k in self.keys]
            reply = kinesis.put_records(StreamName=self.stream, Records=records)
            self.refused += reply["FailedRecordCount"]
            self.rounds += 1


class Reader(Background):
    received = misordered = 0

    def run(self):
        options = {"group.id": self.stream, "auto.offset.reset": "earliest"}
        consumer = confluent_kafka.Consumer(KAFKA | options)
        consumer.subscribe([self.stream])
        expected = {str(key).encode(): itertools.count() for key in range(KEYS)}
        while not self.stopping:
            record = consumer.poll(0.3)
            if record is not None and record.error() is None:
                self.received += 1
                self.misordered += int(record.value()) != next(expected[record.key()])
        consumer.close()


def start_reading(stream, *options):
    sluice("stream", "create", stream, "--mode", "on-demand", *options)
    reader = Reader(stream)
    wait_for(f"{stream}: the pause", 30, lambda: describe(stream)["scaling_pause"])
    return reader


def await_advice(stream, cause):
    """Checks every report of the pause, and returns the words of the command in the log."""
    (warning,) = wait_for(f"{stream}: the warning", 60, lambda: find_warnings(stream))
    check(f"{stream}: the log", re.search(rf'cause="{cause}" until=\d+-', warning), warning)
    for command in "explain", "describe":
        text = sluice("stream", command, stream)
        found = re.search(rf"paused until \S.* because of {cause}\b", text)
        check(f"{stream}: {command}", found and " more shards, " in text, text)
    check(f"{stream}: the metric", count_held_back(stream) > 0)
    equal(f"{stream}: nothing has been split", describe(stream)["shards"], 4)
    return shlex.split(re.search("run '(.*?)'", warning)[1])


def await_growth(stream, what, shards=5):
    check(f"{stream}: {what}", until(70, lambda: describe(stream)["open_shards"] >= shards))


def readers_leave():
    reader, load = start_reading("left"), Load("left")
    await_advice("left", "Kafka reads")
    for _ in range(45):  # longer than one notice lasts
        time.sleep(1)
        check("left: the partitions stay", describe("left")["partitions"] == 4)
    load.stop()
    check("left: all records arrive", until(20, lambda: reader.received == load.rounds * KEYS))
    equal("left: refused and misordered records", (load.refused, reader.misordered), (0, 0))
    equal("left: warnings", len(find_warnings("left")), 1)
    reader.stop()
    load = Load("left")
    metric = r'pauses_scaling{group="left",.*stream="left"} 1'
    check("left: a metric names the group", until(20, lambda: re.search(metric, read_metrics())))
    for line in 'kafka:Fetch.*stream/left.*"kind":"anyone"', "sluice:PauseScaling.*group left":
        check(f"left: the audit log has {line}", re.search(line, read_audit()))
    sluice("group", "delete", "left")
    wait_for("left: the pause ends", 150, lambda: not describe("left")["scaling_pause"])
    await_growth("left", "it scales again without readers")
    equal("left: no pause is reported", describe("left")["scaling_pause"], None)
    load.stop()


def warm_throughput():
    reader, load = start_reading("warm"), Load("warm")
    command = await_advice("warm", "Kafka reads")
    check("warm: the request warns", "keys will move" in sluice(*command[1:]))
    await_growth("warm", "the advice adds enough shards", 12)
    check("warm: no shard is held back", until(60, lambda: count_held_back("warm") == 0))
    load.stop()
    reader.stop()


def automatic_splits():
    reader, load = start_reading("automatic", "--max-shards", "4"), Load("automatic")
    await_advice("automatic", "Kafka reads")
    (warning,) = find_warnings("automatic")
    check("automatic: the advice", re.search("--max-shards.*--kafka-splits automatic", warning))
    sluice("stream", "update", "automatic", "--max-shards", "16", "--kafka-splits", "automatic")
    equal("automatic: the option", describe("automatic")["kafka_splits"], "automatic")
    await_growth("automatic", "it grows under its reader")
    load.stop()
    reader.stop()


def hot_key():
    reader, load = start_reading("hot", "--max-shards", "64"), Load("hot", hot=25)

    def find_advice():
        text = sluice("stream", "explain", "hot")
        return re.search(r"raise --max-shards to (\d+), and run 'sluice (.*?)'", text)

    def get_limit():
        return json.loads(sluice("-o", "json", "stream", "explain", "hot"))["limit_percent"]

    advice, limit = wait_for("hot: the advice", 60, find_advice), get_limit()
    sluice("stream", "update", "hot", "--max-shards", advice[1])
    sluice(*advice[2].split())
    await_growth("hot", "the advice adds shards", int(advice[2].split()[-1]))
    equal("hot: the key keeps its limit", (get_limit(), load.refused), (limit, 0))
    load.stop()
    reader.stop()


def keyed_writes():
    sluice("stream", "create", "keyed", "--mode", "on-demand")
    producer = confluent_kafka.Producer(KAFKA)
    producer.produce("keyed", b"value", b"key")
    equal("keyed: the Kafka record", producer.flush(30), 0)
    load = Load("keyed")
    command = await_advice("keyed", "Kafka writes with keys")
    equal("keyed: the advice", command[:4], ["kafka-topics.sh", "--alter", "--topic", "keyed"])
    admin = AdminClient(KAFKA)
    admin.create_partitions([NewPartitions("keyed", int(command[-1]))])["keyed"].result()
    await_growth("keyed", "the advice adds enough shards", 12)
    load.stop()


with ThreadPoolExecutor(5) as pool:
    cases = readers_leave, warm_throughput, automatic_splits, hot_key, keyed_writes
    for result in [pool.submit(case) for case in cases]:
        result.result()
finish("on-demand streams under Kafka's clients")
