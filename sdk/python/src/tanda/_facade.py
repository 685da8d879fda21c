"""Derives the objects and methods of a blocking client from those of an asyncio client."""

import functools
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Protocol

from ._arguments import Duration
from ._errors import ClosedError
from ._fork import inherited_error
from ._inbox import Inbox
from ._portal import Portal


class Facade[A]:
    """The blocking view of an asyncio object."""

    def __init__(self, portal: Portal, inner: A) -> None:
        self._portal = portal
        self._inner = inner


class _View[A](Protocol):
    @property
    def _portal(self) -> Portal: ...
    @property
    def _inner(self) -> A: ...


def blocking[A, **P, T](
    method: Callable[Concatenate[A, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[_View[A], P], T]:
    """Derive a facade's method, with its signature and documentation, from an async method."""

    @functools.wraps(method)
    def call(self: _View[A], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._portal.run(method(self._inner, *args, **kwargs))

    return call


def receive[T](portal: Portal, inbox: Inbox[T], timeout: Duration | None) -> T | None:
    """Take a delivery on the caller's thread, which waits for the loop only if there is none."""
    if portal.inherited:
        raise inherited_error()
    while (delivery := inbox._pop()) is None:
        try:
            if not portal.run(inbox._wait(timeout)):
                return None
        except ClosedError:
            if inbox._error:
                raise inbox._error._copy() from None
            return None
    portal.post(inbox._on_taken, delivery)
    return delivery
