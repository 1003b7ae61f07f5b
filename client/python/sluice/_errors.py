"""The package's exception type and logger, and shared argument conversions."""

from __future__ import annotations

import logging
from datetime import datetime
from typing import Any, Literal, TypeAlias

from . import _native

log = logging.getLogger("sluice")

Start: TypeAlias = Literal["trim_horizon", "latest"] | datetime

_TRIM_HORIZON, _LATEST, _AFTER_SEQUENCE, _AT_TIME = 0, 1, 3, 4


class Error(Exception):
    """A failed request. ``name`` is listed in the manual's error table, such as "NOT_FOUND"."""

    def __init__(self, code: int, name: str, message: str, unknown: bool = False) -> None:
        super().__init__(f"{message} ({name})")
        self._message = message
        self.code = code
        self.name = name
        self.unknown = unknown
        """True if the request may have taken effect; False if it certainly did not."""

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.code, self.name, self._message, self.unknown), self.__dict__


def shutting_down(message: str, unknown: bool = False) -> Error:
    """Returns the error for an object that is closed, or that belongs to the parent process."""
    return Error(24, "SHUTTING_DOWN", message, unknown)


_native.set_error(Error)


def position(start: Start, after: str | None = None) -> tuple[int, str | None, int]:
    """Converts a start position to the C library's (kind, sequence number, time in ms)."""
    if after is not None:
        return _AFTER_SEQUENCE, after, 0
    if isinstance(start, datetime):
        return _AT_TIME, None, max(0, int(start.timestamp() * 1000))
    if start == "trim_horizon":
        return _TRIM_HORIZON, None, 0
    if start == "latest":
        return _LATEST, None, 0
    raise ValueError(f'start must be "trim_horizon", "latest" or a datetime, not {start!r}')


def key_bytes(key: str | bytes) -> bytes:
    return key.encode("utf-8", "surrogateescape") if isinstance(key, str) else key
