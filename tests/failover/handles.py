"""Sends, watches and cancels tracked jobs with Python's SDK, and checks their reports."""

import itertools
import math
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field

import tanda
from tanda.jobs import Job, Report

from programs import now
from servers import PATIENCE_S, Servers
from suite.broker import API_KEY
from suite.checks import until
from suite.jobs import url_of

SENDERS = 3
PARTS = 8
PART_S = 0.25
# A delivery can be on its way while the cancellation is confirmed.
IN_FLIGHT_S = 1


@dataclass
class Work:
    has_parts: bool
    attempts: list[int] = field(default_factory=list)
    """Of the job that returns the result."""
    part_starts: list[float] = field(default_factory=list)
    cancelled: float = math.inf
    is_cancellation_in_doubt: bool = False
    report: Report | None = None


def violations(work: Work) -> Iterator[str]:
    if work.report is None:
        yield "its watch has not ended"
    elif work.report.state == "completed":
        parts = list(range(PARTS * work.has_parts))
        if work.report.result != [max(work.attempts, default=None), *parts]:
            yield "its result is not that of its last attempt"
        if work.cancelled < math.inf:
            yield "it has completed after its cancellation"
    elif work.report.state != "cancelled" or not (
        work.cancelled < math.inf or work.is_cancellation_in_doubt
    ):
        yield f"it is {work.report.state}"
    if any(it > work.cancelled + IN_FLIGHT_S for it in work.part_starts):
        yield "a part has started after its cancellation"


class Handles:
    def __init__(self, servers: Servers, seed: int, cleanup: ExitStack) -> None:
        self._works: dict[int, Work] = {}
        self._numbers = itertools.count()
        self._random = random.Random(seed)
        self._stopped = threading.Event()
        self._jobs = cleanup.enter_context(tanda.Jobs(url_of(*servers.ports), api_key=API_KEY))
        self._define()
        cleanup.enter_context(self._jobs.start(concurrency=2, grace=0))
        self._threads = [threading.Thread(target=self._run, daemon=True) for _ in range(SENDERS)]
        for thread in self._threads:
            thread.start()
        cleanup.callback(self._stopped.set)

    def finish(self) -> str:
        """Waits for the watches, checks all reports, and returns a summary."""
        self._stopped.set()
        with suppress(AssertionError):  # Each is a violation.
            until(lambda: not any(it.is_alive() for it in self._threads), "", PATIENCE_S)
        works = self._works.items()
        found = [f"job {n}: {text}: {it}" for n, it in works for text in violations(it)]
        assert not found, "\n".join(["tracked jobs have wrong reports", *found])
        states = Counter(it.report.state for _, it in works if it.report)
        assert states["completed"], f"no tracked job has completed: {states}"
        return f"watched {states['completed']} results and {states['cancelled']} cancellations"

    def _define(self) -> None:
        @self._jobs.define("part", queue="handles-parts")
        def part(job: Job, number: int, index: int) -> int:
            self._works[number].part_starts.append(now())
            time.sleep(PART_S)
            return index

        @self._jobs.define("answer", queue="handles-answers")
        def answer(job: Job, number: int) -> list[int]:
            self._works[number].attempts.append(job.attempt)
            job.progress(attempt=job.attempt)
            time.sleep(PART_S)
            return [job.attempt, *(job.batch.results(part) if job.batch else [])]

        @self._jobs.define("split", queue="handles")
        def split(job: Job, number: int) -> tanda.Continuation[list[int]]:
            parts = (part.message(number, it) for it in range(PARTS))
            return job.continue_with(parts, then=answer.message(number))

        self._answer = answer
        self._split = split

    def _run(self) -> None:
        while not self._stopped.is_set():
            number = next(self._numbers)
            work = self._works[number] = Work(has_parts=self._random.random() < 0.6)
            handle = self._send(number, work)
            if work.has_parts and self._random.random() < 0.6:
                time.sleep(self._random.uniform(0, PARTS * PART_S / 2))
                self._cancel(handle, work)
            *_, work.report = self._jobs.watch(handle)

    def _send(self, number: int, work: Work) -> str:
        definition = self._split if work.has_parts else self._answer
        options = definition.options(idempotency_key=str(number), track=True)
        while True:
            with suppress(tanda.TandaError):
                return str(options.send(number).handle)
            time.sleep(PART_S)

    def _cancel(self, handle: str, work: Work) -> None:
        while True:
            with suppress(tanda.TandaError):
                if self._jobs.cancel(handle, force=True):
                    work.cancelled = now()
                return
            work.is_cancellation_in_doubt = True
            time.sleep(PART_S)
