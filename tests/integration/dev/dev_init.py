"""Tests what `sluice dev` provides by the time that it is ready.

The arguments are the program, which is not in PATH, the manual's first page, and names of tests.
"""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import boto3
from checks import check, equal, finish, until, wait_for

SLUICE, PAGE = sys.argv[1], Path(sys.argv[2]).read_text()
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
QUICK = ["--port", "0", "--queries", "off", "--set", "pool-max=0"]
ABSENT_ROLE = "arn:aws:iam::000000000000:role/lambda-role"
WARNING = "call Amazon's servers"


def spawn(*options, **variables):
    return subprocess.Popen(
        [SLUICE, "-o", "json", "dev", "--exit-with-parent", *options],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=os.environ | variables,
        start_new_session=True,
    )


@contextmanager
def dev(*options, **variables):
    """Yields the report. After the block, its key "stderr" has the messages."""
    process = spawn(*options, **variables)
    line = process.stdout.readline()
    assert line, process.stderr.read()
    report = json.loads(line)
    try:
        yield report
    finally:
        process.terminate()
        report["stderr"] = process.communicate()[1]


def fails(what, status, message, *options):
    process = spawn(*options)
    out, err = process.communicate(timeout=120)
    equal(f"{what}: the result", (process.returncode, out), (status, ""))
    check(f"{what}: the message", message in err, err)


