"""Tells the supervisor what the worker of this process does, and applies the process's limits."""

import itertools
import os
import resource
import sys
import threading
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Any

from ..fila._delivery import CancelCause
from ..fila._observer import Run
from ..fila._owner import OwnerId
from . import messages
from .executor import current_tracker
from .options import Options
from .stacks import format_coroutine


@dataclass
class _Job:
    number: int
    threads: int = 0
    """The job's calls that run on the threads of an executor."""
    has_timed_out: bool = False
    awaits_threads: bool = False

    @property
    def has_overdue_threads(self) -> bool:
        return self.has_timed_out and self.threads > 0


class Reporter:
    """An `Observer`. It calls `retire` once the process has reached a limit.

    It reports a job that has timed out as running for as long as its threads are.
    """

    def __init__(self, pipe: int, options: Options, retire: Callable[[], object]) -> None:
        self._pipe = pipe
        self._options = options
        self._retire = retire
        self._lock = threading.RLock()
        self._numbers = itertools.count(1)
        self._jobs: dict[int, _Job] = {}
        self._is_leaving = False

    def send(self, report: messages.Report) -> None:
        with self._lock:
            messages.send(self._pipe, report)

    def leave(self, reason: str, grace: float = inf) -> None:
        """No job starts after this report."""
        with self._lock:
            self._is_leaving = True
            self.send(messages.Leaving(reason, grace))

    def on_subscribe(self, queue: str, owner: OwnerId) -> None:
        self.send(messages.Subscribed(queue, owner))

    def on_start(self, key: int, run: Run) -> bool:
        with self._lock:
            if self._is_leaving:
                return False
            self._jobs[key] = job = _Job(next(self._numbers))
            self.send(messages.Started(job.number, run))
            if job.number == self._options.max_jobs:
                self.leave(f"--max-jobs is {job.number}")
                self._retire()
        current_tracker.set(partial(self._track_thread, job))
        return True

    def on_cancel(
        self, key: int, cause: CancelCause, coroutine: Coroutine[Any, Any, object] | None
    ) -> None:
        if job := self._jobs.get(key):
            job.has_timed_out |= cause == "timeout"
            if coroutine:
                self.send(messages.Cancelled(job.number, format_coroutine(coroutine)))

    def on_handled(self, key: int) -> None:
        if (job := self._jobs.get(key)) and not job.has_overdue_threads:
            self.send(messages.Handled(job.number))
        limit = self._options.max_memory
        if limit and not self._is_leaving and (used := _private_mib()) > limit:
            self.leave(f"it uses {used:.0f} MiB, and --max-memory is {limit}")
            self._retire()

    def on_finished(self, key: int) -> None:
        with self._lock:
            job = self._jobs.pop(key)
            job.awaits_threads = job.has_overdue_threads
            if not job.awaits_threads:
                self.send(messages.Finished(job.number))

    @contextmanager
    def _track_thread(self, job: _Job) -> Iterator[None]:
        with self._lock:
            job.threads += 1
        try:
            yield
        finally:
            with self._lock:
                job.threads -= 1
                if job.awaits_threads and not job.threads:
                    job.awaits_threads = False
                    self.send(messages.Finished(job.number))


def _private_mib() -> float:
    """Return the resident memory without mapped files, which a new process would map again."""
    try:
        with open("/proc/self/statm", "rb") as file:
            _, resident, shared, *_ = map(int, file.read().split())
    except OSError:  # Other systems report only the peak of all resident memory.
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        return peak / (2**20 if sys.platform == "darwin" else 2**10)
    return (resident - shared) * os.sysconf("SC_PAGE_SIZE") / 2**20
