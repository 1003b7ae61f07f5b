"""The checks of access_closed.sh. Usage: access_closed.py SLUICE CLUSTER [PART...]"""

import base64
import json
import os
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import textwrap
import threading
import urllib.error
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import mock_http
from checks import check, equal, finish, until
from job_permissions_world import CONNECTION, ENDPOINTS, JOBS, Sluice, Store, Warehouse, console

sluice, CLUSTER = Sluice(sys.argv[1]), Path(sys.argv[2])
SECRET = 'dummy/se+cret&"word'
USE = "sluice:UseConnection"
CLUSTER_TOOL = Path(__file__).parents[3] / "deploy/cluster"
SCOPED_LIST_CONFIG = """
[ca]
default_ca = defaults
[defaults]
database = index
default_md = default
default_crl_days = 30
crl_extensions = extensions
[extensions]
issuingDistributionPoint = critical, {}:TRUE
"""


def read_json(*words):
    return json.loads(sluice.run("-o", "json", *words)[1])


def call_as(name, request, **body):
    """Calls the console's API with a user's certificate, and returns the status."""
    context = ssl.create_default_context(cafile=os.environ["SLUICE_CA"])
    context.load_cert_chain(*(CLUSTER / f"certs/user-{name}.{x}" for x in ("pem", "key")))
    host, port = ENDPOINTS[0].rsplit(":", 1)
    url = f"{host}:{int(port) + 1}/api/{request}"
    call = urllib.request.Request(url, json.dumps(body).encode(), {"X-Sluice": "1"})
    try:
        return urllib.request.urlopen(call, timeout=60, context=context).status
    except urllib.error.HTTPError as e:
        return e.status


