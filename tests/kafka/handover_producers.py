"""Hands the site "east" over to "west" while five producers write. See handover_producers.sh.

Usage: handover_producers.py STORE_URL JAVA_COMMAND...
"""

import contextlib
import itertools
import os
import shlex
import socket
import subprocess
import sys
import threading
import time
from collections import defaultdict
from pathlib import Path

import boto3
from checks import check, equal, finish, until, wait_for
from confluent_kafka import Producer

URL, *JAVA = sys.argv[1:]
PAUSE_S = 12  # before the restore; it is longer than a node holds one request
acknowledged, errors = defaultdict(list), defaultdict(list)
stopping = threading.Event()


def read_variables(path):
    return dict(word.split("=", 1) for word in shlex.split(Path(path).read_text()) if "=" in word)


EAST, WEST, SHOP = map(read_variables, ["east.endpoints", "west.endpoints", "shop.env"])
KEY, SECRET = SHOP["AWS_ACCESS_KEY_ID"], SHOP["AWS_SECRET_ACCESS_KEY"]


def run(site, *command):
    done = subprocess.run(command, env=os.environ | site, capture_output=True, text=True)
    assert done.returncode == 0, (command, done.stderr)
    return done.stdout


class Address:
    """Leads new connections to the first node of `site`. Like a change in DNS, a change of `site`
    leaves the existing connections open."""

    def __init__(self, variable):
        self.site, self.variable = EAST, variable
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.name = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            near = self.listener.accept()[0]
            port = int(self.site[self.variable].split(",")[0].rsplit(":", 1)[1])
            far = socket.create_connection(("127.0.0.1", port))
            for ends in (near, far), (far, near):
                threading.Thread(target=self.relay, args=ends, daemon=True).start()

    @staticmethod
    def relay(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


KAFKA, KINESIS = Address("KAFKA_BOOTSTRAP_SERVERS"), Address("KINESIS_ENDPOINTS")
NATIVE = Address("SLUICE_ENDPOINTS")


def count_up():
    for n in itertools.takewhile(lambda _: not stopping.wait(0.02), itertools.count()):
        yield n


def send_with_java(stream):
    Path("java.properties").write_text(
        f"bootstrap.servers={KAFKA.name}\nsecurity.protocol=SASL_SSL\n"
        f"ssl.truststore.type=PEM\nssl.truststore.location={EAST['SLUICE_CA']}\n"
        "sasl.mechanism=SCRAM-SHA-512\n"
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "
        f'username="{KEY}" password="{SECRET}";\n'
    )
    source = Path(__file__).with_name("producers") / "Steady.java"
    with (
        open("java.log", "w", encoding="utf-8") as log,
        subprocess.Popen(
            [*JAVA, source, "java.properties", stream],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
            text=True,
        ) as java,
    ):
        stop = threading.Thread(
            target=lambda: stopping.wait() and print(file=java.stdin, flush=True), daemon=True
        )
        stop.start()
        for line in map(str.strip, java.stdout):
            (acknowledged if line.isdigit() else errors)[stream].append(line)
    equal("Java's exit status", java.returncode, 0)


def send_with_librdkafka(stream):
    def on_delivery(error, message):
        if error is None:
            acknowledged[stream].append(message.value().decode())
        else:
            errors[stream].append(str(error))

    producer = Producer(
        {
            "bootstrap.servers": KAFKA.name,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": EAST["SLUICE_CA"],
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": KEY,
            "sasl.password": SECRET,
            "log_level": 0,
        }
    )
    for n in count_up():
        producer.produce(stream, str(n), str(n % 10), on_delivery=on_delivery)
        producer.poll(0)
    producer.flush()


def connect_boto3():
    return boto3.Session(KEY, SECRET, region_name="us-east-1").client(
        "kinesis", endpoint_url=f"https://{KINESIS.name}", verify=EAST["SLUICE_CA"]
    )


def send_with_put_record(stream):
    kinesis = connect_boto3()
    for n in count_up():
        kinesis.put_record(StreamName=stream, PartitionKey=str(n % 10), Data=str(n))
        acknowledged[stream].append(str(n))


def send_with_put_records(stream):
    """The freeze can fall within one call. As with AWS, the caller then resends the rest."""
    kinesis = connect_boto3()
    for n in count_up():
        left = [{"PartitionKey": str(k), "Data": str(10 * n + k)} for k in range(10)]
        while left:
            results = kinesis.put_records(StreamName=stream, Records=left)["Records"]
            failed = [r for r, result in zip(left, results, strict=True) if "ErrorCode" in result]
            assert failed != left, results
            acknowledged[stream] += [r["Data"] for r in left if r not in failed]
            left = failed


def send_natively(stream):
    """Only the exit status shows the outcome, so each record counts as acknowledged at once."""
    env = os.environ | EAST | {"SLUICE_ENDPOINTS": NATIVE.name}
    command = ["sluice", "put", stream, "--key-regex", "(.)$"]
    with subprocess.Popen(command, env=env, stdin=subprocess.PIPE, text=True) as put:
        for n in count_up():
            print(n, file=put.stdin, flush=True)
            acknowledged[stream].append(str(n))
    equal("the exit status of sluice put", put.returncode, 0)


def start(stream, send):
    thread = threading.Thread(target=send, args=[stream], name=stream, daemon=True)
    thread.start()
    return thread


def continues(stream):
    goal = len(acknowledged[stream]) + 20
    until(20, lambda: errors[stream] or len(acknowledged[stream]) >= goal)
    return len(acknowledged[stream]) >= goal


SENDERS = {
    "java": send_with_java,
    "librdkafka": send_with_librdkafka,
    "put_record": send_with_put_record,
    "put_records": send_with_put_records,
    "native": send_natively,
}
threading.excepthook = lambda e: errors[e.thread.name].append(repr(e.exc_value))
threads = [start(*sender) for sender in SENDERS.items()]
for name in SENDERS:
    wait_for(lambda: f"a producer does not start: {dict(errors)}", 1, lambda s=name: continues(s))

run(EAST, "sluice", "store", "hand-over")
time.sleep(PAUSE_S)
output = run(WEST, "sluice", "cluster", "restore", URL, "--passphrase-file", "passphrase.txt")
KAFKA.site = KINESIS.site = NATIVE.site = WEST
check("the offsets continue", "all offsets continue" in output, output)
for name in "put_record", "put_records":
    check(f"{name} follows its address while the first site runs", continues(name))
run(EAST, os.environ["COMPAT_CLUSTER"], "down", "--dir", "east")
for name in SENDERS:
    check(f"{name} continues at the second site", continues(name))
stopping.set()
wait_for("the producers do not end", 10, lambda: not any(t.is_alive() for t in threads))

for name in SENDERS:
    equal(f"the failed sends of {name}", errors[name][:3], [])
    stored = [int(n) for n in run(WEST, "sluice", "get", name).split()]
    equal(f"{name} has each record once", sorted(stored), sorted(map(int, acknowledged[name])))
    by_key = [[n for n in stored if n % 10 == key] for key in range(10)]
    check(f"{name} keeps the order of each key", all(v == sorted(v) for v in by_key))
    print(f"{name}: {len(stored)} records")
finish("handover_producers")
