"""The parts of revocation.sh. Usage: revocation.py SLUICE PART..."""

import base64
import functools
import itertools
import json
import sys
import time
import urllib.error
import urllib.request

import boto3
from checks import check, until
from job_permissions_world import ADMIN, ENDPOINTS, Sluice, aws, error_of

IAM = "arn:aws:iam::000000000000:"
STREAM = "arn:aws:kinesis:us-east-1:000000000000:stream/"
sluice = Sluice(sys.argv[1])
client = functools.cache(aws)
iam, kinesis, kms = client("iam"), client("kinesis"), client("kms")


def document(effect, action="*", resource="*", **more):
    statement = {"Effect": effect, "Action": action, **more}
    statement.update({"Resource": resource} if resource else {})
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def naming(*names):
    return {"AWS": [IAM + name for name in names]}


def with_root(policy):
    """Adds AWS's default statement to a key's policy."""
    (root,) = json.loads(document("Allow", "kms:*", Principal=naming("root")))["Statement"]
    parsed = json.loads(policy)
    return json.dumps(parsed | {"Statement": [root, *parsed["Statement"]]})


def trust(*names):
    return document("Allow", "sts:AssumeRole", None, Principal=naming(*names))


def api(request, user=ADMIN, /, **body):
    """Returns the status and the response of a call to the JSON API."""
    host, port = ENDPOINTS[0].rsplit(":", 1)
    headers = {"Authorization": "Basic " + base64.b64encode(":".join(user).encode()).decode()}
    url = f"{host}:{int(port) + 1}/api/{request}"
    try:
        call = urllib.request.Request(url, json.dumps(body).encode(), headers)
        return 200, json.load(urllib.request.urlopen(call, timeout=60))
    except urllib.error.HTTPError as e:
        return e.status, e.read()


def set_policy(stream, policy, consumer=""):
    status, response = api("resource_change", stream=stream, consumer=consumer, policy=policy)
    assert status == 200, response


def get_policy(stream):
    return api("resource_get", stream=stream)[1]["policy"]


def create_key(user):
    lines = sluice("user", "key", "create", user).splitlines()
    return tuple(line.split("=", 1)[1] for line in lines if line.startswith("AWS_"))


def create_stream(name, policy=None):
    sluice("stream", "create", name, "--shards", "1")
    if policy:
        set_policy(name, policy)


def is_denied(call, **arguments):
    return "AccessDenied" in error_of(call, **arguments)


def put_is_denied(caller, stream):
    return is_denied(caller.put_record, StreamName=stream, Data=b"x", PartitionKey="k")


def assume(role):
    reply = client("sts").assume_role(RoleArn=f"{IAM}role/{role}", RoleSessionName="visit")
    return boto3.client(
        "kinesis",
        endpoint_url=ENDPOINTS[0],
        region_name="us-east-1",
        aws_access_key_id=reply["Credentials"]["AccessKeyId"],
        aws_secret_access_key=reply["Credentials"]["SecretAccessKey"],
        aws_session_token=reply["Credentials"]["SessionToken"],
    )


def await_backup():
    now_ms = time.time() * 1000
    assert until(
        18,
        lambda: (
            json.loads(sluice("store", "describe", "-o", "json"))["backup"]["recovery_ms"] > now_ms
        ),
    )


# ---- deleted principals ----


