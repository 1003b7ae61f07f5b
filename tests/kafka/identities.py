"""The checks of identities.sh."""

import base64
import dataclasses
import datetime
import json
import os
import signal
import socket
import ssl
import subprocess
import sys
import textwrap
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import boto3
from checks import check, equal, finish, until, wait_for
from client_kafka import NODES, Connection
from common import ACCOUNT, DENIED, OK, OTHER_ACCOUNT, REGION, UNAUTHENTICATED, User
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from kafka_credentials import issue, make_upsertion, sign_connect

ENV = os.environ
CLUSTER, COMPANY = Path(ENV["COMPAT_DIR"]), Path(ENV["COMPANY_CA"])
ADMIN = User("admin", ACCOUNT, ENV["AWS_ACCESS_KEY_ID"], ENV["AWS_SECRET_ACCESS_KEY"])
PASSWORD = "a dummy, with=signs and ü"


def run(*command: str, text: str = "", **variables: str) -> subprocess.CompletedProcess:
    env = {name: value for name, value in (ENV | variables).items() if value}
    return subprocess.run(
        command, input=text, env=env, text=True, capture_output=True, timeout=120, check=False
    )


def sluice(words: str, text: str = "") -> Any:
    result = run(ENV["COMPAT_SLUICE"], "-o", "json", *words.split(), text=text)
    assert result.returncode == 0, (words, result.stderr)
    return json.loads(result.stdout or "null")


def grant(name: str, actions: list[str], account: str = ACCOUNT) -> None:
    statement = {"Effect": "Allow", "Action": actions, "Resource": "*"}
    sluice(f"policy set {name} - --account {account}", json.dumps({"Statement": statement}))
    sluice(f"policy attach {name} --user {name} --account {account}")


def create_user(name: str, actions: list[str], account: str = ACCOUNT) -> User:
    sluice(f"user create {name} --account {account}")
    grant(name, actions, account)
    key = sluice(f"user key create {name} --account {account}")
    user = User(name, account, key["access_key"], key["secret"])
    wait_for("the key", 10, lambda: all(Connection(n).sign_in(user).outcome == OK for n in NODES))
    return user


def connect(name: str, password: str, node: int = 1) -> Connection:
    c = Connection(node)
    c.sign_in(User(name, ACCOUNT, name, password))
    return c


def works(c: Connection) -> bool:
    return c.call("DescribeCluster", {}).outcome == OK


def alter(*upsertions: dict, by: User = ADMIN, **more: Any) -> str:
    request = {"upsertions": upsertions, **more}
    return connect(by.access_key, by.secret).call("AlterUserScramCredentials", request).outcome


def describe(by: User = ADMIN) -> dict[str, list[tuple]]:
    body = (
        connect(by.access_key, by.secret).call("DescribeUserScramCredentials", {"users": None}).body
    )
    return {r["user"]: [tuple(i.values()) for i in r["credential_infos"]] for r in body["results"]}


def writes(*properties: str) -> bool:
    options = [f"-X{p}" for p in (f"ssl.ca.location={ENV['SLUICE_CA']}", *properties)]
    command = "kcat", "-b", ENV["KAFKA_BOOTSTRAP_SERVERS"], "-P", "-t", "orders", *options
    return run(*command, text="x\n").returncode == 0


def writes_with(mechanism: str, password: str, name: str = "billing") -> bool:
    login = f"sasl.username={name}", f"sasl.password={password}"
    return writes("security.protocol=sasl_ssl", f"sasl.mechanism={mechanism}", *login)


def is_audited(*parts: str) -> bool:
    files = CLUSTER.glob("node-*/data/audit/*.log")
    return any(all(p in line for p in parts) for f in files for line in f.read_text().splitlines())


def get_challenge(name: str, node: int = 1) -> tuple[bytes, str]:
    body = Connection(node).authenticate("SCRAM-SHA-512", f"n,,n={name},r=x").body
    _, salt, iterations = body["auth_bytes"].split(",")
    return base64.b64decode(salt[2:]), iterations


