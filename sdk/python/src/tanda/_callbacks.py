"""Calls the application's callbacks."""

import asyncio
from collections.abc import Callable
from functools import partial

from ._log import Log
from ._loop import SharedLoop

_log = Log()


def run_callback[T](name: str, callback: Callable[[T], object], argument: T) -> None:
    """Call it now, or on another thread if this is a blocking client's loop. Log its error."""
    if isinstance(loop := asyncio._get_running_loop(), SharedLoop):
        loop.callbacks.submit(partial(_call, name, callback, argument, BaseException))
    else:  # KeyboardInterrupt and SystemExit belong to the application's thread.
        _call(name, callback, argument, Exception, asyncio.CancelledError)


def _call[T](
    name: str, callback: Callable[[T], object], argument: T, *logged: type[BaseException]
) -> None:
    try:
        callback(argument)
    except logged as error:
        _log.error("%s failed", name, cause=error)
