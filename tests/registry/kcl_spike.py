"""Measures the delays of two default KCL workers: through one split, and in a tenfold spike."""

import atexit
import collections
import os
import subprocess
import threading
import time

from checks import check, equal, finish, until
from fixture import open_shards
from spikes import count_generations, lower_limit, put_steadily, sluice
from wire import endpoints

KCL = f"{os.environ['COMPAT_KCL']}/3.5.1"
JAVA = ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Ddefaults=true"]
ENV = os.environ | {
    f"AWS_ENDPOINT_URL_{name}": endpoints[0] for name in ("KINESIS", "DYNAMODB", "CLOUDWATCH")
}
received = {}


def consume(stream):
    words = f"-cp {KCL}/classes:{KCL}/jars/* Worker {stream} {stream} one /dev/stdout pushed"
    with open(f"{ENV['COMPAT_WORK']}/{stream}.log", "w") as log:
        process = subprocess.Popen(
            [*JAVA, *words.split()],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
            text=True,
            env=ENV,
        )
    atexit.register(process.kill)
    for line in process.stdout:
        if line.startswith("record "):
            received.setdefault(int(line.split()[-1]), time.monotonic())


def has_received(sent):
    return all(n in received for n in sent)


def measure(stream, shards, seconds, change):
    first, _ = put_steadily(stream, 2, 1)
    check(f"{stream}: the KCL starts", until(200, lambda: has_received(first)))
    change()
    sent, errors = put_steadily(stream, shards, seconds)
    equal(f"{stream}: refusals", errors, [])
    check(f"{stream}: every record arrives", until(120, lambda: has_received(sent)))
    began, delays = min(sent.values()), collections.Counter()
    for n, at in sent.items():
        period = int(at - began) // 10
        delays[period] = max(delays[period], received.get(n, float("inf")) - at)
    print(f"{stream}: for each 10 s:", *(f"{delay:.0f}" for delay in delays.values()))
    print(
        f"{stream}: {len(open_shards(stream))} shards after {count_generations(stream)}",
        f"generations, and a delay of at most {max(delays.values()):.1f} s",
        flush=True,
    )


lower_limit()
sluice("stream", "create", "split", "--shards", "4")
sluice("stream", "create", "spike", "--mode", "on-demand")
for name in "split", "spike":
    threading.Thread(target=consume, args=[name], daemon=True).start()
measure("split", 1, 10, lambda: sluice("shard", "split", "split", "0"))
measure("spike", 40, 300, lambda: None)
finish("the KCL in a spike")
