"""The cases of formats.sh."""

import base64
import datetime
import decimal
import json
import os
import subprocess
import urllib.request
from collections import defaultdict
from pathlib import Path

import mock_http
from checks import check, equal, until_equal, wait_for
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from harness import matches, run
from mock_registry import FAULTS, Registry, prefix

SLUICE, WORK = os.environ["COMPAT_SLUICE"], Path(os.environ["COMPAT_WORK"])
CLUSTER = Path(os.environ["COMPAT_DIR"])
SECRET = "open sesame, please"
BASIC = "Basic " + base64.b64encode(f"reader:{SECRET}".encode()).decode()
PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 0}
ORDER = [
    {"name": "id", "type": "long"},
    {"name": "price", "type": PRICE},
    {"name": "day", "type": {"type": "int", "logicalType": "date"}},
    {"name": "note", "type": ["null", "string"]},
]

registry = Registry(path="/apis/ccompat/v7", authorization=BASIC)
client = SchemaRegistryClient({"url": registry.url, "basic.auth.user.info": f"reader:{SECRET}"})
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})
received = defaultdict(list)


class Webhook(mock_http.Handler):
    def do_POST(self):
        received[self.path[1:]].append(json.loads(self.body))
        self.respond(204)


webhook = mock_http.Server(Webhook).start()


def attempt(*words, stdin=b"", secret=SECRET):
    environment = os.environ | {"SLUICE_SECRET": secret}
    command = [SLUICE, *map(str, words)]
    return subprocess.run(command, input=stdin, capture_output=True, env=environment, check=False)


def sluice(*words, **options):
    result = attempt(*words, **options)
    assert result.returncode == 0, (words, result.stderr)
    return result.stdout.decode()


def refused(what, pattern, *words, **options):
    result = attempt(*words, **options)
    check(f"{what} fails", result.returncode != 0, result.stdout)
    matches(what, (result.stderr + result.stdout).decode(), pattern)


def lines(*words):
    return [json.loads(line) for line in sluice(*words).splitlines()]


def connect(name, address, *options, secret=SECRET):
    words = ["connection", "create", name, "--kind", "registry", "--address", address]
    sluice(*words, *options, secret=secret)


def stream(name, *formats):
    sluice("stream", "create", name, "--shards", 1)
    if formats:
        sluice("stream", "formats", name, *formats)


def produce(topic, *values, key=None):
    for value in values:
        producer.produce(topic, value, key)
    assert producer.flush(60) == 0


def record_schema(name, fields):
    return {"type": "record", "name": name, "fields": fields}


def avro(topic, schema, value, field=MessageField.VALUE):
    return AvroSerializer(client, json.dumps(schema))(value, SerializationContext(topic, field))


def with_new_schema(topic, n):
    """Returns the record {"n": n} with a schema that no cache has."""
    schema = record_schema(f"R{len(registry.schemas)}", [{"name": "n", "type": "int"}])
    return avro(topic, schema, {"n": n})


def api(name, **request):
    url = f"{os.environ['ADMIN_ENDPOINTS'].split(',')[0]}/api/{name}"
    call = urllib.request.Request(url, json.dumps(request).encode(), {"X-Sluice": "1"})
    with urllib.request.urlopen(call, timeout=120) as response:
        return json.load(response)


def deliver(name, *options):
    address = f"{webhook.url}/{name}"
    sluice("connection", "create", name, "--kind", "webhook", "--address", address, secret="")
    words = ["--from", name, "--to", "webhook", "--connection", name, "--every", "100ms"]
    sluice("delivery", "create", name, *words, *options)


def describe(delivery):
    return json.loads(sluice("-o", "json", "delivery", "describe", delivery))


def connections():
    matches("a registry passes its test", sluice("connection", "test", "reg"), "passed")
    connect("wrong", registry.url, "--user", "reader", secret="guess")
    refused("a wrong secret", "status 401", "connection", "test", "wrong")
    connect("root", registry.server.url, "--user", "reader")
    refused("a missing path", "check the address", "connection", "test", "root")

    tls = mock_http.tls(WORK / "server.pem", WORK / "server.key")
    secure = Registry(authorization="Bearer token", wrap=tls)
    connect("tls", secure.url + "/", "--auth", "bearer", "--ca", WORK / "ca.pem", secret="token")
    matches("a token over TLS", sluice("connection", "test", "tls"), "passed")
    connect("other", secure.url, "--auth", "bearer", "--ca", WORK / "other.pem", secret="token")
    refused("another CA", "certificate", "connection", "test", "other")
    refused("a delivery to a registry", "--to", "delivery", "create", "d", "--to", "registry")


