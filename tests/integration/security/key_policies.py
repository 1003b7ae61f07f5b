"""The parts of key_policies.sh. Usage: key_policies.py SLUICE [PART...]"""

import json
import sys
import time

from checks import check, equal, finish, until
from job_permissions_world import ADMIN, Sluice, aws, console, error_of

sluice = Sluice(sys.argv[1])
kms = aws("kms")
IAM = "arn:aws:iam::000000000000:"
STREAM = "arn:aws:kinesis:us-east-1:000000000000:stream/"
STREAMS = "Allow", ["kinesis:*", "kinesisanalytics:*", "sluice:*"], "*"
KEYS = "Allow", "kms:*", "*"


def allowing(*names, more=()):
    principal = {"AWS": [IAM + name for name in names]}
    allow = {
        "Effect": "Allow",
        "Principal": principal,
        "Action": "kms:*",
        "Resource": "*",
    }
    return json.dumps({"Version": "2012-10-17", "Statement": [allow, *more]})


def create_stream(name, policy=None):
    """Creates a stream with a key of its own and one record. Returns the key."""
    key = kms.create_key(**({"Policy": policy} if policy else {}))["KeyMetadata"][
        "KeyId"
    ]
    sluice("stream", "create", name, "--shards", "1")
    sluice("stream", "columns", name, "n INTEGER")
    sluice("stream", "encrypt", name, key)
    sluice("put", name, text='{"n": 54321}\n')
    return key


def reads(user, stream):
    return "54321" in sluice.run("get", stream, user=user)[1]


def try_paths(user, stream):
    """Returns whether each way of using the stream works."""
    kinesis = aws("kinesis", user)
    start = {"StreamName": stream, "ShardId": "shardId-000000000000"}
    iterator = aws("kinesis").get_shard_iterator(
        **start, ShardIteratorType="TRIM_HORIZON"
    )
    record = {"StreamName": stream, "Data": b'{"n": 1}', "PartitionKey": "k"}
    select = f"SELECT n FROM {stream}"
    return {
        "get": reads(user, stream),
        "put": sluice.run("put", stream, user=user, text='{"n": 1}\n')[0] == 0,
        "GetRecords": not error_of(
            kinesis.get_records, ShardIterator=iterator["ShardIterator"]
        ),
        "PutRecord": not error_of(kinesis.put_record, **record),
        "console": console("records", user, stream=stream)[0] == 200,
        "remote SQL": "54321" in sluice.run("sql", "--remote", select, user=user)[1],
    }


def check_paths(what, user, stream, expected):
    seen = try_paths(user, stream)
    check(what, set(seen.values()) == {expected}, seen)


def key_policies():
    plain, keyed = (
        sluice.add_user("plain", STREAMS),
        sluice.add_user("keyed", STREAMS, KEYS),
    )
    key = create_stream("pay")
    check_paths("a key without a policy restricts nobody", plain, "pay", True)

    def set_policy(policy, user=ADMIN, **more):
        return error_of(
            aws("kms", user).put_key_policy, KeyId=key, Policy=policy, **more
        )

    equal(
        "a policy for two users", set_policy(allowing("user/admin", "user/plain")), ""
    )
    check_paths("a named user needs no policy of their own", plain, "pay", True)
    check_paths("a user who is not named is excluded", keyed, "pay", False)
    for name, refusal in {
        "encrypt": error_of(aws("kms", keyed).encrypt, KeyId=key, Plaintext=b"x"),
        "disable the key": sluice.run("key", "disable", key, user=keyed)[1],
        "replace the policy": set_policy(allowing("user/keyed"), keyed),
        "remove the key": sluice.run("stream", "encrypt", "pay", "--stop", user=keyed)[
            1
        ],
    }.items():
        check(
            f"and cannot {name}", "not authorized to perform: kms:" in refusal, refusal
        )
    sluice("stream", "create", "out")
    query = "INSERT INTO out SELECT n FROM pay"
    sluice("query", "create", "q", "--start", "trim-horizon", query, user=keyed)
    check(
        "nor can their job",
        until(60, lambda: "kms:Decrypt" in sluice("query", "describe", "q")),
    )
    check("which writes nothing", not reads(ADMIN, "out"))

    for refusal in (
        set_policy(allowing("user/plain")),
        error_of(kms.create_key, Policy=allowing("user/plain")),
    ):
        check(
            "a lockout is refused",
            refusal.startswith("MalformedPolicyDocument"),
            refusal,
        )
    bypass = {"BypassPolicyLockoutSafetyCheck": True}
    equal(
        "unless the check is bypassed", set_policy(allowing("user/plain"), **bypass), ""
    )
    check("which excludes the administrator", not reads(ADMIN, "pay"))
    equal("who can set AWS's default statement", set_policy(allowing("root")), "")
    check_paths("which delegates to the user's policies", keyed, "pay", True)
    check_paths("so a user without kms: actions is excluded", plain, "pay", False)
    check("the job continues", until(90, lambda: reads(ADMIN, "out")))
    sluice("query", "delete", "q")