def grant_and_delete():
    names = ["user/early", "user/late", "user/stays", "role/team"]
    for name in "early", "late", "stays":
        sluice("user", "create", name)
    iam.create_role(RoleName="team", AssumeRolePolicyDocument=trust("root"))
    for role in "one", "two":
        iam.create_role(RoleName=role, AssumeRolePolicyDocument=trust(*names))
    grant = document("Allow", Principal=naming(*names))
    create_stream("granted", grant)
    create_stream("denied", document("Deny", "kinesis:PutRecord", Principal=naming(*names)))
    create_stream(
        "exempt", document("Deny", "kinesis:PutRecord", NotPrincipal=naming("root", "user/late"))
    )
    kinesis.register_stream_consumer(StreamARN=STREAM + "granted", ConsumerName="c")
    set_policy("granted", grant, "c")
    key = kms.create_key(Policy=with_root(grant))["KeyMetadata"]["KeyId"]
    kms.create_alias(AliasName="alias/granted", TargetKeyId=key)
    sluice("connection", "create", "unused", "--kind", "http", "--address", ENDPOINTS[0])
    sluice("function", "create", "f", "--http", "unused")
    for i, name in enumerate(names):
        client("lambda").add_permission(
            FunctionName="f", StatementId=f"s{i}", Action="lambda:*", Principal=IAM + name
        )
    sluice("user", "delete", "early")


def store_outdated():
    """Stores a policy that is valid only while the node's region is in another partition."""
    sluice("policy", "set", "outdated", "-", text=document("Deny", "*", "arn:aws-cn:kinesis:*:*:*"))
    principal = {"AWS": "arn:aws-cn:iam::000000000000:root"}
    trusts = document("Allow", "sts:AssumeRole", None, Principal=principal)
    sluice("role", "create", "outdated", "--trust", "-", text=trusts)


def replace_outdated():
    def is_reported():
        return "unsafe_grants" in sluice.run("-o", "json", "cluster", "check")[1]

    check("cluster check reports the trust policy", until(20, is_reported))
    iam.update_assume_role_policy(RoleName="outdated", PolicyDocument=trust("root"))
    check("until it is replaced", until(20, lambda: not is_reported()))


def check_grants(name, denied):
    user = create_key(name)
    consumer = {"StreamARN": STREAM + "granted", "ConsumerName": "c"}
    seen = [
        put_is_denied(client("kinesis", user), "granted"),
        is_denied(client("kinesis", user).describe_stream_consumer, **consumer),
        is_denied(client("kms", user).encrypt, KeyId="alias/granted", Plaintext=b"x"),
        is_denied(client("lambda", user).get_function_configuration, FunctionName="f"),
    ] + [
        is_denied(client("sts", user).assume_role, RoleArn=IAM + role, RoleSessionName="visit")
        for role in ("role/one", "role/two")
    ]
    check(f"{name} has {'no' if denied else 'all'} grants", set(seen) == {denied}, seen)
    return user


def recreate():
    sluice("user", "delete", "late")
    iam.delete_role(RoleName="team")
    iam.create_role(RoleName="team", AssumeRolePolicyDocument=trust("root"))
    check("a new role inherits nothing", put_is_denied(assume("team"), "granted"))
    stays = check_grants("stays", False)
    for name in "early", "late":
        sluice("user", "create", name)
        user = check_grants(name, True)
    ids = [client("sts", key).get_caller_identity()["UserId"] for key in (stays, user)]
    check("only a recreated user has a new id", ids[0] == "stays" and ids[1] != "late", ids)
    for name, value in ("old-id", "late"), ("new-id", ids[1]):
        condition = {"StringEquals": {"aws:userid": value}}
        create_stream(name, document("Allow", Principal="*", Condition=condition))
        denied = put_is_denied(client("kinesis", user), name)
        check(f"a grant to the {name}", denied == (name == "old-id"))
    sluice("policy", "attach", "administrator", "--user", "late")
    check("a Deny stays", put_is_denied(client("kinesis", user), "denied"))
    check("an exemption ends", put_is_denied(client("kinesis", user), "exempt"))
    sluice("policy", "detach", "administrator", "--user", "late")
    stored = get_policy("granted")
    set_policy("granted", stored)


def deleted_stream():
    sluice("user", "create", "former")
    create_stream("back", document("Allow", Principal=naming("user/former", "user/stays")))
    sluice("put", "back", text="x\n")
    await_backup()
    sluice("stream", "delete", "back")
    sluice("user", "delete", "former")
    sluice("user", "create", "former")
    url = json.loads(sluice("store", "describe", "-o", "json"))["url"]
    sluice("cluster", "restore", url, "--stream", "back")
    stored = get_policy("back")
    check(
        "a restored stream",
        IAM + "user/former" not in stored and IAM + "user/stays" in stored,
        stored,
    )


