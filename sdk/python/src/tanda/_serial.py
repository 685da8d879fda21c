"""Runs the application's code away from an event loop."""

import threading
from collections import deque
from collections.abc import Callable
from contextvars import copy_context
from functools import partial

from ._thread import start_thread


class SerialThread:
    """Calls functions in order, on a thread that exists only while some wait. None may raise."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._waiting: deque[Callable[[], object]] = deque()
        self._is_running = threading.Lock()
        self._thread: threading.Thread | None = None

    @property
    def backlog(self) -> int:
        return len(self._waiting)

    def submit(self, function: Callable[[], object]) -> None:
        self._waiting.append(partial(copy_context().run, function))
        if self._is_running.acquire(blocking=False):
            start_thread(self._serve, self._name)

    def wait(self, timeout: float | None = None) -> None:
        """Wait for the submitted functions, unless one of them is the caller."""
        if self._is_running.locked() and self._thread is not threading.current_thread():
            self.submit((done := threading.Event()).set)
            done.wait(timeout)

    def _serve(self) -> None:
        while True:
            self._thread = threading.current_thread()
            while self._waiting:
                self._waiting.popleft()()
            self._thread = None
            self._is_running.release()
            if not (self._waiting and self._is_running.acquire(blocking=False)):
                return
