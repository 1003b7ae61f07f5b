"""The driver of current_tables.sh. Usage: current_tables.py BUILD WORK SEED [CASE...]"""

import contextlib
import json
import os
import pathlib
import random
import struct
import subprocess
import sys

from checks import until_equal

BUILD, WORK = map(pathlib.Path, sys.argv[1:3])
POSTGRES = os.environ["STORE_POSTGRES"]
# Most of these need an array as their partition key.
REGIONS = ["eu", "us", "", "#1", "[x]", 'a"b\\', "süd"]
rng = random.Random(int(sys.argv[3]))
processes = contextlib.ExitStack()
workers = {}


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, **options).stdout.decode()


def sluice(*arguments, **options):
    return run(BUILD / "sluice", *arguments, **options)


def sql(statement):
    url = f"postgresql://postgres@{POSTGRES}?client_encoding=UTF8"
    return run("psql", url, "-qAt", "-vON_ERROR_STOP=1", input=statement.encode()).splitlines()


def put(stream, pairs):
    encoded = [(key.encode(), data.encode()) for key, data in pairs]
    frames = b"".join(struct.pack(">II", len(k), len(d)) + k + d for k, d in encoded)
    outcomes = sluice("produce", stream, "--frames", input=frames)
    assert all(line.startswith("done ") for line in outcomes.splitlines()), outcomes


def restart_worker(i):
    if i in workers:
        workers[i].kill()
    command = [BUILD / "sluice-worker", "--endpoints", os.environ["SLUICE_ENDPOINTS"]]
    with open(WORK / f"worker-{i}.log", "a") as log:
        workers[i] = subprocess.Popen([*command, "--metrics", ""], stderr=log)
    processes.callback(workers[i].wait)
    processes.callback(workers[i].kill)


def await_value(get, expected):
    if (found := until_equal(30, get, expected)) != expected:
        print(sluice("delivery", "list"), sluice("query", "list"))
        raise AssertionError(f"{found} instead of {expected}")


def create_delivery(table, options):
    command = f"delivery create {table} --to postgres:{table} --every 1s --dead-letter dead"
    sluice(*command.split(), *options.split())


def get_counts(delivery):
    status = json.loads(sluice("-o", "json", "delivery", "describe", delivery))
    return status["records_processed"], status["records_failed"]


def test_changes():
    """Each key's last change wins, although it is in a later shard than the others."""
    sql("CREATE TABLE changed (k text PRIMARY KEY, n int); CREATE TABLE plain (n int)")
    for stream in ("changes", "replayed"):
        sluice("stream", "create", stream, "--limits", "off")
    latest, n_upserts, n_deletes = {}, 0, 0
    for step in range(5):
        changes = [(f"k{rng.randrange(60)}", rng.choice([None, n, n])) for n in range(300)]
        put("changes", [(k, "" if n is None else f'{{"n":{n}}}') for k, n in changes])
        latest.update(changes)
        n_deletes += sum(n is None for _, n in changes)
        n_upserts += sum(n is not None for _, n in changes)
        if step == 2:  # so that parents and children both have a backlog
            create_delivery("changed", "--from changes --key-column k")
            create_delivery("plain", "--from changes")
        elif step == 3:
            await_value(lambda: sql("SELECT count(*) > 0 FROM changed"), ["t"])
            restart_worker(0)
        sluice("stream", "update", "changes", "--shards", str([2, 4, 2, 1, 2][step]))
    sluice("put", "changes", "--delete", input=b"k1\n")
    latest["k1"] = None
    await_value(lambda: get_counts("changed"), (n_upserts + n_deletes + 1, 0))
    expected = sorted(f"{k}|{n}" for k, n in latest.items() if n is not None)
    assert sorted(sql("SELECT * FROM changed")) == expected

    # A delivery that cannot apply the delete records keeps them, with their keys.
    await_value(lambda: get_counts("plain"), (n_upserts, n_deletes + 1))
    sluice("dead-letter", "replay", "dead", "--job", "delivery:plain", "--to", "replayed")
    replayed = [json.loads(line) for line in sluice("-o", "json", "get", "replayed").splitlines()]
    assert len(replayed) == n_deletes + 1
    assert all(r["data"] == "" and r["key"] in latest for r in replayed)


