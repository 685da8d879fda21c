"""Finds the events of a history that restarts and failovers must not cause."""

import itertools
import math
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum

from history import NODE_FAILURES, WORKER_FAILURES, Fault, History, Job, Outcome, Reply, Run

RECONNECT_WAIT_S = 10
NOTICE_S = 1


class Count(StrEnum):
    LOST = "confirmed jobs lost"
    STORED_TWICE = "jobs stored twice"
    IN_DOUBT = "sends in doubt"
    UNREPORTED = "sends in doubt, not reported as such"
    FAILED = "failed sends"
    DEAD_WITHOUT_RUN = "dead letters without a run"
    DEAD_WITHOUT_FAILURE = "dead letters without a last failure"
    UNSEEN_ATTEMPT = "attempts that no worker saw"
    RUN_AFTER_SUCCESS = "runs after a success"
    OVERLAP = "overlapping runs of a job or unique key"


@dataclass
class Finding:
    count: Count
    queue: str
    fault: Fault | None
    jobs: list[Job]
    is_allowed: bool = False


def check(history: History) -> list[Finding]:
    return [*SendChecker(history).findings(), *RunChecker(history).findings()]


class SendChecker:
    """Compares the reply to each send with what the broker has stored."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._by_sender: dict[str, list[Job]] = defaultdict(list)
        self._by_key: dict[tuple[str, str | None], list[Job]] = defaultdict(list)
        for job in history.jobs:
            self._by_sender[job.sender].append(job)
            self._by_key[job.queue, job.unique_key].append(job)

    def findings(self) -> Iterator[Finding]:
        for job in self._history.jobs:
            is_drained = job.queue in self._history.arrivals
            if job.reply is not Reply.CONFIRMED and (is_drained or job.reply is not Reply.NONE):
                yield self._unconfirmed(job)
            elif is_drained and self._is_lost(job):
                yield self._finding(Count.LOST, job, math.inf)
            if _is_stored_twice(job):
                yield self._finding(Count.STORED_TWICE, job, job.answered)
        # Only the ledger shows a copy that a later unique job has replaced.
        sends = Counter(
            it.queue
            for it in self._history.jobs
            if it.reply is not Reply.FAILED or it.runs or it.dead_letters
        )
        sends.update(it.queue for it in self._history.jobs if _is_stored_twice(it))
        for queue, arrivals in self._history.arrivals.items():
            yield from [Finding(Count.STORED_TWICE, queue, None, [])] * (arrivals - sends[queue])

    def _finding(self, count: Count, job: Job, until: float) -> Finding:
        return Finding(count, job.queue, self._history.fault_during(job.sent, until), [job])

    def _unconfirmed(self, job: Job) -> Finding:
        fault = self._history.fault_during(job.sent, job.answered)
        if job.reply is Reply.IN_DOUBT:
            is_allowed = fault is not None and self._was_in_flight(job, fault)
            return Finding(Count.IN_DOUBT, job.queue, fault, [job], is_allowed)
        if job.reply is Reply.NONE or job.runs or job.dead_letters:
            return Finding(Count.UNREPORTED, job.queue, fault, [job])
        is_allowed = fault is not None and _outlasted_wait(job, fault)
        return Finding(Count.FAILED, job.queue, fault, [job], is_allowed)

    def _was_in_flight(self, job: Job, fault: Fault) -> bool:
        """Whether a node failed, and the send began before its sender could know that.

        A sender knows once it has reported a doubt, or has a reply to a send after the failure.
        A node that forwards the send may learn of the failure a moment later.
        """
        if "lost its leader" in job.detail and job.sent < fault.struck + NOTICE_S:
            return fault.kind in NODE_FAILURES
        return fault.kind in NODE_FAILURES and not any(
            fault.began <= it.answered < job.sent
            and (it.reply is Reply.IN_DOUBT or it.sent > fault.struck)
            for it in self._by_sender[job.sender]
        )

    def _is_lost(self, job: Job) -> bool:
        if _has_ended(job):
            return False
        # A job of the same key replaces this one, if the broker can have stored it later.
        return job.unique_key is None or not any(
            (it.answered > job.sent or it.reply is Reply.IN_DOUBT)
            and (
                it.dead_letters or any(_succeeded(run) and run.began > job.sent for run in it.runs)
            )
            for it in reversed(self._by_key[job.queue, job.unique_key])
        )


def _outlasted_wait(job: Job, fault: Fault) -> bool:
    # The margins are for the SDK's backoff and timers, and for the proxy's health checks.
    if fault.outage_s > RECONNECT_WAIT_S - 3:
        # An SDK may count the wait from the loss of its connection.
        return job.answered - min(job.sent, fault.began) > RECONNECT_WAIT_S - 1
    return fault.kind in NODE_FAILURES and job.answered - job.sent > RECONNECT_WAIT_S - 1


def _succeeded(run: Run) -> bool:
    return run.outcome is Outcome.SUCCEEDED


def _has_ended(job: Job) -> bool:
    return bool(job.dead_letters) or any(map(_succeeded, job.runs))


def _is_stored_twice(job: Job) -> bool:
    """A run has no job ID, but each copy counts its own attempts."""
    attempts = [it.attempt for it in job.runs if it.outcome is not Outcome.REQUEUED]
    ids = [it.id for it in job.dead_letters]
    is_other = job.reply is Reply.CONFIRMED and any(it != job.detail for it in ids)
    return is_other or len(ids) > 1 or len(set(attempts)) < len(attempts)


class RunChecker:
    """Checks the attempts of each job. Only a killed or frozen worker excuses a finding."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._worker_failures = [it for it in history.faults if it.kind in WORKER_FAILURES]

    def findings(self) -> Iterator[Finding]:
        groups: dict[object, list[tuple[Job, Run]]] = defaultdict(list)
        for job in self._history.jobs:
            runs = sorted(job.runs, key=lambda it: it.began)
            yield from self._unseen_attempts(job)
            yield from self._wrong_dead_letter(job, runs)
            yield from self._runs_after_success(job, runs)
            groups[job.queue, job.unique_key or job.number] += [(job, it) for it in runs]
        for group in groups.values():
            yield from self._overlaps(sorted(group, key=lambda it: it[1].began))

    def _unseen_attempts(self, job: Job) -> Iterator[Finding]:
        seen = {it.attempt for it in job.runs}
        # A worker rejects the delivery after the last attempt without a run.
        dead = [min(it.attempts, job.attempts_max or it.attempts) for it in job.dead_letters]
        for attempt in range(1, max([0, *seen, *dead]) + 1):
            if attempt not in seen:
                yield self._unseen(Count.UNSEEN_ATTEMPT, job, attempt)

    def _wrong_dead_letter(self, job: Job, runs: list[Run]) -> Iterator[Finding]:
        runs = [it for it in runs if it.outcome is not Outcome.REQUEUED]
        if not job.dead_letters:
            return
        if not runs:
            yield self._unseen(Count.DEAD_WITHOUT_RUN, job, 1)
        elif runs[-1].outcome is not Outcome.FAILED or runs[-1].attempt != job.attempts_max:
            yield self._after(Count.DEAD_WITHOUT_FAILURE, [job], runs[-1], None)

    def _runs_after_success(self, job: Job, runs: list[Run]) -> Iterator[Finding]:
        for index, run in enumerate(runs):
            successes = [it for it in runs[:index] if _succeeded(it) and it.ended <= run.began]
            if successes:
                yield self._after(Count.RUN_AFTER_SUCCESS, [job], successes[-1], run)

    def _overlaps(self, group: list[tuple[Job, Run]]) -> Iterator[Finding]:
        for index, (job, run) in enumerate(group):
            for other, later in itertools.islice(group, index + 1, None):
                if later.began >= run.ended:
                    break
                yield self._after(
                    Count.OVERLAP, [job] if job is other else [job, other], run, later
                )

    def _unseen(self, count: Count, job: Job, attempt: int) -> Finding:
        """The lease shows when a job was on its way. Its expiry comes several faults later."""
        if (leased := job.leases.get(attempt)) is None:
            start = max([job.sent, *(it.ended for it in job.runs if it.attempt < attempt)])
            return Finding(count, job.queue, self._history.fault_during(start, math.inf), [job])
        fault = self._history.fault_during(leased, leased)
        is_allowed = fault in self._worker_failures and fault.queue == job.queue
        return Finding(count, job.queue, fault, [job], is_allowed)

    def _after(self, count: Count, jobs: list[Job], run: Run, later: Run | None) -> Finding:
        """The finding that `run` was followed by a later run, or else by a dead letter."""
        shown = later.began if later else math.inf
        for failure in self._worker_failures:
            if failure.began <= shown and (_was_hit(run, failure) or _was_hit(later, failure)):
                return Finding(count, jobs[0].queue, failure, jobs, is_allowed=True)
        fault = self._history.fault_during(run.ended if run.ended <= shown else run.began, shown)
        return Finding(count, jobs[0].queue, fault, jobs)


def _was_hit(run: Run | None, fault: Fault) -> bool:
    if run is None or run.worker != fault.victim:
        return False
    return run.began <= fault.ended and run.ended >= fault.began