def serializers():
    stream("orders", "keys=registry,values=registry,registry=reg")
    first = record_schema("Order", ORDER)
    second = record_schema("Order", [*ORDER, {"name": "rush", "type": "boolean", "default": False}])
    order = {"id": 2**63 - 1, "price": decimal.Decimal(10**25), "day": datetime.date(2024, 2, 29)}
    order["note"] = "a\0\nb"
    shown = order | {"price": 10**25, "day": "2024-02-29"}
    city = {"title": "City", "type": "object", "properties": {"name": {"type": "string"}}}
    context = SerializationContext("orders", MessageField.VALUE)
    values = [
        avro("orders", first, order),
        avro("orders", second, order | {"rush": True}),
        JSONSerializer(json.dumps(city), client)({"name": "Köln"}, context),
        None,
        prefix(4000) + b"\2",
        prefix(2**32 - 1) + b"\2",
        prefix(registry.register("other", 'syntax = "proto3";', "PROTOBUF")) + b"\0",
        b'{"plain": true}',
    ]
    produce("orders", *values, key=avro("orders", "long", 7, MessageField.KEY))
    expected = [shown, shown | {"rush": True}, {"name": "Köln"}]
    reasons = ["schema 4000 .*not registered", "large id", "Protobuf", "prefix"]

    result = attempt("get", "orders")
    printed = result.stdout.decode().split("\n")
    equal("get prints JSON", [json.loads(line) for line in printed[:3]], expected)
    equal("a tombstone is an empty line", printed[3], "")
    for line, value, reason in zip(printed[4:-1], values[4:], reasons, strict=True):
        matches("an undecodable record has its reason", json.loads(line)["decode_error"], reason)
        equal("it has its bytes", base64.b64decode(json.loads(line)["data_base64"]), value)
    matches("undecodable records are counted", result.stderr.decode(), "4 of the records")
    raw = attempt("get", "orders", "--raw", "--limit", 1).stdout
    equal("--raw prints the stored bytes", raw, values[0] + b"\n")
    sluice("consumer", "register", "orders", "pushed")
    pushed = lines("tail", "orders", "--consumer", "pushed", "--start", "oldest", "--limit", 3)
    equal("tail prints JSON", pushed, expected)

    whole = sluice("get", "orders", "--format", "json")
    decoded = json.loads(whole.splitlines()[0])["decoded"]
    equal("the JSON format has key and value", decoded, {"key": 7, "data": shown})
    stream("copy", "keys=registry,values=registry,registry=reg")
    sluice("put", "copy", "--format", "json", stdin=whole.encode())
    originals = attempt("get", "orders", "--raw").stdout
    equal("a copy has the original bytes", attempt("get", "copy", "--raw").stdout, originals)
    warned = attempt("put", "copy", stdin=printed[0].encode()).stderr.decode()
    matches("put warns of decoded input", warned, "declares encoded values")

    page = api("records", stream="orders", **{"from": "oldest"})["records"]
    equal("the console decodes", [json.loads(r["decoded_data"]) for r in page[:3]], expected)
    equal("the console decodes keys", page[3].get("decoded_key"), "7")
    for record, reason in zip(page[4:], reasons, strict=True):
        matches("the console has the reason", record.get("decode_error"), reason)
    with_key = [r["offset"] for r in page]  # also those whose values are undecodable
    found = lines("get", "orders", "--key", 7, "--format", "json")
    equal("get finds a decoded key", [r["offset"] for r in found], with_key)
    equal("but no other", sluice("get", "orders", "--key", 8), "")
    equal("nor does the console", api("records", stream="orders", key="8")["records"], [])
    equal("get shows it", sluice("get", "orders", "--show-key", "--limit", 1)[:2], "7\t")
    found = api("records", stream="orders", key="7")["records"]
    equal("the console finds it", [r["offset"] for r in found], with_key)
    found = api("records", stream="orders", text=page[0]["decoded_data"])["records"]
    equal("and decoded data", found[0]["offset"], 0)
    sluice("put", "copy", "--delete", stdin=b"7")
    deleted = lines("get", "copy", "--last", 1, "--format", "json")[0]
    equal("put deletes it", deleted["decoded"], {"key": 7, "data": None})
    latest = api("schema_get", stream="orders", select="LATEST_KEY")["schema"]
    matches("the subject of the keys has a latest version", latest["text"], "long")
    matches(
        "a missing subject", api("schema_get", stream="copy", select="LATEST_KEY")["reason"], "not"
    )


