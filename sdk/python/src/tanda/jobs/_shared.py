"""Lets concurrent callers share a blocking call."""

import os
from collections.abc import Callable, Hashable
from concurrent.futures import Future

from .._thread import start_thread


class SharedCalls[T]:
    """Runs one call for each key on its own thread, so that each caller can limit its wait."""

    def __init__(self) -> None:
        # The keys have the process ID, because a thread does not survive a fork.
        self._running: dict[tuple[int, Hashable], Future[T]] = {}

    def running(self, key: Hashable = None) -> Future[T] | None:
        return self._running.get((os.getpid(), key))

    def start(self, function: Callable[[], T], key: Hashable = None) -> Future[T]:
        """Return the result of the running call, or else of a new one."""
        future: Future[T] = Future()
        entry = os.getpid(), key

        def run() -> None:
            try:
                try:
                    result = function()
                finally:
                    del self._running[entry]
            except BaseException as error:  # noqa: BLE001 - The callers receive it.
                future.set_exception(error)
            else:
                future.set_result(result)

        if (running := self._running.setdefault(entry, future)) is future:
            start_thread(run)
        return running
