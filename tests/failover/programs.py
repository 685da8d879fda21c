"""Senders and workers: conformance drivers that record what they see."""

import logging
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import Any

from history import History, Job, Outcome, Reply, Run
from servers import PATIENCE_S
from suite.checks import Json, until
from suite.driver import Driver
from suite.jobs import Jobs, JobWorker

LOG = logging.getLogger("failover")
DEFINITIONS: dict[str, dict[str, Any]] = {
    "plain": {},
    "tracked": {},
    "unique": {"unique": True},
    "once": {"attempts": 1},
}
# These limit the sends that an outage uses up. The others follow it, so that the rate holds.
PENDING_MAX = 16
FAILURE_PAUSE_S = 0.5
_START = time.monotonic()


def now() -> float:
    return time.monotonic() - _START


def start_driver(sdk: str, name: str, on_event: Callable[[Json], None] | None = None) -> Driver:
    return Driver(sdk, on_event=on_event, on_log=lambda it: LOG.info("%s: %s", name, it.rstrip()))


def kill_driver(driver: Driver) -> None:
    driver.process.kill()
    driver.process.wait()


def _open(driver: Driver, url: str) -> Jobs:
    """Each SDK has its own queue, so that a finding names the SDK."""
    jobs = Jobs(driver, url)
    for name, options in DEFINITIONS.items():
        jobs.define(name, driver.sdk, **options)
    return jobs


class Sender:
    """One client. The senders of an SDK share a process."""

    def __init__(self, name: str, driver: Driver, url: str) -> None:
        self.name = name
        self.queue = driver.sdk
        self.pending: set[int] = set()
        self.progress = 0.0
        """When the newest confirmed job was sent."""
        self._url = url
        self._jobs = _open(driver, url)
        self._paused_until = 0.0

    def has_room(self) -> bool:
        return len(self.pending) < PENDING_MAX and now() >= self._paused_until

    def reconnect(self) -> None:
        """Replaces the client with one that starts at the URL's first host."""
        former = self._jobs
        self._jobs = _open(former.driver, self._url)
        sends = self.pending.copy()
        until(lambda: not sends & self.pending, f"{self.name} has its replies", PATIENCE_S)
        former.call("close").ok(PATIENCE_S)

    def send(self, job: Job) -> None:
        self.pending.add(job.number)
        args = {"text": job.unique_key or "", "count": job.number}
        reply = self._jobs.try_send(job.name, args=args, track=job.name == "tracked" or None)
        reply.future.add_done_callback(lambda it: self._on_reply(job, it))

    def _on_reply(self, job: Job, reply: Future[Json]) -> None:
        if reply.exception():
            return
        job.answered = now()
        if error := reply.result().get("error"):
            job.reply = Reply.IN_DOUBT if error.get("outcome_unknown") else Reply.FAILED
            job.detail = error["message"]
            if job.reply is Reply.FAILED:
                self._paused_until = now() + FAILURE_PAUSE_S
        else:
            job.reply = Reply.CONFIRMED
            job.detail = reply.result()["ok"]["id"]
            self.progress = max(self.progress, job.sent)
        self.pending.remove(job.number)


class Worker:
    """One worker in its own process, which `start` replaces."""

    def __init__(self, name: str, sdk: str, url: str, concurrency: int, history: History) -> None:
        self.name = name
        self._url = url
        self.queue = sdk
        self.progress = 0.0
        """When the newest job that has started here was sent."""
        self._is_holding = False
        self._concurrency = concurrency
        self._history = history
        self._lock = threading.Lock()
        self._running: dict[int, tuple[Job, Run]] = {}
        self._failure: str | None = None

    def start(self) -> None:
        self.driver = start_driver(self.queue, self.name, self._on_event)
        self._subscribe()

    def reconnect(self) -> None:
        """Replaces the client with one that starts at the URL's first host."""
        self._close()
        self._subscribe()

    def assert_alive(self) -> None:
        status = self.driver.process.poll()
        assert status is None, f"{self.name} has exited with {status}"
        starting = self._worker.starting
        failure = self._failure or (starting.future.done() and starting.outcome().get("error"))
        assert not failure, f"{self.name} has failed: {failure}"

    def finish_due(self, is_draining: bool) -> None:
        with self._lock:
            for number, (job, run) in list(self._running.items()):
                if self._is_holding or not (is_draining or now() >= run.began + job.duration_s):
                    continue
                del self._running[number]
                fails = run.attempt <= job.failures
                run.ended = now()
                run.outcome = Outcome.FAILED if fails else Outcome.SUCCEEDED
                with suppress(BrokenPipeError):  # `assert_alive` reports it.
                    self.driver.call("jobs.finish", run=number, error="planned" if fails else None)

    def stop(self) -> None:
        """Stops as on SIGTERM, which a driver does not handle."""
        self._close()
        status = self.driver.stop()
        assert status == 0, f"{self.name} has exited with {status} after a graceful stop"

    def kill(self) -> None:
        with self._lock:
            self._is_holding = True
        killed = now()
        kill_driver(self.driver)
        self.driver.wait_for_output()
        self._end_runs(killed, Outcome.UNFINISHED)

    def _subscribe(self) -> None:
        self._is_holding = False
        self._jobs = _open(self.driver, self._url)
        self._worker: JobWorker = self._jobs.start(*DEFINITIONS, concurrency=self._concurrency)

    def _close(self) -> None:
        # A driver does not report a cancellation. Once held handlers fill the worker, the others
        # have returned, so the stop cancels exactly the held ones.
        with self._lock:
            self._is_holding = True
        until(lambda: len(self._running) >= self._concurrency, f"{self.name} is full", PATIENCE_S)
        stopped = now()
        self._worker.stop()
        self._jobs.call("close").ok(PATIENCE_S)
        self._end_runs(stopped, Outcome.REQUEUED)

    def _end_runs(self, at: float, outcome: Outcome) -> None:
        with self._lock:
            for _, run in self._running.values():
                run.ended = max(at, run.began)
                run.outcome = outcome
            self._running.clear()

    def _on_event(self, event: Json) -> None:
        if event["event"] == "failed":
            self._failure = event["message"]
        elif event["event"] == "run":
            job = self._history.jobs[event["args"].get("count", 0)]
            run = Run(self.name, event["attempt"], now())
            with self._lock:
                job.runs.append(run)
                self._running[event["run"]] = job, run
            self.progress = max(self.progress, job.sent)