def sluice(report, *arguments):
    command = [SLUICE, "--endpoint", report["native"], *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, (arguments, done.stderr)
    return done


def aws(report, service):
    keys = {"aws_access_key_id": "test", "aws_secret_access_key": "test"}
    return boto3.client(service, report["region"], endpoint_url=report["kinesis"], **keys)


def create_files(directory, files):
    Path(directory).mkdir(exist_ok=True)
    for name, content in files.items():
        Path(directory, name).write_bytes(content.encode() if isinstance(content, str) else content)
    return directory


def get_health(url):
    try:
        with HTTP.open(f"{url}/health/ready", timeout=5) as response:
            return response.status, ""
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return 0, ""


def accepts(host, port):
    try:
        socket.create_connection((host, port), 5).close()
    except OSError:
        return False
    return True


def get_ports(report):
    addresses = ",".join(report[name] for name in ("native", "kinesis", "console", "kafka"))
    return [int(address.rsplit(":", 1)[1]) for address in addresses.split(",")]


# ---- --init ----


def test_page():
    section = PAGE.split("## Prepare streams and data")[1]
    script, query = re.findall(r"```(?:sh|sql)\n(.*?)```", section, re.DOTALL)[:2]
    create_files("init", {"10-streams.sh": script, "20-large_orders.sql": query})
    options = ["--port", "0", "--dir", "page", "--set", "pool-max=0", "--init", "init"]
    with dev(*options) as report:
        check("the query is named after its file", sluice(report, "query", "describe", "large_orders"))
        check("it runs", until(30, lambda: "250" in sluice(report, "get", "large").stdout))
    create_files("init", {"20-large_orders.sql": query.replace("100", "123")})
    with dev(*options) as report:
        pass
    ((command, marker),) = re.findall("run 'sluice (.*)' with .* delete (.*)", report["stderr"])
    Path(marker).unlink()
    with dev(*options) as report:
        sluice(report, *command.split(), "init/20-large_orders.sql")
        shown = sluice(report, "query", "describe", "large_orders").stdout
        check("the advice applies an edited query", "> 123" in shown, shown)
    check("a new file does not replace it silently", f"'sluice {command}'" in report["stderr"])


def test_files():
    put = "echo {} | sluice put log\n".format
    python = "import subprocess\nsubprocess.run(['sluice', 'put', 'log'], input=b'{}')\n".format
    directory = create_files(
        "my $(scripts)",
        {
            "1 first.sh": "sluice stream create log\n" + put("plain") + "echo output; cat",
            "2.sh": '\ufeff#!/usr/bin/env bash\r\n[[ -f $(dirname "$0")/data.json ]] &&\r\n'
            "sluice put log data.json\r\n",
            "3.SH": put("utf-16").replace("\n", "\r\n").encode("utf-16"),
            "4.py": "\ufeff" + python("python").replace("\n", "\r\n"),
            "5": "#! /bin/sh -eu \n" + put("no-extension"),
            "6.sh": "#!/usr/bin/env python3\r\n" + python("interpreter"),
            "7.sh": "",
            "9-cr.sh": "#!/bin/sh -\r# comment\r" + put("cr").replace("\n", "\r"),
            "A.sh": 'awslocal kinesis list-streams --output text |\n'
            "grep -o STREAMNAMES | sluice put log",
            "B.sh": put("upper"),
            "a.sh": put('"$SLUICE_ENDPOINTS $AWS_ENDPOINT_URL $KAFKA_BOOTSTRAP_SERVERS"')
            + put('"$AWS_ACCESS_KEY_ID $AWS_REGION ${AWS_PROFILE:-none}"'),
            "data.json": "data\n",
            **dict.fromkeys(["a.sh~", "a.sh.orig", ".hidden.sh"], "#!/bin/sh\nexit 1\n"),
            "README": "exit 1\n",
        },
    )
    Path(directory, "README").chmod(0o755)
    shutil.copy("/bin/true", Path(directory, "8"))
    create_files(f"{directory}/nested", {"1.sh": "exit 1"})
    variables = {"SLUICE_DEV_INIT": directory, "AWS_PROFILE": "production"}
    with dev(*QUICK, "--temporary", "--region", "eu-west-1", **variables) as report:
        expected = ["plain", "data", "utf-16", "python", "no-extension", "interpreter", "cr"]
        expected += ["STREAMNAMES", "upper"]
        expected += ["{native} {kinesis} {kafka}".format(**report), "test eu-west-1 none"]
        equal("the scripts", sluice(report, "get", "log").stdout.splitlines(), expected)
    for message in "\noutput\n", "ignoring data.json", "ignoring nested", "running 8\n":
        check(f"it prints {message!r}", message in report["stderr"], report["stderr"])


def test_advertised():
    """The addresses are those of a container whose ports are published under other numbers."""
    create_files("inside", {"1.sh": 'kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -t log <<<inside'})
    options = ["--bind", "0.0.0.0", "--advertise", "127.0.0.2", "--stream", "log"]
    options += ["--set", "kafka-listeners=CONTAINERS://0.0.0.0:19092"]
    options += ["--set", "kafka-advertised-listeners=CONTAINERS://127.0.0.1:19092"]
    create_files("inside", {"2.sh": 'sluice get log; echo "$SLUICE_ENDPOINTS $AWS_ENDPOINT_URL"'})
    with dev(*QUICK, "--temporary", "--init", "inside", *options) as report:
        pass
    local = "\ninside\n{native} {kinesis}\n".format(**report).replace("127.0.0.2", "127.0.0.1")
    check("scripts get local addresses", local in report["stderr"], report["stderr"])


def test_ready():
    create_files(".", {"wait": "touch started; until [ -e proceed ]; do sleep 0.1; done"})
    url = "http://127.0.0.1:14571"
    for faults in [], ["--faults", "manual"]:
        process = spawn(*QUICK, "--temporary", "--console-port=14571", "--init=wait", *faults)
        wait_for("the script runs", 60, lambda: Path("started").exists() or process.poll())
        status, body = get_health(url)
        check("the health check waits for it", status == 503 and "--init" in body, body)
        Path("proceed").touch()
        check("the report follows", process.stdout.readline())
        equal("with the health check", get_health(url)[0], 200)
        process.terminate()
        process.communicate()
        for name in "started", "proceed":
            Path(name).unlink(missing_ok=True)


def test_restart():
    kept = [*QUICK, "--dir", "kept", "--stream", "log", "--init", "steps"]
    steps = {f"{n}.sh": f"echo {n} | sluice put log\n" for n in (1, 2, 3)}
    create_files("steps", steps | {"2.sh": "(exit 7)\necho unreachable | sluice put log"})
    fails("a failed script", 1, "2.sh failed with status 7", *kept)
    create_files("steps", steps)
    with dev(*kept) as report:
        equal("it continues there", sluice(report, "get", "log").stdout.split(), ["1", "2", "3"])
    create_files("steps", {"1.sh": "echo changed | sluice put log", "0.sh": steps["3.sh"]})
    with dev(*kept) as report:
        equal("only a new file runs", sluice(report, "get", "log").stdout.split(), list("1233"))
    (marker,) = re.findall("has changed since it ran.* delete (.*)", report["stderr"])
    Path(marker).unlink()
    with dev(*kept) as report:
        equal("the advice works", sluice(report, "get", "log").stdout.split()[4:], ["changed"])


def test_metadata_lookups_stay_off():
    process = spawn(*QUICK, AWS_EC2_METADATA_DISABLED="true")
    assert process.stdout.readline(), process.stderr.read()
    children = subprocess.check_output(["pgrep", "-P", str(process.pid)], text=True).split()
    variables = [Path("/proc", pid, "environ").read_bytes() for pid in children]
    process.terminate()
    process.communicate()
    check("the node and the worker run", len(children) >= 2, children)
    check("both have the variable", all(b"AWS_EC2_METADATA_DISABLED=true" in v for v in variables))


def test_hanging():
    create_files(".", {"hang.sh": "trap 'exit 0' INT; setsid sleep 600 & echo $$ $! >pids; wait"})
    options = [*QUICK, "--dir", "hung", "--init", "hang.sh"]

    def read_pids():
        return Path("pids").read_text().split() if Path("pids").exists() else []

    def check_nothing_is_left(what):
        gone = until(10, lambda: not any(Path("/proc", pid).exists() for pid in read_pids()))
        check(f"no process is left after {what}", gone)
        Path("pids").unlink(missing_ok=True)

    for kill, number in (os.killpg, signal.SIGINT), (os.kill, signal.SIGTERM), (os.kill, 9):
        process = spawn(*options)
        wait_for("the script runs, because it has never succeeded", 60, read_pids)
        kill(process.pid, number)
        out, err = process.communicate(timeout=120)
        equal("the cluster was never ready", out, "")
        check("the message", number == 9 or "hang.sh was interrupted" in err, err)
        check_nothing_is_left(f"signal {number}")
    fails("a timeout", 1, "hang.sh did not finish within 1s", *options, "--init-timeout", "1s")
    check_nothing_is_left("the timeout")


def test_mistakes():
    create_files("twice", {"1-q.sql": "", "2_q.sql": ""})
    create_files("binary", {"1.sh": b"\0\1"})
    create_files("large", {"1.sh": "true\r\n" * 30000})
    create_files("guard", {"1.sh": '[[ ${BASH_SOURCE[0]} != "$0" ]] || false\r\n'})
    create_files("latin", {"1.sql": "SELECT 'café'".encode("cp1252")})
    Path(create_files("link", {}), "1.sh").symlink_to("missing")
    os.mkfifo("pipe")
    for status, message, options in [
        (1, "cannot read missing: No such file", ["missing"]),
        (1, "both define the query 'q'", ["twice"]),
        (1, "not a text file", ["binary"]),
        (1, "needs LF line ends", ["large"]),
        (1, "uses BASH_SOURCE", ["guard"]),
        (1, "save it as UTF-8", ["latin"]),
        (1, "1.sh: No such file", ["link"]),
        (1, "not a regular file", ["pipe"]),
        (2, "expected one path", [""]),
        (2, "--init is repeated", ["twice", "--init", "link"]),
        (2, "expected a duration", ["link", "--init-timeout", "0"]),
        (2, "expected always or role", ["link", "--function-endpoints", "on"]),
    ]:
        fails(str(options), status, message, *QUICK, "--dir", "unused", "--init", *options)
    check("they create nothing", not Path("unused").exists())
    create_files(".", {"ruby.sh": "#!/missing/ruby\n", "bad.sql": "SELEC 1"})
    fails("no interpreter", 1, "cannot run /missing/ruby", *QUICK, "--temporary", "--init=ruby.sh")
    fails("invalid SQL", 1, "bad.sql failed", *QUICK, "--temporary", "--init=bad.sql")


# ---- localhost ----


def test_localhost():
    for options, expected in ([], True), (["--faults=manual"], True), (["--bind=127.0.0.1"], False):
        with dev(*QUICK, "--temporary", *options) as report:
            ports = get_ports(report)
            check(f"IPv4 with {options}", all(accepts("127.0.0.1", port) for port in ports))
            equal(f"IPv6 with {options}", {accepts("::1", port) for port in ports}, {expected})
            url = report["console"].replace("127.0.0.1", "[::1]")
            equal("HTTP over IPv6", get_health(url)[0], 200 if expected else 0)
    with socket.create_server(("::1", 14570), family=socket.AF_INET6):
        fails("a port in use at ::1", 1, "14570 is already in use", "--temporary", "--port=14570")
    address = ["ip", "address", "del", "::1/128", "dev", "lo"]
    subprocess.run(address, check=True)
    for options in [], ["--faults=manual"]:
        with dev(*QUICK, "--temporary", *options) as report:
            equal("it works without IPv6", get_health(report["console"])[0], 200)
    subprocess.run([word.replace("del", "add") for word in address], check=True)


# ---- functions ----

# Returns its variables, and the streams at its Kinesis endpoint if it has one.
BOOTSTRAP = """#!/usr/bin/python3
import json, os
from urllib.request import Request, urlopen
api = "http://" + os.environ["AWS_LAMBDA_RUNTIME_API"] + "/2018-06-01/runtime/invocation/"
headers = {"Content-Type": "application/x-amz-json-1.1"}
headers["X-Amz-Target"] = "Kinesis_20131202.ListStreams"
headers["X-Amz-Date"] = "20270101T000000Z"
headers["Authorization"] = ("AWS4-HMAC-SHA256 Credential=test/20270101/us-east-1/kinesis/"
                            "aws4_request, SignedHeaders=host, Signature=" + "0" * 64)
while True:
    call, result = urlopen(api + "next"), dict(os.environ)
    if url := result.get("AWS_ENDPOINT_URL_KINESIS"):
        result["streams"] = json.load(urlopen(Request(url, b"{}", headers)))["StreamNames"]
    urlopen(api + call.headers["Lambda-Runtime-Aws-Request-Id"] + "/response",
            json.dumps(result).encode())
"""
TEST_KEY = "AWS_ACCESS_KEY_ID=test\nAWS_SECRET_ACCESS_KEY=test\n"
AMAZON_KEY = "AWS_ACCESS_KEY_ID=AKIA" + "A" * 16
OWN_URL = "AWS_ENDPOINT_URL=http://127.0.0.1:1\n"
FUNCTIONS = {  # the role, the variables, and whether that is probably a mistake
    "no-role": (None, "", False),
    "placeholder": (ABSENT_ROLE, "", True),
    "test-key": ("existing", TEST_KEY, True),
    "amazon-key": (ABSENT_ROLE, AMAZON_KEY, False),
    "own-url": (ABSENT_ROLE, TEST_KEY + OWN_URL, False),
    "empty-url": (ABSENT_ROLE, "AWS_ENDPOINT_URL=\n", True),
    "bound": ("existing", "", False),
}


def invoke(report, name):
    waiter = aws(report, "lambda").get_waiter("function_active_v2")
    waiter.wait(FunctionName=name, WaiterConfig={"Delay": 1, "MaxAttempts": 100})
    result = json.load(aws(report, "lambda").invoke(FunctionName=name)["Payload"])
    assert "errorType" not in result, sluice(report, "function", "logs", name).stdout
    return result


def run_functions(report):
    """Creates and invokes all functions. Returns their results."""
    Path(create_files("code", {"bootstrap": BOOTSTRAP}), "bootstrap").chmod(0o755)
    sluice(report, "role", "create", "existing", "--for", "function")
    for name, (role, variables, _) in FUNCTIONS.items():
        Path("variables").write_text("AWS_EC2_METADATA_DISABLED=true\n" + variables)
        options = ["--runtime=provided.al2023", "--handler=x", "--folder=code", "--timeout=50s"]
        options += ["--env-file=variables", *([] if role is None else ["--role", role])]
        err = sluice(report, "function", "create", name, *options).stderr
        equal(f"warnings of the CLI for {name}", err.count(WARNING), 0)
    return {name: invoke(report, name) for name in FUNCTIONS}


def read_log_group(report, name):
    logs, group = aws(report, "logs"), f"/aws/lambda/{name}"

    def read():
        exists = logs.describe_log_groups(logGroupNamePrefix=group)["logGroups"]
        events = logs.filter_log_events(logGroupName=group)["events"] if exists else []
        return "REPORT" in str(events) and "".join(event["message"] for event in events)

    return wait_for("the function's log", 30, read)


def test_functions():
    with dev(*QUICK, "--temporary", "--stream=here", "--functions=unprotected") as report:
        results = run_functions(report)
        own = results.pop("own-url")
        equal("an own endpoint", (own["AWS_ENDPOINT_URL"], own.get("streams")), (OWN_URL[17:-1], None))
        for name, result in results.items():
            equal(f"{name} calls the cluster", result.get("streams"), ["here"])
            equal(
                f"{name} cannot call other services of AWS",
                "AWS_ENDPOINT_URL" in result,
                name != "amazon-key",
            )
        equal("an SDK finds a key", results["placeholder"].get("AWS_ACCESS_KEY_ID"), "test")
        equal("an own key is kept", results["amazon-key"]["AWS_ACCESS_KEY_ID"], AMAZON_KEY[18:])
        check("the log has no warning", WARNING not in read_log_group(report, "placeholder"))


def test_function_warnings():
    options = ["--stream=here", "--functions=unprotected", "--function-endpoints=role"]
    with dev(*QUICK, "--temporary", *options) as report:
        results = run_functions(report)
        equal("only a role has endpoints", [n for n in results if "streams" in results[n]], ["bound"])
        for name in "no-role", "placeholder", "amazon-key", "own-url":
            warned = WARNING in read_log_group(report, name)
            equal(f"the log group of {name} warns", warned, FUNCTIONS[name][2])
        check(
            "the job's log warns",
            until(20, lambda: WARNING in sluice(report, "function", "logs", "test-key").stdout),
        )
        update = ["function", "update", "placeholder"]
        sluice(report, "role", "create", "lambda-role", "--for", "function")
        err = sluice(report, *update, "--role", ABSENT_ROLE).stderr
        check("the advice ends the warning", "warning" not in err, err)
        check("and works", until(20, lambda: "streams" in invoke(report, "placeholder")))


def test_other_services():
    """The script's `aws` only prints its arguments, so no request is sent."""
    create_files("bin", {"aws": '#!/bin/sh\necho "$@"\n'})
    Path("bin/aws").chmod(0o755)
    calls = ["kinesis x", "--region s3 --debug logs x", "s3api x", "secretsmanager x", "sqs x"]
    calls.append("sqs x --endpoint-url=own")
    script = "".join(f"awslocal {call} || true\n" for call in calls)
    variables = {
        "PATH": f"{Path('bin').absolute()}:{os.environ['PATH']}",
        "AWS_ENDPOINT_URL_S3": "s3",
        "AWS_ENDPOINT_URL_SECRETS_MANAGER": "secrets",
        "AWS_ENDPOINT_URL_CLOUDWATCH_LOGS": "logs",
    }
    only = ["--aws-services", "kinesis,sts"]
    for options, general, expected in (
        ([], "general", ["{0}", "{0}", "s3", "secrets", "{0}"]),
        (only, "general", ["{0}", "logs", "s3", "secrets", "general"]),
        (only, "", ["{0}", "logs", "s3", "secrets"]),
    ):
        create_files("services", {"1.sh": f"({script}) | sluice put log"})
        options = [*QUICK, "--temporary", "--stream", "log", "--init", "services", *options]
        with dev(*options, **variables, AWS_ENDPOINT_URL=general) as report:
            urls = [url.format(report["kinesis"]) for url in expected]
            lines = [f"--endpoint-url {url} {call}" for url, call in zip(urls, calls, strict=False)]
            equal("the calls", sluice(report, "get", "log").stdout.splitlines(), [*lines, calls[-1]])
        equal("a service without an endpoint", "sqs has no endpoint" in report["stderr"], not general)
    fails("a service that Sluice lacks", 2, "not 's3'", "--aws-services", "kinesis,s3")


for name, test in list(globals().items()):
    if name.startswith("test_") and (len(sys.argv) == 3 or name[5:] in sys.argv):
        test()
finish("sluice dev when it is ready")
