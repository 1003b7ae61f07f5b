"""Users, clients and mock servers for job_permissions.py and released_jobs.py."""

import base64
import json
import os
import re
import socket
import ssl
import struct
import subprocess
import threading
import urllib.error
import urllib.request

import boto3
import botocore.config
import botocore.exceptions
import checks
import mock_http

ADMIN = (os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
ENDPOINTS = os.environ["KINESIS_ENDPOINTS"].split(",")
ROLE = "arn:aws:iam::000000000000:role/none"
CONNECTION = "arn:aws:sluice:*:*:connection/"
JOBS = ("Allow", ["kinesis:*", "firehose:*", "lambda:*", "kinesisanalytics:*"], "*")
checks.VERBOSE = True  # shows how far a program came that reaches its time limit


class Sluice:
    """The command line of one version."""

    def __init__(self, program):
        self.program = program

    def run(self, *words, user=ADMIN, text="", secret=None):
        """Returns the exit status and all output."""
        env = {k: v for k, v in os.environ.items() if k not in ("SLUICE_CERT", "SLUICE_KEY")}
        env.update(AWS_ACCESS_KEY_ID=user[0], AWS_SECRET_ACCESS_KEY=user[1])
        env.update(SLUICE_SECRET=secret or "")
        r = subprocess.run(
            [self.program, *words],
            env=env,
            input=text,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        return r.returncode, r.stdout + r.stderr

    def __call__(self, *words, **options):
        status, output = self.run(*words, **options)
        assert status == 0, (words, output)
        # While a node is down, a command that tries it first prints a warning.
        return re.sub(r"(?m)^sluice: \S+: Connection refused: .*; retrying\n", "", output)

    def set_policy(self, name, *rules):
        statements = [
            dict(zip(("Effect", "Action", "Resource", "Condition"), rule)) for rule in rules
        ]
        document = json.dumps({"Version": "2012-10-17", "Statement": statements})
        self("policy", "set", name, "-", text=document)
        await_nodes()

    def add_user(self, name, *rules):
        self("user", "create", name)
        self.set_policy(name, *rules)
        self("policy", "attach", name, "--user", name)
        lines = self("user", "key", "create", name).splitlines()
        await_nodes()
        return tuple(line.split("=", 1)[1] for line in lines if line.startswith("AWS_"))


def aws(service, user=ADMIN, node=0):
    return boto3.client(
        service,
        endpoint_url=ENDPOINTS[node],
        region_name="us-east-1",
        aws_access_key_id=user[0],
        aws_secret_access_key=user[1],
        config=botocore.config.Config(
            retries={"total_max_attempts": 1}, parameter_validation=False
        ),
    )


def error_of(call, **arguments):
    """Returns "Code: message" of a refused AWS call, or "" if it succeeds."""
    try:
        call(**arguments)
    except botocore.exceptions.ClientError as e:
        return f"{e.response['Error']['Code']}: {e.response['Error'].get('Message')}"
    return ""


def await_nodes():
    """Looking up a missing stream makes a node catch up with the controller's leader."""
    for node in range(len(ENDPOINTS)):
        error_of(aws("kinesis", node=node).describe_stream_summary, StreamName="missing")


def console(request, user=ADMIN, **body):
    """Returns the status and the response of a console API call."""
    host, port = ENDPOINTS[0].rsplit(":", 1)
    credentials = base64.b64encode(":".join(user).encode()).decode()
    call = urllib.request.Request(
        f"{host}:{int(port) + 1}/api/{request}",
        json.dumps(body).encode(),
        {"Authorization": f"Basic {credentials}"},
    )
    context = ssl.create_default_context(cafile=os.environ["SLUICE_CA"])
    try:
        response = urllib.request.urlopen(call, timeout=60, context=context)
    except urllib.error.HTTPError as e:
        response = e
    return response.status, response.read().decode()


def http_destination(url, key=None):
    return {
        "EndpointConfiguration": {"Url": url, **({"AccessKey": key} if key else {})},
        "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 0},
        "S3Configuration": {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::lake"},
    }


class Store(mock_http.Server):
    """Accepts S3 uploads and Firehose's HTTP requests, and keeps (path, access key, data)."""

    class Handler(mock_http.Handler):
        protocol_version = "HTTP/1.0"

        def do_PUT(self):
            body = self.body
            if self.command == "POST":
                body = b"".join(base64.b64decode(r["data"]) for r in json.loads(body)["records"])
            key = self.headers.get("X-Amz-Firehose-Access-Key")
            self.server.received.append((self.path, key, body.decode()))
            request = self.headers.get("X-Amz-Firehose-Request-Id")
            reply = json.dumps({"requestId": request, "timestamp": 1}).encode() if request else b""
            self.respond(200, reply)

        do_POST = do_PUT

    def __init__(self):
        super().__init__(self.Handler)
        self.received = []
        self.start()

    def requests_with(self, data, path=""):
        return [r for r in self.received if data in r[2] and r[0].startswith(path)]


class Warehouse:
    """Speaks enough of PostgreSQL's protocol to accept every statement, and keeps them. A COPY into
    the table "echo" fails with an error that quotes the statement."""

    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}/dev"
        self.statements = []
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(
                target=self.serve, args=self.listener.accept()[:1], daemon=True
            ).start()

    def serve(self, peer):
        def send(*messages):
            peer.sendall(b"".join(m[:1] + struct.pack(">I", len(m) + 3) + m[1:] for m in messages))

        def read_body():
            return stream.read(struct.unpack(">I", stream.read(4))[0] - 4)

        with peer, peer.makefile("rb") as stream:
            while len(read_body()) == 4:  # requests for TLS or GSS encryption
                peer.sendall(b"N")
            send(b"R" + bytes(4), b"Sclient_encoding\0UTF8\0", b"ZI")
            statement = b""
            while (kind := stream.read(1)) not in (b"", b"X"):
                body = read_body()
                if kind == b"P":
                    statement = body.split(b"\0")[1]
                    self.statements.append(statement.decode())
                elif kind == b"S" and statement.startswith(b'COPY "echo"'):
                    quoted = statement[statement.index(b"ACCESS_KEY_ID") :]
                    send(b"ESERROR\0C42601\0Mfailed near " + quoted + b"\0\0", b"ZI")
                elif kind == b"S":
                    send(b"1", b"2", b"n", b"COK\0", b"ZI")

    def copies(self, table):
        return [s for s in self.statements if s.startswith(f'COPY "{table}"')]
