"""The life of ACLs on Sluice; see acls.sh.

Usage: acls.py change|plan
"""

import json
import struct
import subprocess
import sys
from typing import Any

import acl_client as a
from acl_client import Acl, sluice
from checks import check, equal, finish, until
from client_kafka import NODES
from reports_client import Client, error
from wire import kafka_batch

OK, REFUSED, DENIED = "NONE", "CLUSTER_AUTHORIZATION_FAILED", "TOPIC_AUTHORIZATION_FAILED"
DEFINITIONS = [
    Acl("User:CN=Shop,O=Example Inc", a.WRITE, "orders"),
    Acl("User:later", a.READ, "${g}*?", resource_type=a.GROUP, pattern_type=a.PREFIXED),
    Acl("User:later", a.IDEMPOTENT_WRITE, "kafka-cluster", resource_type=a.CLUSTER),
    Acl("User:*", a.ALL, "t", a.DENY, a.TRANSACTION, host="0:0:0:0:0:0:0:1"),
    Acl("User:*", a.WRITE, "frozen", a.DENY),
]


def catch_up() -> None:
    for client in admins:
        a.describe(client, Acl("User:none", a.READ, "none"))


def set_policy(name: str, *statements: tuple[str, Any, str], options: tuple[str, ...] = ()) -> None:
    listed = [dict(zip(["Effect", "Action", "Resource"], s, strict=True)) for s in statements]
    text = json.dumps({"Version": "2012-10-17", "Statement": listed})
    sluice("policy", "set", name, "-", *options, text=text)
    sluice("policy", "attach", name, "--user", name, *options)
    catch_up()


def new_user(name: str, *options: str) -> Client:
    key = a.create_user(name, *options)
    catch_up()
    return a.sign_in(NODES[2], *key)


def produce(client: Client, topic: str = "orders") -> str:
    catch_up()
    data = [{"name": topic, "partition_data": [{"records": kafka_batch(-1)}]}]
    return error(client.call("Produce", acks=-1, topic_data=data, timeout_ms=30000))


def test_users() -> None:
    early = Acl("User:ann", a.WRITE, "orders")
    equal("an ACL may precede its user", a.create(admin, [early, early]), [OK, OK])
    equal("who then has it", produce(new_user("ann")), OK)
    line = "ALLOW User:ann WRITE from * on TOPIC LITERAL orders"
    equal("the CLI shows it once", sluice("user", "describe", "ann").count(line), 1)
    shown = json.loads(sluice("user", "describe", "ann", "-o", "json"))["acls"]
    equal("also in JSON", [acl["operation"] for acl in shown], ["WRITE"])
    sluice("user", "delete", "ann", "--force")
    equal("it is deleted with the user", a.describe(admin), [])
    ann = new_user("ann")
    equal("a new user of that name lacks it", produce(ann), DENIED)

    set_policy("ann", ("Allow", "kinesis:DescribeStream", "*"))
    a.create(admin, [Acl("User:ann", a.DELETE, "orders")])
    catch_up()
    configs = [{"name": "cleanup.policy", "value": "compact"}]
    topic = {"resource_type": a.TOPIC, "resource_name": "orders", "configs": configs}
    response = ann.call("IncrementalAlterConfigs", resources=[topic])
    equal("a policy does not turn Delete into AlterConfigs", error(response), DENIED)


def test_invalid_bindings() -> None:
    good = Acl("User:bob", a.READ, "orders")
    changes: dict[str, list[Any]] = {
        "principal": ["", "bob", "Role:bob", "User:", "User:a b", "User:role/r", "User:CN=*,O=x"],
        "resource_name": ["", "a\nb", "n" * 513],
        "host": ["", "example.test"],
        "operation": [-1, 0, a.ANY, 16],
        "permission_type": [0, a.ANY, 4],
        "pattern_type": [a.ANY, a.MATCH, 5],
        "resource_type": [a.ANY, a.CLUSTER, 6, 7],
    }
    bad = [good._replace(**{name: value}) for name, values in changes.items() for value in values]
    bad += [Acl("User:bob", x, "kafka-cluster", resource_type=a.CLUSTER) for x in (a.ALL, a.ALTER)]
    expected = ["INVALID_REQUEST"] * len(bad) + [OK]
    equal("each invalid ACL is refused", a.create(admin, [*bad, good]), expected)
    equal("and not stored", a.describe(admin), [good])


def test_authority() -> None:
    lead = new_user("lead")
    own, other, common = (Acl(f"User:{name}", a.ALL, "*") for name in ("lead", "admin", "*"))
    a.create(admin, [own, other])
    catch_up()
    equal("ACLs do not permit creating ACLs", a.create(lead, [own]), [REFUSED])
    equal("or finding them", a.delete(lead, [a.EVERY_ACL]), [(REFUSED, [])])
    set_policy("lead", ("Allow", "iam:*", "*"), ("Deny", "iam:*", "arn:aws:iam::*:user/admin"))
    results = a.create(lead, [own, other, common])
    equal("User:* needs permission for every user", results, [OK, REFUSED, REFUSED])
    equal("a partial deletion is reported", a.delete(lead, [a.EVERY_ACL])[0][0], REFUSED)
    equal("and keeps the protected ACL", a.describe(admin), [other])

    account = "--account", "222222222222"
    outsider = new_user("admin", *account)
    set_policy("admin", ("Allow", "*", "*"), options=account)
    equal("another account sees none of them", a.describe(outsider), [])
    equal("it has its own", a.create(outsider, [common._replace(permission_type=a.DENY)]), [OK])
    equal("which apply only there", (produce(outsider), produce(admin)), (DENIED, OK))


