"""Rejects callbacks whose body would never run, so that their records do not count as processed."""

from __future__ import annotations

import inspect

_ADVICE = (
    "Callbacks run on threads and must finish their work before they return. "
    "Call asyncio.run() in a plain function, or read with 'async for'"
)


class DeferredCallback(TypeError):
    """A callback is asynchronous or lazy. Retrying it cannot succeed."""


def require_plain_function(function: object, *, may_yield: bool = False) -> None:
    """Raises TypeError for an ``async`` function, and for a generator unless ``may_yield``."""
    if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
        kind = "async"
    elif inspect.isgeneratorfunction(function) and not may_yield:
        kind = "a generator"
    else:
        return
    name = getattr(function, "__qualname__", repr(function))
    raise DeferredCallback(f"{name} is {kind}, so its body would never run. {_ADVICE}")


def require_finished(result: object) -> None:
    """Raises TypeError if a callback returned without doing its work, as a decorated one may."""
    if inspect.iscoroutine(result):
        result.close()  # avoids a second warning that it was never awaited
    elif not (
        inspect.isgenerator(result) or inspect.isasyncgen(result) or type(result) in (map, filter)
    ):
        return
    raise DeferredCallback(f"a callback returned {result!r}, which would never run. {_ADVICE}")
