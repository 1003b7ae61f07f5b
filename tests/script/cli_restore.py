"""Kills a restore after each of its requests, on one node and on three.

After every interruption, each existing object must be as protected as in the backup and have its
dependencies. Repeating the command must reach the state of an uninterrupted restore. Unrelated
objects of the same name must stay unchanged and unused.

Usage: cli_restore.py BUILD BUILD_THAT_MAKES_THE_BACKUP
"""

import contextlib
import json
import os
import socket
import struct
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

from checks import check, failures, finish, wait_for

BUILD, BACKUP_BUILD = Path(sys.argv[1]), Path(sys.argv[2])
ADMIN = ("SLAKADMINISTRATOR000", "a-secret-of-the-administrator")
ENV = {k: v for k, v in os.environ.items() if not k.startswith(("SLUICE_", "AWS_"))}
ENV["SLUICE_SECRET"] = "correct horse battery"
ARN = "arn:aws:kinesis:us-east-1:000000000000:stream/"
MATERIAL = "m" * 32


def policy(effect, action, resource="*", **more):
    statement = {"Effect": effect, "Action": action, "Resource": resource, **more}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


class Cluster:
    """One node with authentication, or three without: with it they would need certificates."""

    def __init__(self, nodes=1, build=BUILD):
        self.build, self.dir = build, Path(tempfile.mkdtemp(dir=WORK))
        with contextlib.ExitStack() as stack:
            servers = [socket.create_server(("127.0.0.1", 0)) for _ in range(3 * nodes)]
            ports = [stack.enter_context(s).getsockname()[1] for s in servers]
        self.ports = [ports[i : i + 3] for i in range(0, len(ports), 3)]
        self.env = dict(ENV, SLUICE_ENDPOINTS=f"127.0.0.1:{self.ports[0][0]}")
        if nodes == 1:
            self.env.update(AWS_ACCESS_KEY_ID=ADMIN[0], AWS_SECRET_ACCESS_KEY=ADMIN[1])
        self.nodes = {}

    def __enter__(self):
        try:
            for i in range(len(self.ports)):
                self.start(i)
            self.wait_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for node in self.nodes.values():
            node.kill()
            node.wait()

    def start(self, i):
        command = [self.build / "sluiced", "--data", self.dir / f"data{i}", "--lanes", "1"]
        for flag, port in zip(("--listen", "--kinesis", "--admin"), self.ports[i]):
            command += [flag, f"127.0.0.1:{port}"]
        if len(self.ports) == 1:
            command += ["--auth", "on", "--administrator", WORK / "administrator"]
        else:
            members = ",".join(f"{n + 1}=127.0.0.1:{p[0]}" for n, p in enumerate(self.ports))
            command += ["--node-id", str(i + 1), "--cluster", members]
        with open(self.dir / f"log{i}", "w") as log:
            self.nodes[i] = subprocess.Popen(command, env=ENV, stdout=log, stderr=log)

    def wait_ready(self):
        for i in self.nodes:
            wait_for(f"node {i + 1}", 12, lambda: "is ready" in (self.dir / f"log{i}").read_text())
        wait_for(
            "keys", 12, lambda: self.run("key", "describe", "alias/aws/kinesis").returncode == 0
        )

    def restart_leader(self):
        i = self.do("cluster status")["controller_leader"] - 1
        self.nodes[i].kill()
        self.nodes[i].wait()
        self.start(i)
        self.wait_ready()

    def run(self, *words, stdin="", user=None):
        env = dict(self.env, **(user or {}))
        command = [self.build / "sluice", "-o", "json", *words]
        return subprocess.run(command, env=env, input=stdin, capture_output=True, text=True)

    def do(self, line, stdin="", user=None):
        done = self.run(*line.split(), stdin=stdin, user=user)
        assert done.returncode == 0, f"sluice {line}: {done.stderr}"
        return json.loads(done.stdout) if done.stdout.strip() else None

    def restore(self):
        return self.run("cluster", "restore", WORK / "backup")

    def unfinished(self):
        return any(name.startswith("restore-") for name in self.do("policy list"))


