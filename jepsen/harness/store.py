"""The destination of W7's deliveries: a server that injects faults.

It accepts objects like S3, and requests like an HTTP endpoint of Amazon Data Firehose.
"""

import base64
import gzip
import json
import random
import threading
import time
import urllib.parse
from dataclasses import dataclass

import mock_http

from .cluster import CLIENT

MODES = (
    'well', 'well', 'well',
    'slow',  # responds after a delay
    'busy',  # responds with 503
    'cut',   # stores the data, then disconnects: the sender cannot know the outcome
    'deaf',  # disconnects without storing the data
)  # fmt: skip
MODE_S, SLOW_S = (0.3, 4), (0.1, 2)


@dataclass
class Object:
    """The last version written under a name. `records` holds the concatenated records."""

    bucket: str
    name: str
    records: bytes
    at: int
    writes: int = 1
    changed: bool = False


def failed_records(content: bytes) -> bytes:
    """Returns the concatenated records of an object that lists failed records as JSON lines."""
    return b''.join(base64.b64decode(json.loads(line)['rawData']) for line in content.splitlines())


class Store:
    """An in-memory object store that switches among MODES at random until stop_faults()."""

    def __init__(self, seed: int) -> None:
        self._rng, self._lock = random.Random(f'store {seed}'), threading.Lock()
        # Starting in 'cut' gives every run at least one retry.
        self._mode, self._until, self._faults_stopped = 'cut', 0.0, False
        self._objects: dict[tuple[str, str], Object] = {}
        self._first_request: dict[tuple[str, int], str] = {}
        handler = type('Bound', (Handler,), {'store': self})
        self._server = mock_http.Server(handler, address=CLIENT).start()
        self.address = self._server.url

    def stop_faults(self) -> None:
        """Makes the server behave correctly from now on."""
        self._faults_stopped = True

    def mode(self) -> tuple[str, float]:
        """Returns the current fault mode and the response delay in seconds."""
        with self._lock:
            now = time.monotonic()
            if self._faults_stopped:
                return 'well', 0
            if self._until == 0 or now > self._until:
                self._mode = self._rng.choice(MODES) if self._until != 0 else self._mode
                self._until = now + self._rng.uniform(*MODE_S)
            return self._mode, self._rng.uniform(*SLOW_S) if self._mode == 'slow' else 0

    def put_object(self, bucket: str, name: str, records: bytes) -> None:
        with self._lock:
            new = Object(bucket, name, records, time.monotonic_ns())
            old = self._objects.get((bucket, name))
            if old:
                new.writes, new.changed = old.writes + 1, old.changed or old.records != records
            self._objects[bucket, name] = new

    def is_first_request(self, batch: str, number: int, request_id: str) -> bool:
        """Returns whether no request with another id has delivered this record."""
        with self._lock:
            return self._first_request.setdefault((batch, number), request_id) == request_id

    def objects(self) -> list[Object]:
        with self._lock:
            return list(self._objects.values())

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()


class Handler(mock_http.Handler):
    """Serves PUT /BUCKET/KEY and POST /NAME. A key with 'failed/' marks failed records."""

    store: Store

    def _serve(self) -> None:
        mode, seconds = self.store.mode()
        response = b'{"message": "not now"}'
        time.sleep(seconds)
        if mode not in ('busy', 'deaf'):
            response = self._store_body(self.body)
        if mode in ('cut', 'deaf'):
            self.close_connection = True
            return
        self.respond(503 if mode == 'busy' else 200, response)

    def _store_body(self, body: bytes) -> bytes:
        bucket, _, key = urllib.parse.unquote(self.path).lstrip('/').partition('/')
        if key.endswith('.gz') or self.headers['Content-Encoding'] == 'gzip':
            body = gzip.decompress(body)
        if self.command == 'PUT':
            self.store.put_object(bucket, key, failed_records(body) if 'failed/' in key else body)
            return b''
        request = json.loads(body)
        batch, first = self.headers['Sluice-Batch-Id'], int(self.headers['Sluice-Batch-Remaining'])
        records = [  # deduplicated as the manual tells an endpoint to do
            base64.b64decode(record['data'])
            for i, record in enumerate(request['records'])
            if self.store.is_first_request(batch, first - i, request['requestId'])
        ]
        if records:
            self.store.put_object(bucket, request['requestId'], b''.join(records))
        return json.dumps(
            {'requestId': request['requestId'], 'timestamp': request['timestamp']}
        ).encode()

    do_PUT = do_POST = _serve
