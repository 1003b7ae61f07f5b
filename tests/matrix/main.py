"""Brings one stream into each state, and compares what each reader gets with the stream's model."""

import argparse
import os
import subprocess
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatch

import readers
import sluice
import source
import states
import table
from checks import VERBOSE, check, equal, finish
from cluster import Stream


def check_coverage():
    """Fails if the product has a writer, reader or state that the table does not mention."""
    for kind, found, entries in (
        ("writer", source.writers(), table.WRITERS),
        ("reader", source.readers(), table.READERS),
        ("state", source.states(), table.STATES),
    ):
        covered = table.COVERED_BY[kind]
        equal(f"each {kind} of the product is in table.py", sorted(found - set(covered)), [])
        equal(f"each {kind} in table.py is in the product", sorted(set(covered) - found), [])
        named = {name for text in covered.values() if text[0] != "-" for name in text.split()}
        equal(f"COVERED_BY names each {kind} that exists", sorted(named - set(entries)), [])


def attempt(what, action, *arguments):
    """Returns whether the action has ended without an exception."""
    started = time.monotonic()
    try:
        action(*arguments)
    except Exception:  # noqa: BLE001 (reported as a failed check)
        return check(what, False, traceback.format_exc(-4))
    if VERBOSE:
        print(f"{what}: {time.monotonic() - started:.1f} s", flush=True)
    return True


def hides_records(stream):
    """Returns whether an open transaction precedes another writer's records or a shard's end."""
    model = stream.model
    return model.held and (
        model.hidden > len(stream.transaction[1]) or not model.held <= set(stream.layout.open)
    )


def get_error(function, reading):
    try:
        function(reading)
    except (AssertionError, sluice.Error) as e:
        return str(e)
    return "it has succeeded"


def read(stream, name):
    reader = table.READERS[name]
    reading = readers.Reading(stream, name, reader)
    if reader.bounded and hides_records(stream):
        error = get_error(readers.FUNCTIONS[name], reading)
        check(f"{reading.what} fails", "the open Kafka transaction" in error, error)
    else:
        stream.model.compare(name, reader, readers.FUNCTIONS[name](reading))
    equal(f"{reading.what} has a lag, as in the table", reading.has_lag, reader.lag)


def change_node(action):
    """The worker, the console and the Kinesis clients use node 1."""
    command = [os.environ["COMPAT_CLUSTER"], action, "3", "--dir", os.environ["COMPAT_DIR"]]
    subprocess.run(command, check=True, capture_output=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="only the gate's streams")
    parser.add_argument("--streams", default="*", help="a pattern for STATE-DISTRIBUTION")
    parser.add_argument("--readers", default="*", help="a pattern for their names")
    options = parser.parse_args()
    check_coverage()
    streams = {
        Stream(f"{name}-{distribution}", distribution): state
        for name, state in table.STATES.items()
        for distribution in (state.quick if options.quick else state.distributions).split()
        if fnmatch(f"{name}-{distribution}", options.streams)
    }
    names = [name for name in table.READERS if fnmatch(name, options.readers)]
    assert streams and names, "the patterns select nothing"

    def prepare(stream):
        return attempt(f"{stream.name} is prepared", states.reach, stream, streams[stream])

    with ThreadPoolExecutor(8) as pool:
        ready = [s for s, ok in zip(streams, pool.map(prepare, streams), strict=True) if ok]
    if not options.quick:
        change_node("kill")
    with ThreadPoolExecutor(len(table.READERS)) as pool:
        for name in reversed(names):  # the jobs wait longest
            for stream in ready:
                pool.submit(attempt, f"{stream.name}: reader {name} ends", read, stream, name)
    if not options.quick:
        change_node("start")
    finish(f"{len(table.WRITERS)} writers, {len(names)} readers, {len(streams)} streams")


main()
