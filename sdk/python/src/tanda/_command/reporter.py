"""Tells the supervisor what the worker of this process does, and applies the process's limits."""

import os
import resource
import sys
import threading
from collections.abc import Callable

from ..fila._observer import Run
from ..fila._owner import OwnerId
from . import messages
from .options import Options


class Reporter:
    """An `Observer`. It calls `retire` once the process has reached a limit."""

    def __init__(self, pipe: int, options: Options, retire: Callable[[], object]) -> None:
        self._pipe = pipe
        self._options = options
        self._retire = retire
        self._lock = threading.RLock()
        self._started = 0
        self._is_leaving = False

    def send(self, report: messages.Report) -> None:
        with self._lock:
            messages.send(self._pipe, report)

    def leave(self, reason: str) -> None:
        """No job starts after this report."""
        with self._lock:
            if not self._is_leaving:
                self._is_leaving = True
                self.send(messages.Leaving(reason))

    def on_subscribe(self, queue: str, owner: OwnerId) -> None:
        self.send(messages.Subscribed(queue, owner))

    def on_start(self, key: int, run: Run) -> bool:
        with self._lock:
            if self._is_leaving or self._started == self._options.max_jobs:
                return False
            self._started += 1
            self.send(messages.Started(key, run))
            if self._started == self._options.max_jobs:
                self._retire()
        return True

    def on_handled(self, key: int) -> None:
        self.send(messages.Handled(key))
        # The replacement starts only now, so that it does not add to the jobs that run at a time.
        if self._started == self._options.max_jobs:
            self.leave(f"--max-jobs is {self._started}")
        elif (limit := self._options.max_memory) and (used := _resident_mib()) > limit:
            self.leave(f"it uses {used:.0f} MiB, and --max-memory is {limit}")
            self._retire()

    def on_finished(self, key: int) -> None:
        self.send(messages.Finished(key))


def _resident_mib() -> float:
    try:
        with open("/proc/self/statm", "rb") as file:
            return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20
    except OSError:  # Other systems report only the peak.
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        return peak / (2**20 if sys.platform == "darwin" else 2**10)
