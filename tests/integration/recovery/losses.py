"""Runs the table of losses_table.py. Usage: losses.py SLUICE [OPERATION...]"""

import itertools
import json
import os
import re
import shlex
import socket
import struct
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

import boto3
from checks import check, equal, finish, until, wait_for
from losses_table import OPERATIONS

SLUICE = sys.argv[1]
TERMINAL = [sys.executable, Path(__file__).parents[2] / "lib/on_terminal.py"]
RECORDS = 100
numbers = itertools.count()


def run(*words, text=""):
    done = subprocess.run(
        words, input=text, capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout + done.stderr


def sluice(*words, text=""):
    status, output = run(SLUICE, *words, text=text)
    assert status == 0, (words, output)
    return output


def call(request, message):
    """Returns the HTTP status and the body."""
    url = f"{os.environ['ADMIN_ENDPOINTS']}/api/{request}"
    sent = urllib.request.Request(url, json.dumps(message).encode(), {"X-Sluice": "1"})
    try:
        with urllib.request.urlopen(sent, timeout=60) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as e:
        return e.code, json.load(e)


def connect_aws(service):
    keys = {"aws_access_key_id": "test", "aws_secret_access_key": "test"}
    endpoint = os.environ["KINESIS_ENDPOINTS"]
    return boto3.client(service, "us-east-1", endpoint_url=endpoint, **keys)


def pack_text(text):
    return struct.pack(">h", len(text)) + text.encode()


def send_kafka(key, fields):
    """Sends version 1 of a request for one topic. Returns the response."""
    body = struct.pack(">hhihi", key, 1, 0, -1, 1) + fields
    host, port = os.environ["KAFKA_BOOTSTRAP_SERVERS"].rsplit(":", 1)
    with (
        socket.create_connection((host, int(port)), 60) as s,
        s.makefile("rb") as response,
    ):
        s.sendall(struct.pack(">i", len(body)) + body)
        return response.read(int.from_bytes(response.read(4), "big"))


def call_kafka(key, topic, partitions=b""):
    """Sends DeleteTopics or DeleteRecords. Returns the response's only error code."""
    response = send_kafka(key, pack_text(topic) + partitions + struct.pack(">i", 12000))
    return int.from_bytes(response[-2:], "big")


class World:
    """The objects of one attempt. The table names its methods as steps."""

    def __init__(self, operation, steps):
        self.operation, self.name = operation, f"n{next(numbers)}x"
        for step in [*operation.setup, *steps]:
            if " " in step:
                sluice(*self.split(step))
            else:
                getattr(self, step)()
        self.before = self.probe()

    def fill_in(self, text):
        return text.replace("NAME", self.name)

    def split(self, command):
        return shlex.split(self.fill_in(command))

    def probe(self):
        status, output = run(SLUICE, *self.split(self.operation.probe))
        return status == 0 and bool(
            re.search(self.fill_in(self.operation.pattern), output)
        )

    def has_changed(self):
        return self.probe() != self.before

    def attempt(self, path, option=None, answer="y"):
        """Returns whether the operation reports success, and its output."""
        o = self.operation
        if path == "api":
            request, message = o.api
            message = getattr(self, message)() if isinstance(message, str) else message
            field = {None: None, "--create": "create"}.get(option, "force")
            message = json.loads(self.fill_in(json.dumps(message))) | (
                {field: True} if field else {}
            )
            status, body = call(request, message)
            return status == 200, body
        words = ["sql", self.fill_in(o.sql)] if path == "sql" else self.split(o.command)
        prefix = [*TERMINAL, answer] if path == "terminal" else []
        status, output = run(*prefix, SLUICE, *words, *([option] if option else []))
        assert status in (0, 1), (words, output)
        return status == 0, output

    def put_records(self):
        sluice(
            "put",
            self.name,
            text="".join(f"record {os.urandom(20).hex()}\n" for _ in range(RECORDS)),
        )

    def put_input(self):
        sluice("put", self.name + "_in", text='{"v": 1}\n')

    def await_view(self):
        wait_for("the view's row", 60, lambda: run(SLUICE, "get", self.name)[1].strip())

    def put_event(self):
        logs, names = connect_aws("logs"), {"logGroupName": self.name, "logStreamName": "s"}
        logs.create_log_stream(**names)
        event = {"timestamp": int(time.time() * 1000), "message": "event"}
        logs.put_log_events(**names, logEvents=[event])

    def await_no_workers(self):
        request = "application", {"stream": f"@query:{self.name}"}
        wait_for("no workers", 30, lambda: not call(*request)[1]["application"]["workers"])

    def create_application(self):
        call("stream_create", {"name": "@" + self.name, "shards": 1})

    def join_application(self):
        self.create_application()
        sync = {
            "stream": "@" + self.name,
            "worker": "w",
            "streams": [self.name],
            "lease_ms": 600000,
        }
        wait_for("an instance", 10, lambda: call("application_sync", sync)[0] == 200)

    def import_material(self):
        with tempfile.NamedTemporaryFile() as material:
            material.write(os.urandom(32))
            material.flush()
            sluice("key", "import", "alias/" + self.name, material.name)

    def set_policy(self):
        statement = {"Effect": "Allow", "Action": "kinesis:GetRecords", "Resource": "*"}
        sluice(
            "policy", "set", self.name, "-", text=json.dumps({"Statement": statement})
        )

    def await_minute(self):
        time.sleep(61)

    def protect_table(self):
        client = connect_aws("dynamodb")

        def add_protection(params, **_):  # Debian 12's botocore does not have the member
            body = json.loads(params["body"]) | {"DeletionProtectionEnabled": True}
            params["body"] = json.dumps(body).encode()

        client.meta.events.register("before-call.dynamodb.CreateTable", add_protection)
        client.create_table(
            TableName=self.name + "-CoordinatorState",
            KeySchema=[{"AttributeName": "key", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "key", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )

    def make_edit(self, settings=None, column=None):
        job = call("job_list", {"kind": "QUERY", "name": self.name})[1]["jobs"][0]
        job["query"].update(settings or {})
        job["query"]["inputs"][0]["columns"][0].update(column or {})
        return {
            "change": "UPDATE",
            "job": {key: job[key] for key in ("kind", "name", "query", "table")},
        }

    def make_query_edit(self):
        edit = self.make_edit()
        query = edit["job"]["query"]
        query["text"] = query["text"].replace("GROUP BY", "WHERE v > 0 GROUP BY")
        return edit

    def make_layout_edit(self):
        edit = self.make_edit()
        edit["job"]["query"]["text"] = "-- a comment\n" + edit["job"]["query"]["text"]
        return edit

    def make_format_edit(self):
        return self.make_edit({"source_format": "debezium"})

    def make_memory_edit(self):
        return self.make_edit({"memory_mib": 128})

    def make_type_edit(self):
        return self.make_edit(column={"type": "INTEGER"})

    def make_path_edit(self):
        return self.make_edit(column={"path": "$.w"})

    def delete_by_kinesis(self):
        connect_aws("kinesis").delete_stream(StreamName=self.name)
        return True

    def delete_by_kafka(self):
        return call_kafka(20, self.name) == 0

    def limit_by_kafka(self):
        setting = struct.pack(">i", 1) + pack_text("retention.bytes") + pack_text("1025")
        response = send_kafka(33, b"\2" + pack_text(self.name) + setting + b"\0")  # AlterConfigs
        error = int.from_bytes(response[12:14], "big")
        assert error in (0, 7), error  # REQUEST_TIMED_OUT, which clients retry
        return error == 0

    def trim_by_kafka(self):
        error = call_kafka(21, self.name, struct.pack(">iiq", 1, 0, -1))
        assert error in (0, 7), error  # REQUEST_TIMED_OUT, which clients retry
        return error == 0


def list_paths(o):
    texts = {"terminal": o.command, "script": o.command, "sql": o.sql, "api": o.api}
    return [path for path, text in texts.items() if text]


def check_done(title, world, outcome):
    check(f"{title} succeeds", *outcome)
    check(f"{title} takes effect", until(3, world.has_changed))


def run_without_loss(o):
    for path in list_paths(o):
        world = World(o, [])
        check_done(f"{o.name}, {path}", world, world.attempt(path))
    for path, method in o.others.items():
        world = World(o, [])
        check_done(f"{o.name}, {path}", world, (getattr(world, method)(),))


def run_with_loss(o, loss):
    usage = o.command and sluice(*o.command.split()[:2], "--help")
    world = World(o, loss.steps)
    paths = [path for path in list_paths(o) if path in loss.paths]
    for path in paths:  # only a loss that --yes accepts can be accepted by an answer
        consent = "--yes" if loss.needs_yes and path == "script" else None
        succeeds, output = world.attempt(path, consent, "n" if loss.waiver == "--yes" else "y")
        check(f"{o.name}, {path}: {loss.name} prevents it", not succeeds, output)
        if path in ("script", "sql") and loss.waiver:
            check(
                f"{o.name}, {path}: it names {loss.waiver}",
                loss.waiver in output,
                output,
            )
        if o.command.startswith("logs") and path == "script":
            check(f"{o.name}: it names the group", f"log group {world.name}:" in output, output)
    if loss.waiver is None and o.command and "--force" in usage:
        for path in [path for path in paths if path in ("script", "api")]:
            check(f"{o.name}, {path}: force does not help", not world.attempt(path, "--force")[0])
    if "--yes" in usage and loss.waiver != "--yes" and "script" in paths:
        succeeds, output = world.attempt("script", "--yes")
        check(f"{o.name}: --yes does not accept {loss.name}", not succeeds, output)
    check(f"{o.name}: with {loss.name}, nothing has changed", not world.has_changed())
    for path in [path for path in paths if loss.waiver and path in ("script", "api")]:
        world = world or World(o, loss.steps)
        check_done(
            f"{o.name}, {path}, despite {loss.name},",
            world,
            world.attempt(path, loss.waiver),
        )
        world = None
    if "sql" in paths and loss.waiver == "--force":  # which `sluice sql` does not have
        world = World(o, loss.steps)
        advice = re.search("'sluice ([^']* --force)'", world.attempt("sql")[1])
        status, output = run(SLUICE, *advice[1].split()) if advice else (1, "no advice")
        check_done(f"{o.name}, sql: the advice for {loss.name}", world, (status == 0, output))


def run_during_pause(operations):
    """AWS's and Kafka's deletions keep their meaning, and the backup still gets the records."""
    deleted = []
    deletion = OPERATIONS[0]
    saved = [World(deletion, []) for _ in range(3 * (deletion in operations))]
    limits = [o for o in operations if o.name in ("shorten a retention", "limit a stream's size")]
    limited = [World(o, ["put_records"]) for o in limits]
    sluice("store", "point")
    sluice("store", "pause")
    for world in limited:
        title = f"{world.operation.name}: with saved records, it"
        check_done(title, world, world.attempt("api"))
    for world, path in zip(saved[:2], ("script", "api"), strict=False):
        check(f"{path}: a saved stream needs no force", *world.attempt(path))
        check(f"{path}: it is removed during the pause", until(10, world.has_changed))
    for world in saved[2:]:
        world.put_records()
        check("later records prevent that", not world.attempt("script")[0])
        world.put_records()  # it is still open
    unsaved = [(row, loss) for row in operations for loss in row.losses if loss.needs_pause]
    for o, loss in unsaved:
        run_with_loss(o, loss)
        for path, method in o.others.items():
            world = World(o, loss.steps)
            is_deletion = method.startswith("delete")
            equal(
                f"{o.name}, {path}: only a deletion goes on",
                getattr(world, method)(),
                is_deletion,
            )
            check(
                f"{o.name}, {path}: the records are kept",
                not until(1, world.has_changed),
            )
            deleted += [world] if is_deletion else []
    sluice("store", "resume")
    url = json.loads(sluice("-o", "json", "store", "describe"))["url"]
    for world in deleted:
        check("a waiting deletion ends", until(30, world.has_changed))
        sluice("cluster", "restore", url, "--stream", world.name)
        equal(
            "the backup has its records",
            sluice("get", world.name).count("record "),
            RECORDS,
        )


selected = [o for o in OPERATIONS if len(sys.argv) == 2 or o.name in sys.argv[2:]]
for row in selected:
    run_without_loss(row)
    for unnamed in row.losses:
        if not unnamed.needs_pause:
            run_with_loss(row, unnamed)
run_during_pause(selected)
finish("losses")
