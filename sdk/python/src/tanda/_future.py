"""The result of a message that a blocking client has submitted."""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any

from ._arguments import Duration, to_delay
from ._callbacks import run_callback
from ._errors import TandaError


class Future[T]:
    """The waiting half of `concurrent.futures.Future`, which would double the cost of a message."""

    __slots__ = ("_callbacks", "_done", "_error", "_value")

    _value: T
    _callbacks: list[Callable[[Future[T]], object]]

    def __init__(self) -> None:
        self._callbacks = []
        self._done = False
        self._error: TandaError | None = None

    def done(self) -> bool:
        """Return whether the result or the error is known."""
        return self._done

    def result(self, timeout: Duration | None = None) -> T:
        """Wait for the result. Raise the message's error, or `TimeoutError` after `timeout`."""
        if error := self.exception(timeout):
            raise error
        return self._value

    def exception(self, timeout: Duration | None = None) -> TandaError | None:
        """Wait like `result`, and return the message's error, or None if it succeeded."""
        if not self._done:
            seconds = inf if timeout is None else to_delay("timeout", timeout)
            if not self._wait(seconds):
                raise TimeoutError(f"the message is still unconfirmed after {seconds} s")
        return self._error

    def add_done_callback(self, callback: Callable[[Future[T]], object]) -> None:
        """Call `callback` with this future: now if it is done, or else on the callback thread."""
        self._on_done(partial(run_callback, "the callback of a future", callback))

    def set_result(self, value: T) -> None:
        self._value = value
        self._finish()

    def set_exception(self, error: TandaError) -> None:
        self._error = error
        self._finish()

    def _on_done(self, callback: Callable[[Future[T]], object]) -> None:
        """Call `callback` on the thread that completes the future."""
        self._callbacks.append(callback)
        if self._done:
            self._run_callbacks()

    def _wait(self, seconds: float) -> bool:
        """Each waiter has its own lock, because an exception could leave a shared one locked."""
        if self._done:
            return True
        (lock := threading.Lock()).acquire()
        self._callbacks.append(wake := lambda _: lock.release())
        limit = -1 if seconds > threading.TIMEOUT_MAX else max(seconds, 0)
        if not (self._done or lock.acquire(timeout=limit)):
            with suppress(ValueError):
                self._callbacks.remove(wake)
        return self._done

    def _finish(self) -> None:
        self._done = True
        self._run_callbacks()

    def _run_callbacks(self) -> None:
        while self._callbacks:
            try:
                callback = self._callbacks.pop(0)  # Atomic, so two threads never share a callback.
            except IndexError:
                return
            callback(self)


type AnyFuture[T] = asyncio.Future[T] | Future[T]


def resolve[T](future: AnyFuture[T], result: T) -> None:
    if not future.done():
        future.set_result(result)


def reject(future: AnyFuture[Any], error: TandaError) -> None:
    if not future.done():
        future.set_exception(error)
