"""See kafka_cutover.sh. Each seed migrates a topic of its own, while the broker is killed."""

import collections
import contextlib
import os
import random
import re
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import migrate_clients as clients
from checks import check, equal, finish, wait_for
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from migrate_clients import SOURCE, TARGET, admin, settings

PARTITIONS, RETENTION_S, PATIENCE_S, KILLS = 2, 60, 60, 2
RETENTIONS = {
    "none": {},
    "size": {"retention.bytes": str(1 << 20)},
    "time": {"retention.ms": str(RETENTION_S * 1000)},
    "segments": {"retention.bytes": str(1 << 20), "segment.bytes": str(1 << 20)},
}
SOURCE_FAILURE = r"cannot (query|connect to|read) the source|timed out|no leader in the source"
advice_followed: collections.Counter[str] = collections.Counter()


def retry(what, action):
    def attempt():
        with contextlib.suppress(KafkaException):
            return [action()]

    return wait_for(what, PATIENCE_S, attempt)[0]


class Group:
    def __init__(self, topic, number):
        self.topic, self.name, self.servers = topic, f"{topic}-{number}", SOURCE
        self.next = [0] * PARTITIONS
        with contextlib.closing(self.connect(SOURCE)) as consumer:
            self.commit(consumer, self.next)

    def connect(self, servers):
        return Consumer(settings(servers, group_id=self.name, enable_partition_eof=True))

    def commit(self, consumer, positions):
        offsets = [TopicPartition(self.topic, p, n) for p, n in enumerate(positions)]
        retry("a commit", lambda: consumer.commit(offsets=offsets, asynchronous=False))

    def poll(self, consumer, limit):
        """Yields up to `limit` records from the committed offsets, with the default reset."""
        consumer.assign([TopicPartition(self.topic, p) for p in range(PARTITIONS)])
        ended = set()
        while limit > 0 and len(ended) < PARTITIONS:
            m = wait_for(f"{self.name} gets an event", PATIENCE_S, lambda: consumer.consume(1, 1))[0]
            if m.error() is None:
                limit -= 1
                yield m
            elif m.error().code() == KafkaError._PARTITION_EOF:
                ended.add(m.partition())

    def consume(self, limit=sys.maxsize):
        with contextlib.closing(self.connect(self.servers)) as consumer:
            for m in self.poll(consumer, limit):
                expected = self.next[m.partition()]
                assert m.offset() == int(m.key()) == expected, (self.name, m.offset(), expected)
                self.next[m.partition()] += 1
            self.commit(consumer, self.next)

    def run_early(self, ends):
        """A mistake: an instance starts on Sluice before the move, and commits where it ends."""
        with contextlib.closing(self.connect(TARGET)) as consumer:
            self.commit(consumer, ends)


