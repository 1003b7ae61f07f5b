"""Runs scenarios that each need a process of their own, because they fork, exit or get signals.

A scenario is a function that receives the name of a new stream with one shard. It passes if its
process ends as its decorator specifies.
"""

import concurrent.futures
import re
import signal
import socket
import subprocess
import sys
import threading

import sluice
from checks import TIMEOUT_FACTOR, check, equal
from harness import run

_scenarios = {}


def scenario(*, status=0, stderr="", stored=None, shards=1):
    """``stderr`` is a pattern that must match, or "" for no output. ``stored`` is the data that the
    stream must have afterwards, in order.
    """

    def register(function):
        _scenarios[function.__name__] = function, status, stderr, stored, shards
        return function

    return register


def numbers(n):
    return [b"%d" % i for i in range(n)]


def fill(stream, n):
    with sluice.Producer() as producer:
        for i, data in enumerate(numbers(n)):
            producer.put(stream, f"key {i}", data)


def stored_data(stream):
    with sluice.Client() as client:
        return [record.data for record in client.read(stream, limit=10**6)]


_reserved = socket.socket()


def dead_endpoint():
    """Returns an address of this process that refuses connections."""
    if _reserved.getsockname()[1] == 0:
        _reserved.bind(("127.0.0.1", 0))
    return f"127.0.0.1:{_reserved.getsockname()[1]}"


def signal_soon(number=signal.SIGINT):
    """Signals the main thread while it is in the blocking call that follows."""
    timer = threading.Timer(0.3, signal.pthread_kill, (threading.main_thread().ident, number))
    timer.daemon = True
    timer.start()


def raises(kind, function, *args):
    """Returns the exception that the call must raise."""
    try:
        function(*args)
    except kind as e:
        return e
    raise AssertionError(f"{function} did not raise {kind}")


def _run_process(name):
    with sluice.Client() as client:
        client.create_stream(name, _scenarios[name][4])
    # Python 3.12 warns about fork() in a process with threads.
    command = [sys.executable, "-Wignore:This process", sys.argv[0], "--scenario", name]
    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=12 * TIMEOUT_FACTOR, check=False
        )
    except subprocess.TimeoutExpired as e:
        return "a timeout", (e.stderr or b"").decode()
    return done.returncode, done.stderr


def _check_all():
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        for name, (status, stderr) in zip(_scenarios, pool.map(_run_process, _scenarios)):
            _, expected_status, pattern, stored, _ = _scenarios[name]
            check(f"{name}: exit status", status == expected_status, f"{status}: {stderr[-550:]}")
            matches = re.search(pattern, stderr, re.DOTALL) if pattern else stderr == ""
            check(f"{name}: standard error", matches, stderr[-550:])
            if stored is not None:
                equal(f"{name}: stored records", stored_data(name), stored)


def main(title):
    if sys.argv[1:2] == ["--scenario"]:
        signal.signal(signal.SIGINT, signal.default_int_handler)  # ignored in background jobs
        _scenarios[sys.argv[2]][0](sys.argv[2])
    else:
        run(title, _check_all)