def consuming():
    stream("events", "registry=reg")
    produce("events", with_new_schema("events", 1), with_new_schema("events", 2))
    for application, program in (("printing", []), ("piping", ["--", "cat"])):
        command = [SLUICE, "consume", application, "events", "--decode", *program]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            got = [json.loads(process.stdout.readline()) for _ in range(2)]
            process.terminate()
        equal(f"consume decodes when {application}", got, [{"n": 1}, {"n": 2}])


def references():
    def refer(name):
        return {"name": name, "subject": f"types/{name}", "version": 1}

    registry.register("types/Unit", {"type": "enum", "name": "Unit", "symbols": ["G", "KG"]})
    weight = record_schema("Weight", [{"name": "unit", "type": "Unit"}])
    registry.register("types/Weight", weight, references=[refer("Unit")])
    registry.deleted.add("types/Unit")
    parcel = record_schema(
        "Parcel", [{"name": "w", "type": "Weight"}, {"name": "u", "type": "Unit"}]
    )
    schema_id = registry.register("p", parcel, references=[refer("Weight"), refer("Unit")])
    stream("parcels", "registry=reg")
    produce("parcels", prefix(schema_id) + b"\2\0")
    before = len(registry.requests)
    equal("references are resolved", lines("get", "parcels"), [{"w": {"unit": "KG"}, "u": "G"}])
    equal("each is fetched once", len(registry.requests) - before, 3)
    for _ in range(6):
        sluice("get", "parcels")
    check("each worker caches them", len(registry.requests) - before <= 6, registry.requests)

    large = record_schema("Large", [{"name": "n", "type": "int", "doc": "x" * (1 << 20)}])
    huge = large | {"doc": "x" * (1 << 20)}
    produce("parcels", *(prefix(registry.register("p", s)) + b"\2" for s in (large, huge)))
    got = lines("get", "parcels")
    equal("a schema of 1 MiB passes through a node", got[1], {"n": 1})
    matches("a larger one is refused", got[2]["decode_error"], "exceeds 2 MiB")


def fixed_schemas():
    schema = json.dumps(record_schema("P", [{"name": "x", "type": "int", "doc": "a b"}]), indent=2)
    file = WORK / "point.avsc"
    stream("points")
    produce("points", b"\x54")
    for encoding in ("utf-8", "utf-8-sig", "utf-16"):
        file.write_bytes(schema.replace("\n", "\r\n").encode(encoding))
        stored = lines("-o", "json", "stream", "formats", "points", "--value-schema", file)[0]
        equal(f"a schema in {encoding}", json.loads(stored["value_schema"]), json.loads(schema))
    equal("a fixed schema decodes", lines("get", "points"), [{"x": 42}])
    page = api("records", stream="points")["records"]
    equal("it also does in the console", page[0].get("decoded_data"), '{"x":42}')
    for text, reason in (('{"type": "itn"}', "itn"), ("{\n'type'", "line 2")):
        file.write_text(text)
        refused(text, reason, "stream", "formats", "points", "--value-schema", file)
    matches(
        "describe has the formats", sluice("stream", "describe", "points"), "formats +values=avro"
    )


