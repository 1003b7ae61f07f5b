"""One function for each reader of the table. It returns the rows in the order of their receipt."""

import functools
import json
import pathlib
import sys
import threading
from base64 import b64decode
from collections import defaultdict

import cluster
import formats
import mock_http
import sluice
from checks import check, equal, until, until_equal
from cluster import KAFKA, SLUICE, TIMEOUT_S, WAIT_S, WORK, describe, json_lines, kinesis, run
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

PAGE = 37  # pages end inside batches


class Reading:
    """One reader on one stream."""

    def __init__(self, stream, name, reader):
        self.stream, self.model, self.layout = stream.name, stream.model, stream.layout
        self.name = f"{stream.name}.{name}"  # of its application, group, job or output
        self.what = f"{stream.name}: reader {name}"
        self.count = len(self.model.rows(reader))
        # An aggregate counts as one record of lag, as do aborted records and migrated gaps.
        self.stored = len(self.model.stored) + len(self.model.aborted) + len(self.model.absent)
        self.unfinished = self.model.held.union(self.layout.open)  # shards
        self.distribution = stream.distribution
        self.reader, self.has_lag = reader, False

    def check_lag(self, moment, get, wanted):
        self.has_lag = True
        equal(f"{self.what} has the lag {moment}", until_equal(WAIT_S, get, wanted), wanted)


# ---- native clients ----


def get(r):
    count = r.stored + r.model.hidden
    r.check_lag("as a count", lambda: describe(f"stream describe {r.stream}")["records"], count)
    return cluster.get(f"get {r.stream}")


def get_deaggregated(r):
    return cluster.get(f"get {r.stream} --deaggregate")


def get_last(r):
    rows = cluster.get(f"get {r.stream} --last {r.count}")
    page = cluster.get(f"get {r.stream} --last {PAGE}")
    equal(f"{r.what} prints the end of the stream", page, rows[-PAGE:])
    return rows


def push(r):
    run(f"consumer register {r.stream} tail")
    return cluster.get(f"tail {r.stream} --consumer tail --start oldest --limit {r.count}")


def application_lag(r):
    lags = [lease["behind"]["records"] for lease in describe(f"app lag {r.name}")]
    return None if None in lags or not lags else sum(lags)


def await_application(r, count):
    """Waits for the reader's records, and then for its checkpoints."""
    until(WAIT_S, lambda: count() >= r.count)
    r.check_lag("at the end", lambda: application_lag(r), 0)


def check_reset_application(r):
    run(f"app reset {r.name} --start oldest")
    r.check_lag("at the start", lambda: application_lag(r), r.stored)


def count_lines(path):
    return path.read_bytes().count(b"\n")


def consume(r, options=""):
    words = f"consume {r.name} {r.stream} --format json --kafka-offsets {options}"
    with cluster.running(r.name, SLUICE, *words.split()) as out:
        await_application(r, lambda: count_lines(out))
    check_reset_application(r)
    return [formats.from_json(line) for line in json_lines(out.read_bytes())]


def multilang(r):
    out = WORK / f"{r.name}.records"
    out.touch()
    words = f"consume {r.name} {r.stream} --protocol multilang --gather 0 --"
    processor = pathlib.Path(__file__).with_name("multilang.py")
    with cluster.running(r.name, SLUICE, *words.split(), sys.executable, "-IS", processor, out):
        until(WAIT_S, lambda: count_lines(out) >= r.count)
    return [
        from_event(record, record["shardId"], record["approximateArrivalTimestamp"])
        for record in json_lines(out.read_bytes())
    ]


def transform(r):
    run(f"stream create {r.name} --retention forever")
    with cluster.running(r.name, SLUICE, "transform", r.name, r.stream, r.name):
        until(WAIT_S, lambda: cluster.count_written(r.name) >= r.count)
    return cluster.get(f"get {r.name}")


def from_python(record):
    partition_key = record.partition_key.encode(errors="surrogateescape")
    return {
        "partition_key": None if partition_key == formats.NO_KEY else partition_key,
        "key": record.kafka_key,
        "data": record.data,
        "null": record.null_value,
        "headers": tuple(record.headers),
        "timestamp": record.timestamp_ms,
        "shard": record.shard,
        "sequence": record.sequence_number,
        "arrival": record.arrival_ms,
    }


def python_client(r):
    with sluice.Client() as client:
        return [from_python(record) for record in client.read(r.stream)]


