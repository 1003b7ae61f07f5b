"""What the tests of deliveries to Iceberg share. A stream, its delivery and its table have the
same name."""

import atexit
import concurrent.futures
import json
import os
import shlex
import subprocess
import traceback

from checks import check, equal, until, until_equal

BUILD = os.environ["LAKE_BUILD"]


def run(command, text="", secret=None):
    return subprocess.run(
        [f"{BUILD}/sluice", *shlex.split(command)],
        input=text,
        capture_output=True,
        text=True,
        env=os.environ | ({"SLUICE_SECRET": secret} if secret else {}),
        check=False,
    )


def sluice(command, text="", secret=None):
    result = run(command, text, secret)
    assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
    return result.stdout


def start_worker(*options, metrics="", build=BUILD):
    options += ("--endpoints", os.environ["SLUICE_ENDPOINTS"], "--metrics", metrics)
    with open(os.environ["LAKE_WORK"] + "/worker.log", "a") as log:
        worker = subprocess.Popen([f"{build}/sluice-worker", *options], stdout=log, stderr=log)
    atexit.register(worker.kill)
    return worker


def put(name, records, options=""):
    lines = (r if isinstance(r, str) else json.dumps(r) for r in records)
    sluice(f"put {name} {options}", "".join(line + "\n" for line in lines))


def numbered(*limits):
    return [{"id": i} for i in range(*limits)]


def make_event(row):
    """A change event with its schema."""

    def describe(value):
        if isinstance(value, dict):
            fields = [describe(inner) | {"field": name} for name, inner in value.items()]
            return {"type": "struct", "optional": True, "fields": fields}
        return {"type": "int32", "optional": True}

    parts = [describe(row) | {"field": "before"}, describe(row) | {"field": "after"}]
    parts += [{"field": "op", "type": "string"}, describe({}) | {"field": "source"}]
    schema = {"type": "struct", "name": "shop.Envelope", "fields": parts}
    return {"schema": schema, "payload": {"op": "c", "before": None, "after": row, "source": {}}}


def deliver(name, records, options="--columns id:int", shards=1, namespace="shop"):
    sluice(f"stream create {name} --shards {shards} --limits off")
    if records:
        put(name, records)
    table = f"iceberg:{namespace}.{name}"
    every = "" if "--every" in options else "--every 1s"
    sluice(f"delivery create {name} --from {name} --to {table} {every} {options}")


def status(name):
    return json.loads(sluice(f"-o json delivery describe {name}"))


def await_status(name, condition):
    def poll():
        current = status(name)
        return condition(current) and current

    found = until(30, poll, pause_s=1)
    assert found, f"{name}: {status(name)}"
    return found


def await_records(name, n):
    return await_status(name, lambda s: (s["records_in"] or 0) >= n)


def await_reason(name, text):
    check(f"{name} reports '{text}'", await_status(name, lambda s: text in (s["reason"] or "")))


def await_omitted(name, expected):
    def get():
        fields = status(name).get("omitted_fields")  # absent while the counts are unknown
        return None if fields is None else {f["field"]: f["values"] for f in fields}

    equal(f"the omitted fields of {name}", until_equal(10, get, expected), expected)


def dead_letters(name):
    letters = map(json.loads, sluice("get dead").splitlines())
    return [letter["error_message"] for letter in letters if letter["job"] == f"delivery:{name}"]


def run_together(cases):
    def run_case(case):
        try:
            case()
        except Exception:  # noqa: BLE001 (the other cases continue)
            check(case.__name__, False, traceback.format_exc())

    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        list(pool.map(run_case, cases))
