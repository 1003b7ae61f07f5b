"""Real clients in the zone of node 2; zones.sh runs it."""

import atexit
import os
import re
import subprocess
import urllib.request
from collections.abc import Callable
from functools import partial
from pathlib import Path

import boto3
import confluent_kafka
from checks import check, equal, finish, until, wait_for

SHARDS = 3
written: list[str] = []


def address(variable: str, node: int) -> str:
    return re.findall(r"(?:127\.0\.0\.1|localhost):\d+", os.environ[variable])[node - 1]


def sluice(words: str, text: str = "") -> str:
    command = [os.environ["COMPAT_SLUICE"], *words.split()]
    return subprocess.check_output(command, input=text, text=True)


def change_node(verb: str) -> None:
    command = [os.environ["COMPAT_CLUSTER"], verb, "2", "--dir", os.environ["COMPAT_DIR"]]
    subprocess.run(command, check=True)


def sum_other_zones(pattern: str) -> int:
    total = 0
    for node in 1, 3:
        with urllib.request.urlopen(f"http://{address('ADMIN_ENDPOINTS', node)}/metrics") as page:
            values = re.findall(rf"^sluice_{pattern}_total (\d+)", page.read().decode(), re.M)
        assert values, pattern
        total += sum(map(int, values))
    return total


def start_cli(name: str, words: str) -> Callable[[], list[str]]:
    path = Path(os.environ["COMPAT_WORK"], name)
    with path.open("w") as out:
        process = subprocess.Popen(
            [os.environ["COMPAT_SLUICE"], *words.split()],
            stdout=out,
            env=os.environ | {"SLUICE_ZONE": "z2"},
        )
    atexit.register(process.kill)
    return lambda: path.read_text().split()


def start_kafka() -> Callable[[], list[str]]:
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "security.protocol": "ssl",
            "ssl.ca.location": os.environ["SLUICE_CA"],
            "ssl.certificate.location": os.environ["SLUICE_CERT"],
            "ssl.key.location": os.environ["SLUICE_KEY"],
            "group.id": "g",
            "enable.auto.commit": False,
            "client.rack": "z2",
            "auto.offset.reset": "error",
            "log_level": 0,
        }
    )
    consumer.assign([confluent_kafka.TopicPartition("s", p, 0) for p in range(SHARDS)])
    values: list[str] = []

    def poll() -> list[str]:
        for message in consumer.consume(1000, 0.1):
            assert not message.error(), message.error()
            values.append(message.value().decode())
        return values

    return poll


def read_delivery() -> list[str]:
    files = Path(os.environ["SLUICE_WORKER_FILE_DIRECTORY"]).rglob("copy-*")
    return [value for path in files for value in re.findall(r"<\d+>", path.read_text())]


def read_kinesis() -> list[str]:
    kinesis = boto3.client("kinesis", endpoint_url="https://" + address("KINESIS_ENDPOINTS", 2))
    values = []
    for shard in kinesis.list_shards(StreamName="s")["Shards"]:
        iterator = kinesis.get_shard_iterator(
            StreamName="s", ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON"
        )["ShardIterator"]
        records = kinesis.get_records(ShardIterator=iterator)["Records"]
        values += [record["Data"].decode() for record in records]
    return values


def has_all(read: Callable[[], list[str]]) -> bool:
    return len(read()) >= len(written)


def put_and_read() -> int:
    """Returns the bytes that the other zones have served for a new batch of records."""
    before = sum_other_zones("(?:fetch|push)_bytes")
    lines = [f"<{len(written) + i:06}>" for i in range(60)]
    sluice("put s", "".join(line + "\n" for line in lines))
    written.extend(lines)
    for name, read in readers.items():
        wait_for(f"{name} reads all records", 10, partial(has_all, read))
    return sum_other_zones("(?:fetch|push)_bytes") - before


sluice(f"stream create s --shards {SHARDS}")
sluice("consumer register s audit")
sluice("connection create disk --kind files --address out")
sluice("delivery create copy --from s --start oldest --every 1s --to files:s/ --connection disk")
readers = {
    "librdkafka": start_kafka(),
    "get": start_cli("get", "get s --follow"),
    "tail": start_cli("tail", "tail s --consumer audit --start oldest"),
    "a polling application": start_cli("polled", "consume polled s"),
    "a pushed application": start_cli("pushed", "consume pushed s --push"),
    "the delivery": read_delivery,
}
check("all readers stay in their zone", until(10, lambda: put_and_read() == 0))
served = sum_other_zones("fetch_bytes")
equal("GetRecords returns all records", sorted(read_kinesis()), written)
equal("from its node's replicas", sum_other_zones("fetch_bytes"), served)

crossed = sum_other_zones("read_cross_zone_bytes")
change_node("kill")
check("other zones serve the readers of a dead node", put_and_read() > 0)
check("the metric shows it", sum_other_zones("read_cross_zone_bytes") > crossed)
change_node("start")
check("the readers return", until(30, lambda: put_and_read() == 0, 1))
for reader, read_all in readers.items():
    equal(f"{reader} has each record once", sorted(read_all()), written)
finish("zones")