def passwords() -> None:
    first = make_upsertion("billing", PASSWORD, iterations=8192, salt=b"1a" * 13)
    equal("a password creates its user", alter(first), OK)
    equal("a second mechanism", alter(make_upsertion("billing", "other", 256)), OK)
    equal("U5: both are described", describe(), {"billing": [(1, 4096), (2, 8192)]})
    shown = [p["mechanism"] for p in sluice("user describe billing")["passwords"]]
    equal("and shown by the CLI", shown, ["SCRAM-SHA-256", "SCRAM-SHA-512"])
    check("U3: it is audited", until(5, lambda: is_audited("user/billing", "iam:CreateUser")))
    grant("billing", ["kinesis:*"])
    for mechanism, password in ("SCRAM-SHA-512", PASSWORD), ("SCRAM-SHA-256", "other"):
        check(mechanism, until(10, lambda m=mechanism, p=password: writes_with(m, p)))
        check(f"PLAIN with the password of {mechanism}", writes_with("PLAIN", password))
    check("a wrong proof", not writes_with("SCRAM-SHA-512", "other"))
    check("a decoy has no password", not writes_with("SCRAM-SHA-512", PASSWORD, "ghost"))
    refusals = {
        Connection(1).sign_in(User(name, ACCOUNT, name, password)).summary()
        for name, password in (
            ("billing", "x"),
            ("billing", ""),
            ("ghost", PASSWORD),
            ("admin", ""),
        )
    }
    check(
        "all refusals are equal", len(refusals) == 1 and UNAUTHENTICATED in min(refusals), refusals
    )
    salt, iterations = decoy = get_challenge("ghost")
    equal("a decoy resembles a user", (len(salt), salt.isalnum(), iterations), (26, True, "i=8192"))
    equal("on every node and in both spellings", get_challenge(f"{ACCOUNT}/ghost", 2), decoy)
    check("but has its own salt", salt not in (first["salt"], get_challenge("ghost2")[0]))

    native = {"SLUICE_CERT": "", "SLUICE_KEY": "", "AWS_SECRET_ACCESS_KEY": PASSWORD}
    for key in "billing", sluice("user describe billing")["passwords"][1]["id"]:
        result = run(ENV["COMPAT_SLUICE"], "stream", "list", AWS_ACCESS_KEY_ID=key, **native)
        check(
            "U4: it is no access key", result.returncode and "access key" in result.stderr, result
        )


def password_changes() -> None:
    before = describe()
    for change in (
        {"iterations": 4095},
        {"iterations": 16385},
        {"salt": b""},
        {"salt": bytes(129)},
        {"salted_password": b""},
    ):
        equal(f"{change}", alter(make_upsertion("new", "x", **change)), "UNACCEPTABLE_CREDENTIAL")
    equal("a bad name", alter(make_upsertion("role/a", "x")), "UNACCEPTABLE_CREDENTIAL")
    new = make_upsertion("new", "x")
    equal("a bad mechanism", alter(new | {"mechanism": 3}), "UNSUPPORTED_SASL_MECHANISM")
    equal("a user twice", alter(new, new), "DUPLICATE_RESOURCE")
    equal("no password", alter(deletions=[{"name": "admin", "mechanism": 1}]), "NOT_FOUND")
    topics, keys = (
        create_user("topics", ["kinesis:*"]),
        create_user("keys", ["iam:CreateAccessKey"]),
    )
    equal("U3: a topic's administrator", alter(make_upsertion("admin", "x"), by=topics), DENIED)
    equal("U3: a new user needs iam:CreateUser", alter(new, by=keys), DENIED)
    equal("refusals change nothing", describe(), before)

    other = create_user("other", ["*"], OTHER_ACCOUNT)
    equal("another account", (alter(new, by=other), describe(other)), (OK, {"new": [(2, 4096)]}))
    check(
        "needs its prefix",
        works(connect(f"{OTHER_ACCOUNT}/new", "x")) and not works(connect("new", "x")),
    )

    alter(new)
    result = run(ENV["COMPAT_SLUICE"], "user", "delete", "new")
    check("a password protects its user", "still has passwords" in result.stderr, result)
    for command in "password delete new SCRAM-SHA-512", "delete new --force", "disable new":
        alter(new)
        c = connect("new", "x")
        equal("a replacement", alter(make_upsertion("new", "y"), by=keys), OK)
        check("affects only new connections", works(c) and not works(connect("new", "x")))
        sluice(f"user {command}")
        check(f"U4: {command} closes them", until(10, lambda c=c: not works(c)))
        check("and refuses new ones", not works(connect("new", "y")))


