"""What the supervisor knows about one worker process, and when it must kill that process."""

import signal
from dataclasses import dataclass
from enum import Enum, auto
from math import inf
from time import monotonic

from .._log import Lines
from ..fila._failure import describe
from ..fila._job import HUNG_AFTER, time_limit_error
from ..fila._observer import Run
from ..fila._owner import OwnerId
from . import messages
from .log import log
from .process import Process
from .stacks import threads_of_jobs

# A process that has reported nothing for this many seconds cannot finish its other jobs.
_FROZEN_AFTER = 5
_DUMP_TIMEOUT = 2


class _Stage(Enum):
    """A process only moves down this list."""

    STARTING = auto()
    """It imports the application."""
    WITHDRAWN = auto()
    """The supervisor has stopped it during that import."""
    WORKING = auto()
    STOPPING = auto()
    """The supervisor has ordered it to stop."""
    LEAVING = auto()
    """It has confirmed that it starts no more jobs."""
    KILLED = auto()


@dataclass
class _Job:
    run: Run
    deadline: float
    """The end of the time limit; infinite if there is none, or if the handler has ended."""
    is_handled: bool = False
    is_hung: bool = False
    stack: str | None = None

    def __str__(self) -> str:
        return f"the job {self.run.name!r} {self.run.id} of {self.run.queue!r}"


class Child:
    def __init__(self, process: Process, grace: float, places: int) -> None:
        """The process can run `places` jobs at a time."""
        self.process = process
        self.has_finished_a_job = False
        self.error: str | None = None
        """Why the worker has failed."""
        self.owners: dict[bytes, tuple[str, OwnerId]] = {}
        self._stage = _Stage.STARTING
        self._grace = grace
        self._places = places
        self._jobs: dict[int, _Job] = {}
        self._heard_at = monotonic()
        self._kill_at = inf

    @property
    def has_worked(self) -> bool:
        return self._stage in (_Stage.WORKING, _Stage.STOPPING, _Stage.LEAVING)

    @property
    def needs_replacement(self) -> bool:
        """While all places are busy, a replacement would add to the jobs that run at a time."""
        if self._stage in (_Stage.STARTING, _Stage.WORKING):
            return False
        busy = sum(not (it.is_handled or it.is_hung) for it in self._jobs.values())
        return busy < self._places

    def stop(self, grace: float) -> None:
        self.process.send(messages.Stop(grace))
        self.receive()
        if self._stage is _Stage.STARTING:  # It reads the order only after the import.
            self._stage = _Stage.WITHDRAWN
            self.process.terminate()
        elif self._stage is _Stage.WORKING:
            self._stage = _Stage.STOPPING
        self._kill_within(grace)

    def receive(self) -> int:
        """Apply the reports that have arrived, and return their number."""
        reports = self.process.reports.receive()
        if reports:
            self._heard_at = monotonic()
            if self._stage is _Stage.STARTING:
                self._stage = _Stage.WORKING
            elif self._stage is _Stage.WITHDRAWN:
                self._stage = _Stage.STOPPING
        for report in reports:
            self._apply(report)
        return len(reports)

    def enforce_limits(self) -> None:
        now = monotonic()
        if self._stage is _Stage.KILLED:
            if now >= self._kill_at:
                self.process.kill()
            return
        hung = self._count_hung_jobs(now)
        is_leaving = self._stage is _Stage.LEAVING
        is_silent = now >= self._heard_at + _FROZEN_AFTER
        if is_leaving and not self._jobs:
            self._kill_within(self._grace)  # A thread of the application can prevent the exit.
        if is_silent and self.process.is_stopped():
            self._kill("a signal such as SIGSTOP has stopped it", dump_timeout=0)
        elif hung and is_leaving and hung == len(self._jobs):
            self._kill("it has no other jobs")
        elif hung and is_silent:
            self._kill("it does not respond, as when a handler holds the GIL")
        elif now >= self._kill_at:
            self._kill("it has not exited after the grace period")

    def has_crashed(self, status: int) -> bool:
        if self._stage in (_Stage.KILLED, _Stage.WITHDRAWN):
            return False
        return status != 0 or self._stage is not _Stage.LEAVING or bool(self._jobs)

    def has_exited_cleanly(self, status: int) -> bool:
        return self._stage is not _Stage.KILLED and not self.has_crashed(status)

    def log_stacks(self) -> None:
        """Call it once the process has ended."""
        stacks = [it.stack for it in self._jobs.values() if it.stack and not it.is_handled]
        if stacks := stacks + threads_of_jobs(self.process.read_dump()):
            text = "the handlers of the process %s were here:\n%s"
            log.warning(text, self.process.pid, Lines("\n".join(it.strip() for it in stacks)))

    def failures(self, status: int) -> list[tuple[Run, str]]:
        """Log and return the attempts that the end of the process has failed, with their errors."""
        now, failures = monotonic(), []
        for job in self._jobs.values():
            if now >= job.deadline:
                error = describe(time_limit_error(job.run.timeout))
            elif self.has_crashed(status):
                error = self.describe_end(status)
            else:
                continue
            log.error("%s has failed: %s", job, error)
            failures.append((job.run, error))
        return failures

    def describe_end(self, status: int) -> str:
        subject = f"the worker process {self.process.pid}"
        if status >= 0:
            return f"{subject} exited with the status {status}"
        names = {it.value: it.name for it in signal.Signals}
        return f"{subject} was ended by {names.get(-status, f'the signal {-status}')}"

    def _apply(self, report: messages.Report) -> None:
        match report:
            case messages.Started(number, run):
                self._jobs[number] = _Job(run, self._heard_at + (run.timeout or inf))
            case messages.Cancelled(number, stack):
                self._jobs[number].stack = stack
            case messages.Handled(number):
                job = self._jobs[number]
                job.is_handled, job.is_hung, job.deadline = True, False, inf
            case messages.Finished(number):
                del self._jobs[number]
                self.has_finished_a_job = True
            case messages.Subscribed(queue, owner):
                self.owners[owner.worker] = queue, owner
            case messages.Leaving(reason, grace):
                self._kill_within(grace)
                if self._stage in (_Stage.WORKING, _Stage.STOPPING):
                    self._stage = _Stage.LEAVING
                    log.info("the process %s takes no more jobs: %s", self.process.pid, reason)
            case messages.Failed(error):
                self.error = error

    def _count_hung_jobs(self, now: float) -> int:
        """Stop the process when another job hangs."""
        for job in list(self._jobs.values()):
            if not job.is_hung and now >= job.deadline + HUNG_AFTER:
                job.is_hung = True
                text = "replacing the process %s: %s is still running %s s after its time limit"
                log.error(text, self.process.pid, job, HUNG_AFTER)
                self.stop(self._grace)
        return sum(it.is_hung for it in self._jobs.values())

    def _kill_within(self, grace: float) -> None:
        """Cancelled handlers need some time to return."""
        self._kill_at = min(self._kill_at, monotonic() + grace + HUNG_AFTER)

    def _kill(self, reason: str, dump_timeout: float = _DUMP_TIMEOUT) -> None:
        log.warning("killing the process %s: %s", self.process.pid, reason)
        self._stage = _Stage.KILLED
        self._kill_at = monotonic() + dump_timeout
        self.process.dump_and_exit()
