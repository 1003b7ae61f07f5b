"""See indirect_access.sh. Usage: indirect_access.py SLUICE [CASE...]"""

import base64
import io
import json
import os
import sys
import zipfile
from typing import Any

from checks import check, equal, finish, wait_for
from job_permissions_world import ADMIN, ROLE, Sluice, Store, await_nodes, aws, console, error_of

ALL = ("Allow", "*", "*")
GROUP = "arn:aws:logs:*:*:log-group:"
sluice = Sluice(sys.argv[1])
ann = sluice.add_user("ann", ALL)
store = Store()


def archive() -> bytes:
    """The process prints and exits, so an invocation returns its output even without a request."""
    data, entry = io.BytesIO(), zipfile.ZipInfo("bootstrap")
    entry.external_attr = 0o755 << 16
    with zipfile.ZipFile(data, "w") as z:
        z.writestr(entry, "#!/bin/sh\necho private-output\n")
        z.writestr("unique", os.urandom(8))
    return data.getvalue()


def create_function(name: str, user: Any = ADMIN, **more: Any) -> None:
    settings = {"Runtime": "provided.al2023", "Handler": "x", "Role": ROLE} | more
    aws("lambda", user).create_function(FunctionName=name, Code={"ZipFile": archive()}, **settings)


def create_query(name: str, user: Any, **more: str) -> tuple[int, str]:
    query = {"text": "x", "inputs": [{"stream": "source"}]}
    job = {"kind": "QUERY", "name": name, "paused": True, "query": query, **more}
    status, text = console("job_change", user, change="CREATE", job=job)
    return status, text


def is_denied(command: str) -> bool:
    status, output = sluice.run(*command.split(), user=ann, secret="s")
    assert status == 0 or "not authorized" in output, (command, output)
    return bool(status)


def read_output() -> list[bool]:
    """Returns whether each way to read the function's output shows it."""
    tail = aws("lambda", ann, 1).invoke(FunctionName="f", LogType="Tail")["LogResult"]
    status, page = console("job", ann, kind="function", name="f")
    equal("the console shows the function", status, 200)
    texts = [base64.b64decode(tail).decode(), page]
    texts += [sluice.run("function", verb, "f", user=ann)[1] for verb in ("logs", "invoke")]
    for prefix in b"", b"j/", b"j/l/\0":
        texts.append(console("items", ann, stream="@function:f", prefix=prefix.hex(), limit=99)[1])
    return ["private-output" in text or b"private-output".hex() in text for text in texts]


def logs() -> None:
    create_query("q", ADMIN)
    config = json.dumps({"LoggingConfig": {"LogGroup": "custom"}}).encode().hex()
    function = {"runtime": "provided.al2023", "handler": "x", "aws": config}
    job = {"kind": "FUNCTION", "name": "f", "function": function}
    equal("a custom group", console("job_change", change="UPDATE", job=job)[0], 200)
    invoke = aws("lambda").invoke
    wait_for("the function", 20, lambda: not error_of(invoke, FunctionName="f"))
    wait_for("its output", 20, lambda: "private-output" in sluice("function", "logs", "f"))
    jobs = "function logs f", "mapping logs m", "delivery logs d", "query logs q"
    for action, resource, expected in [
        ("logs:*", GROUP + "other:*", ""),
        ("logs:*", "*", "fmdq"),
        ("logs:GetLogEvents", GROUP + "/aws/lambda/f:*", "fm"),
        ("logs:FilterLogEvents", GROUP + "custom", "fm"),
        ("logs:*", GROUP + "/aws/kinesis*", "dq"),
    ]:
        services = ["lambda:*", "firehose:*", "kinesisanalytics:*"]
        sluice.set_policy("ann", ("Allow", services, "*"), ("Deny", action, resource))
        equal(f"a Deny on {resource}", "".join(c[-1] for c in jobs if is_denied(c)), expected)
        equal("the output", read_output(), ["f" not in expected] * 7)
        check("the status is readable", not is_denied("function describe f"))


