"""The thread and the asyncio client behind a blocking client. Each process has its own."""

import os
import threading
from collections.abc import Awaitable, Callable
from typing import Any

from ._arguments import Duration, to_seconds
from ._errors import ClosedError
from ._future import Future
from ._options import State
from ._pipeline import InnerClient, Pipeline
from ._portal import Portal


class Backend[C: InnerClient, A, T]:
    """An asyncio client `C` on its thread, with a pipeline for items `A` with results `T`."""

    def __init__(
        self,
        client: C,
        submit: Callable[[A, Future[T]], Awaitable[None]],
        try_submit: Callable[[A, Future[T]], bool] | None = None,
    ) -> None:
        self.client = client
        self.portal = Portal(client._crash)
        self.pipeline = Pipeline(self.portal, submit, try_submit)
        self._has_connected = False

    def connect(self) -> None:
        """Connect, unless an earlier call has. From then on, the client reconnects by itself."""
        if not self._has_connected and self.client.state is State.CLOSED:
            self.portal.run(self.client.connect())
        self._has_connected = True


class Backends[B: Backend[Any, Any, Any]]:
    """Connects a backend at once, and another at the first call in each forked child.

    This class compares process IDs, because some servers fork without running Python's hooks.
    """

    def __init__(self, create: Callable[[], B]) -> None:
        self._create = create
        self._closed = False
        # A child neither uses nor frees its parent's entries: a lock may be held at the fork.
        self._backends: dict[int, B] = {}
        self._locks: dict[int, threading.RLock] = {}
        try:
            self.current()
        except BaseException:
            self.close(0)
            raise

    @property
    def state(self) -> State:
        if backend := self._backends.get(os.getpid()):
            state: State = backend.client.state
            return state
        return State.CLOSED if self._closed else State.RECONNECTING

    def current(self) -> B:
        """Return the backend of this process, once it has connected."""
        backend = self._backends.get(os.getpid()) or self._add()
        backend.connect()
        return backend

    def close(self, timeout: Duration) -> None:
        seconds = to_seconds("timeout", timeout)
        with self._lock():
            self._closed = True
        if backend := self._backends.get(os.getpid()):
            backend.portal.close(backend.pipeline.close(backend.client, seconds))

    def _add(self) -> B:
        with self._lock():
            if (pid := os.getpid()) not in self._backends:
                if self._closed:
                    raise ClosedError("the client is closed")
                self._backends[pid] = self._create()
            return self._backends[pid]

    def _lock(self) -> threading.RLock:
        return self._locks.setdefault(os.getpid(), threading.RLock())
