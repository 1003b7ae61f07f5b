"""Reads a stream over the Kinesis API, through reshards and faults.

Requests are signed with the node's own time, because faults move its clock and boto3 cannot follow.
"""

import base64
import email.utils
import hashlib
import hmac
import http.client
import itertools
import json
import os
import ssl
import sys
import time
from collections.abc import Iterator
from typing import Any

TIMEOUT_S, RETRY_S = 2, 0.1
CALLS_PER_NODE = 100


def sign_request(headers: dict[str, str], body: bytes) -> str:
    """Returns the Authorization header. `headers` has sorted, lowercase names."""
    date, names = headers['x-amz-date'], ';'.join(headers)
    scope = f'{date[:8]}/us-east-1/kinesis/aws4_request'
    lines = ''.join(f'{name}:{value}\n' for name, value in headers.items())
    request = f'POST\n/\n\n{lines}\n{names}\n{hashlib.sha256(body).hexdigest()}'
    message = f'AWS4-HMAC-SHA256\n{date}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}'
    digest = f'AWS4{os.environ.get("AWS_SECRET_ACCESS_KEY", "none")}'.encode()
    for part in (*scope.split('/'), message):
        digest = hmac.digest(digest, part.encode(), 'sha256')
    return (
        f'AWS4-HMAC-SHA256 Credential={os.environ.get("AWS_ACCESS_KEY_ID", "none")}/{scope}, '
        f'SignedHeaders={names}, Signature={digest.hex()}'
    )


def open_connection(url: str) -> http.client.HTTPConnection:
    scheme, address = url.split('://')
    if scheme == 'http':
        return http.client.HTTPConnection(address, timeout=TIMEOUT_S)
    context = ssl.create_default_context(cafile=os.environ['AWS_CA_BUNDLE'])
    return http.client.HTTPSConnection(address, timeout=TIMEOUT_S, context=context)


class KinesisEndpoints:
    """Uses the nodes in turn, and changes early after an error."""

    def __init__(self, urls: list[str]) -> None:
        self._ahead_s = {open_connection(url): 0.0 for url in urls}
        self._connections = itertools.cycle(self._ahead_s)
        self._connection = next(self._connections)
        self._calls = 0

    def _change_node(self) -> None:
        self._connection.close()
        self._connection = next(self._connections)

    def _post(self, operation: str, body: bytes) -> dict[str, Any]:
        connection = self._connection
        now = time.gmtime(time.time() + self._ahead_s[connection])
        headers = {
            'content-type': 'application/x-amz-json-1.1',
            'host': f'{connection.host}:{connection.port}',
            'x-amz-date': time.strftime('%Y%m%dT%H%M%SZ', now),
            'x-amz-target': f'Kinesis_20131202.{operation}',
        }
        headers['authorization'] = sign_request(headers, body)
        connection.request('POST', '/', body, headers)
        response = connection.getresponse()
        date = email.utils.parsedate_to_datetime(response.headers['date'])
        self._ahead_s[connection] = date.timestamp() - time.time()
        if response.status != http.client.OK:
            raise http.client.HTTPException(response.read())
        return dict(json.load(response))

    def call(self, operation: str, **fields: str) -> dict[str, Any]:
        """Returns the response, which is empty after an error."""
        self._calls += 1
        if self._calls % CALLS_PER_NODE == 0:
            self._change_node()
        try:
            return self._post(operation, json.dumps(fields).encode())
        except (OSError, http.client.HTTPException) as error:
            print(operation, self._connection.host, repr(error), file=sys.stderr)
            self._change_node()
            time.sleep(RETRY_S)
            return {}


class StreamReader:
    def __init__(self, endpoints: KinesisEndpoints, stream: str) -> None:
        self.stream = stream
        self._call = endpoints.call
        self._iterators: dict[str, str] = {}
        self._last: dict[str, str] = {}  # sequence numbers
        self._finished: set[str | None] = {None}  # None is an absent parent

    def _list_unfinished(self) -> list[dict[str, Any]]:
        while not (listing := self._call('ListShards', StreamName=self.stream)):
            pass
        return [shard for shard in listing['Shards'] if shard['ShardId'] not in self._finished]

    def _request_iterator(self, shard: str) -> str:
        start = {'ShardIteratorType': 'TRIM_HORIZON'}
        if last := self._last.get(shard):
            start = {'ShardIteratorType': 'AFTER_SEQUENCE_NUMBER', 'StartingSequenceNumber': last}
        response = self._call('GetShardIterator', StreamName=self.stream, ShardId=shard, **start)
        return str(response.get('ShardIterator', ''))

    def _read_shard(self, shard: str) -> Iterator[tuple[str, int, bytes]]:
        iterator = self._iterators.pop(shard, '') or self._request_iterator(shard)
        if not iterator or not (response := self._call('GetRecords', ShardIterator=iterator)):
            return
        for record in response['Records']:
            self._last[shard] = record['SequenceNumber']
            yield shard, int(record['SequenceNumber']), base64.b64decode(record['Data'])
        if following := response.get('NextShardIterator'):
            self._iterators[shard] = following
        else:
            self._finished.add(shard)

    def poll(self) -> Iterator[tuple[str, int, bytes]]:
        """Yields the shard, sequence number and data of new records. Parents are read first."""
        for shard in self._list_unfinished():
            if {shard.get('ParentShardId'), shard.get('AdjacentParentShardId')} <= self._finished:
                yield from self._read_shard(shard['ShardId'])

    def has_closed_shards(self) -> bool:
        """Returns true if a closed shard has not been read to its end."""
        shards = self._list_unfinished()
        return any('EndingSequenceNumber' in shard['SequenceNumberRange'] for shard in shards)
