"""Tests options of get, tail, put and group reset. The argument is the program."""

import base64
import bz2
import gzip
import hashlib
import json
import lzma
import os
import subprocess
import sys
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checks import check, equal, finish, wait_for
from confluent_kafka import Consumer, Producer

SLUICE = sys.argv[1]
KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
KEYS = [f"k{i}" for i in range(8)]
EPOCH_MS = 1_700_000_000_000


def run(*arguments, data=b""):
    return subprocess.run([SLUICE, *arguments], input=data, capture_output=True, check=False)


def sluice(*arguments, data=b""):
    done = run(*arguments, data=data)
    assert done.returncode == 0, (arguments, done.stderr)
    return done.stdout.decode().splitlines()


def query(*arguments):
    return json.loads(sluice("-o", "json", *arguments)[0])


def records(stream, *options):
    return [json.loads(line) for line in sluice("get", stream, "--format", "json", *options)]


def refuses(status, message, *arguments, data=b""):
    done = run(*arguments, data=data)
    check(" ".join(arguments), done.returncode == status and message in done.stderr.decode(), done)


def put_round(stream, name):
    lines = "".join(f"{key} {name}\n" for key in KEYS)
    sluice("put", stream, "--key-regex", "^k[0-9]", data=lines.encode())


def open_shards(stream):
    shards = [shard for shard in query("shard", "list", stream) if shard["open"]]
    return [str(shard["shard"]) for shard in sorted(shards, key=lambda s: int(s["start_hash"]))]


def produce(stream, *messages):
    producer = Producer(KAFKA)
    for message in messages:
        producer.produce(stream, **message)
    assert producer.flush(30) == 0


def test_tail_and_selection():
    sluice("stream", "create", "s", "--shards", "2")
    put_round("s", "first")
    followers = {
        key: subprocess.Popen(
            ["timeout", "100", SLUICE, "tail", "s", "--key", key, "--last", "1"],
            stdout=subprocess.PIPE,
            text=True,
        )
        for key in KEYS
    }

    def compare_followers(name):
        lines = [follower.stdout.readline() for follower in followers.values()]
        equal(f"tail --key: {name}", lines, [f"{key} {name}\n" for key in KEYS])

    compare_followers("first")
    sluice("shard", "split", "s", "0")
    put_round("s", "split")
    compare_followers("split")
    sluice("shard", "merge", "s", *open_shards("s")[1:])
    put_round("s", "merged")
    compare_followers("merged")
    for follower in followers.values():
        follower.terminate()

    everything = records("s")
    for key in KEYS:
        own = [r for r in everything if r["key"] == key]
        equal(f"--key {key}", records("s", "--key", key), own)
        equal(f"--key {key} --last 2", records("s", "--key", key, "--last", "2"), own[-2:])
    equal("a key's prefix", sluice("get", "s", "--key", "k"), [])
    for until in sorted({r["time_ms"] + d for r in everything for d in (0, 1)}):
        before = [r for r in everything if r["time_ms"] < until]
        equal("--until", records("s", "--until", str(until)), before)
        equal("--until --last", records("s", "--until", str(until), "--last", "3"), before[-3:])
        equal("--start continues it", before + records("s", "--start", str(until)), everything)
        in_partition = records("s", "--partition", "0", "--until", str(until))
        equal(
            "in a partition",
            in_partition,
            [r for r in records("s", "--partition", "0") if r in before],
        )
    refuses(2, "--follow", "get", "s", "--until", "-1m", "--follow")
    refuses(2, "before --start", "get", "s", "--start", "-1m", "--until", "-2m")
    equal("the empty key selects no other key", sluice("get", "s", "--key", ""), [])

    with subprocess.Popen(
        ["timeout", "100", SLUICE, "tail", "s", "--limit", "1"], stdout=subprocess.PIPE, text=True
    ) as tail:
        wait_for(
            "the client", 30, lambda: (sluice("put", "s", data=b"new"), tail.poll() is not None)[1]
        )
        equal("tail starts at the end", (tail.stdout.read(), tail.wait()), ("new\n", 0))


