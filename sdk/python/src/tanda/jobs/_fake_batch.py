"""A batch in the fake. Its counts follow from the states of its jobs."""

from collections import Counter
from dataclasses import dataclass, field, replace

from ..management import JobBatch
from ..management._job_batches import JobBatchState
from ._fake_job import RecordedJob
from ._named_batch import BatchId


@dataclass
class FakeBatch:
    id: BatchId
    jobs: list[RecordedJob] = field(default_factory=list)
    final: RecordedJob | None = None
    always: bool = False
    is_open: bool = False
    is_cancelled: bool = False

    def counts(self) -> JobBatch:
        count = Counter(it.state for it in self.jobs)
        pending, total = count["waiting"] + count["running"], len(self.jobs)
        state: JobBatchState = "finished"
        if self.is_cancelled:
            state = "cancelled"
        elif self.is_open:
            state = "open"
        elif pending:
            state = "closed"
        elif self.final and not self.always and count["completed"] < total:
            state = "failed"
        ended = count["completed"], count["failed"], count["cancelled"]
        return JobBatch(self.id.name, self.id.tenant, state, total, pending, *ended, 0, None, False)

    def cancel(self) -> bool:
        jobs = [*self.jobs, *filter(None, [self.final])]
        pending = [it for it in jobs if it.state in ("waiting", "running")]
        is_changed = not self.is_cancelled and bool(pending or not jobs)
        self.is_cancelled |= is_changed
        for job in pending:
            job._cancel()
        return is_changed

    def release_final_job(self) -> bool:
        """Give the final job its headers, if it may run now."""
        if not self.final or (counts := self.counts()).state != "finished":
            return False
        headers = {"x-batch": self.id.name, "x-batch-queue": self.id.queue}
        for name in "completed", "failed", "removed":
            headers[f"x-batch-{name}"] = str(getattr(counts, name))
        message = self.final.message
        self.final.message = replace(message, headers={**(message.headers or {}), **headers})
        return True