def change_keys():
    """SQL prints a change event's key without its embedded schema."""
    stream("events", "debezium")
    schema = {"type": "struct", "fields": [{"field": "id", "type": "int32"}]}
    for n in 1, 2:
        event = {"op": "c", "before": None, "after": {"id": n}, "source": {}}
        key = json.dumps({"schema": schema, "payload": {"id": n}})
        produce("events", json.dumps(event), key=key)
    select = "sql", "--format", "json", "SELECT partition_key FROM latest(events) ORDER BY 1"
    first, second = (row["partition_key"] for row in lines(*select))
    equal("get finds it", len(lines("get", "events", "--key", first)), 1)
    found = api("records", stream="events", key=first)["records"]
    equal("so does the API", [r["offset"] for r in found], [0])
    api("put", stream="events", key=first, data="", extras={"null_value": True})
    sluice("put", "events", "--delete", "--null", stdin=second.encode())
    keys = [r["key"] for r in api("records", stream="events")["records"]]
    equal("both delete the stored key", keys[2:], keys[:2])


def backup():
    stream("saved", "debezium,registry=reg")
    sluice("cluster", "backup", WORK / "backup")
    target = ["--endpoint", os.environ["SECOND_CLUSTER"]]
    sluice(*target, "cluster", "restore", WORK / "backup")
    restored = lines(*target, "-o", "json", "stream", "formats", "saved")
    equal(
        "a backup has the formats", restored, [{"formats": "debezium,values=registry,registry=reg"}]
    )


def outages():
    stream("readings", "registry=reg")
    stream("dead")
    deliver("readings", "--dead-letter", "dead")
    faults = ["down", *FAULTS]
    for n, fault in enumerate(faults):
        value = with_new_schema("readings", n)
        path = f"/schemas/ids/{len(registry.schemas)}"
        registry.fault = fault
        produce("readings", value)
        wait_for(f"a retry: {fault}", 20, lambda path=path: registry.requests.count(path) >= 2)
        if fault == "unauthorized":
            wait_for("the status", 20, lambda: "status 401" in json.dumps(describe("readings")))
            equal("the job is stuck", describe("readings")["state"], "stuck")
            refused("get during an outage", "registry 'reg'.*401.*--raw", "get", "readings")
        registry.fault = None
        wait_for(f"the record after: {fault}", 20, lambda n=n: {"n": n} in received["readings"])
    equal("outages only delay", received["readings"], [{"n": n} for n in range(len(faults))])
    state = until_equal(20, lambda: describe("readings")["state"], "running")
    equal("the job runs again", state, "running")
    equal("no record has failed", sluice("get", "dead"), "")

    produce("readings", prefix(4000) + b"\2", with_new_schema("readings", 99))
    wait_for("the next record", 20, lambda: {"n": 99} in received["readings"])
    letter = wait_for("the dead letter", 20, lambda: sluice("get", "dead"))
    matches("an unknown id fails its record", letter, "not registered")
    matches(
        "the registry is tested with its delivery", sluice("delivery", "test", "readings"), "reg"
    )


def changed_declarations():
    stream("later")
    deliver("later")
    sluice("stream", "formats", "later", "registry=reg")
    wanted = "values=registry,registry=reg"
    copied = [{"stream": "later", "formats": wanted}]
    found = until_equal(10, lambda: describe("later").get("formats"), copied)
    equal("the delivery follows its stream", found, copied)
    refused("deleting a stream's registry", "registry of stream", "connection", "delete", "reg")


def node_loss():
    def cluster(*words):
        subprocess.run([os.environ["COMPAT_CLUSTER"], *words, "--dir", CLUSTER], check=True)

    registry.fault = None  # an earlier case may have failed
    stream("durable", "registry=reg")
    values = [with_new_schema("durable", n) for n in range(2)]
    registry.fault = "down"
    produce("durable", values[0])
    command = [SLUICE, "get", "durable", "--follow", "--limit", "2"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as follower:
        matches("a follower waits", follower.stderr.readline().decode(), "waiting: .*'reg'")
        cluster("kill", "1")
        registry.fault = None
        produce("durable", values[1])
        equal("it continues without the node", follower.stdout.read(), b'{"n":0}\n{"n":1}\n')
    equal("so does a new reader", lines("get", "durable"), [{"n": 0}, {"n": 1}])
    cluster("start", "1")


connect("reg", registry.url, "--user", "reader")
PARTS = [connections, serializers, consuming, references, fixed_schemas, change_keys, backup]
run("formats", *PARTS, outages, changed_declarations, node_loss)
