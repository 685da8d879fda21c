"""Lets concurrent callers share a blocking call."""

import os
import threading
from collections.abc import Callable, Hashable

from .._errors import TandaError
from .._future import Future
from .._thread import start_thread

type Outcome[T] = Future[T | BaseException]


class SharedCalls[T]:
    """Runs one call for each key on its own thread, so that each caller can limit its wait."""

    def __init__(self) -> None:
        # The keys have the process ID, because a thread does not survive a fork.
        self._running: dict[tuple[int, Hashable], Outcome[T]] = {}

    def running(self, key: Hashable = None) -> Outcome[T] | None:
        return self._running.get((os.getpid(), key))

    def start(self, function: Callable[[], T], key: Hashable = None) -> Outcome[T]:
        """Return the outcome of the running call, or else of a new one."""
        future: Outcome[T] = Future()
        entry, once = (os.getpid(), key), threading.Lock()

        def run() -> None:
            if not once.acquire(blocking=False):
                return
            outcome: T | BaseException
            try:
                outcome = function()
            except BaseException as error:  # noqa: BLE001 - The callers receive it.
                outcome = error
            del self._running[entry]
            future.set_result(outcome)

        try:
            if (running := self._running.setdefault(entry, future)) is future:
                start_thread(run)
        except BaseException:
            # An interrupt may have prevented the start, and other callers wait for this call.
            if self._running.get(entry) is future:
                start_thread(run)
            raise
        return running


def result_of[T](ended: Outcome[T]) -> T:
    if isinstance(outcome := ended.result(), TandaError):
        raise outcome._copy().with_traceback(outcome.__traceback__)
    if isinstance(outcome, BaseException):
        raise outcome
    return outcome