TOTALS = "SELECT region, count(*) AS bids, sum(price) AS total FROM bids GROUP BY region"
# Its groups appear and disappear.
EVEN = (
    "SELECT auction, region, count(*) AS bids FROM bids GROUP BY auction, region"
    " HAVING count(*) % 2 = 0"
)
# The best auctions of each region. The result shrinks as auctions reach eight bids.
TOP = (
    "SELECT region, rank, auction, total FROM (SELECT region, auction, total, row_number() OVER"
    " (PARTITION BY region ORDER BY total DESC, auction) AS rank FROM (SELECT region, auction,"
    " sum(price) AS total FROM bids GROUP BY region, auction HAVING count(*) < 8) AS totals)"
    " AS ranked WHERE rank <= 3"
)
# The values of its key are spelled differently in the partition key and in JSON.
TYPED = (
    "SELECT TIMESTAMP '2026-01-31 12:00:00.5' + auction * INTERVAL '1 hour' AS hour,"
    " CAST(auction AS DOUBLE PRECISION) * 1e19 AS huge, CAST(auction AS DECIMAL(6, 2)) AS exact,"
    " price > 50 AS high, count(*) AS bids FROM bids GROUP BY 1, 2, 3, 4 HAVING count(*) % 2 = 0"
)
# Each table's query, columns and delivery. Those without --from get direct puts.
TABLES = {
    "totals": (
        TOTALS,
        "region text PRIMARY KEY, bids bigint, total bigint",
        "--from totals --natural-key region",
    ),
    "even": (
        EVEN,
        "auction bigint, region text, bids bigint, k text PRIMARY KEY",
        "--key-column k",
    ),
    "typed": (
        TYPED,
        "hour timestamp, huge float8, exact numeric(6, 2), high boolean, bids bigint,"
        " PRIMARY KEY (hour, huge, exact, high)",
        "--natural-key hour,huge,exact,high",
    ),
    "top": (
        TOP,
        "region text, rank int, auction bigint, total bigint, PRIMARY KEY (region, rank)",
        "--from top --natural-key region,rank",
    ),
    "top_direct": (
        TOP,
        "region text, rank int, auction bigint, total bigint, PRIMARY KEY (region, rank)",
        "--natural-key region,rank",
    ),
}


def add_bids(n):
    bids = [
        {"auction": rng.randrange(12), "region": rng.choice(REGIONS), "price": rng.randrange(100)}
        for _ in range(n)
    ]
    sql(f"INSERT INTO bids SELECT * FROM json_populate_recordset(NULL::bids, '{json.dumps(bids)}')")
    put("bids", [(str(rng.random()), json.dumps(bid)) for bid in bids])


def find_differences():
    """Returns the rows that are only in a table, or only in PostgreSQL's own result."""
    differences = []
    for table, (query, _, _) in TABLES.items():
        stored = f"SELECT to_jsonb(t) - 'k' FROM {table} t"
        computed = f"SELECT to_jsonb(q) FROM ({query}) q"
        both = f"({stored} EXCEPT ALL {computed}) UNION ALL ({computed} EXCEPT ALL {stored})"
        differences += [f"{table}: {row}" for row in sql(both)]
    return differences


def test_queries():
    """A GROUP BY and a top-N query keep tables equal to PostgreSQL's own results."""
    sql("CREATE TABLE bids (auction bigint, region text, price bigint)")
    for stream in ("bids", "totals", "top"):
        sluice("stream", "create", stream, "--shards", "2", "--limits", "off")
    add_bids(100)
    for table, (query, columns, options) in TABLES.items():
        sql(f"CREATE TABLE {table} ({columns})")
        create_delivery(table, options)
        target = table if "--from" in options else f"delivery.{table}"
        statement = f"INSERT INTO {target} {query}"
        sluice("query", "create", table, statement, "--start", "oldest", "--partitions", "2")
    await_value(find_differences, [])
    for step in range(4):
        add_bids(100)
        sluice("stream", "update", ["top", "bids"][step % 2], "--shards", str([4, 4, 2, 2][step]))
        add_bids(100)
        restart_worker(step % 2)
        if step % 2 == 1:
            await_value(find_differences, [])
    assert all(get_counts(table)[1] == 0 for table in TABLES)
    results = [json.loads(line) for line in sluice("-o", "json", "get", "top").splitlines()]
    assert any(r["data"] == "" for r in results), "the query has deleted nothing"


with processes:
    connection = f"connection create db --kind postgres --address {POSTGRES} --user postgres"
    sluice(*connection.split(), env=os.environ | {"SLUICE_SECRET": os.environ["PGPASSWORD"]})
    sluice("stream", "create", "dead", "--limits", "off")
    restart_worker(0)
    restart_worker(1)
    for case in sys.argv[4:] or ["changes", "queries"]:
        globals()[f"test_{case}"]()
