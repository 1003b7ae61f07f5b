"""Lists the native requests about keys, users and policies."""

import time

import snapshot
from common import await_setup
from table_native import native, tag


def key_change(case, needs, fields=lambda t: {}, key="key", **options):
    kind = case.split()[0]

    def build(t):
        return {"account": t.account, "kind": kind, "key": getattr(t, key), **fields(t)}

    return native(f"key_change.{case}", needs, build, **options)


def access_change(case, needs, fields, **options):
    kind = case.split()[0]
    return native(
        f"access_change.{case}",
        needs,
        lambda t: {"account": t.account, "kind": kind, **fields(t)},
        **options,
    )


def user(t):
    return {"user": t.user}


def access_key(t):
    return {"user": t.user, "access_key": t.access_key}


def access_key_change(kind, action):
    def mixed(names, ids):
        return {"account": names.account, "kind": kind, **access_key(ids), "user": names.user}

    needs = f"iam:{action} user"
    return access_change(kind, needs, access_key, fresh="user access_key", mixed=mixed)


def password(t):
    fields = {"mechanism": 1, "iterations": 4096, "salt": "00" * 16, "keys": "00" * 128}
    return {"user": t.user, "password": fields}


def set_password(t):
    t.native("access_change", kind="PASSWORD_SET", **password(t))


def attachment(t):
    return {"user": t.user, "policy": t.policy}


def endpoint_attachment(t):
    return {"endpoint": t.name, "policy": t.policy}


def attach_first(fields):
    return lambda t: t.native("access_change", kind="ATTACH", **fields(t))


def document(t):
    return t.document("kinesis:ListStreams", marker="user policy")


def await_renewal(t, _):
    """Waits until the keys in the snapshot have their new material."""

    def is_renewed():
        soon = (time.time() + 3600) * 1000  # a regular rotation is at least 90 days away
        keys = snapshot.key_state(t.world).values()
        return not any(0 < key.get("rotate_ms", 0) < soon for key in keys)

    await_setup("the renewal of the keys", is_renewed)


KEYS = [
    native(
        "key_change.CREATE",
        "kms:CreateKey *;kms:TagResource *",
        lambda t: {"account": t.account, "kind": "CREATE", "description": t.new, "tags": tag(t)},
    ),
    key_change("ENABLE", "kms:EnableKey key"),
    key_change("DISABLE", "kms:DisableKey key", fresh="key"),
    key_change("SCHEDULE_DELETION", "kms:ScheduleKeyDeletion key", fresh="key"),
    key_change(
        "CANCEL_DELETION",
        "kms:CancelKeyDeletion key",
        fresh="key",
        prepare=lambda t: t.change_key("SCHEDULE_DELETION"),
    ),
    key_change("ROTATE", "kms:RotateKeyOnDemand key"),
    key_change("ROTATION on", "kms:EnableKeyRotation key", lambda t: {"days": 90}),
    key_change("ROTATION off", "kms:DisableKeyRotation key"),
    key_change("DESCRIBE", "kms:UpdateKeyDescription key", lambda t: {"description": t.new}),
    key_change(
        "IMPORT",
        "kms:ImportKeyMaterial external_key",
        lambda t: {"material": t.boxed_material()},
        "external_key",
    ),
    key_change(
        "DROP_MATERIAL",
        "kms:DeleteImportedKeyMaterial external_key",
        key="external_key",
        fresh="external_key",
    ),
    key_change(
        "ALIAS_CREATE",
        "kms:CreateAlias key;kms:CreateAlias new_alias",
        lambda t: {"alias": f"alias/{t.new}"},
    ),
    key_change(
        "ALIAS_UPDATE",
        "kms:UpdateAlias external_key;kms:UpdateAlias alias;kms:UpdateAlias key",
        lambda t: {"alias": t.alias},
        "external_key",
        fresh="alias",
    ),
    key_change(
        "ALIAS_DELETE",
        "kms:DeleteAlias alias;kms:DeleteAlias key",
        lambda t: {"alias": t.alias, "key": ""},
        fresh="alias",
    ),
    key_change("RESOURCE tag", "kms:TagResource key", lambda t: {"tags": tag(t)}),
    key_change("RESOURCE untag", "kms:UntagResource key", lambda t: {"untag": ["changed"]}),
    key_change(
        "RESOURCE policy",
        "kms:PutKeyPolicy key",
        lambda t: {"policy": t.key_policy("kms:Decrypt")},
        shows="policy",
    ),
    native(
        "key_change.RENEW",
        "sluice:RenewKeys *",
        lambda t: {"account": t.account, "kind": "RENEW", "key": "alias/aws/kinesis"},
        cleanup=await_renewal,
        shared=True,
    ),
    native("key_list", "kms:ListKeys *", lambda t: {"account": t.account}),
    native("key_list one", "kms:DescribeKey key", lambda t: {"account": t.account, "key": t.key}),
    native(
        "key_list by-alias",
        "kms:DescribeKey key",
        lambda t: {"account": t.account, "key": t.alias},
    ),
]

USERS = [
    access_change("USER_CREATE", "iam:CreateUser new_user", lambda t: {"user": t.new}),
    access_change("USER_DELETE", "iam:DeleteUser user", user, fresh="user"),
    access_change("USER_ENABLE", "iam:UpdateUser user", user),
    access_change("USER_DISABLE", "iam:UpdateUser user", user, fresh="user"),
    access_change(
        "USER_DISABLE subject",
        "iam:UpdateUser subject_user",
        lambda t: {"user": t.subject_user},
        fresh="provider subject_user",
    ),
    access_change("KEY_CREATE", "iam:CreateAccessKey user", user, fresh="user"),
    access_key_change("KEY_DELETE", "DeleteAccessKey"),
    access_key_change("KEY_ENABLE", "UpdateAccessKey"),
    access_key_change("KEY_DISABLE", "UpdateAccessKey"),
    access_change("PASSWORD_SET", "iam:CreateAccessKey user", password, fresh="user"),
    access_change(
        "PASSWORD_SET create",
        "iam:CreateAccessKey user;iam:CreateUser user",
        lambda t: password(t) | {"create_user": True},
        fresh="user",
    ),
    access_change(
        "PASSWORD_DELETE", "iam:DeleteAccessKey user", password, fresh="user", prepare=set_password
    ),
    access_change(
        "POLICY_SET",
        "iam:CreatePolicy policy;iam:CreatePolicyVersion policy",
        lambda t: {"policy": t.policy, "document": document(t)},
        shows="user policy",
    ),
    access_change(
        "POLICY_DELETE", "iam:DeletePolicy policy", lambda t: {"policy": t.policy}, fresh="policy"
    ),
    access_change("ATTACH", "iam:AttachUserPolicy user", attachment, fresh="user"),
    access_change(
        "DETACH",
        "iam:DetachUserPolicy user",
        attachment,
        fresh="user",
        prepare=attach_first(attachment),
    ),
    access_change("ATTACH endpoint", "iam:AttachUserPolicy *", endpoint_attachment),
    access_change(
        "DETACH endpoint",
        "iam:DetachUserPolicy *",
        endpoint_attachment,
        prepare=attach_first(endpoint_attachment),
    ),
    native("access_list", "iam:ListUsers *;iam:ListPolicies *", lambda t: {"account": t.account}),
    native(
        "access_list user",
        "iam:GetUser|ListUsers user",
        lambda t: {"account": t.account, "user": t.user},
    ),
    native(
        "access_list policy",
        "iam:GetPolicy|ListPolicies policy",
        lambda t: {"account": t.account, "policy": t.policy},
        "user policy",
    ),
]

ENTRIES = KEYS + USERS
