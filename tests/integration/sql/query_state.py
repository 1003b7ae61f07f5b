"""The test cases of query_state.sh. Usage: query_state.py SLUICE DIRECTORY [CASE...]"""

import base64
import hashlib
import json
import re
import urllib.request

from checks import check, until
from job_permissions_world import aws
from query_world import (
    create_stream,
    describe,
    directory,
    put,
    records,
    rows,
    run_cases,
    sluice,
    worker,
)

METRICS = "127.0.0.1:4573"


def metric(name):
    with urllib.request.urlopen(f"http://{METRICS}/metrics", timeout=60) as response:
        lines = response.read().decode().splitlines()
    return [int(line.split()[-1]) for line in lines if re.match(name + "[ {]", line)]


def refused(reason, *words):
    status, output = sluice.run("query", *words)
    check(f"'{' '.join(words[:4])}' is refused", status != 0 and reason in output, output)


def options_keep_or_replace_the_engine():
    create_stream("a", "k BIGINT")
    create_stream("a_out")
    copy = "INSERT INTO a_out SELECT k FROM a"
    refused("--engine 2", "create", "a", "--engine", "1", "--state-lifetime", "1h", copy)
    sluice("query", "create", "a", "--engine", "1", copy)
    sluice("query", "update", "a", "--memory", "128", copy)
    check("the same text keeps engine 1", describe("a")["engine"] == 1)
    refused("--engine 2", "update", "a", "--no-close-when-idle")
    sluice("query", "update", "a", "--close-when-idle", copy + " WHERE k > 0")
    check("a new text gets engine 2", describe("a")["engine"] == 2)
    refused("cannot be downgraded", "update", "a", "--engine", "1")
    sluice("query", "update", "a", "--no-close-when-idle")
    check("an option can be turned off", describe("a")["close_when_idle"] is False)


def a_state_may_exceed_direct_bytes():
    keys = 60000
    create_stream("b", "k BIGINT")
    create_stream("b_out", options=("--on-demand", "--distribution", "auto"))
    sql = "INSERT INTO b_out SELECT k, count(*) AS n FROM b GROUP BY k"
    sluice("query", "create", "b", "--partitions", "1", "--state-lifetime", "1d", sql)
    changes = [(), ("--memory", "256", "--state-lifetime", "2d"), ("--close-when-idle",)]
    for n, change in enumerate(changes, 1):
        sluice("query", "update", "b", *change)
        with worker(metrics=METRICS):
            put("b", ({"k": k} for k in range(keys)))
            done = until(60, lambda n=n: sum(r["n"] == n for r in rows("b_out")) == keys)
            check(f"round {n} of all keys is counted", done, describe("b"))
            check(
                "describe shows the state",
                until(18, lambda: describe("b")["state_bytes"] > 1 << 20),
            )
            check("so do the metrics", metric("sluice_job_state_bytes")[0] > 1 << 20)
    shards = aws("kinesis").list_shards(StreamName="b_out")["Shards"]
    ranges = {int(s["ShardId"].split("-")[1]): s["HashKeyRange"] for s in shards}
    by_key, misplaced = {}, []
    for r in records("b_out"):
        by_key.setdefault(r["key"], []).append(json.loads(r["data"])["n"])
        owned, key = ranges[r["shard"]], int(hashlib.md5(r["key"].encode()).hexdigest(), 16)
        if not int(owned["StartingHashKey"]) <= key <= int(owned["EndingHashKey"]):
            misplaced.append(r)
    check("each update is in the shard of its key", not misplaced, misplaced[:3])
    check("once, and in order", all(counts == [1, 2, 3] for counts in by_key.values()))


def a_changelog_is_read_from_its_oldest_record():
    create_stream("c", "k BIGINT")
    create_stream("c_names", "k BIGINT, name VARCHAR")
    create_stream("c_out")
    put("c_names", [{"k": 1, "name": "closed shard"}])
    sluice("shard", "split", "c_names", "0")
    put("c_names", [{"k": 2, "name": "open shard"}])
    put("c", [{"k": 0}])
    sql = "INSERT INTO c_out SELECT c.k, n.name FROM c LEFT JOIN latest(c_names) n ON n.k = c.k"
    sluice("query", "create", "c", "--start", "latest", sql)
    expected = [{"k": 1, "name": "closed shard"}, {"k": 2, "name": "open shard"}]

    def joined():
        return sorted(rows("c_out"), key=lambda row: row["k"])

    with worker():
        put("c", [{"k": 1}, {"k": 2}])
        check("only new records are joined", until(18, lambda: joined() == expected), joined())
        sluice("query", "pause", "c")
        sluice("query", "resume", "c", "--start", "latest", "--yes")
        put("c", [{"k": 1}])
        check("also after a new start", until(18, lambda: joined() == [expected[0], *expected]))


def aggregate(parts):
    """Returns a record in the format of the KPL. Each part has fewer than 100 bytes."""
    inner = [b"\x08\x00\x1a" + bytes([len(part)]) + part for part in parts]
    message = b"\x0a\x03sub" + b"".join(b"\x1a" + bytes([len(r)]) + r for r in inner)
    return b"\xf3\x89\x9a\xc2" + message + hashlib.md5(message).digest()


