"""Runs a handler for each message of a queue."""

import asyncio
from time import monotonic

from .._errors import TandaError
from .._supervisor import cancel_all
from ._job import Job, JobContext
from ._subscription import AsyncSubscription

_SETTLE_TIMEOUT = 1


class AsyncWorker:
    """A running worker; see `AsyncConsumer.work`."""

    def __init__(
        self,
        subscription: AsyncSubscription,
        context: JobContext,
        concurrency: int,
        grace: float,
    ) -> None:
        self._subscription = subscription
        self._context = context
        self._concurrency = concurrency
        self._grace = grace
        self._jobs: dict[asyncio.Task[None], Job] = {}
        self._stopping = context.stopping
        self._error: TandaError | None = None
        self._task = asyncio.create_task(self._run(), name="tanda-worker")

    def stop(self, grace: float | None = None) -> None:
        """Begin a graceful shutdown; `wait` returns when it is complete.

        Running handlers get `grace` seconds, by default the worker's. Then they are cancelled.
        """
        if grace is not None:
            self._grace = grace
        self._stopping.set()

    async def wait(self) -> None:
        """Wait until the worker has stopped. Raise any error that ended its subscription."""
        await asyncio.wait([self._task])
        if self._error:
            raise self._error._copy()

    async def _run(self) -> None:
        receiving = asyncio.create_task(self._receive(), name="tanda-worker-receive")
        try:
            await self._stopping.wait()
            deadline = monotonic() + self._grace
            await cancel_all([receiving])
            await self._subscription.cancel()
            if self._jobs:
                await asyncio.wait(self._jobs, timeout=deadline - monotonic())
            await self._cancel_handlers()
            if self._jobs:
                await asyncio.wait(self._jobs, timeout=_SETTLE_TIMEOUT)
        finally:
            await cancel_all([receiving])
            await self._cancel_handlers()
            await cancel_all(self._jobs)

    async def _receive(self) -> None:
        try:
            async for delivery in self._subscription:
                job = Job(self._context, delivery)
                task = asyncio.create_task(job.run(), name="tanda-job")
                self._jobs[task] = job
                self._subscription._on_jobs(len(self._jobs))
                task.add_done_callback(self._on_job_done)
                # A subscription needs some credit after a reconnect, even if all slots are busy.
                while len(self._jobs) >= 2 * self._concurrency:
                    await asyncio.wait(self._jobs, return_when=asyncio.FIRST_COMPLETED)
        except TandaError as error:
            self._error = error
            queue = self._subscription.queue
            self._context.log.error("the worker of %s has stopped: %s", queue, error)
        self._stopping.set()

    def _on_job_done(self, task: asyncio.Task[None]) -> None:
        del self._jobs[task]
        self._subscription._on_jobs(len(self._jobs))

    async def _cancel_handlers(self) -> None:
        for job in self._jobs.values():
            job.cancel("shutdown")
        if self._jobs:
            await asyncio.wait([job.handler for job in self._jobs.values()])