def test_subjects_of_accounts() -> None:
    account = "--account", "333333333333"
    lead, app = new_user("lead", *account), new_user("app", *account)
    set_policy("lead", ("Allow", "*", "*"), options=account)
    units = "333333333333", "000000000000", "Apps"
    acls = [Acl(f"User:CN=app,OU={unit}", a.WRITE, "missing") for unit in units]
    invalid = "INVALID_REQUEST"
    equal("a subject must be of the caller's account", a.create(admin, acls), [invalid, OK, OK])
    equal("so a namesake gains nothing", produce(app, "missing"), DENIED)
    equal("likewise in a second account", a.create(lead, acls), [OK, invalid, invalid])
    equal("whose user gets the ACL", produce(app, "missing"), "UNKNOWN_TOPIC_OR_PARTITION")


def test_subjects_that_are_users() -> None:
    acls = [Acl(f"User:{name}", a.WRITE, "orders") for name in ("CN=pay,O=x", "pay", "CN=pay,O=y")]
    payer = new_user("pay")
    sluice("user", "create", "CN=pay,O=x")
    invalid = "INVALID_REQUEST"
    equal("a user's name is not mapped to another", a.create(admin, acls[:1]), [invalid])
    equal("who gains nothing", produce(payer), DENIED)
    equal("only that ACL is refused", a.create(admin, acls), [invalid, OK, OK])
    try:
        sluice("user", "create", "CN=pay,O=y")
    except subprocess.CalledProcessError:
        a.delete(admin, acls[2:])
    check("such a user can be created only without the ACL", acls[2] not in a.describe(admin))
    sluice("user", "create", "CN=pay,O=y")


def test_lockout() -> None:
    acls = [Acl("User:*", a.ALL, "*", a.DENY, kind) for kind in (a.TOPIC, a.GROUP, a.TRANSACTION)]
    acls.append(Acl("User:*", a.DESCRIBE, "kafka-cluster", a.DENY, a.CLUSTER))
    for remove in lambda: a.delete(admin, acls), lambda: sluice("user", "clear-acls", "*"):
        a.create(admin, acls)
        equal("a Deny for User:* applies to the administrator", produce(admin), DENIED)
        remove()
        equal("who can remove it", produce(admin), OK)


def test_many() -> None:
    acls = [Acl("User:big", a.WRITE, f"topic-{n}") for n in range(5000)]
    acls += [Acl(f"User:u{n % 500}", a.READ, f"topic-{n}") for n in range(5000)]
    equal("a request creates 10,000 ACLs", set(a.create(admin, acls)), {OK})
    check("which every node lists at once", all(a.describe(c) == sorted(acls) for c in admins))
    equal("but no more", set(a.create(admin, [*acls, acls[0]])), {"POLICY_VIOLATION"})
    more = [Acl("User:big", a.READ, f"{n:0500}") for n in range(400)]
    results = a.create(admin, more)
    check("a user's ACLs are limited", "POLICY_VIOLATION" in results)
    stored = [acl for acl, result in zip(more, results, strict=True) if result == OK]
    check("a request deletes 10,000", a.delete(admins[1], acls) == [(OK, [x]) for x in acls])
    check("exactly the other accepted ones remain", a.describe(admins[2]) == stored)


def test_msk_connect() -> None:
    def is_closed(connect: Any) -> bool:
        try:
            connect().call("DescribeCluster")
        except (OSError, struct.error):
            return True
        return False

    key = a.create_user("msk")
    write = "Allow", "kafka-cluster:WriteData", "arn:aws:kafka:*:*:topic/shop/*/orders"
    connect = "kafka-cluster:Connect", "arn:aws:kafka:*:*:cluster/shop/1a-2"
    set_policy("msk", write, ("Allow", *connect))
    client = a.sign_in(NODES[1], *key)
    equal("a policy for MSK names the cluster by its setting", produce(client), OK)
    set_policy("msk", write)
    equal("it needs Connect", produce(client), DENIED)
    set_policy("msk", write, ("Deny", *connect))
    check("a Deny of Connect closes connections", until(5, lambda: is_closed(lambda: client)))
    check("and refuses new ones", is_closed(lambda: a.sign_in(NODES[1], *key)))


def list_as_terraform(client: Client) -> list[Acl]:
    """Sends the requests with which Terraform's provider Mongey/kafka refreshes its state."""
    filters = [a.EVERY_ACL._replace(resource_type=x) for x in range(a.TOPIC, a.TRANSACTION + 1)]
    return sorted(acl for wanted in filters for acl in a.describe(client, wanted, version=1))


admins = [Client(node) for node in NODES.values()]
admin = admins[0]
if sys.argv[1] == "change":
    tests = test_users, test_invalid_bindings, test_authority, test_lockout, test_msk_connect
    for test in *tests, test_subjects_of_accounts, test_subjects_that_are_users, test_many:
        test()
        a.delete(admin, [a.EVERY_ACL])
    for n, definition in enumerate(DEFINITIONS):
        equal("Terraform creates an ACL", a.create(admins[n % 3], [definition], version=1), [OK])
        check("and finds it elsewhere", definition in list_as_terraform(admins[(n + 1) % 3]))
    equal("a subject's ACL belongs to the mapped user", produce(new_user("shop")), OK)
equal("Terraform sees no drift", list_as_terraform(admin), sorted(DEFINITIONS))
equal("the Deny applies", produce(admin, "frozen"), DENIED)
equal("an ACL can be deleted", a.delete(admin, DEFINITIONS[:1]), [(OK, DEFINITIONS[:1])])
equal("and created again", a.create(admin, DEFINITIONS[:1]), [OK])
finish("ACLs")