def python_consumer(r):
    rows = []

    class Collector(sluice.Processor):
        def process_records(self, _shard, records, _millis_behind):
            rows.extend(map(from_python, records))

    with sluice.Consumer(r.name, r.stream, records_max=PAGE) as consumer:
        consumer.start(Collector)
        await_application(r, lambda: len(rows))
    check_reset_application(r)
    return rows


def console(r):
    rows = []
    for shard in r.layout.shards:
        request = {"stream": r.stream, "limit": PAGE, "from": "oldest", "shards": [shard]}
        while (page := cluster.call_console("records", request))["records"]:
            rows += map(formats.from_json, page["records"])
            request["shards"] = [{"shard": shard, "offset": page["shards"][0]["offset"]}]
    return rows


# ---- Kinesis ----


def from_kinesis(r, record, shard):
    key = record.get("PartitionKey", "")
    no_key = "" if r.distribution == "auto" else record["SequenceNumber"]
    return {
        "partition_key": None if key == no_key else key.encode(),
        "data": record["Data"],
        "shard": shard,
        "sequence": record["SequenceNumber"],
        "arrival": round(record["ApproximateArrivalTimestamp"].timestamp() * 1000),
    }


def kinesis_shards(r):
    shards = kinesis.list_shards(StreamName=r.stream)["Shards"]
    return [(s["ShardId"], int(s["ShardId"][-12:])) for s in shards]


def kinesis_polling(r):
    rows = []
    for name, shard in kinesis_shards(r):
        start = {"StreamName": r.stream, "ShardId": name, "ShardIteratorType": "TRIM_HORIZON"}
        iterator = kinesis.get_shard_iterator(**start)["ShardIterator"]
        while iterator:
            page = kinesis.get_records(ShardIterator=iterator, Limit=PAGE)
            rows += (from_kinesis(r, record, shard) for record in page["Records"])
            iterator = page.get("NextShardIterator")
            if shard in r.unfinished and not page["Records"] and page["MillisBehindLatest"] == 0:
                break
    return rows


def kinesis_push(r):
    run(f"consumer register {r.stream} subscriber")
    arn = kinesis.describe_stream_summary(StreamName=r.stream)["StreamDescriptionSummary"]
    consumer = kinesis.describe_stream_consumer(
        StreamARN=arn["StreamARN"], ConsumerName="subscriber"
    )["ConsumerDescription"]["ConsumerARN"]
    rows = []
    for name, shard in kinesis_shards(r):
        wanted = len(rows) + sum(s.position["shard"] == shard for s in r.model.stored)
        events = kinesis.subscribe_to_shard(
            ConsumerARN=consumer, ShardId=name, StartingPosition={"Type": "TRIM_HORIZON"}
        )["EventStream"]
        for event in (e["SubscribeToShardEvent"] for e in events):
            rows += (from_kinesis(r, record, shard) for record in event["Records"])
            is_complete = len(rows) >= wanted or not event["Records"]
            if shard in r.unfinished and event["MillisBehindLatest"] == 0 and is_complete:
                break
        events.close()
    return rows


# ---- Kafka ----


def from_kafka(message):
    return {
        "key": message.key(),
        "data": message.value() or b"",
        "null": message.value() is None,
        "headers": tuple(message.headers() or ()),
        "time": message.timestamp()[1],
        "partition": message.partition(),
        "kafka_offset": message.offset(),
    }


