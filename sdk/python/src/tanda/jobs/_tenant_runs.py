"""Finds the sends that would lose their handler's tenant, because a pool's thread lacks it."""

import threading
from typing import Any

from ._job import Job, current_tenant


class TenantRuns:
    """The running jobs of one client that have a tenant."""

    def __init__(self) -> None:
        self._running: set[int] = set()

    def add(self, job: Job[Any]) -> None:
        if job.tenant:
            self._running.add(id(job))

    def remove(self, job: Job[Any]) -> None:
        self._running.discard(id(job))

    def may_own_caller(self) -> bool:
        """Whether the caller may work for one of the jobs, but lacks its context."""
        return bool(self._running) and current_tenant.get(None) is None and _is_pool_thread()


def _is_pool_thread() -> bool:
    # A thread's name is no evidence, because the application can choose it.
    target = getattr(threading.current_thread(), "_target", None)
    return getattr(target, "__module__", None) == "concurrent.futures.thread"
