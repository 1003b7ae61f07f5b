"""Sends requests to the admin port, as a user who signed in once and keeps the session."""

import base64
import http.client
import json
import os

from common import OK, TIMEOUT_S, UNAUTHENTICATED, Response, addresses, when_available

NODES = addresses("ADMIN_ENDPOINTS")
# A local address outside 127.0.0.0/8. /metrics requires a permission only from such addresses.
REMOTE_ADDRESS = os.environ.get("PERMISSIONS_REMOTE_ADDRESS")


def exchange(node, method, path, headers, body=None):
    """Sends one request on a new connection. Returns the response and its cookie."""
    source = (REMOTE_ADDRESS, 0) if REMOTE_ADDRESS and path == "/metrics" else None
    connection = http.client.HTTPConnection(*NODES[node], TIMEOUT_S, source)
    try:
        data = None if body is None else json.dumps(body).encode()
        connection.request(method, path, data, {"X-Sluice": "1", **headers})
        reply = connection.getresponse()
        raw = reply.read()
    finally:
        connection.close()
    parsed = json.loads(raw) if reply.getheader("Content-Type") == "application/json" else {}
    fallback = UNAUTHENTICATED if reply.status == 401 else f"HTTP {reply.status}"
    outcome = OK if reply.status == 200 else parsed.get("error", fallback)
    response = Response(outcome, parsed, str(reply.headers).encode() + raw)
    return response, reply.getheader("Set-Cookie", "").split(";")[0]


def sign_in(user, node):
    if user.web_token:
        request = {"kind": "ASSUME", "token": user.web_token}
        return exchange(node, "POST", "/api/sign_on", {}, request)
    credentials = {"access_key": user.access_key or "unknown", "secret": user.secret}
    return exchange(node, "POST", "/api/session", {}, credentials)


def session_headers(user, node):
    if user.access_key and not user.cookies.get(node):
        user.cookies[node] = sign_in(user, node)[1]
    return {"Cookie": user.cookies[node]} if user.cookies.get(node) else {}


def basic_headers(user):
    token = base64.b64encode(f"{user.session_token or user.access_key}:{user.secret}".encode()).decode()
    return {"Authorization": f"Basic {token}"} if user.access_key else {}


def send_once(user, node, operation, request):
    path = operation if operation[0] == "/" else "/api/" + operation.split(".")[0]
    body = dict(request)
    method = body.pop("method", "POST" if path.startswith("/api/") else "GET")
    if path == "/api/session" and method == "POST":
        return sign_in(user, node)[0]
    if path == "/api/session" and method == "DELETE":  # ends a second session, not the kept one
        return exchange(node, method, path, {"Cookie": sign_in(user, node)[1]})[0]
    basic = body.pop("basic", path == "/metrics")
    if basic and user.web_token:  # Basic authentication takes no token
        basic = False
    headers = basic_headers(user) if basic else session_headers(user, node)
    return exchange(node, method, path, headers, body if method == "POST" else None)[0]


def send(user, nodes, operation, request):
    return when_available(operation, lambda: send_once(user, nodes[0], operation, request))