def fill(c):
    """Creates every kind of protection. Names sort so that the backup's own order is unsafe."""
    for name in ("disabled", "deleted", "moved"):
        c.do(f"key create --alias {name} --tags k={name}")
    c.do("key rotate alias/disabled")
    c.do("key rotation alias/disabled --days 100")
    for name in ("dropped", "imported"):
        c.do(f"key create --external --alias {name}")
        c.do(f"key import alias/{name} -", MATERIAL)
    document = json.loads(policy("Deny", "kms:Decrypt", Principal="*"))
    document["Statement"] += json.loads(policy("Allow", "kms:*", Principal="*"))["Statement"]
    key_policy = {
        "KeyId": c.do("key describe alias/disabled")["id"],
        "Policy": json.dumps(document),
    }
    subprocess.run(
        ["curl", "-sSf", "--aws-sigv4", "aws:amz:us-east-1:kms", "--user", ":".join(ADMIN)]
        + ["-H", "X-Amz-Target: TrentService.PutKeyPolicy", "-d", json.dumps(key_policy)]
        + ["-H", "Content-Type: application/x-amz-json-1.1", f"127.0.0.1:{c.ports[0][1]}"],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    for name in ("disabled", "deleted", "moved", "dropped", "own"):
        mode = "--on-demand --distribution auto" if name == "own" else "--limits off"
        c.do(f"stream create {name} --tags class=secret {mode}")
        c.do(f"stream encrypt {name} alias/{'aws/kinesis' if name == 'own' else name}")
        deny = policy("Deny", "kinesis:GetRecords", ARN + name, Principal={"AWS": "111111111111"})
        c.do(f"stream policy {name} --set -", deny)
    arns = {}
    for name in ("audit", "mail"):
        created = c.do(f"consumer register moved {name} --tags c={name}")["created"]
        seconds = subprocess.check_output(["date", "+%s", "-d", created], text=True).strip()
        arns[name] = f"{ARN}moved/consumer/{name}:{seconds}"
    deny = policy("Deny", "kinesis:SubscribeToShard", arns["audit"], Principal="*")
    c.do("stream policy moved --consumer audit --set -", deny)
    c.do("policy set allow -", policy("Allow", "*"))
    c.do("policy set deny -", policy("Deny", "kinesis:SubscribeToShard", arns["mail"]))
    c.do("policy set reads -", policy("Allow", "kinesis:GetRecords"))
    c.do("policy attach reads --private-endpoint office")
    for name in ("ann", "bob"):
        c.do(f"user create {name}")
        c.do(f"policy attach allow --user {name}")
        c.do(f"policy attach deny --user {name}")
    c.do("user disable bob")
    key = c.do("user key create ann")
    secret = next(value for name, value in key.items() if "secret" in name)
    ann = {"AWS_ACCESS_KEY_ID": key["access_key"], "AWS_SECRET_ACCESS_KEY": secret}
    c.do("connection create store --kind s3 --address http://127.0.0.1:1 --user me --default")
    c.do(f"function create echo --runtime python3.12 --handler a.b --folder {WORK}/code", user=ann)
    c.do("delivery create logs --from moved --to s3://lake/ --transform function:echo", user=ann)
    c.do("mapping create calls --from moved --function echo --failures stream:own")
    c.do("key disable alias/disabled")
    c.do("key disable alias/imported")
    c.do("key delete alias/deleted --force")
    c.do("key drop-material alias/dropped --force")
    c.do("key alias moved alias/imported --move")


def read_state(c, cache=None):
    """Returns {(kind, name): what must not differ from the backup} for all that exists.

    With a cache, the details of a stream or policy are read only when it first appears.
    """
    state, cache = {}, {} if cache is None else cache

    def detail(line):
        if line not in cache:
            cache[line] = c.do(line)
        return cache[line]

    def add(kind, name, item, fields):
        state[kind, name] = {field: item[field] for field in fields.split()}

    own = None
    for k in c.do("key list"):
        k["versions"] = len(k["versions"])
        k["status"] = "DISABLED" if k["status"] == "PENDING_DELETION" else k["status"]
        if k["own"]:
            own = k["id"]
            continue
        add("key", k["id"], k, "status versions tags policy rotate_days material")
        state.update({("alias", alias): {"key": k["id"]} for alias in k["aliases"]})
    for s in c.do("stream list"):
        name = s["name"]
        s["key_id"] = "own" if s["key_id"] == own else s["key_id"]
        s.update(detail(f"stream policy {name}"), tags=detail(f"stream tag {name}"))
        add("stream", name, s, "key key_id policy tags limits on_demand distribution shards")
        for x in c.do(f"consumer list {name}") if s["consumers"] else []:
            x.update(detail(f"stream policy {name} --consumer {x['name']}"))
            add("consumer", x["name"], x, "policy tags created")  # the time is a part of the ARN
    for name in c.do("policy list"):
        if not name.startswith("restore-"):
            p = (c.do if name == "reads" else detail)(f"policy show {name}")  # has the endpoint
            add("policy", name, p, "document")
            state.update({("endpoint", e): {"policy": name} for e in p["endpoints"]})
    for u in c.do("user list"):
        u["keys"] = [k["access_key"] for k in u["keys"]]
        add("user", u["name"], u, "enabled policies keys")
    for x in c.do("connection list"):
        add("connection", x["name"], x, "address user default")
    for kind in ("function", "delivery", "mapping"):
        for job in c.do(f"{kind} list"):
            add(kind, job["name"], job, "owner tags")
            if job.get("code_sha256"):
                add("code", job["name"], job, "code_sha256")
    return state


NEEDS = {
    ("user", "ann"): [("policy", "allow"), ("policy", "deny"), ("endpoint", "office")],
    ("stream", "own"): [("endpoint", "office")],
    ("function", "echo"): [("user", "ann")],
    ("delivery", "logs"): [("stream", "moved"), ("connection", "store"), ("code", "echo")],
    ("mapping", "calls"): [("stream", "moved"), ("stream", "own"), ("code", "echo")],
}


def check_protected(state, wanted):
    for thing, have in state.items():
        check(f"{thing} is {have}, not {wanted.get(thing)}", have == wanted.get(thing))
        for need in NEEDS.get(thing, []):
            check(f"{thing} exists without {need}", need in state)


def read_frame(connection):
    header = connection.recv(24, socket.MSG_WAITALL)
    if len(header) < 24:
        raise ConnectionError
    size = sum(struct.unpack_from("<II", header, 4))
    return header + (connection.recv(size, socket.MSG_WAITALL) if size else b"")


def restore_and_kill(c, replies):
    """Restores through a proxy, and kills the command instead of forwarding reply `replies`.

    Returns the command's exit status, which is negative if it was killed.
    """
    seen, lock = 0, threading.Lock()

    def relay(source, target, counted):
        nonlocal seen
        with contextlib.suppress(OSError), source:
            while True:
                frame = read_frame(source)
                with lock:
                    seen += counted
                    if seen >= replies:
                        command.kill()
                        break
                target.sendall(frame)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                client = listener.accept()[0]
                node = socket.create_connection(("127.0.0.1", c.ports[0][0]))
                for ends in ((client, node, False), (node, client, True)):
                    threading.Thread(target=relay, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        env = dict(c.env, SLUICE_ENDPOINTS=f"127.0.0.1:{listener.getsockname()[1]}")
        words = [c.build / "sluice", "cluster", "restore", WORK / "backup"]
        command = subprocess.Popen(words, env=env, stdout=subprocess.DEVNULL)
        threading.Thread(target=accept, daemon=True).start()
        status = command.wait()
        listener.shutdown(socket.SHUT_RDWR)
    return status


def test_uninterrupted(wanted):
    with Cluster() as c:
        done = c.restore()
        check(f"the restore fails: {done.stderr}", done.returncode == 0)
        state = read_state(c)
        check_protected(state, wanted)
        check(f"not restored: {wanted.keys() - state.keys()}", state.keys() == wanted.keys())

        def takes_records(stream):
            return c.run("put", stream, "-", "--timeout", "10", stdin="x\n").returncode == 0

        for stream in ("disabled", "deleted", "dropped"):
            check(f"stream {stream} takes records without a usable key", not takes_records(stream))
        other = c.run("key", "import", "alias/dropped", "-", stdin="x" * 32)
        check("a restored key accepts material that it never had", other.returncode != 0)
        c.run("key", "import", "alias/dropped", "-", stdin=MATERIAL)
        for stream in ("dropped", "moved", "own"):
            check(f"stream {stream} takes no records", takes_records(stream))
        return state


def test_interrupted(wanted, uninterrupted, nodes, stride):
    with Cluster(nodes) as c:
        sizes, cache = set(), {}
        for turn, replies in enumerate(range(1, 200, stride)):
            if nodes > 1 and turn == 6:
                c.restart_leader()
            status = restore_and_kill(c, replies)
            state = read_state(c, cache)
            while nodes > 1 and (again := read_state(c, cache)) != state:  # a follower may lag
                state = again
            check_protected(state, wanted)
            sizes.add(len(state))
            if status >= 0 or (state.keys() == wanted.keys() and not c.unfinished()):
                break
        check(f"{nodes} nodes: the repeated restore fails", status <= 0)
        if status == 0:
            wait_for("the end of the restore", 12, lambda: not c.unfinished())
        check(f"{nodes} nodes: only {len(sizes)} states were seen", len(sizes) >= 20 // stride)
        check(f"{nodes} nodes: the end state differs", read_state(c) == uninterrupted)
        print(f"{nodes} nodes: {turn + 1} runs, {len(sizes)} states", flush=True)


def check_held_back(c, expected, unrelated):
    """Repeats the restore: it must report exactly `expected`, and change nothing unrelated."""
    before = read_state(c)
    done = c.restore()
    report = json.loads(done.stdout or "{}").get("not_restored", [])
    names = sorted(item["name"] for item in report)
    check(f"{names} reported, not {expected}", done.returncode == 1 and names == sorted(expected))
    check("a reason is not on stderr", all(item["reason"] in done.stderr for item in report))
    after = read_state(c)
    for thing in unrelated:
        check(f"the unrelated {thing} was changed", after[thing] == before[thing])
    for kind in ("delivery", "mapping"):
        for name in expected:
            check(f"{name} runs", (kind, name.removeprefix(kind + ":")) not in after)


def test_unrelated_names(uninterrupted):
    jobs = ["delivery:logs", "mapping:calls"]
    of_ann = ["ann", "function:echo", "echo", *jobs]
    with Cluster() as c:
        c.do("policy set deny -", policy("Allow", "*"))
        for replies in range(1, 20):
            restore_and_kill(c, replies)
            if c.unfinished():
                break
        c.do("stream create moved")
        check_held_back(
            c, ["deny", "moved", "bob", *of_ann], [("policy", "deny"), ("stream", "moved")]
        )
        check("ann was restored with an unrelated policy", ("user", "ann") not in read_state(c))
        if failures:
            return
        c.do("policy delete deny")
        c.do("stream delete moved")
        c.do("user create ann")
        check_held_back(c, of_ann, [("user", "ann")])

        c.do("user delete ann")
        c.do("consumer remove moved mail")
        c.do("consumer register moved mail")
        check_held_back(c, ["moved", *jobs], [("consumer", "mail")])

        c.do("consumer remove moved mail")
        c.do("connection delete store")
        c.do("connection create other --kind s3 --address http://127.0.0.1:2 --user u --default")
        c.do("policy attach reads --user admin")  # the mapping's owner is now another admin
        check_held_back(c, ["store", *jobs], [("connection", "other"), ("user", "admin")])

        # Objects modified after their restore keep the change, and do not count as failures.
        c.do("connection delete other")
        c.do("policy detach reads --user admin")
        c.do("key drop-material alias/imported --force")
        c.do("stream policy own --set -", policy("Deny", "kinesis:PutRecords", Principal="*"))
        c.do("user disable ann")
        (WORK / "code" / "a.py").write_text("newer")
        c.do(f"function update echo --folder {WORK}/code")
        changed = read_state(c)
        done = c.restore()
        check(f"the last restore fails: {done.stderr}", done.returncode == 0)
        check("a later change was overwritten", read_state(c) == {**uninterrupted, **changed})


with tempfile.TemporaryDirectory() as work:
    WORK = Path(work)
    (WORK / "administrator").touch(0o600)
    (WORK / "administrator").write_text(" ".join(ADMIN) + "\n")
    (WORK / "code").mkdir()
    (WORK / "code" / "a.py").write_text("def b(event, context): return event\n")
    with Cluster(build=BACKUP_BUILD) as source:
        fill(source)
        source.do(f"cluster backup {WORK}/backup")
        original = read_state(source)
    restored = test_uninterrupted(original)
    test_interrupted(original, restored, nodes=1, stride=1)
    test_interrupted(original, restored, nodes=3, stride=3)
    test_unrelated_names(restored)
finish("cli_restore")
