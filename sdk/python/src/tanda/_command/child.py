"""What the supervisor knows about one worker process, and when it must kill that process."""

import signal
from dataclasses import dataclass
from math import inf
from time import monotonic

from ..fila._failure import describe
from ..fila._job import HUNG_AFTER, time_limit_error
from ..fila._observer import Run
from ..fila._owner import OwnerId
from . import messages
from .log import logger
from .process import Process

# A process that has reported nothing for this many seconds cannot finish its other jobs.
_FROZEN_AFTER = 5


@dataclass
class _Job:
    run: Run
    deadline: float
    """The end of the time limit; infinite if there is none, or if the handler has ended."""

    def is_hung(self, now: float) -> bool:
        return now >= self.deadline + HUNG_AFTER

    def __str__(self) -> str:
        return f"the job {self.run.name!r} {self.run.id} of {self.run.queue!r}"


class Child:
    def __init__(self, process: Process, grace: float) -> None:
        self.process = process
        self.is_ready = False
        self.is_leaving = False
        """Whether the process has confirmed that it starts no more jobs."""
        self.has_finished_a_job = False
        self.error: str | None = None
        """Why the worker has failed."""
        self.owners: dict[bytes, tuple[str, OwnerId]] = {}
        self._grace = grace
        self._jobs: dict[int, _Job] = {}
        self._heard_at = monotonic()
        self._kill_at = inf
        self._has_hung_job = self._is_killed = self._is_stopped = False

    @property
    def needs_replacement(self) -> bool:
        return self.is_leaving or self._has_hung_job

    def stop(self, grace: float) -> None:
        self._is_stopped = True
        self.process.send(messages.Stop(grace))
        self.receive()  # A process that runs jobs may take SIGTERM for a second signal.
        if not self.is_ready:  # It reads the order only after the application's import.
            self.process.terminate()
        if self._has_hung_job:
            self._kill_within(grace)

    def receive(self) -> int:
        """Apply the reports that have arrived, and return their number."""
        reports, now = self.process.reports.receive(), monotonic()
        for report in reports:
            self.is_ready, self._heard_at = True, now
            match report:
                case messages.Started(key, run):
                    self._jobs[key] = _Job(run, now + (run.timeout or inf))
                case messages.Handled(key) if key in self._jobs:
                    self._jobs[key].deadline = inf
                case messages.Finished(key):
                    del self._jobs[key]
                    self.has_finished_a_job = True
                case messages.Subscribed(queue, owner):
                    self.owners[owner.worker] = queue, owner
                case messages.Leaving(reason):
                    self.is_leaving = True
                    logger.info("the process %d takes no more jobs: %s", self.process.pid, reason)
                case messages.Failed(error):
                    self.error = error
        return len(reports)

    def enforce_limits(self) -> None:
        now = monotonic()
        hung = [it for it in self._jobs.values() if it.is_hung(now)]
        if hung and not self._has_hung_job:
            self._has_hung_job = True
            text = "replacing the process %d: %s is still running %d s after its time limit"
            logger.error(text, self.process.pid, hung[0], HUNG_AFTER)
            self.stop(self._grace)
        if self.is_leaving and not self._jobs:
            self._kill_within(self._grace)  # A thread of the application can prevent the exit.
        if self._is_killed:
            return
        if hung and self.is_leaving and len(hung) == len(self._jobs):
            self._kill("it has no other jobs")
        elif self._has_hung_job and now >= self._heard_at + _FROZEN_AFTER:
            self._kill("it does not respond, as when a handler holds the GIL")
        elif now >= self._kill_at:
            self._kill("it has not exited after the grace period")

    def has_crashed(self, status: int) -> bool:
        if self._is_killed or (self._is_stopped and not self.is_ready):
            return False
        return status != 0 or not self.is_leaving or bool(self._jobs)

    def has_exited_cleanly(self, status: int) -> bool:
        return not self._is_killed and not self.has_crashed(status)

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
            logger.error("%s has failed: %s", job, error)
            failures.append((job.run, error))
        return failures

    def describe_end(self, status: int) -> str:
        subject = f"the worker process {self.process.pid}"
        if status >= 0:
            return f"{subject} exited with the status {status}"
        names = {it.value: it.name for it in signal.Signals}
        return f"{subject} was ended by {names.get(-status, f'the signal {-status}')}"

    def _kill_within(self, grace: float) -> None:
        """Cancelled handlers need some time to return."""
        self._kill_at = min(self._kill_at, monotonic() + grace + HUNG_AFTER)

    def _kill(self, reason: str) -> None:
        logger.warning("killing the process %d: %s", self.process.pid, reason)
        self._is_killed = True
        self.process.kill()
