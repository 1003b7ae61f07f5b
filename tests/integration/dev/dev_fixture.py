"""Tests the options of `sluice dev` that make it a test fixture. Arguments select tests by name."""

import json
import os
import shutil
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import boto3
from checks import check, equal, finish, until

FIXTURE = ["--port", "0", "--temporary"]
PORTS = ["native", "kinesis", "console", "kafka"]
OUTSIDE = "192.0.2.1"
TEMPORARY = Path(os.environ["TMPDIR"])
AWS = boto3.Session(aws_access_key_id="test", aws_secret_access_key="test")
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def command(*options):
    return ["sluice", "-o", "json", "dev", "--exit-with-parent", *options]


def spawn(*options, **variables):
    return subprocess.Popen(
        command(*options),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=os.environ | variables,
        start_new_session=True,
    )


def read_report(process):
    line = process.stdout.readline()
    assert line, process.stderr.read()
    return json.loads(line)


def stop(process):
    """Returns the standard error."""
    process.terminate()
    out, err = process.communicate()
    equal("it stops with status 0, having printed one line", (process.returncode, out), (0, ""))
    return err


@contextmanager
def dev(*options, **variables):
    """Yields the report. After the block, its key "stderr" has the warnings."""
    process = spawn(*options, **variables)
    report = read_report(process)
    try:
        yield report
    finally:
        report["stderr"] = stop(process)


def sluice(endpoint, *arguments, data="", **variables):
    done = subprocess.run(
        ["sluice", "--endpoint", endpoint, *arguments],
        input=data,
        capture_output=True,
        text=True,
        env=os.environ | variables,
    )
    assert done.returncode == 0, (arguments, done.stderr)
    return done.stdout.strip()


def shard_counts(endpoint, **variables):
    streams = json.loads(sluice(endpoint, "-o", "json", "stream", "list", **variables))
    return {stream["name"]: stream["shards"] for stream in streams}


def aws(report, service="kinesis", **options):
    options = {"endpoint_url": report["kinesis"], "region_name": report["region"]} | options
    return AWS.client(service, **options)


def arn_of(report):
    summary = aws(report).describe_stream_summary(StreamName="orders")
    return summary["StreamDescriptionSummary"]["StreamARN"]


def port(report, name):
    return report[name].rsplit(":", 1)[1]