def revocation_lists():
    certs, copy, log = CLUSTER / "certs", CLUSTER / "copy", CLUSTER / "node-1/log"
    trusted = certs / "clients-ca.pem"
    original = trusted.read_bytes()
    lists = []
    for name in "one", "two", "three":
        sluice.add_user(name, ("Allow", "kinesis:ListStreams", "*"))
        sluice("cert", "user", certs, name)
        shutil.copytree(certs, copy, dirs_exist_ok=True)
        sluice("cert", "revoke", copy, copy / f"user-{name}.pem")
        text = (copy / "clients-ca.pem").read_text()
        lists.append(text[text.index("-----BEGIN X509 CRL") :])
    der = [base64.b64decode("".join(pem.splitlines()[1:-1])) for pem in lists]

    def admitted():
        return [name for name in ("one", "two", "three") if call_as(name, "stream_list") == 200]

    def install(content):
        before = log.read_text().count("certificate reloaded")
        (certs / "next").write_bytes(content)
        (certs / "next").replace(trusted)
        os.kill(int((CLUSTER / "node-1/pid").read_text()), signal.SIGHUP)
        assert until(20, lambda: log.read_text().count("certificate reloaded") > before)

    def is_reported():
        return "revocation_list_unreadable" in sluice.run("-o", "json", "cluster", "check")[1]

    def bundle(pem, form):
        words = "openssl", "crl2pkcs7", "-outform", form
        return subprocess.run(words, input=pem.encode(), capture_output=True, check=True).stdout

    def revoke_in_scope(name, scope="onlyuser"):
        (copy / "index").write_text("")
        (copy / "ca.cnf").write_text(SCOPED_LIST_CONFIG.format(scope))
        ca = "openssl ca -config ca.cnf -cert clients-ca.pem -keyfile clients-ca.key".split()
        for words in ["-revoke", f"user-{name}.pem"], ["-gencrl", "-out", "scoped"]:
            subprocess.run(ca + words, cwd=copy, capture_output=True, check=True)
        return (copy / "scoped").read_bytes()

    authority = original.partition(b"-----BEGIN X509 CRL")[0]
    for form, content in {
        "a scope": authority + revoke_in_scope("one") + revoke_in_scope("two"),
        "PKCS #7": original + bundle(lists[0], "PEM") + bundle(lists[1], "DER"),
        "a certificate after UTF-16": der[0] + lists[1].encode("utf-16") + original,
        "DER after PEM": original + der[0] + der[1],
        "DER before PEM": der[0] + der[1] + original,
        "indented, and CRLF": original
        + (textwrap.indent(lists[0], "\t ") + lists[1].replace("\n", "\r\n")).encode(),
        "UTF-32": original + lists[0].encode("utf-32") + lists[1].encode("utf-32-be"),
        "byte order marks": original + lists[0].encode("utf-8-sig") + lists[1].encode("utf-16"),
        "one line, and a comment": original
        + (textwrap.indent(lists[2], "# ") + lists[0].replace("\n", " ")).encode()
        + der[1],
    }.items():
        install(content)
        equal(f"{form}: both lists apply", admitted(), ["three"])
    check("none of them is reported", "cannot read all" not in log.read_text())
    equal("cert show agrees", read_json("cert", "show", certs / "user-two.pem")["revoked"], True)
    sluice("cert", "revoke", certs, certs / "user-three.pem")
    install(trusted.read_bytes())
    equal("cert revoke keeps the other lists", admitted(), [])

    issuer = der[0].index(b"\x55\x04\x03") + 5  # the first letter of the common name
    for reason, unusable in (
        ("base64 data", "".join(lists[0].splitlines(True)[1:-1]).encode()),
        ("base64 data", base64.encodebytes(lists[0].encode())),
        ("base64 data", lists[0].replace("X509 CRL", "REVOCATIONS").encode()),
        ("lacks the certificate", der[0][:issuer] + b"X" + der[0][issuer + 1 :]),
        ("is indirect", revoke_in_scope("one", "indirectCRL")),
        ("invalid signature", der[0][:-1] + bytes([der[0][-1] ^ 1])),
    ):
        install(authority)
        check("no finding", until(20, lambda: not is_reported()))
        seen = len(log.read_text())
        install(authority + unusable)
        check(f"cluster check reports: {reason}", until(20, is_reported))
        check("and the log has the reason", reason in log.read_text()[seen:])
        equal("and the CA's certificates are rejected", admitted(), [])

    for form, damaged in ("DER", der[0][:-9]), ("PEM", b"\n " + lists[0][:-60].encode()):
        install(original + der[0])
        check("a repair ends the finding", until(20, lambda: not is_reported()))
        equal("and admits those that are not revoked", admitted(), ["two", "three"])
        install(original + der[1] + damaged)
        equal(f"truncated {form}: the CA's certificates are rejected", admitted(), [])
        check("cluster check reports it", until(20, is_reported))
    check("the log names the file", f'reason="{trusted}: a revocation list' in log.read_text())
    equal("cert revoke keeps it", sluice.run("cert", "revoke", certs, certs / "user-one.pem")[0], 1)
    for verb in "stop", "start":
        subprocess.run([CLUSTER_TOOL, verb, "1", "--dir", CLUSTER], check=True)
    check("a node starts with the file, and reports it", until(30, is_reported))
    equal("it rejects the CA's certificates", admitted(), [])
    install(original)

    check("the finding ends", until(20, lambda: not is_reported()))
    shutil.copy(certs / "ca.pem", copy / "intact.pem")
    with (certs / "ca.pem").open("ab") as nodes:
        nodes.write(der[0][:-9])
    with mock.patch.dict(os.environ, SLUICE_CA=str(certs / "ca.pem")):
        status, output = sluice.run("stream", "list")
    check("a client refuses such a file", status != 0 and "revocation list" in output, output)
    with mock.patch.dict(os.environ, SLUICE_CA=str(copy / "intact.pem")):
        check("a node keeps serving, and reports its own CA file", until(20, is_reported))
    (copy / "intact.pem").replace(certs / "ca.pem")


