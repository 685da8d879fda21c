"""Keeps the worker processes running, and settles the jobs of those that die."""

import asyncio
from dataclasses import dataclass
from math import inf
from time import monotonic
from typing import Any

from .._errors import TandaError
from .._signals import StopSignals
from .application import Load
from .child import Child
from .log import log
from .options import Options
from .process import Process
from .settlement import Settlement

# Reading the reports at intervals saves several wake-ups for each job. The short interval keeps
# the pipe of a busy process from filling.
_INTERVAL, _SHORT_INTERVAL = 0.1, 0.01
_MANY_REPORTS = 100
_FIRST_DELAY, _LONGEST_DELAY = 0.1, 5


@dataclass
class _Slot:
    """The place of one of the `--processes`."""

    child: Child | None = None
    start_at: float = 0
    delay: float = 0

    def back_off(self, cause: str) -> None:
        self.delay = min(max(2 * self.delay, _FIRST_DELAY), _LONGEST_DELAY)
        self.start_at = monotonic() + self.delay
        log.error("%s; another starts in %s s", cause, f"{self.delay:g}")


class Supervisor:
    def __init__(
        self, load: Load, options: Options, queues: int, client_arguments: dict[str, Any]
    ) -> None:
        self._places = queues * options.concurrency
        self._load = load
        self._options = options
        self._client_arguments = client_arguments
        self._slots = [_Slot() for _ in range(options.processes or 1)]
        self._children: list[Child] = []
        """It includes the processes that have left their slots, and still finish jobs."""
        self._settling: set[asyncio.Task[None]] = set()
        self._has_started = self._is_stopping = self._is_full = False
        self._grace_ends_at = inf
        self._error: str | None = None

    async def run(self) -> None:
        """Return after a signal, once all processes have ended. Raise the error of a worker."""
        try:
            async with StopSignals(self._stop):
                while not self._is_stopping or self._children or self._settling:
                    self._fill_slots()
                    reports = max(map(self._check, list(self._children)), default=0)
                    await asyncio.sleep(_SHORT_INTERVAL if reports > _MANY_REPORTS else _INTERVAL)
        finally:
            while self._children:
                self._children.pop().process.close()
        if self._error:
            raise TandaError(self._error)

    def _stop(self, grace: float | None = None) -> None:
        grace = self._options.grace if grace is None else grace
        self._is_stopping = True
        self._grace_ends_at = min(self._grace_ends_at, monotonic() + grace)
        for child in self._children:
            child.stop(grace)

    def _fill_slots(self) -> None:
        for slot in self._slots:
            if slot.child and slot.child.needs_replacement:
                slot.child, slot.delay = None, 0
            if not slot.child and not self._is_stopping and monotonic() >= slot.start_at:
                self._start(slot)

    def _start(self, slot: _Slot) -> None:
        # The processes that still finish their jobs must not exhaust the memory.
        was_full, self._is_full = self._is_full, len(self._children) >= 2 * len(self._slots)
        if self._is_full:
            if not was_full:
                text = "%s processes are running, so the next one starts when one of them has ended"
                log.warning(text, len(self._children))
            return
        try:
            process = Process(self._load, self._options)
        except OSError as error:
            self._on_crash(slot, f"a worker process could not start: {error}")
        else:
            slot.child = Child(process, self._options.grace, self._places)
            self._children.append(slot.child)
            log.info("started the process %s", process.pid)

    def _check(self, child: Child) -> int:
        """Return the number of reports."""
        status = child.process.poll()  # It comes first, so that no report of a dead child is lost.
        reports = child.receive()
        self._has_started |= child.has_worked
        if child.error:
            self._fail(child.error)
        if status is None:
            child.enforce_limits()
        else:
            self._on_end(child, status)
        return reports

    def _on_end(self, child: Child, status: int) -> None:
        self._children.remove(child)
        child.log_stacks()
        child.process.close()
        if slot := next((it for it in self._slots if it.child is child), None):
            slot.child = None
            if child.has_finished_a_job:
                slot.delay = 0
        if child.has_crashed(status):
            self._on_crash(slot, child.describe_end(status))
        if not child.has_exited_cleanly(status):
            settlement = Settlement(child.process.pid, child.failures(status), child.owners)
            settling = settlement.run(
                self._client_arguments, lambda: monotonic() < self._grace_ends_at
            )
            self._settling.add(task := asyncio.create_task(settling))
            task.add_done_callback(self._settling.discard)

    def _on_crash(self, slot: _Slot | None, cause: str) -> None:
        if self._is_stopping or slot is None:
            log.error("%s", cause)
        elif self._has_started:
            slot.back_off(cause)
        else:
            self._fail(cause)

    def _fail(self, error: str) -> None:
        if not self._error:
            self._error = error
            self._stop()
