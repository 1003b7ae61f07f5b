"""Kafka's records in Sluice's tools and jobs. ../matrix compares what all readers get."""

import json
import os
import subprocess
from collections import defaultdict
from typing import Any, NamedTuple

import mock_http
from checks import check, equal
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from harness import matches, run, soon

SLUICE = os.environ["COMPAT_SLUICE"]
KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
T0 = 1_700_000_040_000  # a whole minute
HOSTILE = "\"'</td><script>\x1b[2J\n%s\\"


class Message(NamedTuple):
    key: bytes | None
    value: bytes | None
    timestamp: int
    headers: list[tuple[str, bytes | None]]


MESSAGES = [
    Message(
        b"k", b'{"n":1}', T0, [("a", b"1"), ("a", b"2"), ("none", None), ("empty", b"")]
    ),
    Message(None, b'{"n":2}', T0 + 1, [(HOSTILE, HOSTILE.encode())]),
    Message(b"k", None, T0 + 2, []),
    Message(b"\xfe\0", b'{"n":3}', T0 + 3, [("a", b"\xff")]),
    Message(None, None, T0 + 4, []),
    Message(b"", b'{"n":4}', T0 + 600_000, []),
]
EXTRAS = [
    {
        "timestamp_ms": T0,
        "headers": [
            {"name": "a", "value": "1"},
            {"name": "a", "value": "2"},
            {"name": "none", "value": None},
            {"name": "empty", "value": ""},
        ],
    },
    {"timestamp_ms": T0 + 1, "headers": [{"name": HOSTILE, "value": HOSTILE}]},
    {"timestamp_ms": T0 + 2, "null_value": True},
    {
        "timestamp_ms": T0 + 3,
        "key_base64": "/gA=",
        "headers": [{"name": "a", "value_base64": "/w=="}],
    },
    {"timestamp_ms": T0 + 4, "null_value": True},
    {"timestamp_ms": T0 + 600_000, "key": ""},
]
received: dict[str, list[Any]] = defaultdict(list)


class Endpoint(mock_http.Handler):
    """Functions and webhooks. It keeps the bodies by path."""

    protocol_version = "HTTP/1.0"

    def do_POST(self) -> None:
        body = json.loads(self.body)
        received[self.path].append(body)
        result = {}
        if self.path == "/reject":
            result["records"] = [
                r | {"result": "ProcessingFailed"} for r in body["records"]
            ]
        status = 500 if self.path == "/fail" else 200
        self.respond(status, json.dumps(result), {"Content-Length": None})


server = mock_http.Server(Endpoint).start()


def sluice(words: str, *args: str, stdin: str = "", status: int = 0) -> str:
    """Returns the output of a command, or its error message if it must fail."""
    command = [SLUICE, *words.split(), *args]
    done = subprocess.run(
        command, input=stdin, text=True, capture_output=True, timeout=300, check=False
    )
    assert done.returncode == status, (words, done.returncode, done.stderr)
    return done.stderr if status else done.stdout


def json_lines(text: str) -> list[Any]:
    return [json.loads(line) for line in text.splitlines()]


def create(*streams: str) -> None:
    for stream in streams:
        sluice(f"stream create {stream} --shards 1")


def create_function(name: str) -> None:
    sluice(
        f"connection create {name} --kind http --address http://127.0.0.1:{server.server_port}/{name}"
    )
    sluice(f"function create {name} --http {name}")


def produce(topic: str, messages: list[Message]) -> None:
    errors = []
    producer = Producer(
        KAFKA | {"partitioner": "murmur2_random", "enable.idempotence": True}
    )
    for m in messages:
        producer.produce(
            topic, **m._asdict(), on_delivery=lambda e, _: errors.append(e)
        )
    producer.flush(120)
    assert errors == [None] * len(messages), errors


