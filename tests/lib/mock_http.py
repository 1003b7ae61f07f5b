"""The HTTP server of all mocks. A mock subclasses Handler and defines do_GET, do_POST and so on."""

import http.server
import json
import socket
import ssl
import sys
import threading
from collections.abc import Callable, Mapping
from os import PathLike
from typing import Any

Wrapper = Callable[[socket.socket], socket.socket]


class Handler(http.server.BaseHTTPRequestHandler):
    """Serves one connection. With protocol_version = "HTTP/1.0", it closes after each response."""

    protocol_version = "HTTP/1.1"
    body: bytes

    def parse_request(self) -> bool:
        """Also reads the body. A request whose client disconnects early is not handled."""
        if not super().parse_request():
            return False
        size = int(self.headers.get("Content-Length", 0))
        self.body = self.read_body(size)
        if len(self.body) < size:
            raise ConnectionError("incomplete request body")
        return True

    def read_body(self, size: int) -> bytes:
        return self.rfile.read(size)

    def respond(
        self, status: int, body: object = b"", headers: Mapping[str, object] | None = None
    ) -> None:
        """Sends bytes or a string as they are, and any other body as JSON.

        `headers` override Content-Length and Content-Type. A header whose value is None is omitted.
        """
        defaults: dict[str, object] = {}
        if not isinstance(body, (bytes, str)):
            body, defaults["Content-Type"] = json.dumps(body), "application/json"
        data = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        for name, value in {**defaults, "Content-Length": len(data), **(headers or {})}.items():
            if value is not None:
                self.send_header(name, str(value))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    def log_message(self, format: str, *args: Any) -> None:
        pass


def tls(certificate: str | PathLike[str], key: str | PathLike[str] | None = None) -> Wrapper:
    """Returns a value for Server's `wrap`. The handshake is a part of a connection's first read."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return lambda plain: context.wrap_socket(plain, server_side=True, do_handshake_on_connect=False)


class Server(http.server.ThreadingHTTPServer):
    """Listens from its creation, and has a thread per connection. Port 0 selects a free port.

    Call start() to serve in the background, or serve_forever().
    """

    request_queue_size = 4096

    def __init__(
        self,
        handler: type[Handler],
        port: int | str = 0,
        address: str = "127.0.0.1",
        wrap: Wrapper | None = None,
    ) -> None:
        super().__init__((address, int(port)), handler)
        self._wrap = wrap
        self.url = f"{'https' if wrap else 'http'}://{address}:{self.server_port}"

    def start(self) -> "Server":
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def finish_request(self, request: Any, client_address: Any) -> None:
        if self._wrap is None:
            super().finish_request(request, client_address)
            return
        with self._wrap(request) as wrapped:
            super().finish_request(wrapped, client_address)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Prints a handler's exception, unless a client was killed or rejected the certificate."""
        if not isinstance(sys.exc_info()[1], (ConnectionError, ssl.SSLError)):
            super().handle_error(request, client_address)