def many_passwords() -> None:
    def try_all(guesses: list[str]) -> set[str]:
        def authenticate(c: Connection, guess: str) -> str:
            return c.sign_in(User("slow", ACCOUNT, "slow", guess)).body["message"]

        with ThreadPoolExecutor(len(guesses)) as pool:
            return set(pool.map(authenticate, [Connection(1) for _ in guesses], guesses))

    alter(make_upsertion("slow", "x", iterations=16384))
    equal("clients with one password share its derivation", try_all(["x"] * 20), {""})
    check(
        "other derivations are limited",
        until(20, lambda: "disconnected" in try_all([os.urandom(8).hex() for _ in range(20)])),
    )


def accepts(certificate: str) -> bool:
    return works(Connection(1, certificate))


def read_pem(*names: str) -> str:
    return "".join((COMPANY / f"{name}.pem").read_text() for name in names)


def revoke(name: str, issuer: str, delta: bool = False) -> str:
    """Returns a revocation list. A delta list is newer than the others."""
    certificate = x509.load_pem_x509_certificate(read_pem(name).encode())
    key = serialization.load_pem_private_key((COMPANY / f"{issuer}.key").read_bytes(), None)
    day = datetime.datetime.fromisoformat("2020-01-02" if delta else "2020-01-01")
    entry = x509.RevokedCertificateBuilder(certificate.serial_number, day).build()
    builder = x509.CertificateRevocationListBuilder(certificate.issuer, day, day, [], [entry])
    builder = builder.add_extension(x509.CRLNumber(1 + delta), critical=False)
    if delta:
        builder = builder.add_extension(x509.DeltaCRLIndicator(1), critical=True)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def trust(pem: str, appended: bytes = b"") -> None:
    (COMPANY / "trusted.pem").write_bytes(pem.encode() + appended)
    os.kill(int((CLUSTER / "node-1/pid").read_text()), signal.SIGHUP)


def certificates() -> None:
    create_user("shop", ["kinesis:*"])
    subject = "/O=Example, Inc./OU=Apps/CN=Shop"
    for uri in "spiffe://shop", "sluice:node:2", f"sluice:user:{ACCOUNT}:admin":
        path = issue("shop", subject, f"subjectAltName=URI:{uri}")
        outcome = Connection(1, path).call("DescribeUserScramCredentials", {"users": None}).outcome
        equal(f"U4: {uri} is ignored", outcome, DENIED)
        result = run(
            ENV["COMPAT_SLUICE"],
            "stream",
            "list",
            SLUICE_CERT=f"{path}.pem",
            SLUICE_KEY=f"{path}.key",
        )
        check(
            "U4: the native port refuses it",
            result.returncode and "unknown CA" in result.stderr,
            result,
        )
    files = f"ssl.certificate.location={path}.pem", f"ssl.key.location={path}.key"
    check("kcat writes with it", writes("security.protocol=ssl", *files))
    check("a subject has Java's form", accepts(issue("x", "/CN=x+UID=y/emailAddress=a@b")))
    for bad in "/CN=shop", "/OU=Apps/CN=ghost", "/OU=Apps/L=CN=shop", "/OU=Apps/CN=shop\n", "/":
        check(f"{bad!r} is refused", not accepts(issue("x", bad)))
    check("with the reason", until(5, lambda: is_audited("cannot map the subject 'CN=shop'")))
    check("a node's certificate is refused", not accepts(f"{CLUSTER}/certs/node-2"))

    issue("team", "/CN=team", "basicConstraints=CA:TRUE")
    leaf = issue("leaf", subject, issuer="team")
    (COMPANY / "leaf.pem").write_text(read_pem("leaf", "team"))
    check("a client sends its intermediate", accepts(leaf))
    trust(read_pem("team"))
    check("an intermediate suffices", until(10, lambda: not accepts(path)) and accepts(leaf))
    for pem in (
        read_pem("team") + revoke("leaf", "team"),
        read_pem("root", "team") + revoke("team", "root"),
    ):
        c = Connection(1, leaf)
        check("a connection", works(c))
        trust(pem)
        check("U4: ends when revoked", until(10, lambda c=c: not works(c)) and not accepts(leaf))
        trust(read_pem("root"))
        wait_for("the reload", 10, lambda: accepts(leaf))

    c = Connection(1, path)
    check("a connection", works(c))
    sluice("user delete shop --force")
    create_user("shop", ["kinesis:*"])
    check("U4: a recreated user has no old certificate", not works(c) and not accepts(path))
    check("but a new one", until(10, lambda: accepts(issue("shop", subject))))