def open_kafka(r, settings):
    common = {"enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 50}
    consumer = Consumer(KAFKA | common | {"group.id": r.name, "check.crcs": True} | settings)
    partitions = range(r.layout.partitions)
    consumer.assign([TopicPartition(r.stream, p, OFFSET_BEGINNING) for p in partitions])
    return consumer


def read_kafka(r, consumer):
    rows, ended = [], set()
    while len(ended) < r.layout.partitions:
        message = consumer.poll(TIMEOUT_S)
        assert message is not None, f"only the partitions {ended} have ended"
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            ended.add(message.partition())
        else:
            rows.append(from_kafka(message))
    return rows


def group_lag(r):
    lags = [partition["behind"]["records"] for partition in describe(f"group lag {r.name}")]
    return None if None in lags else sum(lags)


def check_time_search(r, consumer):
    rows = [row.fields for row in r.model.rows(r.reader) if row.fields["partition"] == 0]
    for time in sorted(row["time"] for row in rows)[:: len(rows) // 4]:
        [found] = consumer.offsets_for_times([TopicPartition(r.stream, 0, time)], TIMEOUT_S)
        wanted = next(row["kafka_offset"] for row in rows if row["time"] >= time)
        equal(f"{r.what} finds the time {time}", found.offset, wanted)


def check_lag_after(r, positions, count):
    """Moves the group past `count` of partition 0's records."""
    middle = positions[count - 1]["kafka_offset"] + 1
    skipped = count + sum(position < (0, middle) for position in r.model.absent)
    # A shard in which only aborted records are left adds no lag.
    unread = {position["shard"] for position in positions[count:]}
    skipped += sum(partition == 0 and shard not in unread for shard, partition in r.model.aborted)
    run(f"group reset {r.name} --create --stream {r.stream} --offsets 0:{middle}")
    r.check_lag(f"after {count} records", lambda: group_lag(r), r.stored - skipped)


def kafka(r):
    consumer = open_kafka(r, {})
    rows = read_kafka(r, consumer)
    for p in consumer.commit(asynchronous=False):
        low, high = consumer.get_watermark_offsets(p, TIMEOUT_S)
        offsets = [row["kafka_offset"] for row in rows if row["partition"] == p.partition]
        if offsets:
            check(f"{r.what} gets a start before its records", low <= offsets[0], low)
            equal(f"{r.what} has no lag by offsets", p.offset, high)
    check_time_search(r, consumer)
    consumer.close()
    r.check_lag("at the end", lambda: group_lag(r), 0)
    run(f"group reset {r.name} --start oldest")
    r.check_lag("at the start", lambda: group_lag(r), r.stored)
    positions = [s.position for s in r.model.stored if s.position["partition"] == 0]
    check_lag_after(r, positions, len(positions) // 3)
    in_first = sum(position["shard"] == positions[0]["shard"] for position in positions)
    if r.model.aborted and in_first < len(positions):
        check_lag_after(r, positions, in_first)
    return rows


def kafka_without_codecs(r):
    consumer = open_kafka(r, {"client.software.name": "other", "fetch.message.max.bytes": 4096})
    rows = read_kafka(r, consumer)
    consumer.close()
    return rows


# ---- SQL and jobs ----

COLUMNS = (
    "hex(record_key) AS k, data AS d, record_null_value AS n, record_header_list AS h,"
    " epoch_ms(record_timestamp) AS t, shard_id AS s, sequence_number AS q,"
    " epoch_ms(approximate_arrival_time) AS a"
)


def from_sql(row):
    return {
        "key": None if row["k"] is None else bytes.fromhex(row["k"]),
        "text": row["d"],
        "null": row["n"],
        "headers": formats.headers_from_json(row["h"]),
        "time": row["t"],
        "shard": int(row["s"][-12:]),
        "sequence": row["q"],
        "arrival": row["a"],
    }


def sql(r):
    statement = f'SELECT {COLUMNS}, row_number() OVER () AS i FROM "{r.stream}" ORDER BY i'
    return [from_sql(row) for row in json_lines(run("sql --format json", statement))]


def await_records(r, kind, count):
    def progress():
        status = describe(f"{kind} describe {r.name}")
        return {name: status[f"records_{name}"] for name in ("in", "behind", "expired")}

    wanted = {"in": count, "behind": 0, "expired": 0}
    equal(f"{r.what} counts its records", until_equal(WAIT_S, progress, wanted), wanted)


def await_job(r, kind, count):
    """Waits until the job has read `count` records, and deletes it."""
    await_records(r, kind, count)
    run(f"{kind} delete {r.name}")


def check_stuck_job(r, kind, passed=0):
    """The job cannot write anything yet, but its checkpoints have passed this many offsets."""
    lag = r.stored - passed
    r.check_lag(
        "at the start", lambda: describe(f"{kind} describe {r.name}")["records_behind"], lag
    )


def query(r):
    run(f"stream create {r.name} --retention forever")
    statement = f'INSERT INTO "{r.name}" SELECT {COLUMNS} FROM "{r.stream}"'
    run(f"query create {r.name} --start oldest", statement)
    await_job(r, "query", sum(len(s.parts) for s in r.model.stored))
    return [from_sql(row) for row in json_lines(run(f"get {r.name}"))]


def query_rebuild(r):
    """An edit adds an updating result with a row for each record that the query has passed."""
    for stream in (r.name, f"{r.name}.none"):
        run(f"stream create {stream} --retention forever")
    first = f'INSERT INTO "{r.name}.none" SELECT data FROM "{r.stream}" WHERE shard_id = \'\''
    run(f"query create {r.name} --start oldest", first)
    count = sum(len(s.parts) for s in r.model.stored)
    await_records(r, "query", count)
    rank = "row_number() OVER (PARTITION BY shard_id ORDER BY approximate_arrival_time DESC)"
    select = f'SELECT {COLUMNS}, {rank} AS i FROM "{r.stream}" QUALIFY i <= {count}'
    run(f"query update {r.name} --yes", f'{first}; INSERT INTO "{r.name}" {select}')
    logs = functools.partial(run, f"query logs {r.name}")
    # The update starts the query several times.
    assert until(3 * WAIT_S, lambda: b"version 2 is in effect" in logs(), pause_s=1), logs()
    await_job(r, "query", count)
    rows = sorted(json_lines(run(f"get {r.name}")), key=lambda row: -row["i"])
    return [from_sql(row) for row in rows]


received = defaultdict(list)  # the bodies, by path
accepting = defaultdict(threading.Event)


class Endpoint(mock_http.Handler):
    """Serves functions, destinations and transformations. It fails until its path is accepted."""

    def do_POST(self):
        name, body = self.path[1:], json.loads(self.body)
        if not accepting[name].is_set():
            self.respond(503)
            return
        received[name].append(body)
        if "invocationId" in body:
            self.respond(200, {"records": [r | {"result": "Dropped"} for r in body["records"]]})
        else:
            self.respond(200, {"requestId": body.get("requestId"), "timestamp": 0})


server = mock_http.Server(Endpoint).start()


def connect(r):
    """Creates the reader's connection. Returns the event that makes its endpoint accept calls."""
    run(f"connection create {r.name} --kind http --address {server.url}/{r.name}")
    return accepting[r.name]


def from_event(record, shard_id, arrival):
    """Returns the fields of a record in an event for a function or a record processor."""
    key = record["partitionKey"].encode() or formats.NO_KEY
    if "partitionKeyBase64" in record:
        key = b64decode(record["partitionKeyBase64"])
    return formats.fields_from_extras(key, record.get("extras", {})) | {
        "data": b64decode(record["data"]),
        "shard": int(shard_id[8:20]),
        "sequence": record["sequenceNumber"],
        "arrival": round(arrival),
    }


def function(r):
    accept = connect(r)
    name = r.name.replace(".", "_")
    run(f"function create {name} --http {r.name} --timeout 10m")
    run(f"mapping create {r.name} --from {r.stream} --function {name} --batch {PAGE}")
    # A mapping saves the position of its failing batch, which follows a leading gap.
    check_stuck_job(r, "mapping", r.model.count_leading_absent())
    accept.set()
    await_job(r, "mapping", r.count)
    return [
        from_event(e["kinesis"], e["eventID"], e["kinesis"]["approximateArrivalTimestamp"] * 1000)
        for body in received[r.name]
        for e in body["Records"]
    ]


def create_delivery(r, options=""):
    destination = f"--to http --connection {r.name} --every 1s"
    run(f"delivery create {r.name} --from {r.stream} --start oldest {destination} {options}")


def delivery(r):
    accept = connect(r)
    create_delivery(r)
    check_stuck_job(r, "delivery")
    accept.set()
    await_job(r, "delivery", r.count)
    return [{"data": b64decode(e["data"])} for body in received[r.name] for e in body["records"]]


def delivery_transformation(r):
    connect(r).set()
    create_delivery(r, f"--transform {r.name}")
    await_job(r, "delivery", r.count)
    records = (e | e["kinesisRecordMetadata"] for body in received[r.name] for e in body["records"])
    return [from_event(e, e["shardId"], e["approximateArrivalTimestamp"]) for e in records]


FUNCTIONS = {
    "get": get,
    "get-deaggregated": get_deaggregated,
    "get-last": get_last,
    "push": push,
    "consume": consume,
    "consume-push": functools.partial(consume, options="--push"),
    "multilang": multilang,
    "transform": transform,
    "python-client": python_client,
    "python-consumer": python_consumer,
    "kinesis": kinesis_polling,
    "kinesis-push": kinesis_push,
    "kafka": kafka,
    "kafka-without-codecs": kafka_without_codecs,
    "sql": sql,
    "query": query,
    "query-rebuild": query_rebuild,
    "function": function,
    "delivery": delivery,
    "delivery-transformation": delivery_transformation,
    "console": console,
}
