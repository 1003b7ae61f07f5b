"""The clients and commands with which the tests of `sluice migrate` drive both clusters."""

import contextlib
import itertools
import os
import socket
import socketserver
import subprocess
import threading
import time
from pathlib import Path

from checks import check, wait_for
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

SOURCE, TARGET = os.environ["SOURCE_SERVERS"], os.environ["KAFKA_BOOTSTRAP_SERVERS"]
COMPACTED = {"cleanup.policy": "compact", "min.compaction.lag.ms": "0"}
COMPACTED |= {"max.compaction.lag.ms": "1000", "segment.ms": "1000"}
log_numbers = itertools.count()


def settings(servers, **more):
    named = {name.replace("_", "."): value for name, value in more.items()}
    return {"bootstrap.servers": servers, "log_level": 0, "enable.metrics.push": False, **named}


admin = AdminClient(settings(SOURCE))


def results(futures):
    return [future.result() for future in futures.values()]


def create(topic, partitions=1, config=None):
    results(admin.create_topics([NewTopic(topic, partitions, config=config or {})]))


def write(topic, records, servers=SOURCE):
    """Writes records, given as arguments of produce(). Returns their offsets or errors."""
    producer, outcomes = Producer(settings(servers, message_max_bytes=20 << 20)), []
    for record in records:
        arguments = {"partition": 0, **record}
        producer.produce(topic, callback=lambda e, m: outcomes.append(e or m.offset()), **arguments)
    producer.flush()
    return outcomes


def numbered(count, **more):
    return [{"key": f"key {i}", "value": f"value {i}", **more} for i in range(count)]


def read(servers, topic):
    """Returns all committed records, in the order of their partitions and offsets."""
    consumer = Consumer(settings(servers, group_id="test", enable_partition_eof=True))
    left = set(consumer.list_topics(topic).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, p, -2) for p in left])
    records = []
    while left:
        m = consumer.poll(120)
        if m.error():
            assert m.error().code() == KafkaError._PARTITION_EOF, m.error()
            left.discard(m.partition())
        else:
            position = (m.partition(), m.offset())
            records.append((position, m.key(), m.value(), m.headers(), m.timestamp()[1]))
    consumer.close()
    return sorted(records, key=lambda record: record[0])


def newest_values(servers, topic):
    newest = {(record[0][0], record[1]): record for record in read(servers, topic)}
    return {key: record for key, record in newest.items() if record[2] is not None}


def sluice(*arguments, status=0, says="", env=None):
    """Runs the command, checks its status and a part of its output, and returns its stdout."""
    environment = os.environ | (env or {})
    run = subprocess.run(
        ["sluice", *arguments], capture_output=True, text=True, env=environment, check=False
    )
    seen = f"status {run.returncode}: {run.stdout}{run.stderr}"
    check(f"{' '.join(arguments)}: {says}", run.returncode == status and says in seen, seen)
    return run.stdout


def migrate(verb, topic, *options, **expected):
    target = [] if "--target" in options else ["--target", TARGET]
    more = {"copy": ["--once"], "verify": target}.get(verb, [])
    more += ["--source", SOURCE, "--topic", topic]
    return sluice("migrate", verb, *more, *options, **expected)


def node(action, number, directory=os.environ["COMPAT_DIR"]):
    command = [os.environ["COMPAT_CLUSTER"], action, str(number), "--dir", directory]
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)


class Background(contextlib.AbstractContextManager):
    def __init__(self, command, env=None):
        self.command, self.env = command, os.environ | (env or {})
        self.log = Path(f"background-{next(log_numbers)}.log")
        self.start()

    def start(self):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, env=self.env)

    def restart(self):
        check(f"{self.log} has kept running", self.process.poll() is None, self.log.read_text())
        self.__exit__()
        self.start()

    def expect(self, text):
        output = self.log.read_text
        wait_for(lambda: f"'{text}' in {output()}", 20, lambda: text in output())

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()


def copier(topic, *options):
    return Background(["sluice", "migrate", "copy", "--source", SOURCE, "--topic", topic, *options])


@contextlib.contextmanager
def altered_source(api_key, alter):
    """Yields the address of a proxy that calls alter(response, version) for one kind of request."""
    host, port = SOURCE.split(":")

    def encode_address(number):
        return host.encode() + number.to_bytes(4, "big")

    def read_frame(file):
        size = file.read(4)
        return size + file.read(int.from_bytes(size, "big"))

    class Relay(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection((host, port)) as broker:
                responses = broker.makefile("rb")
                while request := read_frame(self.rfile):
                    broker.sendall(request)
                    response = read_frame(responses).replace(*addresses)
                    matches = request[5] == api_key
                    self.wfile.write(alter(response, request[7]) if matches else response)

    with socketserver.ThreadingTCPServer((host, 0), Relay) as proxy:
        addresses = encode_address(int(port)), encode_address(proxy.server_address[1])
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield f"{host}:{proxy.server_address[1]}"
        proxy.shutdown()


@contextlib.contextmanager
def load():
    """Writes to the topics load-*. Yields the values that are committed to load-transactional."""
    create("load-plain", 3)
    create("load-compacted", 2, COMPACTED)
    create("load-transactional", 2)
    plain = Producer(settings(SOURCE, compression_type="lz4", enable_idempotence=True))
    transactional = Producer(settings(SOURCE, transactional_id="load"))
    transactional.init_transactions()
    committed, stop = [], threading.Event()

    def produce():
        for turn in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            values = [f"{turn}.{i}".encode() for i in range(1000)]
            transactional.begin_transaction()
            for i, value in enumerate(values):
                plain.produce("load-plain", value * 20, value, headers=[("turn", str(turn))])
                plain.produce("load-compacted", value if i % 7 else None, str(turn * i % 301))
                transactional.produce("load-transactional", value, value)
            transactional.flush()
            if turn % 3 == 1:
                transactional.abort_transaction()
            else:
                transactional.commit_transaction()
                committed.extend(values)
            plain.flush()
            time.sleep(0.1)

    thread = threading.Thread(target=produce, daemon=True)
    thread.start()
    yield committed
    check("the load has kept running", thread.is_alive())
    stop.set()
    thread.join()


def await_progress():
    """Waits for a newly copied record."""
    command = ["kcat", "-b", TARGET, "-CEq", "-t", "load-plain", "-o", "end", "-c", "1"]
    subprocess.run(command, capture_output=True, timeout=150, check=True)


def kill_in_turn(copy):
    for number in (1, 2, 3):
        await_progress()
        node("kill", number)
        await_progress()
        copy.restart()
        node("start", number)


def check_load(committed):
    for topic in ("load-plain", "load-transactional"):
        records = read(TARGET, topic)
        check(f"{topic}: {len(records)} equal records", records and records == read(SOURCE, topic))
    check("exactly the committed records", sorted(r[2] for r in records) == sorted(committed))
    state = newest_values(TARGET, "load-compacted")
    check(f"{len(state)} equal keys", state and state == newest_values(SOURCE, "load-compacted"))
    migrate("verify", "load-*")