def revocation_lists() -> None:
    create_user("listed", ["kinesis:*"])
    paths = [issue(name, "/OU=Apps/CN=listed") for name in ("one", "two", "three")]
    root, base, log = read_pem("root"), revoke("one", "root"), CLUSTER / "node-1/log"

    def logs_at_reload(appended: bytes, message: str) -> bool:
        before = log.read_text().count(message)
        trust(root, appended)
        return until(10, lambda: log.read_text().count(message) > before)

    for delta in False, True:
        lists = base + revoke("two", "root", delta)
        check(f"two lists, {delta=}", logs_at_reload(lists.encode(), "certificate reloaded"))
        equal("both apply", [accepts(path) for path in paths], [False, False, True])
    for form, data in {
        "DER": x509.load_pem_x509_crl(base.encode()).public_bytes(serialization.Encoding.DER),
        "UTF-16": base.encode("utf-16"),
        "indented": textwrap.indent(base, "  ").encode(),
        "one line": base.replace("\n", " ").encode(),
    }.items():
        check(f"{form}: the file is reloaded", logs_at_reload(data, "certificate reloaded"))
        equal("and the list applies", [accepts(path) for path in paths], [False, True, True])
    check("a damaged list is reported", logs_at_reload(b" " + base[:-60].encode(), "is damaged"))
    equal("and the CA is rejected", [accepts(path) for path in paths], [False] * 3)
    trust(root + textwrap.indent(base, "# ") + 2 * revoke("two", "root"))
    check("comments and duplicates are ignored", until(10, lambda: accepts(paths[0])))


def get_listener_name() -> str:
    """Returns "" if the listener OUTSIDE refuses the certificate of shop."""
    context = ssl.create_default_context(cafile=COMPANY / "root.pem")
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.maximum_version = ssl.TLSVersion.TLSv1_2  # in which a refusal ends the handshake
    context.load_cert_chain(COMPANY / "shop.pem", COMPANY / "shop.key")
    plain = socket.create_connection(("127.0.0.1", int(ENV["OUTSIDE_PORT"])))
    try:
        return context.wrap_socket(plain, server_hostname="127.0.0.1").getpeercert()["subject"][0][
            0
        ][1]
    except OSError:
        return ""


def listener_certificate() -> None:
    issue("shop", "/CN=shop")
    equal("a listener has its own certificate", get_listener_name(), "first")
    issue("broker", "/CN=second", "subjectAltName=IP:127.0.0.1")
    check("which is reloaded", until(15, lambda: get_listener_name() == "second"))
    good = read_pem("broker")
    (COMPANY / "broker.pem").write_text("damaged")
    trust(read_pem("root") + revoke("shop", "root"))
    check("a damaged one delays no revocation", until(10, lambda: not get_listener_name()))
    issue("shop", "/CN=shop")
    equal("and is not used", get_listener_name(), "second")
    (COMPANY / "broker.pem").write_text(good)


def assume_role(session: str, **more: str) -> User:
    sts = boto3.client("sts", REGION, endpoint_url=ENV["AWS_ENDPOINT_URL_STS"])
    arn = f"arn:aws:iam::{ACCOUNT}:role/app"
    c = sts.assume_role(RoleArn=arn, RoleSessionName=session, DurationSeconds=900, **more)[
        "Credentials"
    ]
    return User(
        "app", ACCOUNT, c["AccessKeyId"], c["SecretAccessKey"], session_token=c["SessionToken"]
    )