def earlier_keys():
    named, other = (
        sluice.add_user(name, STREAMS, KEYS) for name in ("named", "unnamed")
    )
    key = create_stream("changed", allowing("user/admin", "user/named"))
    request = {"StreamName": "changed", "EncryptionType": "KMS"}
    next_key = kms.create_key()["KeyMetadata"]["KeyId"]
    for refusal in (
        error_of(aws("kinesis", other).stop_stream_encryption, KeyId=key, **request),
        error_of(
            aws("kinesis", other).start_stream_encryption, KeyId=next_key, **request
        ),
    ):
        check(
            "replacing a key needs its permission",
            "perform: kms:Decrypt" in refusal,
            refusal,
        )
    stop = aws("kinesis", named).stop_stream_encryption
    equal("which is enough", error_of(stop, KeyId=key, **request), "")
    assert until(
        30, lambda: "active" in sluice("stream", "describe", "changed").lower()
    )
    sluice("put", "changed", text='{"n": 777}\n')

    check_paths("the earlier key's user reads its records", named, "changed", True)
    seen = try_paths(other, "changed")
    equal(
        "other users can only write", [k for k in seen if seen[k]], ["put", "PutRecord"]
    )
    refusal = sluice.run("get", "changed", user=other)[1]
    check(
        "the refusal names the key",
        "kms:Decrypt" in refusal and key in refusal,
        refusal,
    )
    later = json.loads(sluice("get", "changed", "--format", "json").splitlines()[1])
    output = sluice.run("get", "changed", "--start", str(later["time_ms"]), user=other)[
        1
    ]
    check("they read the later records", "777" in output, output)


def log_groups():
    logs = "Allow", "logs:*", "*"
    reader = sluice.add_user("log-reader", logs, STREAMS)
    denied = sluice.add_user("log-denied", logs, STREAMS, ("Deny", "kms:Decrypt", "*"))
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    group = {"logGroupName": "private", "logStreamName": "s"}
    key_arn = f"arn:aws:kms:us-east-1:000000000000:key/{key}"
    aws("logs").create_log_group(logGroupName="private", kmsKeyId=key_arn)
    aws("logs").create_log_stream(**group)
    event = {"timestamp": int(time.time() * 1000), "message": "54321"}
    aws("logs", denied).put_log_events(**group, logEvents=[event])

    def check_reader(what, user, expected):
        seen = {
            "GetLogEvents": not error_of(aws("logs", user).get_log_events, **group),
            "command": "54321" in sluice.run("logs", "tail", "private", user=user)[1],
        }
        check(what, set(seen.values()) == {expected}, seen)

    def allow_service(name):
        arn = f"arn:aws:logs:us-east-1:000000000000:log-group:{name}"
        statement = {"Effect": "Allow", "Action": "kms:Decrypt", "Resource": "*"} | {
            "Principal": {"Service": "logs.us-east-1.amazonaws.com"},
            "Condition": {"ArnEquals": {"kms:EncryptionContext:aws:logs:arn": arn}},
        }
        kms.put_key_policy(KeyId=key, Policy=allowing("user/admin", more=[statement]))

    check_reader("a log group's key without a policy restricts nobody", reader, True)
    check_reader("except by a Deny", denied, False)
    allow_service("other")
    check_reader("its policy excludes a user", reader, False)
    check_reader("but not one whom it names", ADMIN, True)
    allow_service("private")
    check_reader("it can leave the decision to CloudWatch Logs", reader, True)
    check_reader("where a Deny still applies", denied, False)


def unforced_updates():
    """The JSON API plans a query's update as the caller, to find out what it would lose."""
    create_stream("edited")
    sluice("sql", "CREATE MATERIALIZED VIEW edit AS SELECT sum(n) AS n FROM edited")
    assert until(120, lambda: reads(ADMIN, "edit"))
    blind = sluice.add_user(
        "blind", STREAMS, ("Deny", "kinesisanalytics:DescribeApplication", "*")
    )
    editor = sluice.add_user("editor", STREAMS)

    def update(user):
        job = json.loads(console("job_list", kind="QUERY", name="edit")[1])["jobs"][0]
        job["query"]["text"] += " WHERE n > 0"
        job = {key: job[key] for key in ("kind", "name", "query", "table")}
        return console("job_change", user, change="UPDATE", job=job)

    status, response = update(blind)
    check(
        "an update that the caller may not check is refused",
        "cannot be read" in response,
        response,
    )
    check(
        "and changes nothing",
        status != 200 and "n > 0" not in sluice("query", "describe", "edit"),
    )
    status, response = update(editor)
    check("another caller needs no force", status == 200, response)