def failed_records_are_whole():
    create_stream("d", "k BIGINT")
    for name in "d_out", "d_errors", "d_letters", "d_again":
        create_stream(name)
    binary, large = b"\xff\xfe\x00", b"x" * (600 << 10)
    for data in aggregate([b'{"k":1}', b"bad", b'{"k":2000}']), binary, large:
        aws("kinesis").put_record(StreamName="d", PartitionKey="p", Data=data)
    select = "INSERT INTO d_out SELECT repeat('k', k) AS partition_key, "
    with worker():
        for n, tail in enumerate(["1 AS n FROM d", "count(*) AS n FROM d GROUP BY k"]):
            name, places = f"d{n}", ("--errors", "d_errors", "--dead-letter", "d_letters")
            sluice("query", "create", name, *places, select + tail)
            counted = until(18, lambda q=name: describe(q)["records_failed"] == 4)
            check(f"{name}: three records and a long key fail", counted, describe(name))
            check("the other row is written", len(records("d_out")) == n + 1)
            errors = rows("d_errors")[4 * n :]
            seen = [
                sum(e["data"] == "bad" and e["sub_sequence_number"] == 1 for e in errors),
                sum(base64.b64decode(e.get("data_base64", "")) == binary for e in errors),
                sum(e.get("truncated", False) and e["size"] == len(large) for e in errors),
                sum("partition key" in e["reason"] for e in errors),
            ]
            check("each has one error", seen == [1] * 4 and len(errors) == 4, seen)
            job = f"query:{name}"
            sluice("dead-letter", "replay", "d_letters", "--job", job, "--to", "d_again")
            again = {r.get("data_base64", r.get("data")) for r in records("d_again")[3 * n :]}
            originals = {"bad", large.decode(), base64.b64encode(binary).decode()}
            check("the dead letters replay the originals", again == originals)


def delete_records_reach_a_delivery():
    create_stream("e", "k BIGINT")
    sluice("connection", "create", "disk", "--kind", "files", "--address", "out")
    sluice("delivery", "create", "e", "--to", "files:e/", "--every", "1s")
    sql = "INSERT INTO delivery.e SELECT k FROM e GROUP BY k HAVING count(*) = 1"
    sluice("query", "create", "e", sql)
    with worker("--file-directory", directory):
        for n in 1, 2:
            put("e", [{"k": 1}])
            check(f"{n} rows are written", until(18, lambda n=n: describe("e")["rows_out"] == n))

        def read():
            return json.loads(sluice("-o", "json", "delivery", "describe", "e"))["records_in"]

        check("the delivery gets the upsert and the delete", until(18, lambda: read() == 2), read())


def thirty_small_queries_fit():
    create_stream("f", "k BIGINT")
    create_stream("f_out")
    put("f", [{"k": 1}])
    for n in range(30):
        sql = f"INSERT INTO f_out SELECT k + {n} AS k, count(*) AS n FROM f GROUP BY k"
        sluice("query", "create", f"f{n}", sql)
    with worker(metrics=METRICS):
        check("thirty queries with state run", until(60, lambda: len(rows("f_out")) == 30))
        used = metric("sluice_job_engine_memory_bytes")
        (reserved,) = metric("sluice_worker_query_memory_bytes")
        check("each reports its memory", len(used) == 30 and min(used) > 0, used)
        check("they reserve less than 2 GiB", sum(used) <= reserved < 2 << 30, used)


def a_growing_query_moves_to_a_larger_worker():
    keys = 2000
    create_stream("g", "k BIGINT")
    for name in "g_out", "g_small":
        create_stream(name)
    sluice("query", "create", "g_small", "INSERT INTO g_small SELECT count(*) AS n FROM g")
    sql = "INSERT INTO g_out SELECT k, len(max(repeat('x', 50000) || k)) AS n FROM g GROUP BY k"
    sluice("query", "create", "g", sql)
    with worker("--query-memory", "128MiB"):
        put("g", ({"k": k} for k in range(keys)))
        stopped = until(60, lambda: "raise query-memory" in sluice("query", "logs", "g"))
        check("the query that grows is stopped", stopped, describe("g"))
        check("the other one runs", until(18, lambda: rows("g_small")[-1:] == [{"n": keys}]))
        with worker():
            check("another worker finishes it", until(120, lambda: len(rows("g_out")) == keys))


def shards_of_different_rates_stay_aligned():
    """The sparse stream is read long before the dense one, but has the rows that are wide."""
    rounds, dense, sparse = 20, 50000, 100
    create_stream("h_dense", "k BIGINT")
    create_stream("h_sparse", "k BIGINT, text VARCHAR")
    create_stream("h_out")
    for n in range(rounds):
        put("h_dense", [{"k": -1}] * (dense - 1) + [{"k": n}], ())
        put("h_sparse", [{"k": n, "text": "x" * 60000}] * sparse)
        put("h_dense", [{"k": n}], ())
    sql = (
        "INSERT INTO h_out SELECT d.k, len(s.text) AS n FROM h_dense d "
        "JOIN latest(h_sparse) s ON s.k = d.k WHERE d.k >= 0"
    )
    sluice("query", "create", "h", "--memory", "128", "--partitions", "1", sql)
    with worker():
        done = until(60, lambda: len({row["k"] for row in rows("h_out")}) == rounds)
        check("catching up stays within the memory limit", done, describe("h"))


CASES = [
    options_keep_or_replace_the_engine,
    a_state_may_exceed_direct_bytes,
    a_changelog_is_read_from_its_oldest_record,
    failed_records_are_whole,
    delete_records_reach_a_delivery,
    thirty_small_queries_fit,
    a_growing_query_moves_to_a_larger_worker,
    shards_of_different_rates_stay_aligned,
]
run_cases(CASES)
