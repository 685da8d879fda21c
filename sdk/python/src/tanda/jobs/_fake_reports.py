"""The reports of the fake, which follow from the states of its jobs."""

import threading
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from uuid import UUID

from .._errors import ClosedError, ManagementError
from ._fake_batch import FakeBatch
from ._fake_broker import FakeBroker
from ._fake_job import RecordedJob
from ._format import Handle
from ._report import PartCounts, Report
from ._watch import Watch

_ERROR_BYTES_MAX = 1024


class FakeReports:
    """Stands in for `ReportRoutes` and for a `Watcher`."""

    def __init__(self, broker: FakeBroker, continuations: Mapping[UUID, FakeBatch]) -> None:
        self._broker = broker
        self._continuations = continuations
        self._watches: dict[Watch, None] = {}
        self._lock = threading.RLock()
        """Keeps one thread's report from replacing a newer one of another thread."""
        broker.on_change = self._publish

    def read(self, handle: str) -> Report:
        job = self._broker.find(*Handle.parse(handle))
        return self._report(job) if job else Report("unknown")

    def cancel(self, handle: str, force: bool, forget_key: bool) -> bool:
        if (job := self._broker.find(*Handle.parse(handle))) is None:
            return False
        is_changed = self._cancel(job, force)
        if forget_key:
            self._broker.forgotten.add(job.id)
        self._publish()
        return is_changed

    def subscribe(self, watch: Watch) -> Callable[[], None]:
        with self._lock:
            self._watches[watch] = None
            self._feed(watch)
        return partial(self._watches.pop, watch, None)

    def close(self) -> None:
        for watch in self._watches.copy():
            watch.fail(ClosedError("the client is closed"))

    def _publish(self) -> None:
        with self._lock:
            for watch in self._watches.copy():
                self._feed(watch)

    def _feed(self, watch: Watch) -> None:
        watch.put(self.read(watch.handle))
        if watch.is_ended:
            self._watches.pop(watch, None)

    def _report(self, job: RecordedJob) -> Report:
        if job.state == "failed":
            error = (job.error or "").encode(errors="replace")[:_ERROR_BYTES_MAX]
            return Report("failed", job.id, error=error.decode(errors="ignore"))
        if job.state != "completed":
            return Report(job.state, job.id, job._progress())
        if batch := self._continuations.get(job.id):
            return replace(self._continued(batch), id=job.id)
        result, reason = job._result()
        return Report("completed", job.id, result=result, result_error=reason)

    def _continued(self, batch: FakeBatch) -> Report:
        it = batch.counts()
        parts = PartCounts(it.total, it.pending, it.completed, it.failed, it.removed)
        if batch.is_cancelled:
            return Report("cancelled", parts=parts)
        if failed := next((it for it in batch.jobs if it.state == "failed"), None):
            return replace(self._report(failed), parts=parts)
        if parts.pending:
            return Report("running", parts=parts)
        assert batch.final
        final = self._report(batch.final)
        return replace(final, parts=final.parts or parts)

    def _cancel(self, job: RecordedJob, force: bool) -> bool:
        if job.state == "running" and not force:
            text = "the job is running; pass force to cancel it"
            raise ManagementError(text, 409, "message_leased")
        batch, is_changed = self._continuations.get(job.id), False
        if batch and batch.final:
            if batch.counts().state == "finished":
                is_changed = self._cancel(batch.final, force)
            else:
                is_changed = batch.cancel()
        if job.state in ("completed", "cancelled"):
            return is_changed
        job._cancel()
        return True
