"""One attempt of an HTTP request."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from time import monotonic
from typing import Protocol

from .._url import Host


class _Queue(Protocol):
    answered_at: float


class Attempt:
    """A request to one host. Another thread can abandon it."""

    def __init__(self, host: Host, *, is_repeat: bool = False) -> None:
        self.host = host
        self.is_repeat = is_repeat
        self.queue: _Queue | None = None
        """The pool in which the attempt waits for its turn."""
        self._started_at = monotonic()
        self._lock = threading.Lock()
        self._interrupt: Callable[[], object] | None = None
        self._is_abandoned = False

    @property
    def silence(self) -> float:
        """The seconds without an answer. In a queue, the answers to other requests count too."""
        queue = self.queue
        return monotonic() - max(self._started_at, queue.answered_at if queue else 0)

    def leave_queue(self) -> None:
        self._started_at = monotonic()
        self.queue = None

    @contextmanager
    def interruptible(self, interrupt: Callable[[], object]) -> Iterator[None]:
        """`abandon` calls `interrupt` only during the block, so it harms no later request."""
        with self._lock:
            self.raise_if_abandoned()
            self._interrupt = interrupt
        try:
            yield
        finally:
            with self._lock:
                self._interrupt = None

    def raise_if_abandoned(self) -> None:
        if self._is_abandoned:
            raise ConnectionAbortedError("the request was abandoned")

    def abandon(self) -> None:
        with self._lock, suppress(OSError):
            self._is_abandoned = True
            if self._interrupt:
                self._interrupt()