def signatures() -> None:
    principal = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": ACCOUNT}}
    sluice("role create app --trust -", json.dumps({"Statement": principal}))
    sluice("role attach app AmazonKinesisFullAccess")
    user, first = create_user("signer", ["kinesis:*"]), assume_role("first")
    little = {"Statement": {"Effect": "Allow", "Action": "kinesis:ListStreams", "Resource": "*"}}
    limited, topic = (
        assume_role("second", Policy=json.dumps(little)),
        {"topics": [{"name": "orders"}]},
    )
    denial = {"Statement": {"Effect": "Deny", "Action": "kafka-cluster:Connect", "Resource": "*"}}
    barred = assume_role("third", Policy=json.dumps(denial))
    for m in "AWS_MSK_IAM", "OAUTHBEARER":
        c = Connection(2)
        lifetime = c.authenticate(m, sign_connect(user, m, expires=600)).body["session_lifetime_ms"]
        check(f"{m} lasts as long as its signature", 300_000 < lifetime <= 600_000, lifetime)
        equal(
            "the user cannot change",
            c.authenticate(m, sign_connect(ADMIN, m)).outcome,
            UNAUTHENTICATED,
        )
        c = Connection(3)
        lifetime = c.authenticate(m, sign_connect(first, m, expires=9000)).body[
            "session_lifetime_ms"
        ]
        check("or as its temporary credentials", 300_000 < lifetime <= 900_000, lifetime)
        equal("which have the role's permissions", c.call("Metadata", topic).outcome, OK)
        equal(
            "the session's name can change", c.authenticate(m, sign_connect(limited, m)).outcome, OK
        )
        equal("and then its policy applies", c.call("Metadata", topic).outcome, DENIED)
        renewal = c.authenticate(m, sign_connect(barred, m))
        equal("a Deny of Connect refuses a renewal", renewal.outcome, UNAUTHENTICATED)
        for message, reason in (
            (sign_connect(barred, m), "kafka-cluster:Connect"),
            (sign_connect(dataclasses.replace(user, secret="x"), m), "does not match"),
            (sign_connect(dataclasses.replace(first, session_token=""), m), "unknown"),
            (sign_connect(dataclasses.replace(first, access_key=limited.access_key), m), "unknown"),
            (sign_connect(user, m, action="kafka-cluster:ReadData"), "does not match"),
            (sign_connect(user, m, service="kinesis"), "correct service"),
            (sign_connect(user, m, region="eu-west-1"), "valid region"),
            (sign_connect(user, m, expires=0), "expired"),
            (sign_connect(user, m)[:-3], "malformed"),
            ("", "malformed"),
        ):
            refusal = Connection(1).authenticate(m, message).body["message"]
            check(f"{m}: {reason}", reason in refusal, refusal)
    equal(
        "a token without a provider",
        Connection(1).present_token("e30.e30.AA").outcome,
        UNAUTHENTICATED,
    )
    check("a session is audited", until(5, lambda: is_audited("sluice:Connect", first.access_key)))
    c = Connection(1)
    equal("a connection", c.authenticate(m, sign_connect(user, m)).outcome, OK)
    sluice(f"user key disable signer {user.access_key}")
    check("ends with its key", until(10, lambda: not works(c)))


def failures() -> None:
    sluice("key renew")
    for action in "kill", "start":
        equal(action, run(ENV["COMPAT_CLUSTER"], action, "3", "--dir", str(CLUSTER)).returncode, 0)
        check("passwords can be set", until(30, lambda: alter(make_upsertion("late", "x")) == OK))
        check("and used", until(30, lambda: writes_with("SCRAM-SHA-512", PASSWORD)))
    check("after a key renewal", until(10, lambda: works(connect("billing", PASSWORD, 3))))
    check("no password is audited", not is_audited("a dummy"))


def restored() -> None:
    equal("U5: the description", describe()["billing"], [(1, 4096), (2, 8192)])
    check("the password", until(10, lambda: works(connect("billing", PASSWORD))))


if sys.argv[1:] != ["restored"]:
    sluice("stream create orders")
PARTS = (
    passwords,
    password_changes,
    many_passwords,
    certificates,
    revocation_lists,
    listener_certificate,
    signatures,
    failures,
)
for part in [globals()[name] for name in sys.argv[1:]] or PARTS:
    part()
finish("Kafka identities")
