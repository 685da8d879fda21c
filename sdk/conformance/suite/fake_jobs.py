"""An SDK's fake, whose drains stand in for a worker."""

from typing import Any

from .broker import Broker
from .checks import Json, until
from .driver import Driver, Reply
from .jobs import Jobs, JobWorker


class FakeJobs(Jobs):
    def __init__(self, driver: Driver, url: str, **options: Any) -> None:
        super().__init__(driver, url, fake=True, **options)
        self._worker = FakeWorker(self)

    def start(self, *names: str, **options: Any) -> JobWorker:
        """The worker has every handler, and runs one job at a time."""
        return self._worker

    def close(self) -> Reply:
        self._worker.stop()
        return super().close()


class FakeWorker(JobWorker):
    def __init__(self, jobs: Jobs) -> None:
        super().__init__(jobs.driver, jobs.handle, set())
        self._jobs = jobs
        self._drain: Reply | None = None
        self._finished: set[int] = set()

    def next(self) -> Json:
        def has_run() -> bool:
            # A drain ends at a handler's error, and when no job waits.
            if not self._is_draining() and not self.runs()[self._taken :]:
                self._drain = self._jobs.call("drain")
            return bool(self.runs()[self._taken :])

        until(has_run, "a drain starts a handler")
        return super().next()

    def finish(self, run: Json, **outcome: Any) -> Json:
        self._finished.add(run["run"])
        return super().finish(run, **outcome)

    def assert_done(self, broker: Broker) -> None:
        self._wait_for_drain()
        self._drain = self._jobs.call("drain")
        self._wait_for_drain()
        self._drain.ok()

    def stop(self) -> None:
        def has_ended() -> bool:
            for run in self.runs():
                if run["run"] not in self._finished:
                    self.finish(run)
            return not self._is_draining()

        until(has_ended, "the drain ends")

    def _wait_for_drain(self) -> None:
        until(lambda: not self._is_draining() or self.runs()[self._taken :], "the drain ends")
        assert self.runs()[self._taken :] == []

    def _is_draining(self) -> bool:
        return self._drain is not None and not self._drain.future.done()
