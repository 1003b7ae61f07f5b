"""See kcl_guards.sh. Usage: kcl_guards.py SLUICE [CASE...]"""

import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from checks import check, equal, finish, until
from job_permissions_world import ADMIN, Sluice, aws, console

STREAM = "arn:aws:kinesis:*:*:stream/"
sluice = Sluice(sys.argv[1])
tables, kinesis = aws("dynamodb"), aws("kinesis")


class Kcl:
    """Writes the lease table `name` as a KCL does that reads `stream` with one instance."""

    def __init__(self, name, stream, checkpoint=None, names_stream=False):
        self.name, self.stopped, self.rows = name, threading.Event(), []
        tables.create_table(
            TableName=name,
            KeySchema=[{"AttributeName": "leaseKey", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "leaseKey", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        tables.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 1})
        for shard in kinesis.list_shards(StreamName=stream)["Shards"]:
            row = {"leaseKey": shard["ShardId"], "checkpoint": checkpoint or "TRIM_HORIZON"}
            row |= {f"{k[0].lower()}{k[1:]}": v for k, v in shard["HashKeyRange"].items()}
            if names_stream:
                key = f"000000000000:{stream}:1"
                row |= {"streamName": key, "shardId": row["leaseKey"]}
                row["leaseKey"] = f"{key}:{row['shardId']}"
            self.rows.append({k: {"S": v} for k, v in (row | {"leaseOwner": "one"}).items()})
        self.renew()

    def renew(self):
        counter = {"leaseCounter": {"N": str(time.time_ns())}}
        for row in self.rows:
            tables.put_item(TableName=self.name, Item=row | counter)

    def run(self, period):
        def keep_renewing():
            while not self.stopped.wait(period):
                self.renew()

        threading.Thread(target=keep_renewing, daemon=True).start()
        return self

    def describe(self, user=ADMIN):
        return json.loads(sluice("-o", "json", "app", "describe", self.name, user=user))


def create_stream(name, shards=1, records=1):
    """Returns the first record's sequence number."""
    sluice("stream", "create", name, "--shards", str(shards))
    batch = [{"PartitionKey": "k", "Data": b"x"}] * records
    return kinesis.put_records(StreamName=name, Records=batch)["Records"][0]["SequenceNumber"]


def expect(command, status, text, user=ADMIN):
    words = command.split(maxsplit=1 if command.startswith("sql") else -1)
    seen = sluice.run(*words, user=user)
    check(f"{command}: {text}", seen[0] == status and text in seen[1], seen)
    return seen[1]


def slow_renewals():
    create_stream("source")
    sluice("sql", "CREATE MATERIALIZED VIEW totals AS SELECT count(*) AS n FROM source")
    direct = Kcl("slow", "payments", create_stream("payments")).run(15)
    of_view = Kcl("of-view", "totals", names_stream=True).run(15)
    commands = "stream delete payments", "app delete slow", "sql DROP MATERIALIZED VIEW totals"
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda command: expect(command, 1, "1 live"), commands))
        direct.stopped.set()
        of_view.stopped.set()
        list(pool.map(lambda command: expect(command, 0, "waiting until a KCL"), commands))


def no_checkpoint():
    for name, shards in ("clicks", 3), ("views", 3), ("wider", 4):
        create_stream(name, shards)
    kcl = Kcl("new", "clicks").run(3)
    for name in "clicks", "views":
        expect(f"stream delete {name}", 1, "KCL application 'new' may read it")
    found = json.loads(console("stream_readers", stream="clicks")[1])
    check("the console's check is incomplete, too", "'new' may read" in found["unknown"], found)
    expect("stream delete wider", 0, "deleted wider")
    sluice("consumer", "register", "clicks", "new")
    check("the stream is identified", until(20, lambda: kcl.describe()["streams"] == ["clicks"]))
    expect("stream delete views", 0, "deleted views")
    expect("stream delete clicks --force", 0, "deleted clicks")


def denied_checks():
    create_stream("input")
    sluice("sql", "CREATE MATERIALIZED VIEW counts AS SELECT count(*) AS n FROM input")
    Kcl("unseen", "counts", names_stream=True)
    actions = ["sluice:DescribeApplication", "sluice:UseApplication"]
    denial = "Deny", actions, "arn:aws:sluice:*:*:application/unseen"
    user = sluice.add_user("blind", ("Allow", "*", "*"), denial)
    for command in "sql DROP MATERIALIZED VIEW counts", "stream delete input":
        output = expect(command, 0, "warning: you lack the permission to check", user)
        check("it does not wait", "waiting until" not in output, output)
    expect("app delete unseen", 1, "cannot check for live consumer instances", user)
    refusal = console("stream_delete", user, name="@unseen")[1]
    check("the API refuses as well", json.loads(refusal).get("reason") == "LOSS", refusal)
    expect("app delete unseen --force", 0, "deleted unseen", user)

    create_stream("topic")
    allowed = ("Allow", "sluice:ResetApplication", "*"), ("Allow", "kinesis:*", "*")
    user = sluice.add_user("resetter", *allowed)
    reset = {"change": "RESET", "group": "g", "stream": "topic", "start": {"kind": "LATEST"}}
    statuses = [console("kafka_group_change", user, **reset, create=c)[0] for c in (False, True, False)]
    equal("a reset creates a group only on request", statuses, [404, 200, 200])


def hidden_streams():
    checkpoint = create_stream("payroll", records=138)
    for name in "falcon", "public":
        create_stream(name, 2)
    named = Kcl("mine-named", "payroll", checkpoint, names_stream=True)
    identified, unknown = Kcl("mine-identified", "payroll", checkpoint), Kcl("mine-new", "public")
    own = ("Allow", "sluice:DescribeApplication", "arn:aws:sluice:*:*:application/mine-*")
    public = ("Allow", "kinesis:GetRecords", STREAM + "public")
    denied = ("Allow", "kinesis:*", "*"), ("Deny", "*", [STREAM + "payroll", STREAM + "falcon"])
    user = sluice.add_user("app", own, public)

    def lags(who):
        found = (kcl.describe(who) for kcl in (named, identified))
        return [(x["streams"], x["behind"]["records"]) for x in found]

    visible = [(["payroll"], 137)] * 2
    check("an administrator sees the lag", until(20, lambda: lags(ADMIN) == visible))
    check("and all candidates", unknown.describe()["notes"][0].endswith("be falcon or public"))
    for rules in [public], denied:
        sluice.set_policy("app", own, *rules)
        equal("a user without permission does not", lags(user), [([], None)] * 2)
        check("and sees one candidate", unknown.describe(user)["notes"][0].endswith("be public"))
        for verb in "describe", "leases", "lag":
            shown = sluice.run("app", verb, "mine-identified", user=user)[1]
            check(f"app {verb} omits the name", "payroll" not in shown, shown)
        for stream, wanted in ("falcon", False), ("public", True):
            reply = console("application", user, stream="@mine-new", candidate=stream)[1]
            equal(f"may_read of {stream}", json.loads(reply)["application"]["may_read"], wanted)
    for action in "DescribeStreamSummary", "DescribeStream", "GetRecords":
        sluice.set_policy("app", own, ("Allow", f"kinesis:{action}", STREAM + "payroll"))
        equal(f"{action} shows the lag", lags(user), visible)


CASES = hidden_streams, no_checkpoint, denied_checks, slow_renewals
for case in [globals()[name] for name in sys.argv[2:]] or CASES:
    case()
finish("kcl_guards")