def test_keys_in_other_shards():
    for distribution in "keys", "kafka":
        sluice("stream", "create", distribution, "--shards", "4", "--distribution", distribution)
        produce(distribution, *({"key": "k", "value": str(p), "partition": p} for p in range(4)))
    equal("all shards are read", sorted(sluice("get", "keys", "--key", "k")), list("0123"))
    equal("as released", sorted(sluice("get", "keys", "--key", "k", "--all-shards")), list("0123"))
    by_hash = sluice("get", "keys", "--key", "k", "--search", "hash")
    equal("only the key's shard", by_hash, [str(hashlib.md5(b"k").digest()[0] // 64)])
    refuses(2, "--key is repeated", "get", "keys", "--key", "k", "--key", "other")
    equal("a topic is read in full", sorted(sluice("get", "kafka", "--key", "k")), list("0123"))
    produce("keys", *({"key": "x" * 300, "value": "long", "partition": p} for p in range(4)))
    equal("a key that only Kafka allows", sluice("get", "keys", "--key", "x" * 300), ["long"] * 4)
    sluice("stream", "create", "auto", "--mode", "on-demand", "--distribution", "auto")
    for _ in range(8):
        sluice("put", "auto", "--key", "k", data=b"spread")
    equal("distribution auto", sluice("get", "auto", "--key", "k"), ["spread"] * 8)


def call_api(name, **request):
    ready = json.loads(Path(os.environ["SLUICE_DEV_CLUSTER"], "ready.json").read_text())
    url = ready["console"].rstrip("/") + f"/api/{name}"
    call = urllib.request.Request(url, json.dumps(request).encode(), {"X-Sluice": "1"})
    with urllib.request.urlopen(call) as response:
        return json.load(response)


def search(**request):
    return call_api("records", **request)


def test_api_search():
    sluice("stream", "create", "api", "--shards", "2")
    for i in range(3):
        lines = "".join(f"k{n if n % 500 else 0} {i} {n}\n" for n in range(1500))
        sluice("put", "api", "--key-regex", "^k[0-9]+", data=lines.encode())
        if i < 2:
            sluice("shard", "split", "api", str(i))
    for key in "k0", "k1", "k777", "absent":
        every = sluice("get", "api", "--key", key)
        for limit in 1, 2, 100:
            request = {"stream": "api", "key": key, "limit": limit}
            newest = search(**request)
            equal(f"newest {request}", [r["data"] for r in newest["records"]], every[-limit:])
            page, found = search(**request, **{"from": "oldest"}), []
            equal(f"oldest {request}", [r["data"] for r in page["records"]], every[:limit])
            while page["records"]:
                found += [r["data"] for r in page["records"]]
                page = search(**request, shards=page["shards"])
            equal(f"the next pages of {request}", sorted(found), sorted(every))
            before = [
                {"shard": s["shard"], "offset": 0, "until": s["from"]} for s in newest["shards"]
            ]
            older = search(**request | {"limit": 1000}, shards=before)["records"]
            equal(f"the page before {request}", [r["data"] for r in older], every[:-limit])
    first = search(stream="api", limit=1000, **{"from": "oldest"})
    equal("closed shards are read", len(first["shards"]), 6)


def test_deletes():
    for distribution in "keys", "kafka":
        name = f"deletes-{distribution}"
        sluice("stream", "create", name, "--shards", "4", "--distribution", distribution)
        keys = [*KEYS, "x" * 300, b"\xfe\n", ""]
        produce(name, *({"key": k, "value": "v", "partition": i % 4} for i, k in enumerate(keys)))
        produce(name, {"key": "k0", "value": "v", "partition": 3})
        shown = sorted({line.split("\t")[0] for line in sluice("get", name, "--show-key")})
        sluice("put", name, "--delete", "--null", data="\n".join([*shown, "absent"]).encode())
        held = {"v": [], "": []}
        for r in records(name):
            held[r["data"]].append((r["key"], r["shard"], r.get("extras", {}).get("key_base64")))
        equal("an absent key", [key for key, _, _ in held[""]].count("absent"), 1)
        deleted = [entry for entry in held[""] if entry[0] != "absent"]
        equal(f"{name}: a tombstone follows each value", sorted(deleted), sorted(held["v"]))


def test_keys_that_only_kafka_allows():
    sluice("stream", "create", "odd", "--shards", "1")
    keys = ["", "x" * 300]
    produce("odd", *({"key": key, "value": f"of {len(key)}"} for key in [*keys, "k"]))
    for key in keys:
        equal("get finds the key", sluice("get", "odd", "--key", key), [f"of {len(key)}"])
        found = [r["data"] for r in search(stream="odd", key=key)["records"]]
        equal("and so does the API", found, [f"of {len(key)}"])
        sluice("put", "odd", "--delete", data=f"{key}\n".encode())
        value, tombstone = records("odd", "--key", key)
        equal("its tombstone has the same partition key", tombstone["key"], value["key"])
    sluice("stream", "create", "even", "--shards", "1")
    refuses(1, "must have 1 to", "put", "even", "--delete", data=b"\n")


def test_open_transaction():
    def search_error(**request):
        try:
            return call_api(**request)
        except urllib.error.HTTPError as e:
            return json.load(e)["message"]

    sluice("stream", "create", "open", "--shards", "2")
    produce("open", {"key": "k", "value": "before", "partition": 1})
    producer = Producer(KAFKA | {"transactional.id": "slow"})
    producer.init_transactions()
    producer.begin_transaction()
    for _ in range(3):
        producer.produce("open", "undecided", partition=1)
    producer.flush()
    equal("a transaction that hides nothing else", sluice("get", "open"), ["before"])
    equal("does not fail a search", len(search(stream="open", key="k")["records"]), 1)
    produce("open", {"key": "k", "value": "after", "partition": 1})
    tombstone = {"stream": "open", "key": "k", "data": "", "extras": {"null_value": True}}
    with ThreadPoolExecutor(5) as pool:
        get = pool.submit(run, "get", "open", "--key", "k")
        last = pool.submit(run, "get", "open", "--last", "1")
        delete = pool.submit(run, "put", "open", "--delete", data=b"k\n")
        found = pool.submit(search_error, name="records", stream="open", key="k")
        put = pool.submit(search_error, name="put", **tombstone)
    for done in get.result(), last.result(), delete.result():
        check(str(done.args), done.returncode == 1 and b"transaction 'slow'" in done.stderr, done)
    for message in found.result(), put.result():
        check("the API names the transaction", "transaction 'slow'" in message, message)
    began = get.result().stderr.decode().split("since ")[1].split(". ")[0]
    equal("--until reads the earlier records", sluice("get", "open", "--until", began), ["before"])
    page = search(stream="open", key="k", partial=True)["records"]
    equal("and so does a page", [r["data"] for r in page], ["before"])
    with ThreadPoolExecutor(2) as pool:
        lines = pool.submit(sluice, "get", "open")
        found = pool.submit(search, stream="open", key="k")
        time.sleep(0.5)
        producer.abort_transaction()
    equal("get waits for a short transaction", lines.result(), ["before", "after"])
    equal("and so does a search", len(found.result()["records"]), 2)


def test_api_tombstones():
    """The stream has more shards than a search reads at once."""
    sluice("stream", "create", "wide", "--shards", "66")
    tombstone = {"stream": "wide", "data": "", "extras": {"null_value": True}}
    values = [("k", 0), ("k", 1), ("k", 65), ("other", 2)]
    produce("wide", *({"key": k, "value": "v", "partition": p} for k, p in values))
    call_api("put", key="k", **tombstone)
    shards = sorted(r["shard"] for r in records("wide") if not r["data"])
    equal("each partition of the key gets a tombstone", shards, [0, 1, 65])
    for key, how in ("absent", "all"), ("other", "hash"):
        stored = call_api("put", key=key, search=how, **tombstone)
        by_hash = int(hashlib.md5(key.encode()).hexdigest(), 16) * 66 >> 128
        equal(f"{key} is deleted by its hash", stored["shard"], by_hash)


def test_idle_partition_of_compacted_stream():
    sluice("stream", "create", "table", "--shards", "4", "--cleanup", "compact")
    produce("table", {"key": "theirs", "value": "v", "partition": 3})
    sluice("shard", "merge", "table", "2", "3", "--force")
    keys = "".join(f"k{n}\n" for n in range(40)).encode()
    sluice("put", "table", "--key-regex", ".*", data=keys)
    produce("table", {"key": "theirs", "value": None, "partition": 3})
    sluice("put", "table", "--delete", "--null", "--search", "hash", data=keys)
    partitions = {}
    for r in search(stream="table", limit=1000, **{"from": "oldest"})["records"]:
        partitions.setdefault(r["key"], []).append(r["partition"])
    equal("all keys are read", len(partitions), 41)
    moved = [key for key, (value, tombstone) in partitions.items() if value != tombstone]
    equal("each tombstone is in its value's partition", moved, [])


def test_json_input():
    sluice("stream", "create", "json", "--shards", "1")
    for data, count in [
        (b'\n{"a":1}\r\n \r\n[2]\n\n', 2),
        (b'{"a":1}\ntext\n\n', 3),
        (b"[INFO] a [b]\n\n", 2),
        (b'{"a":\n{"a":1}\n', 2),
    ]:
        before = len(records("json"))
        sluice("put", "json", data=data)
        equal(f"the records of {data}", len(records("json")) - before, count)
    before = len(records("json"))
    for value in {"a": 1}, [{"a": n} for n in range(100000)]:
        refuses(1, "Use --whole", "put", "json", data=json.dumps(value, indent=2).encode())
    equal("formatted JSON stores nothing", len(records("json")), before)
    sluice("put", "json", "--raw", data=b"[\n1\n]\n\n")
    equal("--raw stores each line", len(records("json")), before + 4)


def test_compressed_input():
    sluice("stream", "create", "packed", "--shards", "1")
    for module, program in (gzip, "gzip"), (bz2, "bzip2"), (lzma, "xz"):
        for options in [], ["--delete"]:
            refuses(1, f"'{program} -dc'", "put", "packed", *options, data=module.compress(b"a\n"))
    equal("compressed input stores nothing", records("packed"), [])
    packed = gzip.compress(b"a\nb\n")
    sluice("put", "packed", data=subprocess.check_output(["gzip", "-dc"], input=packed))
    sluice("put", "packed", "--whole", data=packed)
    equal("its lines, and the whole", len(records("packed")), 3)


def test_dates_without_separators():
    sluice("stream", "create", "dates", "--shards", "1")
    sluice("put", "dates", data=b"a\n")
    for digits in "20900131", "2090013110", "209001311015", "20900131101500":
        refuses(2, "write it like 2026-01-31T10:15", "get", "dates", "--until", digits)
    for later in "2090-01-31T10:15", "3789540900", "3789540900000":
        equal(f"--until {later}", sluice("get", "dates", "--until", later), ["a"])


def test_key_in_aggregate():
    def field(number, payload):
        return bytes([number << 3 | 2, len(payload)]) + payload

    body = field(1, b"a") + field(1, b"b")
    body += field(3, b"\x08\x00" + field(3, b"of a")) + field(3, b"\x08\x01" + field(3, b"of b"))
    aggregate = b"\xf3\x89\x9a\xc2" + body + hashlib.md5(body).digest()
    sluice("stream", "create", "kpl", "--shards", "1")
    sluice("put", "kpl", "--whole", "--key", "a", data=aggregate)
    sluice("put", "kpl", "--key", "c", data=b"of c")
    equal("a key in an aggregate", sluice("get", "kpl", "--key", "b"), ["of b"])
    equal("and --last", sluice("get", "kpl", "--key", "b", "--last", "1"), ["of b"])


def test_fields():
    sluice("stream", "create", "fields", "--shards", "1")
    headers = [("a", "1=2,3"), ("b=", ""), ("c", None)]
    keys = ["é\t\\N\u009b", None, "", b"\x00\xfe"]
    produce(
        "fields",
        {"key": "k", "value": "v", "headers": headers},
        *({"key": k, "value": "v"} for k in keys),
    )
    equal(
        "keys and headers",
        sluice("get", "fields", "--show-key", "--show-headers"),
        [
            "k\ta=1=2\\x2c3,b\\x3d=,c\tv",
            "é\\x09\\x5cN\\xc2\\x9b\t\tv",
            "\\N\t\tv",
            "\t\tv",
            "\\x00\\xfe\t\tv",
        ],
    )
    equal(
        "after the offset", sluice("get", "fields", "--show-key", "--kafka-offsets")[0], "0:0\tk\tv"
    )
    for line in sluice("get", "fields", "--show-key"):
        if key := line.split("\t")[0]:
            equal(f"{key} is found", sluice("get", "fields", "--key", key, "--show-key"), [line])
            equal("also by the API", len(search(stream="fields", key=key)["records"]), 1)
    for key in "AP4=", "0x00fe":
        equal(f"the binary key {key}", sluice("get", "fields", "--key", key), ["v"])
    equal("an integer", len(search(stream="fields", key="254", integer_keys=True)["records"]), 1)
    equal("JSON has them already", records("fields", "--show-key"), records("fields"))


def test_whole():
    sluice("stream", "create", "whole", "--shards", "1", "--record-max", "3MiB")
    files = [b'{\r\n  "a": 1\r\n}\r\n', b"", b"\xff\xfea\x00\n\r", os.urandom(2_500_000)]
    for data in files:
        sluice("put", "whole", "--whole", data=data)
    stored = [
        r["data"].encode() if "data" in r else base64.b64decode(r["data_base64"])
        for r in records("whole")
    ]
    check("each file is one record, byte for byte", stored == files)
    for size in 4 << 20, 11 << 20:
        refuses(1, "put: ", "put", "whole", "--whole", data=b"x\n" * (size // 2))
    refuses(2, "--crlf", "put", "whole", "--whole", "--crlf")
    equal("nothing else was stored", len(records("whole")), len(files))
    sluice("put", "whole", "--whole", "--format", "json", data=b'{\n"key": "k",\n"data": "d"\n}\n')
    equal("a formatted record", sluice("get", "whole", "--key", "k"), ["d"])


def positions(rows, name="offset"):
    return {(row["stream"], row["partition"]): row[name] for row in rows if row[name] is not None}


def reset(group, *options):
    """Previews and then makes a reset. Returns the group's offsets."""
    before = positions(query("group", "lag", group))
    preview = query("group", "reset", group, *options, "--dry-run")
    equal(f"{options}: a preview changes nothing", positions(query("group", "lag", group)), before)
    check(
        "it has the current offsets", positions(preview, "current_offset").items() <= before.items()
    )
    equal(
        f"{options}: the reset",
        positions(query("group", "reset", group, *options)),
        positions(preview),
    )
    return list(positions(query("group", "lag", group)).values())


def test_group():
    def write(stream, partition, seconds):
        produce(
            stream,
            *(
                {"value": "v", "partition": partition, "timestamp": EPOCH_MS + s * 1000}
                for s in seconds
            ),
        )

    sluice("stream", "create", "a", "--shards", "1")
    sluice("stream", "create", "b", "--shards", "1")
    write("a", 0, [1, 9, 2, 3, 4])
    sluice("shard", "split", "a", "0")
    split_ms = int(time.time() * 1000)
    write("a", 0, [5, 10, 6])
    write("a", 1, [2, 7])
    write("b", 0, [8, 1, 1, 3, 8])
    sluice("stream", "trim", "b", "--shard", "0", "--offset", "2", "--yes")

    preview = ("group", "reset", "g", "--stream", "b", "--start", "oldest", "--dry-run")
    refuses(1, "use --create", *preview)
    equal("a new group's preview", positions(query(*preview, "--create")), {("b", 0): 2})
    refuses(1, "does not exist", "group", "reset", "g", "--shift", "1")
    sluice("group", "reset", "g", "--create", "--stream", "a", "--offsets", "0:3")
    refuses(0, "partition 1 of stream 'a' has no offset", "group", "reset", "g", "--shift", "+1")
    equal("it stays without one", positions(query("group", "lag", "g")), {("a", 0): 4})
    sluice("group", "reset", "g", "--stream", "b", "--start", "latest")
    equal("latest", reset("g", "--start", "latest"), [8, 2, 5])
    equal("back", reset("g", "--shift", "-1"), [7, 1, 4])
    equal("back to the oldest records", reset("g", "--shift", "-4"), [3, 0, 2])
    equal("forward in one stream", reset("g", "--shift", "3", "--stream", "a"), [6, 2, 2])
    equal("the largest shift", reset("g", "--shift", str(2**63 - 1)), [8, 2, 5])
    equal("oldest", reset("g", "--start", "oldest"), [0, 0, 2])
    equal("offsets", reset("g", "--stream", "a", "--offsets", "1:1"), [0, 1, 2])
    for second, expected in (0, [0, 0, 2]), (4, [1, 1, 4]), (10, [6, 2, 5]), (11, [8, 2, 5]):
        equal("a time", reset("g", "--timestamp", str(EPOCH_MS + second * 1000)), expected)
    equal("--start is an arrival time", reset("g", "--start", "-1h"), [0, 0, 2])
    equal("after the split", reset("g", "--start", str(split_ms)), [5, 0, 2])
    equal("after all records", reset("g", "--start", str(int(time.time() * 1000))), [8, 2, 5])

    producer = Producer(KAFKA | {"transactional.id": "t"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("b", "open", partition=0)
    producer.flush()
    equal("an open transaction", reset("g", "--start", "latest"), [8, 2, 5])
    equal("a shift stops there too", reset("g", "--shift", "1"), [8, 2, 5])
    producer.abort_transaction()

    refuses(2, "cannot be combined", "group", "reset", "g", "--shift", "1", "--start", "oldest")
    refuses(2, "expected a number", "group", "reset", "g", "--shift", "-5m")
    consumer = Consumer(KAFKA | {"group.id": "g", "group.protocol": "consumer"})
    consumer.subscribe(["a"])
    wait_for("the client", 30, lambda: (consumer.poll(0.1), consumer.assignment())[1])
    refuses(0, "has members", "group", "reset", "g", "--shift", "-1", "--dry-run")
    refuses(1, "has members", "group", "reset", "g", "--shift", "-1")
    consumer.close()


for name, test in list(globals().items()):
    if name.startswith("test_"):
        test()
finish("daily tasks")