def authors_who_leave():
    store, warehouse = Store(), Warehouse()
    address = "--address", store.url, "--user", "u"
    sluice("connection", "create", "store", "--kind", "s3", *address, secret="staging-key")
    sluice("stream", "create", "orders")
    sluice("role", "create", "archive", "--for", "delivery")
    sluice("role", "attach", "archive", "AmazonKinesisReadOnlyAccess")
    everything = "Allow", ["iam:*", "sluice:*Connection*"], "*"
    ann = sluice.add_user("ann", JOBS, everything)
    address = "--address", warehouse.address, "--user", "u"
    sluice("connection", "create", "dwh", "--kind", "redshift", *address, user=ann, secret="pw")

    def deliver(name, user, *options):
        common = "--from", "orders", "--every", "1s", "--role", "archive"
        sluice("delivery", "create", name, *common, *options, user=user)

    def writes(name, word):
        return until(30, lambda: store.requests_with(word, f"/lake/{name}/"))

    def is_stuck(name, reason):
        return until(30, lambda: reason in sluice.run("delivery", "describe", name)[1])

    deliver("plain", ann, "--to", "s3://lake/plain/")
    deliver("loaded", ann, "--to", "redshift:loaded", "--staging", "s3://lake/staged/")
    # Bob and Cy may use the connection only because it is the default.
    bob, cy = (sluice.add_user(name, JOBS, ("Allow", "iam:PassRole", "*")) for name in ("bob", "cy"))
    sluice("connection", "update", "store", "--default")
    deliver("bobs", bob, "--to", "s3://lake/bobs/")
    deliver("cys", cy, "--to", "s3://lake/cys/")
    sluice.set_policy("cy", JOBS, ("Allow", USE, CONNECTION + "store"))
    sluice("connection", "update", "store", "--no-default")

    def has_current_grants():
        jobs = {j["name"]: j for j in json.loads(console("job_list", kind="DELIVERY")[1])["jobs"]}
        grants = [jobs[name]["owner"].get("grants") or {} for name in ("cys", "loaded")]
        (now,) = json.loads(console("connection_list", name="store")[1])["connections"]
        return grants[0].get("names") and grants[1].get("staging_version") == now["updated_ms"]

    check("later permissions and changes are recorded", until(30, has_current_grants))
    sluice("user", "create", "app")
    key = sluice("user", "key", "create", "app", user=ann).split()[0].split("=")[1]
    sluice("user", "key", "create", "app")
    listed = read_json("user", "disable", "ann")["created_keys"]
    equal("user disable lists the keys that the person created", listed, [f"000000000000/app/{key}"])
    check("also as text", listed[0] in sluice("user", "disable", "ann"))
    sluice("user", "key", "disable", "app", key, "--account", "000000000000")
    sluice("user", "disable", "cy")
    check("the end of the default stops a job that had no other permission", is_stuck("bobs", USE))
    for n, word in enumerate(("disabled", "deleted")):
        sluice("put", "orders", text=json.dumps({"v": word}) + "\n")
        check(f"the jobs of {word} users continue", writes("plain", word) and writes("cys", word))
        check("also into Redshift", until(30, lambda n=n: len(warehouse.copies("loaded")) > n))
        if word == "disabled":
            sluice("user", "delete", "ann", "--force")
            sluice("user", "delete", "cy", "--force")
            sluice("connection", "create", "unused", "--kind", "files", "--address", "unused")
    sluice("user", "create", "ann")
    equal("a namesake created no keys", read_json("user", "disable", "ann")["created_keys"], [])
    sluice("connection", "update", "store", secret="newer-staging-key")
    check("their server gets no newer secret", is_stuck("loaded", "ShareConnectionSecret"))
    sluice("connection", "update", "dwh", secret="pw")
    sluice("put", "orders", text="{}\n")
    check(
        "until another user takes it over",
        until(30, lambda: "newer-staging-key" in "".join(warehouse.copies("loaded"))),
    )


class Echo(mock_http.Handler):
    """Repeats the secret in every field from which a client takes its message."""

    def do_GET(self):
        text = f"echo {self.headers['Authorization']} {urllib.parse.quote_plus(SECRET)} {SECRET}"
        if "Credential=" in text:
            text = text[text.rindex(" dummy%") :].replace("&", "&amp;")
            self.respond(403, f"<Error><Code>Denied</Code><Message>echo{text}</Message></Error>")
        elif self.path == "/":
            self.respond(200, json.dumps({"version": {"number": f"echo {SECRET}"}}))
        else:
            fields = dict.fromkeys(("message", "error_description", "errorMessage"), text)
            self.respond(400, json.dumps(fields | {"error": {"message": text, "reason": text}}))

    do_POST = do_PUT = do_OPTIONS = do_GET


def refuse_logins(listener):
    while True:
        with listener.accept()[0] as peer:
            while len(peer.recv(1000)) == 8:  # requests for TLS or GSS encryption
                peer.sendall(b"N")
            fields = b"SFATAL\0C28P01\0Mecho " + SECRET.encode() + b"\0\0"
            peer.sendall(b"E" + struct.pack(">I", len(fields) + 4) + fields)