def processes_in(directory):
    """Returns the processes that have a path below the directory as an argument."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            found += [file.parent.name] if os.fsencode(directory) in file.read_bytes() else []
        except OSError:
            pass
    return found


def nothing_is_left():
    return not list(TEMPORARY.iterdir()) and not processes_in(TEMPORARY)


def test_mistakes():
    kinesis = ["--kinesis-port", "14001"]
    private = "--set=private-endpoints=inside=127.0.0.1:14001"
    for status, message, options in [
        (2, "expected NAME=VALUE", ["--set", "limits"]),
        (2, "use --bind and --port", ["--set", "listen=127.0.0.1:1"]),
        (2, "1 to 10000 shards", ["--stream", "orders:0"]),
        (2, "1 to 10000 shards", ["--stream", ":2"]),
        (2, "expected an IP address", ["--bind", "127.0.0.1:80"]),
        (2, "expected an IP address", ["--bind", ""]),
        (2, "--advertise: expected", ["--advertise", "0.0.0.0"]),
        (2, "--advertise: expected", ["--advertise", "sluice:9092"]),
        (2, "from 0 to 65535", ["--kafka-port", "65536"]),
        (2, "protected, unprotected or off", ["--functions", "on"]),
        (2, "cannot be combined", ["--dir", "kept"]),
        (1, "not an address of this machine", ["--bind", "192.0.2.2"]),
        (1, "cannot use --runtimes", ["--runtimes", "missing"]),
        (1, 'did you mean "limits"', ["--set", "limit=off"]),
        (1, "neither kinesis nor off", ["--set", "limits=none"]),
        (1, "not a region name", ["--region", "eu west"]),
        (1, "cannot create the stream 'a/b'", ["--stream", "a/b"]),
        (1, "has the same port", [*kinesis, "--set=kafka-listeners=A://127.0.0.1:14001"]),
        (1, "has the same port", [private, "--kafka-port", "14001"]),
        (1, "cannot run the demo", ["--demo", "--queries", "off"]),
    ]:
        process = spawn(*FIXTURE, *options)
        out, err = process.communicate(timeout=60)
        equal(f"the result of {options}", (process.returncode, out), (status, ""))
        check(f"the message for {options}", message in err, err)
    check("failures leave nothing behind", nothing_is_left())


def test_parallel():
    processes = [spawn(*FIXTURE, "--stream", f"s{i}", "--queries", "off") for i in range(20)]
    reports = [read_report(process) for process in processes]
    equal("distinct ports", len({port(r, name) for r in reports for name in PORTS}), 80)
    for i, report in enumerate(reports):
        equal("each has its own stream", aws(report).list_streams()["StreamNames"], [f"s{i}"])
    equal("no warnings", "".join(stop(process) for process in processes), "")
    check("they leave nothing behind", nothing_is_left())


def test_ready():
    variables = {"SLUICE_DEV_STREAM": "a:2 b", "SLUICE_DEV_SET": "limits=none replicas=1"}
    options = ["--stream", "orders:4", "--set", "limits=off", "--set", "account=123456789012"]
    with dev(*FIXTURE, *options, AWS_DEFAULT_REGION="eu-west-1", **variables) as report:
        log = Path(report["logs"], "worker.log").read_text()
        check("the worker is connected", "connected to the cluster" in log, log)
        response = aws(report).put_record(StreamName="orders", PartitionKey="k", Data=b"1")
        equal("the first put needs no retry", response["ResponseMetadata"]["RetryAttempts"], 0)
        equal("the ARN", arn_of(report), "arn:aws:kinesis:eu-west-1:123456789012:stream/orders")
        equal("the streams", shard_counts(report["native"]), {"a": 2, "b": 1, "orders": 4})
        stored = json.loads(Path(report["directory"], "ready.json").read_text())
        equal("the directory has the report", stored, report)


def test_full_disk():
    if shutil.disk_usage(TEMPORARY).free >= 2**40:  # no reserve can exceed this
        return
    with dev(*FIXTURE, "--queries", "off", "--stream=s", "--set=disk-reserve=1TiB") as report:
        pass
    check("it warns", "records are refused because the disk" in report["stderr"], report["stderr"])


def test_service_variables():
    """Kubernetes sets these for services named sluice-dev and sluice-dev-kafka."""
    variables = dict.fromkeys(["SLUICE_DEV_PORT", "SLUICE_DEV_KAFKA_PORT"], f"tcp://{OUTSIDE}:1")
    with dev("--temporary", "--queries", "off", **variables) as report:
        equal("the default ports", [port(report, n) for n in ("native", "kafka")], ["4570", "9092"])


def test_kafka_port():
    fixed = ["--port", "14000", "--kinesis-port", "14001", "--console-port", "14002"]
    for options, expected in [
        ([*fixed, "--kafka-port", "0"], False),
        (["--port", "0", "--kafka-port", "off"], False),
        ([*fixed[:-2], "--console-port", "0", "--kafka-port", "0"], True),
    ]:
        with dev("--temporary", "--queries", "off", *options) as report:
            equal(f"Kafka is served with {options}", "kafka" in report, expected)


def test_kafka_listeners():
    """The report has the address that the listener advertises, from the first moment."""
    listeners, advertised = "--set=kafka-listeners=", "--set=kafka-advertised-listeners="
    fixed = ["--port", "14000", "--bind", "0.0.0.0"]
    local, second = "127.0.0.1:9092", "127.0.0.2:9092"
    for options, expected in [
        ([*fixed, listeners + "OTHER://:19092", advertised + "OTHER://b:1"], "127.0.0.1:9092"),
        ([*fixed, "--set=kafka-advertise=localhost:9092"], "localhost:9092"),
        ([*fixed, advertised + "default://localhost:9092"], "localhost:9092"),
        ([*fixed, listeners + "PLAINTEXT://:9092", "--advertise", OUTSIDE], f"{OUTSIDE}:9092"),
        (["--port", "0", listeners + "A://[::1]:9093,DEFAULT://127.0.0.1:9094"], "127.0.0.1:9094"),
        ([*fixed, listeners + "CONTROLLER://:1,\nA://:9092\n", advertised + "A://:9092"], local),
        (["--port", "14000", listeners + "A://127.0.0.2:9092", advertised + "A://:9092"], second),
        ([*fixed, listeners + "A://:::9092"], local),
    ]:
        with dev("--temporary", "--queries", "off", *options) as report:
            equal(f"the address with {options}", report["kafka"], expected)
            equal(f"the brokers with {options}", brokers_at(expected), [expected])


def brokers_at(address):
    metadata = json.loads(subprocess.check_output(["kcat", "-b", address, "-L", "-J"]))
    return [broker["name"] for broker in metadata["brokers"]]


def test_reuse():
    kept = ["--port", "0", "--dir", "kept"]
    with dev(*kept, "--stream", "orders:2", AWS_REGION="eu-west-1") as first:
        sluice(first["native"], "put", "orders", data='{"n":1}')
    check("the report is withdrawn", not Path("kept/ready.json").exists())

    others = ["--bind", "0.0.0.0", "--advertise", "sluice.invalid", "--stream", "orders:3"]
    with dev(*kept, *others, "--stream", "new", AWS_REGION="us-west-2") as second:
        native = f"127.0.0.1:{port(second, 'native')}"
        nodes = json.loads(sluice(native, "-o", "json", "node", "list"))
        equal("the node's address", [node["address"] for node in nodes], [second["native"]])
        equal("the streams", shard_counts(native), {"new": 1, "orders": 2})
        equal("the region is kept", second["region"], "eu-west-1")
        check("the worker reads the record", "1" in sluice(native, "sql", "SELECT n FROM orders"))
    for warning in "keeps its region eu-west-1", "keeps its shard count of 2":
        check(f"it warns: {warning}", warning in second["stderr"], second["stderr"])

    with dev(*kept, "--stream", "orders", SLUICE_REGION="ap-south-1") as third:
        equal("the region can be changed", arn_of(third).split(":")[3], "ap-south-1")
    check("with a warning", "changed from eu-west-1 to ap-south-1" in third["stderr"])

    Path("kept/region").unlink()
    with dev(*kept, AWS_REGION="us-west-2") as fourth:
        equal("a directory of a release", arn_of(fourth).split(":")[3], "us-east-1")


def test_drained_node():
    kept = ["--port", "0", "--dir", "drained"]
    with dev(*kept) as report:
        sluice(report["native"], "node", "drain", "1")
    with dev(*kept) as report:
        check("SQL runs", "42" in sluice(report["native"], "sql", "--remote", "SELECT 42"))


def test_kill():
    for kill in os.kill, os.killpg:
        process = spawn(*FIXTURE)
        read_report(process)
        kill(process.pid, signal.SIGKILL)
        process.communicate()
        check(f"nothing is left after {kill.__name__}", until(10, nothing_is_left))

    parent = subprocess.Popen(
        ["sh", "-c", '"$@"; true', "sh", *command(*FIXTURE)], stdout=subprocess.PIPE, text=True
    )
    parent.stdout.readline()
    parent.kill()
    parent.communicate()  # returns when `sluice dev` has closed its output
    check("nothing is left after the parent's death", until(10, nothing_is_left))

    process = spawn(*FIXTURE)
    process.stdout.close()
    equal("it stops if nothing reads the report", process.wait(), 1)

    process = spawn(*FIXTURE)
    report = read_report(process)
    os.kill(int(processes_in(report["directory"] + "/node-data")[0]), signal.SIGKILL)
    err = process.communicate()[1]
    equal("the node's death is a failure", process.returncode, 1)
    check("with the end of the deleted log", "signal 9" in err and "is ready" in err, err)


def test_published_ports():
    """The advertised address belongs to another cluster, as it may outside a container."""
    with dev(*FIXTURE, "--stream", "orders") as other:
        options = ["--port", port(other, "native"), "--kinesis-port", port(other, "kinesis")]
        options += ["--bind", OUTSIDE, "--advertise", "127.0.0.1", "--stream", "orders"]
        options += ["--temporary", "--console-port", "0", "--functions", "unprotected"]
        with dev(*options) as report:
            equal("the advertised address", report["native"], other["native"])
            native = f"{OUTSIDE}:{port(report, 'native')}"
            sluice(native, "put", "orders", data='{"n":7}')
            for place in [], ["--remote"]:
                rows = sluice(native, "sql", *place, "--format", "csv", "SELECT n FROM orders")
                equal(f"sluice sql {place} reads this cluster", rows.split(), ["n", "7"])
            check("a function calls back", "mine" in call_back(report, native))
            connections = subprocess.check_output(
                ["ss", "-Htnp", "dst", other["native"]], text=True
            )
            equal("only its own worker uses the other cluster", count_clients(connections), 1)
            equal("the other cluster has no record", sluice(other["native"], "get", "orders"), "")
    check("the warning", "read and delete all data, run code here" in report["stderr"])


def count_clients(connections):
    return len({part.split(",")[0] for part in connections.split("pid=")[1:]})


BOOTSTRAP = """#!/usr/bin/python3
import os, urllib.request
url = f"http://{os.environ['AWS_LAMBDA_RUNTIME_API']}/2018-06-01/runtime/invocation"
import boto3
kinesis = boto3.client("kinesis", endpoint_url=os.environ["AWS_ENDPOINT_URL_KINESIS"])
while True:
    request_id = urllib.request.urlopen(f"{url}/next").headers["Lambda-Runtime-Aws-Request-Id"]
    names = ",".join(kinesis.list_streams()["StreamNames"])
    urllib.request.urlopen(f"{url}/{request_id}/response", f'"{names}"'.encode())