def restored():
    stored = get_policy("granted")
    check("one grant is left", stored.count(IAM) == 1, stored)
    check(
        "the Deny is restored", not error_of(iam.get_role_policy, RoleName="one", PolicyName="end")
    )


# ---- Deny ----


def denials():
    create_stream("tagged")
    tags = {"ENV": "test", "Env": "test", "env": "live", "owner": "ann", "level": "high"}
    kinesis.add_tags_to_stream(StreamName="tagged", Tags=tags)
    iam.create_role(RoleName="r", Path="/path/", AssumeRolePolicyDocument=trust("root"))
    sluice("role", "attach", "r", "administrator")
    role = assume("path/r")
    for operator, tag, value, denied in [
        ("StringEquals", "owner", "${aws:username}", False),
        ("StringNotEquals", "owner", "${aws:username}", True),
        ("StringNotEquals", "owner", "${aws:username, 'ann'}", False),
        ("StringEquals", "env", "live", True),
        ("StringEquals", "owner", "${aws:ResourceTag/env}", True),
        ("NumericGreaterThan", "level", "3", True),
    ]:
        policy = document("Deny", Condition={operator: {"aws:ResourceTag/" + tag: value}})
        iam.put_role_policy(RoleName="r", PolicyName="p", PolicyDocument=policy)
        check(
            f"{operator} {tag} {value}",
            until(0.6, lambda d=denied: put_is_denied(role, "tagged") == d),
        )

    bob = sluice.add_user("bob", ("Allow", "*", "*"))
    both = naming("user/bob", "role/r")
    create_stream("closed", document("Deny", "*", STREAM + "closed", Principal=both))
    check("a role without its path", put_is_denied(role, "closed"))
    seen = [
        api("stream_trim", bob, stream=s, shard=0, to_end=True)[0] for s in ("tagged", "closed")
    ]
    check("trimming", seen == [200, 403], seen)
    consumer = {"StreamARN": STREAM + "closed", "ConsumerName": "c"}
    kinesis.register_stream_consumer(**consumer)
    check("a consumer", is_denied(client("kinesis", bob).describe_stream_consumer, **consumer))
    key = kms.create_key(Policy=with_root(document("Deny", Principal=both)))["KeyMetadata"]["KeyId"]
    kinesis.start_stream_encryption(StreamName="tagged", EncryptionType="KMS", KeyId=key)
    seen = [put_is_denied(client("kinesis", user), "tagged") for user in (ADMIN, bob)]
    check("a stream's key", seen == [False, True], seen)

    policy = document(
        "Deny",
        "kms:Encrypt",
        Principal="*",
        Condition={"StringNotEquals": {"kms:EncryptionContext:a": "b"}},
    )
    key = kms.create_key(Policy=with_root(policy))["KeyMetadata"]["KeyId"]
    check(
        "a value with NUL",
        error_of(kms.encrypt, KeyId=key, Plaintext=b"x", EncryptionContext={"a": "b\0c"}),
    )
    by_tag = {"StringEquals": {"aws:ResourceTag/env": "live"}}
    policy = json.loads(document("Deny", "*", None, Principal="*", Condition=by_tag))
    policy["Statement"].append({"Effect": "Allow", "Action": "*", "Principal": "*"})
    iam.create_role(
        RoleName="live",
        AssumeRolePolicyDocument=json.dumps(policy),
        Tags=[{"Key": "env", "Value": "live"}],
    )
    _, output = sluice.run("function", "create", "g", "--http", "unused", "--role", "live")
    check("a role's tags apply to jobs", "trust policy" in output, output)