class Cutover:
    def __init__(self, seed):
        self.random, self.topic = random.Random(seed), f"seed-{seed}"
        self.retention = list(RETENTIONS)[seed % len(RETENTIONS)]
        self.ends, self.copy, self.copy_options = [0] * PARTITIONS, None, []
        self.finished, self.history = False, [self.retention]
        clients.create(self.topic, PARTITIONS, RETENTIONS[self.retention])
        self.groups = [Group(self.topic, number) for number in range(3)]

    def write(self, servers=SOURCE, size=20000):
        """A timestamp in the future keeps Kafka from deleting the segment by time."""
        count, errors = self.random.randint(10, 40), []
        if self.retention == "segments":  # Kafka must delete only what all groups have read
            self.catch_up(self.groups)
            count = 20
        producer = Producer(settings(servers, enable_idempotence=True))
        future_ms = int((time.time() + 3000) * 1000)
        for p in range(PARTITIONS):
            for offset in range(self.ends[p], self.ends[p] + count):
                record = {"key": str(offset), "partition": p, "timestamp": future_ms}
                value = self.random.randbytes(size)
                producer.produce(self.topic, value, callback=lambda e, _: errors.append(e), **record)
            self.ends[p] += count
        producer.flush()
        assert errors == [None] * count * PARTITIONS, errors

    def catch_up(self, groups):
        for group in groups:
            if group.servers == TARGET and not self.finished:
                self.await_copy()
            group.consume()

    # ---- the operator ----

    def copied_ends(self):
        consumer = Consumer(settings(TARGET, group_id="test"))
        with contextlib.closing(consumer), contextlib.suppress(KafkaException):
            partitions = [TopicPartition(self.topic, p) for p in range(PARTITIONS)]
            return [consumer.get_watermark_offsets(p, 5)[1] for p in partitions]

    def start_copy(self):
        if self.copy is not None and "use --accept-loss" in self.copy.log.read_text():
            advice_followed["copy --accept-loss"] += 1
            self.copy_options = ["--accept-loss", self.topic]
            self.stop_copy()
        if self.copy is None or self.copy.process.poll() is not None:
            self.copy = clients.copier(self.topic, *self.copy_options)

    def stop_copy(self):
        if self.copy is not None:
            self.copy.__exit__()
        self.copy = None

    def await_copy(self):
        def is_complete():
            self.start_copy()
            return self.copied_ends() == self.ends or time.sleep(1)

        wait_for(lambda: self.copy.log.read_text(), PATIENCE_S, is_complete)

    def follow(self, message, group):
        """Follows a failed command's advice, and returns options for the next attempt."""
        unread = set(re.findall(r"group '(\S+)' has yet to read", message))
        if "'sluice migrate copy'" in message or "does not have this partition" in message:
            kind = "run the copy"
            self.await_copy()
        elif "Run its consumers on Kafka" in message:
            kind = "consume on Kafka"
            group.consume()
        elif unread:
            kind = "catch up"
            for g in self.groups:
                if g.name in unread:
                    g.consume() if g.servers == TARGET else g.run_early(self.ends)
        elif "use --overwrite" in message:
            advice_followed["overwrite"] += 1
            return ["--overwrite"]
        else:
            kind = "wait for the source"
            assert re.search(SOURCE_FAILURE, message), message
            time.sleep(2)
        advice_followed[kind] += 1
        return []

    def run(self, verb, *options, group=None):
        command = ["sluice", "migrate", verb, "--source", SOURCE, "--topic", self.topic, *options]
        command += ["--timeout", "2s"]
        for _ in range(20):
            result = subprocess.run(command, capture_output=True, text=True, check=False)
            self.history.append(f"{' '.join(command[2:])}: {result.returncode} {result.stderr}")
            if result.returncode == 0:
                return
            command += self.follow(result.stderr, group)
        raise AssertionError("the advice does not help")

    def move(self, group):
        if group.servers == SOURCE:
            self.run("groups", "--group", group.name, group=group)
            group.servers = TARGET

    def finish(self):
        if self.retention == "time" and not self.finished:
            self.await_copy()
            time.sleep(RETENTION_S)  # a record that expires later is no fault of the migration
        self.run("finish")
        if self.retention == "size" and not self.finished:  # a put makes the limit apply
            self.write(TARGET, size=10)
        self.finished = True

    def expire(self):
        slowest = [min(g.next[p] for g in self.groups) for p in range(PARTITIONS)]
        starts = [TopicPartition(self.topic, p, n) for p, n in enumerate(slowest)]
        retry("a deletion", lambda: clients.results(admin.delete_records(starts)))

    def step(self):
        group = self.random.choice(self.groups)
        steps = {"consume": 4, "move": 2, "early": 2, "start": 2, "stop": 1}
        steps |= {} if self.finished else {"write": 5, "expire": 2, "verify": 1, "finish": 0.5}
        name = self.random.choices(list(steps), list(steps.values()))[0]
        limit = self.random.randint(1, 60)
        self.history.append(f"{name} {group.name}")
        if name == "early" and group.servers == SOURCE and (ends := self.copied_ends()):
            group.run_early(ends)
        actions = {"consume": lambda: group.consume(limit), "move": lambda: self.move(group)}
        actions |= {"start": self.start_copy, "stop": self.stop_copy, "expire": self.expire}
        actions |= {"write": self.write, "finish": self.finish}
        actions |= {"verify": lambda: self.run("verify", "--target", TARGET)}
        actions.get(name, lambda: None)()

    def migrate(self):
        for _ in range(3):
            self.write()
        for _ in range(16):
            self.step()
        last = [self.finish] + [lambda g=g: self.move(g) for g in self.groups]
        for action in self.random.sample(last, len(last)):
            action()
        self.catch_up(self.groups)
        self.write(TARGET, size=10)
        self.catch_up(self.groups)
        return [g.next for g in self.groups]


def run_seed(cutover):
    try:
        positions = cutover.migrate()
        equal(f"{cutover.topic}: all groups have all records", positions, [cutover.ends] * 3)
    except AssertionError as failure:
        check(cutover.topic, False, "\n".join([*cutover.history, str(failure)]))
    finally:
        cutover.stop_copy()


def kill_broker(seed, done):
    directory, pid = os.environ["KAFKA_DIR"], int(os.environ["SOURCE_PID"])
    java = ["java", "-Xmx640m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    java += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{directory}/lib/*"]
    draw = random.Random(seed)
    with contextlib.ExitStack() as brokers:
        for _ in range(KILLS):
            if not done.wait(draw.uniform(15, 50)):
                os.kill(pid, signal.SIGKILL)
                time.sleep(draw.uniform(1, 5))
                broker = clients.Background([*java, "kafka.Kafka", "apache.properties"])
                pid = brokers.enter_context(broker).process.pid
        done.wait()


first, count = map(int, (sys.argv[1:] + ["1", "12"][len(sys.argv) - 1 :]))
cutovers, ended = [Cutover(seed) for seed in range(first, first + count)], threading.Event()
with ThreadPoolExecutor(count + 1) as pool:
    faults = pool.submit(kill_broker, first, ended)
    try:
        list(pool.map(run_seed, cutovers))
    finally:
        ended.set()
    faults.result()
print(f"advice that was followed: {dict(advice_followed)}")
finish("cutovers from Apache Kafka")
