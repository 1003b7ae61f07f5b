"""Lists the operations of CloudWatch Logs, and the native requests about logs and job metrics."""

import time
from typing import Any

import source
from common import DENIED, NOT_FOUND
from entry import Entry
from table_native import native, put
from tenant import Tenant

READ = "logs:FilterLogEvents log_streams"
STREAM = {"logStreamName": "planted"}


def logs(name: str, members: Any = None, needs: str = "", **options: Any) -> Entry:
    """Returns an entry whose request has the group's name, and `members` or their builder."""

    def build(t: Tenant) -> dict:
        return {"logGroupName": t.log} | (members(t) if callable(members) else members or {})

    return Entry("logs", name, needs or f"logs:{name} log_streams", build, **options)


def on_tags(name: str, members: dict, **options: Any) -> Entry:
    return logs(name, members, f"logs:{name} log", **options)


def one_event(_: Tenant) -> dict:
    return STREAM | {"logEvents": [{"timestamp": int(time.time() * 1000), "message": "m"}]}


def change(name: str, needs: str, group: Any = None, **options: Any) -> Entry:
    def build(t: Tenant) -> dict:
        fields = {"name": t.log} | (group(t) if callable(group) else group or {})
        untag = ["absent"] if name.endswith("remove") else []
        return {"account": t.account, "change": name.split()[0], "group": fields, "untag": untag}

    return native(f"log_group_change.{name}", needs, build, **options)


def metrics(kind: str) -> Entry:
    def build(t: Tenant) -> dict:
        return {"account": t.account, "kind": kind, "name": t.name}

    return native(f"job_metrics.{kind}", "", build, closed=DENIED)


ENTRIES = [
    logs(
        "CreateLogGroup",
        lambda t: {"logGroupName": t.new},
        "logs:CreateLogGroup new_streams",
        own_account=True,
    ),
    logs("DescribeLogGroups", needs="logs:DescribeLogGroups *", own_account=True),
    logs("ListLogGroups", needs="logs:ListLogGroups *", own_account=True),
    logs("DeleteLogGroup", fresh="log"),
    logs("PutRetentionPolicy", {"retentionInDays": 7}),
    logs("DeleteRetentionPolicy"),
    logs("AssociateKmsKey", lambda t: {"kmsKeyId": t.key}),
    logs("DisassociateKmsKey"),
    logs("PutLogGroupDeletionProtection", {"deletionProtectionEnabled": False}),
    logs("TagLogGroup", {"tags": {"changed": "a"}}),
    logs("UntagLogGroup", {"tags": ["changed"]}),
    logs("ListTagsLogGroup", shows="tag"),
    on_tags("TagResource", {"tags": {"changed": "b"}}),
    on_tags("UntagResource", {"tagKeys": ["changed"]}),
    on_tags("ListTagsForResource", {}, shows="tag"),
    logs("CreateLogStream", lambda t: {"logStreamName": t.unique()}),
    logs("DeleteLogStream", STREAM, fresh="log"),
    logs("DescribeLogStreams"),
    logs("PutLogEvents", one_event),
    logs("GetLogEvents", STREAM, shows="log event"),
    logs("FilterLogEvents", shows="log event"),
]

NATIVE = [
    change(
        "CREATE",
        "logs:CreateLogGroup new_streams;logs:PutRetentionPolicy new_streams",
        lambda t: {"name": t.new, "retention_days": 1},
    ),
    change("DELETE", "logs:DeleteLogGroup log_streams", fresh="log"),
    change("RETENTION", "logs:PutRetentionPolicy log_streams", {"retention_days": 3}),
    change("RETENTION forever", "logs:DeleteRetentionPolicy log_streams"),
    change("SIZE", "logs:PutRetentionPolicy log_streams", {"max_bytes": 1 << 30}),
    change("KEY", "logs:AssociateKmsKey log_streams", lambda t: {"key": t.key}),
    change("KEY none", "logs:DisassociateKmsKey log_streams"),
    change("PROTECT", "logs:PutLogGroupDeletionProtection log_streams"),
    change("TAG", "logs:TagResource|TagLogGroup log", {"tags": [{"key": "changed"}]}),
    change("TAG remove", "logs:UntagResource|UntagLogGroup log"),
    native("log_group_list", "logs:DescribeLogGroups *", lambda t: {"account": t.account}),
    native("fetch log", READ, lambda t: t.log_shard(">"), "log event"),
    native("items log", READ, lambda t: t.log_shard("@") | {"limit": 10}),
    native("put log", "", lambda t: put(t, t.log_shard(">")["stream"]), closed=DENIED),
    native(
        "items write-log",
        "",
        lambda t: t.log_shard("@") | {"writes": [{"key": b"s/x".hex(), "any": True}]},
        closed=DENIED,
    ),
    native(
        "stream_delete log",
        "",
        lambda t: {"account": t.account, "name": t.log_shard(">")["stream"]},
        closed=NOT_FOUND,
    ),
    *map(metrics, source.ENUMS["JobKind"]),
]