def restrict(user, denial):
    """Allows the user everything except what the Deny statement with these members matches."""
    policy = json.loads(document("Allow"))
    policy["Statement"].append({"Effect": "Deny", "Resource": "*", **denial})
    status, output = sluice.run("policy", "set", user, "-", text=json.dumps(policy))
    check("the Deny is accepted", status == 0, output)


def table_definition(name, **tags):
    return {
        "TableName": name,
        "KeySchema": [{"AttributeName": "k", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "k", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
        "Tags": [{"Key": key, "Value": value} for key, value in tags.items()],
    }


def table_tags():
    db = client("dynamodb", sluice.add_user("tables", ("Allow", "*", "*")))
    live, plain, row = "app", "app-CoordinatorState", {"k": {"S": "a"}}
    arn = db.create_table(**table_definition(live, env="live"))["TableDescription"]["TableArn"]
    db.create_table(**table_definition(plain))

    def denied(table):
        calls = [
            error_of(db.describe_table, TableName=table),
            error_of(db.scan, TableName=table),
            error_of(db.put_item, TableName=table, Item=row),
            error_of(db.batch_get_item, RequestItems={table: {"Keys": [row]}}),
        ]
        return {"AccessDenied" in error or error or False for error in calls}

    for actions in {"Action": "*"}, {"NotAction": "iam:*"}, {"Action": "dynamodb:*"}:
        for test, closed, other in ("StringEquals", live, plain), ("StringNotEquals", plain, live):
            restrict("tables", actions | {"Condition": {test: {"aws:ResourceTag/env": "live"}}})
            seen = [denied(closed), denied(other)]
            check(f"a table's tags: {actions} {test}", seen == [{True}, {False}], seen)
            both = [{"Put": {"TableName": name, "Item": row}} for name in (closed, other)]
            check("a transaction", is_denied(db.transact_write_items, TransactItems=both))
    check("deleting a table", is_denied(db.delete_table, TableName=plain))
    for test in "StringEquals", "StringNotEquals":
        restrict("tables", {"Action": "*", "Condition": {test: {"aws:RequestTag/env": "a"}}})
        seen = [is_denied(db.create_table, **table_definition(test + v, env=v)) for v in "ab"]
        check(f"a request's tags: {test}", seen == ["Not" not in test, "Not" in test], seen)
    by_key = {"ForAnyValue:StringEquals": {"aws:TagKeys": "env"}}
    restrict("tables", {"Action": "*", "Condition": by_key})
    seen = [is_denied(db.untag_resource, ResourceArn=arn, TagKeys=[k]) for k in ("env", "x")]
    check("the keys of tags", seen == [True, False], seen)
    grant = document("Allow", Condition={"StringEquals": {"aws:ResourceTag/env": "live"}})
    sluice("policy", "set", "tables", "-", text=grant)
    check("a tag grants nothing", denied(live) == {True})


def key_denials():
    user = sluice.add_user("keys", ("Allow", "*", "*"))
    key = kms.create_key()["KeyMetadata"]["Arn"]
    for stream in "customer", "cluster", "default":
        create_stream(stream)
    for stream, key_id in ("customer", key), ("cluster", "alias/aws/kinesis"):
        kinesis.start_stream_encryption(StreamName=stream, EncryptionType="KMS", KeyId=key_id)
        sluice("put", stream, text="x\n")

    def denied(stream):
        return [
            put_is_denied(client("kinesis", user), stream),
            sluice.run("get", stream, user=user)[0] != 0,
        ]

    via = {"kms:ViaService": "kinesis.us-east-1.amazonaws.com"}
    for denial, expected in [
        ({"Action": "kms:GenerateDataKey", "Resource": key}, [True, False]),
        ({"Action": "kms:Decrypt", "Resource": key}, [False, True]),
        ({"Action": "kms:*", "Resource": key + "0"}, [False, False]),
        ({"Action": "kms:*", "Condition": {"StringEquals": via}}, [True, True]),
        ({"Action": "kms:*", "Condition": {"StringNotEquals": via}}, [False, False]),
        ({"NotAction": "kinesis:*"}, [True, True]),
    ]:
        restrict("keys", denial)
        check(f"a user's Deny on a key: {denial}", denied("customer") == expected)
    check("streams without a customer key", not any(denied("cluster") + denied("default")))
    iam.create_role(RoleName="keys", AssumeRolePolicyDocument=trust("root"))
    sluice("role", "attach", "keys", "administrator")
    iam.put_role_policy(RoleName="keys", PolicyName="p", PolicyDocument=document("Deny", "kms:*"))
    seen = [put_is_denied(assume("keys"), stream) for stream in ("customer", "cluster")]
    check("a role's Deny on a key", seen == [True, False], seen)


# ---- limits ----

numbers = itertools.count()


def fill(create, policy):
    """Calls create(name, document) with ever smaller documents, until none fits."""
    for padding in 32000, 4000, 500, 0:
        padded = policy[:-1] + " " * padding + "}"
        while not (refusal := create(f"p{next(numbers)}", padded)):
            pass
        assert "Limit" in refusal, refusal


def full_job():
    sluice("function", "create", "large", "--http", "unused")
    arn = "arn:aws:lambda:us-east-1:000000000000:function:large"

    def tag(key, value):
        return not error_of(client("lambda").tag_resource, Resource=arn, Tags={key: value})

    assert tag("last", "x")
    for length in 256, 32:
        while tag(f"t{next(numbers)}", "\u4e00" * length):
            pass
    assert not all(tag("last", "x" * length) for length in range(2, 200))
    status, output = sluice.run("function", "delete", "large")
    check("a job at its size limit is deleted", status == 0, output)


def full_state():
    keys = json.dumps({"keys": [{"kty": "EC", "x": "AQ", "y": "AQ"}]})  # so that none are fetched
    sluice("provider", "create", "https://id.test", "--client-id=app", "--keys=-", text=keys)
    filler = sluice.add_user("filler", ("Allow", ["iam:CreatePolicy", "iam:PutRolePolicy"], "*"))
    other = client("iam", filler)
    allow, deny = document("Allow"), document("Deny")
    for policy in allow, deny:
        fill(
            lambda n, d: error_of(
                other.put_role_policy, RoleName="one", PolicyName=n, PolicyDocument=d
            ),
            policy,
        )
    # Only an administrator can fill the state beyond the account's share.
    for who, policy in (other, allow), (iam, allow), (other, deny):
        fill(lambda n, d, c=who: error_of(c.create_policy, PolicyName=n, PolicyDocument=d), policy)
    fill(lambda _, d: error_of(kms.create_key, Policy=d), document("Allow", Principal="*"))

    deny = document("Deny", Sid="x" * 1000)
    key = kms.describe_key(KeyId="alias/granted")["KeyMetadata"]["KeyId"]
    for refusal in [
        error_of(iam.put_role_policy, RoleName="one", PolicyName="end", PolicyDocument=deny),
        error_of(
            iam.update_assume_role_policy,
            RoleName="team",
            PolicyDocument=trust(*["user/admin"] * 20),
        ),
        error_of(
            kms.put_key_policy,
            KeyId=key,
            PolicyName="default",
            Policy=with_root(document("Deny", "kms:Decrypt", Principal="*", Sid="x" * 1000)),
        ),
        error_of(kms.disable_key, KeyId=key),
    ]:
        check("a full state takes a restriction", not refusal, refusal)
    for command in [
        "policy set nothing -",
        "policy attach nothing --user filler",
        "policy detach filler --user filler",
        f"user key disable filler {filler[0]}",
        "user disable filler",
        "user disable --provider https://id.test leaver",
        "user delete filler --force",
    ]:
        status, output = sluice.run(*command.split(), text=deny)
        check(command, status == 0, output)
    check(
        "the limit holds for a grant",
        "Limit" in error_of(iam.create_policy, PolicyName="more", PolicyDocument=allow),
    )
    await_backup()


if __name__ == "__main__":
    for part in sys.argv[2:]:
        globals()[part]()
