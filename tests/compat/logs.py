"""The CloudWatch Logs API and `sluice logs`."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from checks import check, equal, until
from harness import run
from logs_client import ARN, DIRECTORY, attempt, create_user, logs, messages, pages, refused, sluice

NOW = int(time.time() * 1000)
DAY = 86400000


def create(group: str, *streams: str, **settings: Any) -> None:
    logs("CreateLogGroup", group, **settings)
    for stream in streams:
        logs("CreateLogStream", group, logStreamName=stream)


def batch(stream: str, texts: list[str], start: int = NOW, step: int = 1) -> dict:
    events = [{"timestamp": start + n * step, "message": text} for n, text in enumerate(texts)]
    return {"logStreamName": stream, "logEvents": events}


def describe(group: str) -> Any:
    return logs("DescribeLogGroups", logGroupNamePrefix=group)["logGroups"][0]


def read_stream(group: str, stream: str, forward: bool, **members: Any) -> list[str]:
    """Follows the tokens of GetLogEvents until one repeats."""
    found: list[str] = []
    while True:
        page = logs("GetLogEvents", group, logStreamName=stream, startFromHead=forward, **members)
        texts = [event["message"] for event in page["events"]]
        found = found + texts if forward else texts + found
        token = page["nextForwardToken" if forward else "nextBackwardToken"]
        if token == members.get("nextToken"):
            return found
        members["nextToken"] = token


def groups() -> None:
    names = ["/g/a", "/g/b", "/g/" + "x" * 509]
    for name in names:
        create(name, "s" * 512, tags={"team": "a"})
    listed = pages("DescribeLogGroups", "logGroups", logGroupNamePrefix="/g/", limit=2)
    equal("groups are listed in pages", [g["arn"] for g in listed], [f"{ARN}{n}:*" for n in names])
    listed = logs("ListLogGroups", logGroupNamePattern="^g|^/g/b|xx")["logGroups"]
    equal("and by pattern", [g["logGroupName"] for g in listed], names[1:])
    equal("the command lists them", [g["name"] for g in sluice("logs list /g/")], names)
    equal("their streams are hidden", (sluice("stream list"), sluice("app list")), ([], []))
    refused("ResourceAlreadyExists", "CreateLogGroup", "/g/a")
    for name in "a b", "x" * 513, "":
        refused("InvalidParameter", "CreateLogGroup", name)
    refused("InvalidParameter", "DescribeLogStreams", logGroupIdentifier=ARN + "/g/a:*")
    refused("Serialization", "CreateLogGroup", "a\0b")
    refused("InvalidParameter", "PutRetentionPolicy", "/g/a", retentionInDays=2)
    logs("PutRetentionPolicy", "/g/a", retentionInDays=3653)
    equal("retention is set", describe("/g/a")["retentionInDays"], 3653)
    logs("DeleteRetentionPolicy", "/g/a")
    check("and removed", "retentionInDays" not in describe("/g/a"))
    logs("TagResource", resourceArn=ARN + "/g/a", tags={"b": ""})
    logs("UntagLogGroup", "/g/a", tags=["team"])
    equal("tags", logs("ListTagsForResource", resourceArn=ARN + "/g/a")["tags"], {"b": ""})
    logs("PutLogGroupDeletionProtection", logGroupIdentifier="/g/a", deletionProtectionEnabled=True)
    refused("InvalidParameter", "DeleteLogGroup", "/g/a")
    sluice("logs update /g/a --protect off")
    for text in "first", "second":  # every node has used the earlier group of this name
        logs("DeleteLogGroup", "/g/a")
        create("/g/a", "s")
        for _ in range(3):
            logs("PutLogEvents", "/g/a", **batch("s", [text]))
        equal("a recreated group is new", [messages("/g/a") for _ in range(3)], [[text] * 3] * 3)
    refused("ResourceNotFound", "FilterLogEvents", "/g/none")
    check("others are refused by name", "StartQuery" in str(attempt("StartQuery")))


def new_groups() -> None:
    """A group works as soon as another client can find it."""
    with ThreadPoolExecutor(1) as pool:
        for group in (f"new-{n}" for n in range(10)):
            creation = pool.submit(logs, "CreateLogGroup", group)
            while not logs("DescribeLogGroups", logGroupNamePattern=group)["logGroups"]:
                assert not creation.done() or creation.result() == {}
            equal("a listed group can be read", messages(group), [])
            creation.result()
            logs("DeleteLogGroup", group)


def events() -> None:
    create("e", "a", "b", "c")
    small = [f'a{n} \0\u00e9"\n' for n in range(3000)]
    large = [os.urandom(150000).hex() for _ in range(6)]
    for n in range(2):
        logs("PutLogEvents", "e", **batch("b", large[3 * n :][:3], NOW - 100 + 3 * n))
        logs("PutLogEvents", "e", **batch("a", small[1500 * n :][:1500], NOW + 1500 * n))
    for forward in True, False:
        equal("small events in pages", read_stream("e", "a", forward, limit=700), small)
        equal("large events in pages", read_stream("e", "b", forward), large)
        equal("an empty stream", read_stream("e", "c", forward), [])
        period = {"startTime": NOW + 1499, "endTime": NOW + 1502}
        equal("the end is excluded", read_stream("e", "a", forward, **period), small[1499:1502])
    equal("a filter includes the end", messages("e", **period), small[1499:1503])
    equal("all streams", sorted(messages("e", limit=900)), sorted(small + large))
    equal("a pattern", messages("e", filterPattern='"a12 "', logStreamNames=["a"]), [small[12]])
    for order, names in ({}, "abc"), ({"orderBy": "LastEventTime"}, "cba"):
        for descending in False, True:
            members = order | {"descending": descending, "limit": 2}
            found = pages("DescribeLogStreams", "logStreams", "e", **members)
            listed = "".join(stream["logStreamName"] for stream in found)
            equal("the order of streams", listed, names[::-1] if descending else names)
    logs("DeleteLogStream", "e", logStreamName="b")
    logs("CreateLogStream", "e", logStreamName="b")
    logs("PutLogEvents", "e", **batch("b", ["new"]))
    equal("deleted events stay hidden", messages("e", logStreamNamePrefix="b"), ["new"])
    equal("also in the command", [e["message"] for e in sluice("logs tail e")], [*small, "new"])
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda n: logs("PutLogEvents", "e", **batch("c", [str(n)])), range(20)))
    equal("concurrent puts", sorted(map(int, read_stream("e", "c", True))), list(range(20)))


def bad_events() -> None:
    create("bad", "s")
    for members in (
        batch("s", ["a", "b"], step=-1),
        batch("s", ["a", "b"], NOW - 2 * DAY, 2 * DAY),
        batch("s", ["a", ""]),
        batch("s", ["a" * (1 << 20)]),
        batch("s", ["a"] * 10001),
        batch("s:", ["a"]),
    ):
        refused("InvalidParameter", "PutLogEvents", "bad", **members)
    refused("ResourceNotFound", "PutLogEvents", "bad", **batch("none", ["a"]))
    for members in {"nextToken": "f/1"}, {"limit": 0}, {"filterPattern": "{"}:
        refused("InvalidParameter", "FilterLogEvents", "bad", **members)
    mixed = batch("s", ["old", "good", "new"], NOW - 15 * DAY, 15 * DAY)
    rejected = logs("PutLogEvents", "bad", **mixed)["rejectedLogEventsInfo"]
    equal("rejected events", rejected, {"tooOldLogEventEndIndex": 1, "tooNewLogEventStartIndex": 2})
    equal("nothing else is stored", messages("bad"), ["good"])


def stream_permissions() -> None:
    create("p", "own", "other")
    user = create_user("narrow", {"logs:*": ARN + "p:log-stream:own"})
    logs("PutLogEvents", "p", **batch("other", ["theirs"]))
    logs("PutLogEvents", "p", user=user, **batch("own", ["mine"]))
    equal("the permitted stream", read_stream("p", "own", True, user=user), ["mine"])
    refused("AccessDenied", "PutLogEvents", "p", user=user, **batch("other", ["x"]))
    refused("AccessDenied", "GetLogEvents", "p", user=user, logStreamName="other")
    refused("AccessDenied", "FilterLogEvents", "p", user=user)


def encryption() -> None:
    key, secret = sluice("key create")["id"], os.urandom(16).hex()
    refused("AccessDenied", "CreateLogGroup", "keyed", kmsKeyId="alias/none")
    create("keyed", "s", kmsKeyId=key, tags={"a": "b"})
    equal("the key is described", describe("keyed")["kmsKeyId"], key)
    logs("PutLogEvents", "keyed", **batch("s", [secret]))
    files = [path for path in DIRECTORY.glob("node-1/data/lane-*/*") if path.is_file()]
    check("no plaintext", files and not any(secret.encode() in f.read_bytes() for f in files))
    sluice(f"key disable {key}")
    check("reads need it", until(10, lambda: "events" not in attempt("FilterLogEvents", "keyed")))
    sluice(f"key enable {key}")
    check("and resume", until(10, lambda: attempt("FilterLogEvents", "keyed").get("events")))


def size_limit() -> None:
    sluice("logs create small --max-size 1MiB --retention 7d")
    logs("CreateLogStream", "small", logStreamName="s")
    texts = [os.urandom(200000).hex() for _ in range(8)]
    for text in texts:
        logs("PutLogEvents", "small", **batch("s", [text]))
    removed = until(30, lambda: sluice("logs describe small")["removed_events"] == 5)
    check("the oldest events are removed and counted", removed)
    for forward in True, False:
        equal("the newest remain", read_stream("small", "s", forward), texts[5:])
    sluice("logs update small --max-size none")
    sluice("logs create by-cli")
    create("by-api")
    for group in "small", "by-cli", "by-api":
        equal(f"{group} has no size limit", sluice(f"logs describe {group}")["max_bytes"], None)


run("logs", groups, new_groups, events, bad_events, stream_permissions, encryption, size_limit)
