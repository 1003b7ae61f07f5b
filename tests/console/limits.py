"""Exhausts one limit of the admin port as one party, and checks that others are still served.

Usage: limits.py LIMIT PORT DIRECTORY, where DIRECTORY has the access keys of ann and bob.
"""

import base64
import http.client
import json
import os
import select
import socket
import struct
import sys
from pathlib import Path

PORT = int(sys.argv[2])
ADMIN = (os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])


def read_key(user):
    key = json.loads((Path(sys.argv[3]) / user).read_text())
    return key["access_key"], key["secret"]


ANN, BOB = read_key("ann"), read_key("bob")


def send(path, body=None, headers=None, source="127.0.0.1"):
    connection = http.client.HTTPConnection("127.0.0.1", PORT, 60, (source, 0))
    method, data = ("GET", None) if body is None else ("POST", json.dumps(body).encode())
    connection.request(method, path, data, {"X-Sluice": "1", **(headers or {})})
    return connection


def receive(connection):
    response = connection.getresponse()
    response.read()
    connection.close()
    return response


def basic(key):
    return {"Authorization": "Basic " + base64.b64encode(":".join(key).encode()).decode()}


def sign_in(key, source="127.0.0.1"):
    return receive(send("/api/session", {"access_key": key[0], "secret": key[1]}, source=source))


def api_status(headers):
    return receive(send("/api/stream_list", {}, headers)).status


def metrics_status(key):
    """Sends an Origin, because other local requests need no credentials."""
    return receive(send("/metrics", None, {**basic(key), "Origin": "http://a.test"})).status


def sessions():
    def cookie(key):
        return {"Cookie": sign_in(key).getheader("Set-Cookie").partition(";")[0]}

    ann = cookie(ANN)
    bob = [cookie(BOB) for _ in range(1010)]
    admin = cookie(ADMIN)
    assert [api_status(c) for c in (ann, admin, bob[-1], bob[0])] == [200, 200, 200, 401]


def calls():
    """Bob starts long polls on an empty stream until the node refuses one."""
    poll = {"stream": "idle", "from": "next", "wait_ms": 20000}
    waiting = []
    while not (refused := select.select([c.sock for c in waiting], [], [], 0.002)[0]):
        assert len(waiting) < 1000
        waiting.append(send("/api/records", poll, basic(BOB)))
    first = next(c for c in waiting if c.sock in refused)
    assert api_status(basic(ANN)) == 200
    assert (receive(send("/health/ready")).status, metrics_status(ANN)) == (200, 200)
    assert len(waiting) > 128 and receive(first).status == 503, len(waiting)
    for connection in waiting:
        if connection.sock is not None:
            connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.close()


def connections():
    """Opens connections that send nothing, or stall in the headers or the body."""
    head = b"POST /api/session HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n"
    for start in (b"", head, head + b"\r\n{"):
        held = []
        for _ in range(400):
            held.append(socket.create_connection(("127.0.0.1", PORT)))
            held[-1].sendall(start)
        assert receive(send("/health/live")).status == 200
        assert api_status(basic(ANN)) == 200
        for connection in held:
            connection.close()


def sign_ins():
    for key in ("NOBODY", ANN[0]):
        assert 429 in [sign_in((key, "wrong")).status for _ in range(40)]
    for key in (ADMIN, ANN, BOB):
        assert (sign_in(key).status, api_status(basic(key)), metrics_status(key)) == (200,) * 3

    # The administrator's secret is short. Guesses through all interfaces share one limit.
    guess = (ADMIN[0], "wrong")
    for _ in range(9):
        assert (metrics_status(guess), api_status(basic(guess))) == (401, 401)
    assert 429 in [sign_in(guess).status for _ in range(15)]
    # One attempt is granted every 10 s, which may fall into any one round.
    rounds = [
        (api_status(basic(guess)), api_status(basic(ADMIN)), metrics_status(ADMIN))
        for _ in range(3)
    ]
    assert (429, 429, 401) in rounds, rounds
    assert sign_in(ADMIN, source="127.0.0.2").status == 200
    assert sign_in(BOB).status == 200


globals()[sys.argv[1]]()
