"""Real clients under quotas; throttling.sh runs it. Arguments select cases.

Each case has its own user and stream. Times are only checked against a minimum.
"""

import base64
import http.client
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import boto3
import botocore.config
import botocore.exceptions
import confluent_kafka
from checks import check, equal, finish, until, until_equal, wait_for

RATE = 100_000
# 800 KB, which LZ4 cannot compress.
LINES = [json.dumps({"n": n, "v": base64.b64encode(os.urandom(1485)).decode()}) for n in range(400)]
TEXT = "".join(line + "\n" for line in LINES)
THROUGHPUT = "ProvisionedThroughputExceededException"
POLICY = {"Effect": "Allow", "NotAction": ["iam:*", "sluice:DescribeActivity"], "Resource": "*"}


def addresses(variable: str) -> list[str]:
    return re.findall(r"(?:127\.0\.0\.1|localhost):\d+", os.environ[variable])


def sluice(*arguments: str, text: str = "", env: dict[str, str] | None = None) -> str:
    command = [os.environ["COMPAT_SLUICE"], *arguments]
    done = subprocess.run(command, input=text, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, (arguments, done.stderr)
    return done.stdout


def request(address: str, path: str, body: object = None, key: str = "") -> tuple[int, str]:
    connection = http.client.HTTPConnection(address, timeout=60)
    headers = {"X-Sluice": "1", "Authorization": "Basic " + base64.b64encode(key.encode()).decode()}
    if body is None:
        connection.request("GET", path)
    else:
        connection.request("POST", path, json.dumps(body), headers)
    response = connection.getresponse()
    result = response.status, response.read().decode()
    connection.close()
    return result


class User:
    def __init__(self, name: str, *quota: str) -> None:
        self.name = name
        sluice("stream", "create", name, "--shards", "1")
        sluice("user", "create", name)
        sluice("policy", "attach", "team", "--user", name)
        self.set_quota(*(quota or ("--bytes-in", str(RATE), "--bytes-out", str(RATE))))
        keys = dict(re.findall(r"(AWS_\w+)=(\S+)", sluice("user", "key", "create", name)))
        self.key, self.secret = keys["AWS_ACCESS_KEY_ID"], keys["AWS_SECRET_ACCESS_KEY"]
        self.env = os.environ | keys | {"SLUICE_CERT": "", "SLUICE_KEY": ""}
        wait_for(
            "all nodes have the key",
            10,
            lambda: all(self.console("activity", {}, node)[0] == 200 for node in range(3)),
        )

    def set_quota(self, *options: str) -> None:
        sluice("quota", "set", "--user", self.name, *options)

    def console(self, name: str, body: object, node: int = 0) -> tuple[int, str]:
        address = addresses("ADMIN_ENDPOINTS")[node]
        return request(address, f"/api/{name}", body, f"{self.key}:{self.secret}")

    def aws(self, service: str, node: int = 0) -> Any:
        return boto3.client(
            service,
            endpoint_url="https://" + addresses("KINESIS_ENDPOINTS")[node],
            aws_access_key_id=self.key,
            aws_secret_access_key=self.secret,
            config=botocore.config.Config(retries={"total_max_attempts": 1}),
        )

    def kafka(self, pauses: list[float]) -> dict[str, Any]:
        return {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": os.environ["SLUICE_CA"],
            "sasl.mechanism": "PLAIN",
            "sasl.username": self.key,
            "sasl.password": self.secret,
            "throttle_cb": lambda event: pauses.append(event.throttle_time),
        }

    def metric(self, name: str) -> float:
        text = "".join(request(address, "/metrics")[1] for address in addresses("ADMIN_ENDPOINTS"))
        return sum(map(float, re.findall(rf'sluice_user_{name}{{.*"{self.name}"}} (.*)', text)))


def check_slowed(what: str, began: float) -> None:
    """The burst and the last batch are free, and the rest takes at least 3 s."""
    seconds = time.monotonic() - began
    check(f"{what} is slowed ({seconds:.1f} s)", seconds > 3)


def error_of(call: Callable[..., object], **arguments: object) -> str:
    try:
        call(**arguments)
    except botocore.exceptions.ClientError as e:
        return str(e.response["Error"]["Code"]) if "quota" in str(e) else str(e)
    return ""


def fill(stream: str) -> None:
    for i in range(0, len(LINES), 40):
        sluice("put", stream, text="\n".join(LINES[i : i + 40]))


def test_librdkafka() -> None:
    user, pauses = User("kafka"), [0.0]
    producer = confluent_kafka.Producer(user.kafka(pauses) | {"batch.size": 200_000})
    began = time.monotonic()
    for line in LINES:
        producer.produce("kafka", line)
    equal("nothing is left to send", producer.flush(120), 0)
    check_slowed("the producer", began)
    check("the producer gets a throttle time", max(pauses) > 0)

    pauses, assignments, values = [0.0], [], []
    group = {"group.id": "g", "auto.offset.reset": "earliest", "session.timeout.ms": 6000}
    consumer = confluent_kafka.Consumer(user.kafka(pauses) | group | {"heartbeat.interval.ms": 500})
    consumer.subscribe(["kafka"], on_assign=lambda *_: assignments.append(time.monotonic()))
    while len(values) < len(LINES):
        values += [message.value().decode() for message in consumer.consume(400, 0.2)]
    check_slowed("the consumer", assignments[0])
    check("it has all records in order", values == LINES)
    check("it gets a throttle time", max(pauses) > 0)
    equal("it stays in its group", len(assignments), 1)
    consumer.close()


def test_default_batches() -> None:
    """One batch of librdkafka's default size uses the quota of ten seconds."""
    producer, errors = confluent_kafka.Producer(User("large").kafka([])), []
    for line in LINES * 2:
        producer.produce("large", line, on_delivery=lambda error, _: errors.append(error))
    equal("all batches are accepted", (producer.flush(120), set(errors)), (0, {None}))
    check("each is stored once", sluice("get", "large") == TEXT * 2)


def test_cli() -> None:
    user = User("cli")
    began = time.monotonic()
    sluice("put", "cli", text=TEXT, env=user.env)
    check_slowed("put", began)
    began = time.monotonic()
    check("get has all records in order", sluice("get", "cli", env=user.env) == TEXT)
    check_slowed("get", began)
    check("retries are not counted", len(TEXT) * 0.9 < user.metric("in_bytes_total") < 900_000)


def test_boto3() -> None:
    user = User("aws", "--bytes-in", "1024", "--bytes-out", "1024")
    record = {"StreamName": "aws", "PartitionKey": "k", "Data": os.urandom(499_999)}
    start = {"StreamName": "aws", "ShardId": "shardId-000000000000"}
    for node in range(3):  # each has its own quota, whichever leads the shard
        kinesis = user.aws("kinesis", node)
        equal("puts", [error_of(kinesis.put_record, **record) for _ in "12"], ["", THROUGHPUT])
        at = kinesis.get_shard_iterator(**start, ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
        errors = [error_of(kinesis.get_records, ShardIterator=at) for _ in "12"]
        equal("reads", errors, ["", THROUGHPUT])
    for name in "in_bytes_total", "out_bytes_total":
        equal("bytes count once", until_equal(5, lambda n=name: user.metric(n), 1.5e6), 1.5e6)

    logs, names = user.aws("logs"), {"logGroupName": "g", "logStreamName": "s"}
    logs.create_log_group(logGroupName="g")
    logs.create_log_stream(**names)
    events = [{"timestamp": int(time.time() * 1000), "message": "m"}]
    equal("Logs", error_of(logs.put_log_events, **names, logEvents=events), "ThrottlingException")
    equal("its reads", error_of(logs.get_log_events, **names), "ThrottlingException")
    sluice("connection", "create", "disk", "--kind", "files", "--address", "out")
    sluice("delivery", "create", "direct", "--to", "files:direct/", "--connection", "disk")
    put, direct = user.aws("firehose").put_record, {"Record": {"Data": b"x"}}
    expected = "ServiceUnavailableException"
    error = until_equal(10, lambda: error_of(put, DeliveryStreamName="direct", **direct), expected)
    equal("Firehose", error, expected)
    equal("the console", user.console("put", {"stream": "aws", "key": "k", "data": "x"})[0], 429)
    equal("its reads", user.console("records", {"stream": "aws"})[0], 429)
    user.set_quota("--bytes-in", str(RATE))
    check("a new quota applies", until(5, lambda: not error_of(kinesis.put_record, **record)))


def test_colleagues() -> None:
    bulk, light = (User(name, "--bytes-in", "unlimited") for name in ("bulk", "light"))
    account = "--account", "000000000000"
    sluice("quota", "set", *account, "--bytes-in", "8000", "--bytes-out", "8000")
    start = {"ShardId": "shardId-000000000000", "ShardIteratorType": "TRIM_HORIZON"}

    def use(user: User, size: int, times: int) -> list[str]:
        kinesis = user.aws("kinesis")
        record = {"StreamName": user.name, "PartitionKey": "k", "Data": os.urandom(size)}
        errors = [error_of(kinesis.put_record, **record) for _ in range(times)]
        at = kinesis.get_shard_iterator(StreamName=user.name, **start)["ShardIterator"]
        return errors + [error_of(kinesis.get_records, ShardIterator=at) for _ in "12"]

    wait_for("the account's debt", 5, lambda: use(bulk, 900_000, 1) == [THROUGHPUT] * 3)
    equal("a colleague's failed small requests", sum(map(bool, use(light, 4, 50))), 0)
    equal("the console", light.console("put", {"stream": "light", "key": "k", "data": "x"})[0], 200)
    equal("a colleague's large put", use(light, 9000, 1)[0], THROUGHPUT)
    equal("the bulk user's small requests", use(bulk, 4, 1), [THROUGHPUT] * 3)
    sluice("quota", "delete", *account)


def test_subscription() -> None:
    kinesis = User("push").aws("kinesis")
    fill("push")
    stream = kinesis.describe_stream(StreamName="push")["StreamDescription"]["StreamARN"]
    consumer = kinesis.register_stream_consumer(StreamARN=stream, ConsumerName="c")["Consumer"]
    began, values = time.monotonic(), []
    for event in kinesis.subscribe_to_shard(
        ConsumerARN=consumer["ConsumerARN"],
        ShardId="shardId-000000000000",
        StartingPosition={"Type": "TRIM_HORIZON"},
    )["EventStream"]:
        values += [record["Data"].decode() for record in event["SubscribeToShardEvent"]["Records"]]
        if len(values) >= len(LINES):
            break
    check_slowed("SubscribeToShard", began)
    check("it has all records in order", values == LINES)


def test_connections() -> None:
    user = User("few", "--connections", "1")
    sluice("put", "few", text=TEXT, env=user.env)
    check("the CLI needs one connection per node", sluice("get", "few", env=user.env) == TEXT)
    equal("they are released", until_equal(5, lambda: user.metric("connections"), 0), 0)
    first, second = user.aws("kinesis"), user.aws("kinesis")
    errors = [error_of(client.list_streams) for client in (first, second, first)]
    equal("only the second HTTP connection is refused", errors, ["", "LimitExceededException", ""])
    refused = user.metric("connections_refused_total")
    node = {"bootstrap.servers": addresses("KAFKA_BOOTSTRAP_SERVERS")[0], "log_level": 0}
    producer = confluent_kafka.Producer(user.kafka([]) | node)
    producer.produce("few", b"x")
    check("so is Kafka's", until(10, lambda: user.metric("connections_refused_total") > refused))
    user.set_quota("--connections", "5")
    equal("until the quota is raised", producer.flush(120), 0)


def test_jobs() -> None:
    user = User("jobs", "--bytes-in", str(RATE // 2), "--bytes-out", str(RATE))
    fill("jobs")
    for stream in "copied", "dead":
        sluice("stream", "create", stream, "--shards", "1")
    sql = "INSERT INTO copied SELECT n, v FROM jobs"
    sluice("query", "create", "q", sql, "--dead-letter", "dead", env=user.env)
    began = time.monotonic()
    until(60, lambda: sluice("get", "copied").count("\n") >= len(LINES), 1)
    check_slowed("the query", began)
    numbers = [json.loads(line)["n"] for line in sluice("get", "copied").splitlines()]
    equal("it writes each row once", numbers, list(range(len(LINES))))
    equal("and no dead letter", sluice("get", "dead"), "")
    check("it counts for its owner", until(5, lambda: user.metric("in_bytes_total") > 700_000))
    before = user.metric("out_bytes_total")
    status, body = user.console("statement", {"text": "SELECT sum(n) FROM jobs"})
    check("a statement completes", status == 200 and "79800" in body, body)
    check("and counts", until(5, lambda: user.metric("out_bytes_total") > before + 700_000))


def test_advice() -> None:
    user = User("advised")
    command = [os.environ["COMPAT_SLUICE"], "put", "advised"]
    err = subprocess.check_output(
        command, input=TEXT, env=user.env, stderr=subprocess.STDOUT, text=True
    )
    check("put blames the quota", "quota of" in err and "limits" not in err, err)


def test_dead_letters() -> None:
    """The dead letters of one batch need longer than the timeout of their write."""
    user = User("failing", "--bytes-in", "1")
    sluice("put", "failing", text=TEXT)
    sluice("stream", "create", "letters", "--shards", "1")
    address = f"http://{addresses('ADMIN_ENDPOINTS')[0]}/missing"
    for command in (
        f"connection create c --kind http --address {address}",
        "function create f --http c",
        "mapping create m --from failing --function f --batch 400 --window 2s --retries 0"
        " --dead-letter letters",
    ):
        sluice(*command.split(), env=user.env)
    wait_for("throttling", 90, lambda: user.metric("throttled_seconds_total") > 14)
    user.set_quota("--bytes-in", "unlimited")
    wait_for("the batch", 90, lambda: "400 failed" in sluice("mapping", "describe", "m"))
    equal("each dead letter is written once", sluice("get", "letters").count("\n"), len(LINES))


def test_failover() -> None:
    user = User("many", "--bytes-in", str(RATE // 4))
    sluice("stream", "create", "wide", "--shards", "12")
    cluster, directory = os.environ["COMPAT_CLUSTER"], os.environ["COMPAT_DIR"]
    with ThreadPoolExecutor() as pool:
        put = pool.submit(sluice, "put", "wide", "--key-regex", "(.),", text=TEXT, env=user.env)
        wait_for("throttling", 10, lambda: user.metric("throttled_seconds_total") > 0)
        subprocess.run([cluster, "kill", "3", "--dir", directory], check=True)
        put.result()
    numbers = [json.loads(line)["n"] for line in sluice("get", "wide").splitlines()]
    in_order = [n for key in range(10) for n in range(key, len(LINES), 10)]
    check("each key has its records in order", sorted(numbers, key=lambda n: n % 10) == in_order)
    equal("the lost node", json.loads(user.console("activity", {})[1])["missing_nodes"], [3])
    subprocess.run([cluster, "start", "3", "--dir", directory], check=True)


if __name__ == "__main__":
    document = json.dumps({"Version": "2012-10-17", "Statement": POLICY})
    sluice("policy", "set", "team", "-", text=document)
    cases = "librdkafka cli boto3 colleagues subscription connections jobs advice dead_letters"
    for case in sys.argv[1:] or [*cases.split(), "default_batches", "failover"]:
        globals()[f"test_{case}"]()
    finish("throttling")