"""


def call_back(report, native):
    """Returns the names of the streams, as a function with a role sees them."""
    trust = {"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}}
    policy = {"Version": "2012-10-17", "Statement": [trust | {"Action": "sts:AssumeRole"}]}
    iam = aws(report, "iam", endpoint_url=f"http://{OUTSIDE}:{port(report, 'kinesis')}")
    iam.create_role(RoleName="lister", AssumeRolePolicyDocument=json.dumps(policy))
    Path("code").mkdir()
    Path("code/bootstrap").write_text(BOOTSTRAP)
    Path("code/bootstrap").chmod(0o755)
    sluice(native, "stream", "create", "mine")
    options = ["--runtime", "provided.al2023", "--handler", "none", "--folder", "code"]
    sluice(native, "function", "create", "f", *options, "--role", "lister", "--timeout", "60s")
    return sluice(native, "function", "invoke", "f", "--event", "{}")


def test_all_addresses():
    def console_status(host):
        headers = {"Host": host, "Origin": f"http://{host}", "Sec-Fetch-Site": "same-origin"}
        url = f"http://{OUTSIDE}:{port(report, 'console')}/"
        try:
            return HTTP.open(urllib.request.Request(url, headers=headers)).status
        except urllib.error.HTTPError as error:
            return error.code

    options = ["--bind", "0.0.0.0", "--advertise", "sluice.invalid"]
    with dev(*FIXTURE, *options, "--set", "allowed-origins=http://app.invalid") as report:
        for name in PORTS:
            check(f"the host of {name}", "sluice.invalid:" in report[name], report)
        kafka = f"{OUTSIDE}:{port(report, 'kafka')}"
        equal("Kafka's brokers", brokers_at(kafka), [report["kafka"]])
        for host in report["console"].removeprefix("http://"), "localhost:80", "app.invalid":
            equal(f"the console at {host}", console_status(host), 200)
        equal("the console under a foreign name", console_status("other.invalid"), 403)
        worker = processes_in(report["directory"] + "/worker-cache")[0]
        arguments = Path("/proc", worker, "cmdline").read_text()
        check("functions are off", not report["functions"] and "--functions\0off\0" in arguments)
    for warning in "Anyone who can reach these ports", "functions are off":
        check(f"it warns: {warning}", warning in report["stderr"], report["stderr"])
    with dev(*FIXTURE, "--bind", "::1", "--stream", "orders") as report:
        check("an IPv6 address", report["native"].startswith("[::1]:"), report)
        equal("works", shard_counts(report["native"]), {"orders": 1})
    equal("loopback needs no warning", report["stderr"], "")


def test_security():
    for arguments in ["authority", "certs"], ["node", "certs", "1", "localhost"]:
        subprocess.run(["sluice", "cert", *arguments], check=True, capture_output=True)
    tls = ["tls-cert=certs/node-1.pem", "tls-key=certs/node-1.key", "tls-ca=certs/ca.pem"]
    for settings, scheme, ca in (["auth=on"], "http", ""), (tls, "https", "certs/ca.pem"):
        with dev(*FIXTURE, "--stream", "orders", *(f"--set={s}" for s in settings)) as report:
            equal("the scheme", report["kinesis"].split(":")[0], scheme)
            key, secret = Path(report["credentials"]).read_text().split()
            login = {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "SLUICE_CA": ca}
            equal("the stream", shard_counts(report["native"], **login), {"orders": 1})
            check("the worker", "42" in sluice(report["native"], "sql", "SELECT 42", **login))


def test_replaced_access_key():
    kept = ["--port", "0", "--dir", "rotated", "--set", "auth=on"]
    with dev(*kept) as report:
        native, file = report["native"], Path(report["credentials"])
        key, secret = file.read_text().split()
        login = {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret}
        created = sluice(native, "user", "key", "create", "admin", **login)
        login = dict(line.split("=", 1) for line in created.split())
        Path("new-key").write_text(" ".join(login.values()))
        sluice(native, "user", "key", "delete", "admin", key, **login)
    for fault in "a deleted key", "a missing file":
        err = spawn(*kept).communicate()[1]
        check(f"{fault} has a remedy", str(file) in err and "--set administrator=" in err, err)
        file.unlink(missing_ok=True)
    with dev(*kept, "--set", "administrator=new-key") as report:
        check("which works", report["worker"])


def test_jobs_without_owner():
    """A job that was created without authentication continues with it, as the administrator."""
    kept = ["--port", "0", "--dir", "ownerless"]
    with dev(*kept, "--stream", "orders") as report:
        sluice(report["native"], "connection", "create", "c", "--kind", "files", "--address", "a")
        sluice(report["native"], "delivery", "create", "d", "--from", "orders", "--to", "files:d/")
    with dev(*kept, "--set", "auth=on") as report:
        key, secret = Path(report["credentials"]).read_text().split()
        login = {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret}

        def describe():
            return sluice(report["native"], "delivery", "describe", "d", **login)

        check("the owner", until(20, lambda: "runs as     admin" in describe()), describe())
        check("it runs", until(40, lambda: " running\n" in describe()), describe())


for name, test in list(globals().items()):
    if name.startswith("test_") and (len(sys.argv) == 1 or name[5:] in sys.argv):
        test()
finish("sluice dev as a fixture")