def misspelled_denials():
    deny = {"Effect": "Deny", "Action": "kms:Decript", "Resource": "*"}
    identity = json.dumps({"Statement": [deny]})
    resource = allowing("root", more=[deny | {"Principal": "*"}])
    sluice("stream", "create", "spelled")
    for refusal in (
        sluice.run("policy", "set", "p", "-", text=identity)[1],
        sluice.run("stream", "policy", "spelled", "--set", "-", text=resource)[1],
        error_of(aws("iam").create_policy, PolicyName="p", PolicyDocument=identity),
        error_of(kms.create_key, Policy=resource),
    ):
        check(
            "a misspelled Deny is refused",
            '"kms:Decript" matches no action' in refusal,
            refusal,
        )
    sluice("policy", "set", "p", "-", text=identity.replace("Decript", "Decrypt"))


def restore_copy(stream, name):
    now_ms = time.time() * 1000

    def describe():
        return json.loads(sluice("-o", "json", "store", "describe"))

    assert until(60, lambda: describe()["backup"]["recovery_ms"] > now_ms)
    sluice("cluster", "restore", describe()["url"], "--stream", stream, "--as", name)


def copies():
    denied = sluice.add_user("denied", STREAMS, KEYS, ("Deny", "*", STREAM + "orders"))
    by_key = sluice.add_user("by-key", STREAMS, KEYS)
    other = sluice.add_user("other", STREAMS, KEYS)
    context = {
        "StringEquals": {"kms:EncryptionContext:aws:kinesis:arn": STREAM + "orders"}
    }
    deny = {
        "Effect": "Deny",
        "Principal": {"AWS": IAM + "user/by-key"},
        "Condition": context,
    }
    create_stream(
        "orders", allowing("root", more=[deny | {"Action": "kms:*", "Resource": "*"}])
    )
    excluding = {"Effect": "Allow", "Action": "*", "NotResource": STREAM + "orders"}
    excluded = sluice.add_user("excluded", KEYS)
    named = sluice.add_user("copy-reader", KEYS, ("Allow", "*", STREAM + "earlier"))
    sluice(
        "policy", "set", "excluding", "-", text=json.dumps({"Statement": [excluding]})
    )
    for name in "excluded", "copy-reader":
        sluice("policy", "attach", "excluding", "--user", name)
    restore_copy("orders", "earlier")
    restore_copy("earlier", "earliest")
    status, response = console(
        "stream_update", name="earliest", topic={"replace": True}
    )
    check("the settings of a copy are replaced", status == 200, response)
    for name in "earlier", "earliest":
        check_paths(f"a user's Deny covers {name}", denied, name, False)
        equal(
            "so does a key's, for its user",
            [reads(u, name) for u in (by_key, other)],
            [0, 1],
        )
        check_paths("and an exclusion by NotResource", excluded, name, False)
    check_paths("an Allow of the copy's own name applies", named, "earlier", True)
    create_stream("unrelated")
    restore_copy("unrelated", "duplicate")
    check_paths(
        "NotResource allows the copies of other streams", excluded, "duplicate", True
    )
    equal(
        "a copy can be deleted",
        sluice.run("stream", "delete", "earliest", user=denied)[0],
        0,
    )


def views():
    reader = sluice.add_user("reader", STREAMS, KEYS)
    create_stream("first")
    key = create_stream("second", allowing("user/admin"))
    union = "SELECT n FROM first UNION ALL SELECT n FROM second"
    sluice(
        "sql",
        f"CREATE MATERIALIZED VIEW inner_view AS SELECT max(n) AS n FROM ({union})",
    )
    sluice(
        "sql",
        "CREATE MATERIALIZED VIEW outer_view AS SELECT max(n) AS n FROM inner_view",
    )
    assert until(120, lambda: reads(ADMIN, "outer_view"))

    def check_protection(when, *tables):
        for table in tables:
            check(f"{when}, {table} needs each source's key", not reads(reader, table))
        sluice("key", "disable", key)
        for table in tables:
            refusal = sluice.run("get", table)[1]
            check(
                f"and {table} is locked by it",
                f"sluice key enable {key}" in refusal,
                refusal,
            )
        sluice("key", "enable", key)
        check(
            "until it is enabled",
            until(30, lambda: all(reads(ADMIN, t) for t in tables)),
        )

    check_protection("at first", "inner_view", "outer_view")
    aws("kinesis").delete_stream(StreamName="second")
    assert until(120, lambda: sluice.run("stream", "describe", "second")[0] != 0)
    check_protection("without the source", "inner_view", "outer_view")
    sluice("query", "delete", "inner_view", "--force")
    assert until(120, lambda: sluice.run("stream", "describe", "inner_view")[0] != 0)
    check_protection("without the view between them", "outer_view")


PARTS = (
    key_policies,
    earlier_keys,
    log_groups,
    unforced_updates,
    misspelled_denials,
    copies,
    views,
)
for part in PARTS:
    if part.__name__ in sys.argv[2:] or not sys.argv[2:]:
        part()
finish("key_policies")
