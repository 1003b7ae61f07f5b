"""Sends requests of the native protocol over TLS, as a user with an access key or a ticket."""

import hashlib
import hmac
import os
import socket
import ssl
import struct
import tempfile
import time

import wire
from common import OK, TIMEOUT_S, UNAUTHENTICATED, Response, addresses, when_available
from source import ERRORS, MESSAGES, REQUESTS

ERROR, CREDIT, PUSH = 1, 46, 47
BINDING_LABEL = b"EXPORTER-Channel-Binding"
IDLE_MAX_S = 540  # a node closes a connection after 600 s without a request
NODES = addresses("SLUICE_ENDPOINTS")


def expand_label(digest, secret, label, size):
    """Computes HKDF-Expand-Label of RFC 8446 for an empty context, up to one block."""
    label, context = b"tls13 " + label, hashlib.new(digest).digest()
    info = struct.pack(">HB", size, len(label)) + label + bytes([len(context)]) + context
    return hmac.digest(secret, info + b"\1", digest)[:size]


def connect(node):
    """Returns a TLS socket and its binding. The ssl module exports secrets only to a key log."""
    context = ssl.create_default_context(cafile=os.environ["SLUICE_CA"])
    with tempfile.NamedTemporaryFile("r") as log:
        context.keylog_filename = log.name
        plain = socket.create_connection(NODES[node], TIMEOUT_S)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        secure = context.wrap_socket(plain, server_hostname=NODES[node][0])
        context.keylog_filename = None
        (line,) = (line for line in log if line.startswith("EXPORTER_SECRET"))
    secret = bytes.fromhex(line.split()[2])
    digest = "sha384" if len(secret) == 48 else "sha256"
    derived = expand_label(digest, secret, BINDING_LABEL, len(secret))
    return secure, expand_label(digest, derived, b"exporter", 32)


def prove(user, binding):
    """Returns the fields of a Hello that authenticate the user (proto/hello_proof.h)."""
    name = user.session_token or user.access_key
    if user.web_token:
        return {"access_key": name, "web_token": user.web_token}
    now = int(time.time() * 1000)
    key = f"AWS4{user.secret}".encode()
    for part in time.strftime("%Y%m%d", time.gmtime(now // 1000)), "native", "sluice":
        key = wire.mac(key, part.encode())
    key = wire.mac(key, b"aws4_request")
    text = f"sluice-hello-1\n{name[:256]}\n{now}\n{binding.hex()}"
    proof = wire.mac(key, text.encode()).hex()
    return {"access_key": name, "time_ms": now, "proof": proof}


class Connection:
    """One connection. `hello` is the node's reply to its first frame."""

    def __init__(self, user, node, fields):
        self.socket, binding = connect(node)
        self.input = self.socket.makefile("rb")
        self.correlation, self.prefix = 0, b""
        self.ended = False  # the node has sent the error with which it closes the connection
        proof = prove(user, binding) if user.access_key else {}
        self.hello = self.call("hello", {"version_min": 1, "version_max": 1, **proof, **fields})
        self.prefix = user.prefix

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, label, message, payload=b""):
        request = REQUESTS[label]
        if "request_id" in MESSAGES[request.message]:
            message = {"request_id": os.urandom(16).hex(), **message}
        self.correlation += 1
        self.used = time.monotonic()
        encoded = self.prefix + wire.encode(request.message, message)
        self.socket.sendall(wire.frame(request.number, self.correlation, encoded, payload))

    def read_frame(self):
        header = self.input.read(24)
        if len(header) < 24:
            raise ConnectionResetError("the node closed the connection")
        kind, size, payload_size, _, correlation = struct.unpack("<3xBIIIQ", header)
        return kind, correlation, self.input.read(size), self.input.read(payload_size)

    def receive(self, label):
        """Returns the next reply or push for the request that was sent last."""
        kind, correlation, message, payload = self.read_frame()
        while correlation != self.correlation and (kind != ERROR or correlation != 0):
            kind, correlation, message, payload = self.read_frame()
        self.ended = correlation == 0
        name = {ERROR: "Error", PUSH: "Push"}.get(kind, REQUESTS[label].reply)
        body = wire.decode(name, message)
        code = body.get("code") if kind == ERROR else body.get("ended") if kind == PUSH else 0
        if label in ("fetch", "subscribe"):
            payload = wire.batch_bodies(payload)
        return Response(ERRORS[code] if code else OK, body, message + payload)

    def call(self, label, message, payload=b""):
        self.send(label, message, payload)
        response = self.receive(label)
        if label == "subscribe" and response.outcome == OK:
            response = self.receive(label)
            end = wire.encode("Credit", {"end": True})
            self.socket.sendall(wire.frame(CREDIT, self.correlation, end))
        return response


def connection_of(user, node, job=""):
    """Returns the user's connection to a node. It stays open, so that it outlives revocations."""
    key = ("native", node, job)
    idle_max_s = 5 if user.access_key == "sign on" else IDLE_MAX_S  # the former lasts 30 s
    if key in user.connections and time.monotonic() - user.connections[key].used > idle_max_s:
        user.connections.pop(key).close()
    if key not in user.connections:
        connection = Connection(user, node, {"job": job, "jobs": user.shared})
        if connection.hello.outcome != OK:
            connection.close()
            return connection
        user.connections[key] = connection
    return user.connections[key]


def send_once(user, node, label, request):
    message = dict(request)
    if label == "hello":
        connection = Connection(user, node, message)
        connection.close()
        return connection.hello
    job, payload = message.pop("acting_for", user.job), message.pop("payload", b"")
    if "stream" not in MESSAGES[REQUESTS[label].message]:
        message.pop("stream", None)  # only the console needs the name in addition to the id
    connection = connection_of(user, node, job)
    if connection.hello.outcome != OK:
        return connection.hello
    try:
        payload = payload.encode() if isinstance(payload, str) else payload
        response = connection.call(label, message, payload)
    except (ConnectionError, ssl.SSLError) as error:
        response = Response("DISCONNECTED", {"message": str(error)}, b"")
    if connection.ended or response.outcome in ("DISCONNECTED", UNAUTHENTICATED):
        user.connections.pop(("native", node, job)).close()
        hello = connection_of(user, node, job).hello  # shows why the node closed it
        if hello.outcome != OK:
            return hello
        if job:  # the node closes a worker's connection when the job gets another owner
            return connection_of(user, node, job).call(label, message, payload)
    return response


def send(user, nodes, operation, request):
    """Sends a request to the first of the nodes, and follows redirections to a leader."""
    label, order = operation.split(".")[0], list(nodes)

    def attempt():
        response = send_once(user, order[0], label, request)
        leader = response.body.get("leader_node")
        if response.outcome in ("NOT_LEADER", "STALE"):
            at = order.index(leader) if leader in order else 1
            order[:] = order[at:] + order[:at]
        return response

    return when_available(operation, attempt)
