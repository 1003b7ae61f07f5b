"""Headers, producer timestamps, null values and Kafka keys of the records that are put."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple, TypeAlias

from . import _native
from ._errors import key_bytes


class KafkaKey(NamedTuple):
    """A key as Kafka clients see it: bytes of any length, or None for a null key."""

    value: bytes | None


Key: TypeAlias = str | bytes | KafkaKey
Header: TypeAlias = tuple[str, str | bytes | None]
Headers: TypeAlias = Mapping[str, str | bytes | None] | Iterable[Header]


class Extras(NamedTuple):
    headers: tuple[Header, ...] = ()
    timestamp_ms: int | None = None
    null_value: bool = False


NO_EXTRAS = Extras()


def collect(headers: Headers | None, timestamp_ms: int | None, null_value: bool) -> Extras:
    """Copies the arguments of a put, which the caller may change afterwards."""
    if headers is None and timestamp_ms is None and not null_value:
        return NO_EXTRAS
    pairs = tuple(headers.items() if isinstance(headers, Mapping) else headers or ())
    if not all(isinstance(pair, (tuple, list)) and len(pair) == 2 for pair in pairs):
        raise TypeError("headers must be a mapping, or pairs of name and value")
    return Extras(pairs, timestamp_ms, null_value)


def encode(key: Key, data: bytes, extras: Extras) -> tuple[bytes, bytes]:
    """Returns the partition key and the packed extras."""
    if extras is NO_EXTRAS and not isinstance(key, KafkaKey):
        return key_bytes(key), b""
    if extras.null_value and data:
        raise ValueError("a record with a null value cannot have data")
    return _native.extras_encode(
        key.value if isinstance(key, KafkaKey) else key_bytes(key),
        isinstance(key, KafkaKey),
        b"".join(_native.header_encode(key_bytes(name), value) for name, value in extras.headers),
        len(extras.headers),
        extras.timestamp_ms,
        extras.null_value,
    )
