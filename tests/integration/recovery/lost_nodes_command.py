"""Tests the arguments, refusals, confirmation and output of `sluice cluster recover`."""

import json
import subprocess
import sys
from pathlib import Path

import lost_nodes_world as world
from checks import check, equal, finish
from lost_nodes_world import describe, run, sluice

LOST = (4, 5)
RECORDS = "".join(f"{n}\n" for n in range(200))


def check_failure(what: str, words: tuple[object, ...], status: int, text: str) -> str:
    done = run("cluster", "recover", *words)
    check(what, done.returncode == status and text in done.stderr, done)
    return done.stdout


def run_on_terminal(answer: str) -> subprocess.CompletedProcess[str]:
    helper = str(Path(__file__).parents[2] / "lib/on_terminal.py")
    command = [sys.executable, helper, answer, world.SLUICE, "cluster", "recover", *map(str, LOST)]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def list_shards(report: dict) -> set[int]:
    return {s["shard"] for s in report["shards"] if s["owner"] == "stream orders"}


def check_refusals() -> None:
    check_failure("a node must be a number", ("four",), 2, "expected the id of one node")
    check_failure("a node is given once", (4, 4), 2, "given twice")
    check_failure("an unknown node is refused", (*range(11, 20), "--yes"), 1, "node 11")
    check_failure("a running node is refused", (*LOST, "--yes"), 1, "node 4")
    check("a healthy cluster needs nothing", "No shard needs" in sluice("cluster", "recover"))


def check_preview(stopped: set[int]) -> None:
    preview = world.await_preview(*LOST)
    equal("the preview has the stopped shards", list_shards(preview), stopped)
    equal("it is marked as one", (preview["state"], preview["nodes"]), ("preview", list(LOST)))
    equal("each has a surviving replica", {s["source"] for s in preview["shards"]}, {"replica"})
    text = sluice("cluster", "recover", *LOST, "--dry-run", "--yes")
    check("the text names the nodes", "declare nodes 4, 5 permanently lost" in text, text)
    equal("it has a row for each shard", text.count("stream orders"), len(stopped))
    check("users' names cannot control the terminal", "group red?[31m" in text, text)
    text = check_failure("a script must confirm", LOST, 1, "add --yes to confirm")
    check("it gets the preview", "stream orders" in text, text)
    check_failure("a node that is down must be declared", (4, "--yes"), 1, "node 5")
    done = run_on_terminal("n")
    check("an operator can cancel", done.returncode == 1 and "off for good?" in done.stdout, done)
    equal("none of this changes anything", list_shards(world.await_preview(*LOST)), stopped)


def check_recovery(stopped: set[int]) -> None:
    done = run_on_terminal("y")
    check("an operator can confirm", done.returncode == 0 and "Recovered" in done.stdout, done)
    equal("no record is lost", sorted(sluice("get", "orders").split()), sorted(RECORDS.split()))
    sluice("put", "orders", lines=RECORDS)
    equal("all shards take records", len(sluice("get", "orders").split()), 400)
    again = describe("cluster", "recover", *LOST, "--yes")
    equal("a repetition recovers nothing", (again["state"], again["shards"]), ("recovered", []))
    text = sluice("cluster", "recover", *LOST, "--yes")
    check("it leads to the earlier result", "recover' without nodes" in text, text)
    earlier = json.loads(sluice("cluster", "recover", "-o", "json"))
    equal("the recovery is listed", (earlier["state"], list_shards(earlier)), ("earlier", stopped))
    world.check_health()
    check("it can be repeated later", run("cluster", "recover", *LOST, "--yes").returncode == 0)


def main() -> None:
    world.start_cluster(5)
    sluice("stream", "create", "orders", "--shards", 20)
    sluice("put", "orders", lines=RECORDS)
    for number in range(20):
        name = f"red\x1b[31m{number}"
        sluice("group", "reset", name, "--create", "--stream", "orders", "--start", "oldest")
    stopped = {n for n, nodes in enumerate(world.get_replicas("orders")) if nodes >= set(LOST)}
    assert stopped, "no shard is on both nodes"
    check_refusals()
    sluice("cluster", "check", "--wait", "1m")
    world.kill(*LOST)
    check_preview(stopped)
    check_recovery(stopped)
    finish("the command")


main()
