"""Runs a handler to its end. A call that returns may only have deferred the work."""

import asyncio
import concurrent.futures
import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator

from .._annotations import signature_of
from .._errors import InvalidArgumentError
from .._future import Future


def check_handler(handler: object) -> None:
    """Refuse a handler that would fail every message."""
    if not callable(handler):
        raise InvalidArgumentError(f"the handler is a {type(handler).__name__}; pass a function")
    if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise InvalidArgumentError("the handler is a generator function; remove its `yield`")
    try:
        signature_of(handler, follow_wrapped=False).bind(None)
    except ValueError:
        pass  # Some built-in functions have no signature.
    except TypeError as error:
        raise InvalidArgumentError(f"the handler must take one delivery: {error}") from None


def run_blocking[D](handler: Callable[[D], object], delivery: D) -> object:
    result = handler(delivery)
    return None if result is None else resolve_blocking(result)


def resolve_blocking(result: object) -> object:
    """Like `resolve_async`."""
    while isinstance(result, concurrent.futures.Future | Future):
        result = result.result()
    if inspect.isawaitable(result):
        if isinstance(result, Coroutine):
            result.close()
        raise TypeError(
            f"the handler returned a {type(result).__name__}, which a blocking worker cannot "
            "await; use AsyncClient"
        )
    _refuse_lazy(result)
    return result


async def run_async[D](handler: Callable[[D], Awaitable[object]], delivery: D) -> object:
    result = await handler(delivery)
    return None if result is None else await resolve_async(result)


async def resolve_async(result: object) -> object:
    """Wait for the work that a handler's return value stands for."""
    while result is not None:
        if isinstance(result, concurrent.futures.Future):
            result = asyncio.wrap_future(result)
        if not inspect.isawaitable(result):
            _refuse_lazy(result)
            break
        result = await result
    return result


def _refuse_lazy(result: object) -> None:
    # Other iterators, such as database cursors, are the results of finished work.
    if isinstance(result, Generator | AsyncGenerator | map | filter):
        raise TypeError(
            f"the handler returned an object of the type {type(result).__name__}, whose code has "
            "not run; iterate over it in the handler"
        )