def recipients() -> None:
    def deploy(name: str) -> str:
        update = aws("lambda", ann, 2).update_function_code
        return str(error_of(update, FunctionName=name, ZipFile=archive()))

    deployer = ("Allow", ["lambda:*", "sluice:*Connection", "iam:PassRole"], "*")
    move = f"connection update c --address {store.url}/ann"
    sluice.set_policy("ann", deployer)
    sluice("role", "create", "run", "--for", "function")
    check("another user's function needs the source", "GetRecords" in deploy("f"))
    check("so does a connection", is_denied(move))
    create_function("own", ann)
    create_function("bound", Role=ROLE.replace("none", "run"))
    for name in "own", "bound":
        sluice(*f"mapping create {name} --from source --function {name}".split())
        sluice(*f"{DELIVER} {name} --transform function:{name}".split())
        equal(f"the deployment of {name} does not", deploy(name), "")
    sluice(*f"{DELIVER} plain --transform function:f".split())
    check("one's own role is no way around it", is_denied("function update f --role run"))
    sluice.set_policy("ann", deployer, ("Allow", "kinesis:GetRecords", "*"))
    equal("a reader may change both", (deploy("f"), is_denied(move)), ("", False))
    sluice.set_policy("ann", ALL, ("Deny", "kinesis:GetRecords", "*"))
    check("a Deny covers one's own function", "explicit deny" in deploy("own"))
    sluice("role", "create", "reader", "--for", "query")
    check("and a query with a role", "explicit deny" in create_query("r", ann, role="reader")[1])


def tables() -> None:
    aws("dynamodb").create_table(
        TableName="leases",
        KeySchema=[{"AttributeName": "k", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "k", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
        Tags=[{"Key": "env", "Value": "live"}],
    )
    by_tag = {"StringEquals": {"aws:ResourceTag/env": "live"}}
    sluice.set_policy("ann", ALL, ("Deny", "dynamodb:UntagResource", "*", by_tag))
    check_key = [{"key": b"t/leases".hex(), "check": True, "any": True}]
    equal("its definition", console("items", ann, stream="@leases", writes=check_key)[0], 403)
    for table, expected in ("*", True), ("arn:aws:dynamodb:*:*:table/other", False):
        sluice.set_policy("ann", ALL, ("Deny", "dynamodb:*", table, by_tag))
        for verb in "tables", "items", "delete":
            equal(f"app {verb} under a Deny on {table}", is_denied(f"app {verb} leases"), expected)


def compaction() -> None:
    sluice.set_policy("ann", ALL)
    sluice("stream", "create", "kept", "--shards", "1")
    sluice("stream", "create", "compact", "--shards", "1", "--cleanup", "compact")
    for name in "kept", "compact":
        arn = f"arn:aws:kinesis:us-east-1:000000000000:stream/{name}"
        rule = {"Effect": "Deny", "Principal": "*", "Action": "sluice:TrimStream", "Resource": arn}
        policy = json.dumps({"Statement": rule})
        equal("the policy", console("resource_change", stream=name, policy=policy)[0], 200)
    await_nodes()
    for command in [
        "update kept --cleanup compact",
        "update kept --cleanup compact,delete",
        "update compact --cleanup delete",
        "update compact --min-compaction-lag 1s",
    ]:
        check(f"stream {command}", is_denied(f"stream {command} --yes"))


def iterators() -> None:
    sluice("stream", "create", "latest", "--shards", "1", "--cleanup", "compact")
    for name in "source", "latest":
        aws("kinesis").put_record(StreamName=name, PartitionKey="k", Data=b"x")
    for name in "source", "latest":
        arn = f"arn:aws:kinesis:*:*:stream/{name}"
        sluice.set_policy("ann", ALL, ("Deny", "kinesis:GetShardIterator", arn))
        denied = [s for s in ("source", "latest") if is_denied(f"get {s}")]
        equal("a Deny of iterators stops native reads", denied, [name])
    rule = {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": arn}
    policy = json.dumps({"Statement": rule})
    text = console("resource_change", stream="source", policy=policy)[1]
    check("a stream's Deny must name it", "names only other streams" in text, text)


DELIVER = "delivery create --from source --to http --connection c"
sluice("stream", "create", "source", "--shards", "1")
sluice("connection", "create", "c", "--kind", "http", "--address", store.url)
sluice(*DELIVER.split(), "d")
create_function("f")
sluice("mapping", "create", "m", "--from", "source", "--function", "f")
for case in sys.argv[2:] or ["logs", "recipients", "compaction", "tables", "iterators"]:
    globals()[case]()
finish("indirect access")