def echoed_secrets():
    url, listener = mock_http.Server(Echo).start().url, socket.create_server(("127.0.0.1", 0))
    threading.Thread(target=refuse_logins, args=(listener,), daemon=True).start()
    database = f"127.0.0.1:{listener.getsockname()[1]}/dev"

    def is_masked(output):
        basic = base64.b64encode(f"me:{SECRET}".encode()).decode()
        return "echo" in output and "dummy" not in output and basic[4:16] not in output

    for name, kind, address, *options in (
        ("objects", "s3", url, "--user", "me"),
        ("search", "opensearch", url, "--user", "me"),
        ("catalog", "iceberg", url + "/c", "--auth", "bearer"),
        ("oauth", "iceberg", url + "/c", "--auth", "oauth", "--user", "me"),
        ("database", "postgres", database, "--user", "me"),
        ("warehouse", "redshift", database, "--user", "me"),
    ):
        words = "--kind", kind, "--address", address, *options
        sluice("connection", "create", name, *words, secret=SECRET)
        output = sluice.run("connection", "test", name)[1]
        check(f"connection test masks the secret: {kind} {options}", is_masked(output), output)

    words = "--kind", "webhook", "--address", url + "/hook", "--user", "me"
    sluice("connection", "create", "hook", *words, secret=SECRET)
    sluice("stream", "create", "masked")
    targets = {"hook": "webhook", "objects": "s3://lake/", "database": "postgres:t"}
    for name, to in targets.items():
        words = "--from", "masked", "--to", to, "--connection", name, "--every", "1s"
        sluice("delivery", "create", name, *words)
    sluice("put", "masked", text="{}\n")
    for name in targets:
        until(30, lambda name=name: "echo" in sluice("delivery", "logs", name))
        output = sluice("delivery", "logs", name) + sluice("delivery", "describe", name)
        check(f"so do the log and status of {name}", is_masked(output), output)


def simultaneous_updates():
    words = "--kind", "s3", "--address", "http://127.0.0.1:1", "--user", "u"
    sluice("connection", "create", "shared", *words, secret="s")
    with ThreadPoolExecutor(8) as pool:
        for n in range(10):
            updates = [
                pool.submit(sluice, "connection", "update", "shared", *words, text="secret")
                for words in (("--user", f"u{n}", "--secret-file", "-"), ("--region", f"r{n}"))
            ]
            for update in updates:
                update.result()
            now = read_json("connection", "describe", "shared")
            equal("both changes survive", (now["user"], now["region"]), (f"u{n}", f"r{n}"))

        def update_version(version):
            wanted = {"name": "shared", "kind": "S3", "address": "http://127.0.0.1:1", "user": "u9"}
            return console("connection_change", change="UPDATE", connection=wanted, version=version)

        (stored,) = json.loads(console("connection_list", name="shared")[1])["connections"]
        results = list(pool.map(update_version, [stored["updated_ms"]] * 8))
        outcomes = sorted((status == 200, "concurrently" in body) for status, body in results)
        equal("one update of a version wins", outcomes, [(False, True)] * 7 + [(True, False)])
        equal("no version is required", {x[0] for x in pool.map(update_version, [0] * 8)}, {200})


def control_characters():
    text = "a\u009b2Jb"
    acl = {"resource_type": 2, "name": text, "pattern_type": 3, "operation": 3, "permission": 3}
    acl |= {"principal": "User:eve", "host": "*"}
    sluice.add_user("eve", ("Allow", "kinesis:PutRecord", f"arn:aws:kinesis:*:*:stream/{text}"))
    equal("an ACL", call_as("admin", "access_change", kind="ACLS_ADD", user="eve", acls=[acl]), 200)
    words = "--kind", "http", "--address", "http://127.0.0.1:1", "--user", text
    sluice("connection", "create", "odd", *words, secret="s")
    for words in ("user", "describe", "eve"), ("connection", "describe", "odd"):
        check(f"{words[0]} describe replaces them", "a?2Jb" in sluice(*words))
        check("JSON escapes them", "a\\u009b2Jb" in sluice("-o", "json", *words))
    statement = {"Effect": "Deny", "Action": "*", "Resource": f"arn:aws:kinesis:*:*:stream/{text}"}
    policy = {"Version": "2012-10-17", "Statement": statement}
    sluice("policy", "set", "odd", "-", text=json.dumps(policy, ensure_ascii=False))
    shown = sluice("policy", "show", "odd")
    check("a policy keeps its value", shown.isascii() and json.loads(shown) == policy, shown)
    check("errors replace them", "a?2Jb" in sluice.run("connection", "describe", text)[1])


PARTS = (
    authors_who_leave,
    echoed_secrets,
    simultaneous_updates,
    control_characters,
    revocation_lists,
)
for part in [globals()[name] for name in sys.argv[3:]] or PARTS:
    part()
finish("access_closed")
