"""Looks after a worker thread's database connections and cache clients."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.core.cache import caches
from django.db import connections

from ..jobs import Job, Middleware


class CloseOldConnections(Middleware):
    """Treats the database connections around a job as Django does around a request."""

    @contextmanager
    def run(self, job: Job[Any]) -> Iterator[None]:
        self._close()
        try:
            yield
        finally:
            self._close()

    def _close(self) -> None:
        for connection in connections.all(initialized_only=True):
            if not connection.in_atomic_block:  # Closing would break a test's transaction.
                connection.close_if_unusable_or_obsolete()


class KeepCaches(Middleware, threading.local):
    """Django stores its cache clients in a context variable, and each job has a new context."""

    def __init__(self) -> None:
        self._clients: dict[str, object] = {}
        self._settings: object = None

    @contextmanager
    def run(self, job: Job[Any]) -> Iterator[None]:
        if self._settings is caches.settings:  # A test may have replaced them.
            for alias in self._clients.keys() - _open_caches():
                caches[alias] = self._clients[alias]
        try:
            yield
        finally:
            self._clients, self._settings = _open_caches(), caches.settings


def _open_caches() -> dict[str, object]:
    # `caches.all` omits the aliases.
    return {it: caches[it] for it in caches if hasattr(caches._connections, it)}
