"""Producers with default settings write much faster than a shard's limit admits.

A producer is a process with the arguments TOPIC KEY COUNT SIZE. It writes COUNT records with that
key, each with its number and SIZE bytes of padding, and fails at the first error. After every
1,000 it writes the time to TOPIC-quiet, which has no limit. The delays of those are printed.
"""

import json
import os
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checks import check, equal, finish, until
from confluent_kafka.admin import AdminClient, NewTopic

ENV = os.environ
ENV["KAFKAJS_NO_PARTITIONER_WARNING"] = "1"
SERVERS, ON_SLUICE = ENV["KAFKA_BOOTSTRAP_SERVERS"], ENV["KAFKA_SERVER"] == "sluice"
RATE = 1 << 20
SOURCES = Path(__file__).parent.parent / "kafka" / "producers"
JAVA = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
JAVA += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp"]
COMMANDS = {
    "java": [*JAVA, ENV["COMPAT_CLASSPATH"], SOURCES / "Numbers.java"],
    "librdkafka": [sys.executable, SOURCES / "librdkafka.py"],
    "kafkajs": [ENV["COMPAT_NODE"], SOURCES / "kafkajs.mjs"],
    "franz-go": [f"{ENV['COMPAT_WORK']}/franz"],
}
# By topic: the client, the number of its processes, and the count and size of the records of each.
CASES = {
    **{client: (client, 1, 200_000, 1000) for client in COMMANDS},
    "java-small": ("java", 1, 200_000, 10),
    # Apache Kafka reorders from about six on, because requests time out in the sockets.
    "librdkafka-shared": ("librdkafka", 10 if ON_SLUICE else 3, 20_000, 1000),
}
admin = AdminClient({"bootstrap.servers": SERVERS})


def sluice(*arguments):
    return subprocess.check_output([ENV["COMPAT_SLUICE"], "-o", "json", *arguments], text=True)


def create_topics(topic):
    topics = [NewTopic(f"{topic}-quiet", 3, config={"message.timestamp.type": "LogAppendTime"})]
    if ON_SLUICE:
        sluice("stream", "create", topic, "--shards", "1")
    else:
        topics.append(NewTopic(topic, 1))
    for future in admin.create_topics(topics).values():
        future.result()


def read_topic(topic, layout):
    """Yields the first three words of each record, as kcat formats it."""
    command = ["kcat", "-b", SERVERS, "-Ceq", "-t", topic, "-f", f"{layout}\n"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as kcat:
        yield from (line.split()[:3] for line in kcat.stdout)


def disturb(topic):
    """Moves the leader of the first partition's shard, and splits that shard, twice."""
    for shard in "0", "1":
        time.sleep(30)
        sluice("shard", "transfer", topic, shard)
        time.sleep(30)
        sluice("shard", "split", topic, shard)
    check(f"{topic}: is split", until(20, lambda: count_open_shards(topic) == 3))


def count_open_shards(topic):
    return sum(shard["open"] for shard in json.loads(sluice("shard", "list", topic)))


def check_records(topic, processes, count):
    numbers = defaultdict(list)
    for partition, key, number in read_topic(topic, "%p %k %s"):
        numbers[key, partition].append(int(number))
    unordered = [where for where, seen in numbers.items() if seen != sorted(seen)]
    equal(f"{topic}: keys and partitions that are out of order", unordered, [])
    for key in map(str, range(processes)):
        seen = sorted(n for (k, _), part in numbers.items() if k == key for n in part)
        check(f"{topic}: {key} has each record once", seen == list(range(count)), len(seen))


def run_case(topic):
    client, processes, count, size = CASES[topic]
    create_topics(topic)
    began = time.monotonic()
    arguments = [[topic, str(key), str(count), str(size)] for key in range(processes)]
    producers = [subprocess.Popen([*COMMANDS[client], *a]) for a in arguments]
    if ON_SLUICE and topic == client:
        disturb(topic)
    equal(f"{topic}: exit statuses", [p.wait() for p in producers], [0] * processes)
    seconds, nominal = time.monotonic() - began, processes * count * size / RATE
    check(f"{topic}: is throttled", seconds > nominal / 2, seconds)
    check_records(topic, processes, count)
    delays = [int(stored) - int(sent) for stored, sent in read_topic(f"{topic}-quiet", "%T %s")]
    print(
        f"{topic}: {seconds:.0f} s for {nominal:.0f} MiB; other partitions are delayed by "
        f"{statistics.median(delays):.0f} ms (median) and {max(delays)} ms (maximum)",
        flush=True,
    )


with ThreadPoolExecutor(len(CASES)) as pool:
    list(pool.map(run_case, sys.argv[1:] or CASES))
finish("write limits")
