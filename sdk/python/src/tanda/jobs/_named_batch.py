"""Shows and cancels one batch of named jobs."""

from typing import TYPE_CHECKING, NamedTuple, Self

from .._arguments import Key, to_key
from ..management import JobBatch

if TYPE_CHECKING:
    from ._asyncio import AsyncJobs
    from ._blocking import Jobs


class BatchId(NamedTuple):
    queue: str
    tenant: str
    name: str

    @classmethod
    def of(cls, queue: str, name: Key, tenant: Key) -> Self:
        return cls(queue, to_key("tenant", tenant), to_key("name", name))


class NamedBatch:
    """The result of `Jobs.batch`."""

    def __init__(self, jobs: Jobs, batch: BatchId) -> None:
        self._jobs = jobs
        self._batch = batch

    def counts(self) -> JobBatch | None:
        """Return the state and the counts, or None before the first job and after the retention."""
        return self._jobs._control.batch_counts(self._batch)

    def cancel(self) -> bool:
        """Remove the batch's jobs and its final job, whether they wait, run, or are sent later.

        The name stays blocked for the queue's `batch-retention`. The result is False if the batch
        was already cancelled, or if it and its final job have ended.
        """
        return self._jobs._control.cancel_batch(self._batch)


class AsyncNamedBatch:
    """The result of `AsyncJobs.batch`."""

    def __init__(self, jobs: AsyncJobs, batch: BatchId) -> None:
        self._jobs = jobs
        self._batch = batch

    async def counts(self) -> JobBatch | None:
        """See `NamedBatch.counts`."""
        return await self._jobs._sender.in_thread(self._jobs._control.batch_counts, self._batch)

    async def cancel(self) -> bool:
        """See `NamedBatch.cancel`."""
        return await self._jobs._sender.in_thread(self._jobs._control.cancel_batch, self._batch)