def consume(topic: str, n: int) -> list[Message]:
    consumer = Consumer(
        KAFKA
        | {"group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 50}
    )
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    found = consumer.consume(n, 120)
    consumer.close()
    return [
        Message(m.key(), m.value(), m.timestamp()[1], m.headers() or []) for m in found
    ]


def command_line() -> None:
    exported = sluice("get source --format json")
    equal("get shows the extras", [r["extras"] for r in json_lines(exported)], EXTRAS)
    check("get escapes control characters", "\x1b" not in exported)
    create("imported", "options")
    sluice("put imported --format json", stdin=exported.replace("\n", "\r\n \n"))
    equal("put imports an export", consume("imported", len(MESSAGES)), MESSAGES)

    refused = {
        "x": "not valid JSON",
        '{"data":null}': "must have a string",
        '{"data":"","headers":[]}': "unknown field",
        '{"key":"k"}': 'with "data"',
        '{"data":"","extras":{"headers":[1]}}': "header 1 must be",
        json.dumps(
            {"data": "", "extras": {"timestamp_ms": T0 * 1000}}
        ): "in the future",
    }
    for line, message in refused.items():
        matches(
            "put refuses a bad line",
            sluice("put options --format json", stdin=line, status=1),
            message,
        )
    sluice(f"put options --key k --header a=b=c --header n --timestamp {T0}", stdin="v")
    sluice(f"put options --delete --null --timestamp {T0}", stdin="k")
    wanted = [
        Message(b"k", b"v", T0, [("a", b"b=c"), ("n", None)]),
        Message(b"k", None, T0, []),
    ]
    equal("put sets extras by options", consume("options", 2), wanted)


def transforms() -> None:
    cases = {
        "json": ("--push --format json -- cat", MESSAGES),
        "lines": ("-- cat", MESSAGES),
    }
    for name, (options, wanted) in cases.items():
        create(name)
        with subprocess.Popen(
            [SLUICE, "transform", name, "source", name, *options.split()]
        ) as p:
            try:
                equal(
                    f"transform keeps extras: {name}",
                    consume(name, len(wanted)),
                    wanted,
                )
            finally:
                p.terminate()


def sql(statements: str) -> list[str]:
    return sluice("sql --format csv", stdin=statements).splitlines()


def statements() -> None:
    rows = sql(
        f"SELECT epoch_ms(record_timestamp) - {T0}, hex(record_key), record_null_value,"
        " record_headers->'a'->>'base64', json_array_length(record_header_list) FROM source"
        " WHERE n IS DISTINCT FROM 4 ORDER BY 1"
    )
    wanted = [
        "0,6B,false,,4",
        "1,,false,,1",
        "2,6B,true,,0",
        "3,FE00,false,/w==,1",
        "4,,true,,0",
    ]
    equal("SQL reads the metadata", rows[1:], wanted)
    star = "n,partition_key,shard_id,sequence_number,approximate_arrival_time,data"
    rows = sql(
        "SELECT n FROM source WHERE (record_headers->>'a') = '2'; SELECT * FROM source LIMIT 0;"
        "SELECT *, 1 AS record_key FROM source LIMIT 0;"
    )
    equal(
        "other statements keep their columns",
        rows,
        ["n", "1", star, star + ",record_key"],
    )
    rows = sql(
        "CREATE VIEW v AS SELECT n FROM source WHERE record_key IS NULL; SELECT sum(n) FROM v;"
    )
    equal("a view can use it", rows[-1], "2")
    create("declared")
    produce("declared", MESSAGES[:1])
    sluice(
        "stream columns declared",
        "sent TIMESTAMPTZ '[timestamp]', record_key INT '$.n'",
    )
    soon(
        "declared columns",
        lambda: sql("SELECT epoch_ms(sent), record_key FROM declared")[1],
        f"{T0},1",
    )


def queries() -> None:
    window = (
        "SELECT epoch_ms(window_start) AS start, sum(n) AS n, count(record_key) AS keys FROM"
        " tumble(source, INTERVAL 1 MINUTE, time := record_timestamp, delay := '0s') GROUP BY window_start"
    )
    equal("event time in the shell", sql(window + " ORDER BY 1")[1], f"{T0},6,2")
    create("sums", "tags", "newest")
    tags = "SELECT n, record_headers->>'a' AS a FROM source"
    sluice(
        "query create q --start oldest",
        f"INSERT INTO sums {window}; INSERT INTO tags {tags}",
    )
    equal(
        "event time in a query",
        json.loads(consume("sums", 1)[0].value),
        {"start": T0, "n": 6, "keys": 2},
    )
    equal(
        "headers in a query",
        json.loads(consume("tags", 4)[0].value),
        {"n": 1, "a": "2"},
    )
    total = "SELECT sum(n) AS n FROM latest(source)"
    equal("tombstones delete in the shell", sql(total)[1], "7")
    sluice("query create newest --start oldest", f"INSERT INTO newest {total}")
    soon("and in a query", lambda: sluice("get newest").split()[-1], '{"n":7}', 30)


def create_webhook(name: str, options: str) -> None:
    sluice(
        f"connection create {name} --kind webhook --address http://127.0.0.1:{server.server_port}/{name}"
    )
    sluice(
        f"delivery create {name} --to webhook --connection {name} --start oldest --every 1s {options}"
    )


def deliveries() -> None:
    create_webhook("hook", "--from source --body json-array")
    soon(
        "tombstones do not block a delivery",
        lambda: [d["n"] for body in received["/hook"] for d in body],
        [1, 2, 3, 4],
        30,
    )
    soon(
        "they are counted",
        lambda: json.loads(sluice("-o json delivery list"))[-1]["records_dropped"],
        2,
        30,
    )


def count_dead_letters() -> int | None:
    """Returns None while a job is between two parts of a dead letter."""
    try:
        return len(json.loads(sluice("-o json dead-letter list dead")))
    except AssertionError as error:
        if "dead letters are incomplete" not in str(error):
            raise
        return None


def dead_letters() -> None:
    large = Message(
        b"large", b'{"n":5}', T0, [("large", os.urandom(900_000))]
    )  # needs two parts
    messages = [*MESSAGES, large]
    create("failing", "dead", "unused")
    produce("failing", messages)
    create_function("fail")
    create_function("reject")
    sluice(
        "mapping create m --from failing --function fail --retries 0 --dead-letter dead"
    )
    create_webhook("d", "--from failing --transform reject --dead-letter dead")
    sluice(
        "query create f --start oldest --dead-letter dead",
        "INSERT INTO unused SELECT ('x' || n)::INT AS n FROM failing",
    )
    jobs = {
        "mapping:m": messages,
        "delivery:d": messages,
        "query:f": [m for m in messages if m.value],
    }
    total = sum(map(len, jobs.values()))
    soon("all records fail", count_dead_letters, total, 30)
    for job, wanted in jobs.items():
        target = job.replace(":", "-")
        create(target)
        sluice(f"dead-letter replay dead --job {job} --to {target}")
        equal(
            f"a replay of {job} restores the records",
            consume(target, len(wanted)),
            wanted,
        )
    first = received["/reject"][0]["records"][0]["kinesisRecordMetadata"]
    equal("a transformation gets the extras", first["extras"], EXTRAS[0])
    shown = json.loads(sluice("-o json dead-letter show dead", first["sequenceNumber"]))
    equal("show decodes them", shown["extras"], EXTRAS[0])


def groups() -> None:
    name = "team/a \x1b[2J"
    consumer = Consumer(
        KAFKA
        | {
            "group.id": name,
            "client.id": name,
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe(["source"])
    consumer.commit(consumer.poll(120), asynchronous=False)
    [partition] = json.loads(sluice("-o json group lag", name))
    equal("group lag", (partition["offset"], partition["behind"]["records"]), (1, 5))
    equal(
        "group describe",
        json.loads(sluice("-o json group describe", name))["members"][0]["client_id"],
        "team/a ?[2J",  # nodes replace the control characters of client ids
    )
    soon(
        "group list",
        lambda: json.loads(sluice("-o json group list --stream source"))[0]["behind"][
            "records"
        ],
        5,
    )
    for command in (
        ["app list"],
        ["top --count 1"],
        ["group list"],
        ["group describe", name],
    ):
        shown = sluice(*command)
        check(
            f"{command[0]} shows it as text",
            "team/a ?[2J" in shown and "\x1b" not in shown,
            shown,
        )
    matches(
        "members prevent a reset",
        sluice("group reset --start latest", name, status=1),
        "member",
    )
    consumer.close()
    equal(
        "group reset",
        json.loads(sluice("-o json group reset --start latest", name))[0]["offset"],
        6,
    )
    sluice("group delete", name)
    matches("group delete", sluice("group describe", name, status=1), "group")


def stuck_group() -> None:
    """librdkafka commits only in partitions that it has read. Partition 2 stays empty."""

    def lags() -> list[int | None]:
        return [
            p["behind"]["records"]
            for p in json.loads(sluice("-o json group lag stuck"))
        ]

    def total() -> int | None:
        return json.loads(sluice("-o json group describe stuck"))["behind"]["records"]

    def write(partition: int, count: int) -> None:
        for _ in range(count):
            producer.produce("stuck", b"x", partition=partition)
        equal("the records are written", producer.flush(120), 0)

    sluice("stream create stuck --shards 3")
    producer = Producer(KAFKA)
    write(0, 1)
    settings = {
        "group.id": "stuck",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
    consumer = Consumer(KAFKA | settings)
    consumer.subscribe(["stuck"])
    consumer.commit(consumer.poll(120), asynchronous=False)
    equal("empty partitions have no lag", (lags(), total()), ([0, 0, 0], 0))
    write(1, 500)
    equal("unread records make it unknown", (lags(), total()), ([0, None, 0], None))
    check(
        "the partition has a member",
        json.loads(sluice("-o json group lag stuck"))[1]["member"],
    )
    consumer.close()
    equal("it stays unknown without members", (lags(), total()), ([0, None, 0], None))
    sluice("group reset stuck --create --stream stuck --offsets 1:100")
    equal("an offset makes it known", (lags(), total()), ([0, 400, 0], 400))


create("source")
produce("source", MESSAGES)
run(
    "Kafka and other clients",
    command_line,
    transforms,
    statements,
    queries,
    deliveries,
    dead_letters,
    groups,
    stuck_group,
)
