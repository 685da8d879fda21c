"""Runs a worker's handlers, at most `concurrency` at a time: as tasks, or on threads."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from .._frames import clear_frames
from .._loop import deferrer
from ._delivery import AsyncDelivery
from ._handler import run_async, run_blocking
from ._job import Job
from ._pacer import Pacer
from ._threads import HandlerThreads

if TYPE_CHECKING:
    from ._blocking import Delivery


class TaskRunner:
    can_hang = False

    def __init__(
        self, handler: Callable[[AsyncDelivery], Awaitable[object]], concurrency: int, pacer: Pacer
    ) -> None:
        self._handler = handler
        self._slots = asyncio.Semaphore(concurrency)
        self._pacer = pacer

    def start(self, job: Job) -> asyncio.Future[bool]:
        return asyncio.create_task(self._run(job), name="tanda-handler")

    async def _run(self, job: Job) -> bool:
        async with self._slots:
            await self._pacer.turn()
            is_held = job.delivery._lease.is_held_by_both_clocks or await job.confirm_lease()
            if not (is_held and job.begin()):
                return False
            try:
                job.coroutine = run_async(self._handler, job.delivery)
                if job.span:
                    with job.span.current():
                        await self._pacer.run(job.coroutine)
                else:
                    await self._pacer.run(job.coroutine)
            except BaseException as error:
                job.end(error)
                raise
            job.end(None)
            if not ((task := asyncio.current_task()) and task.cancelling()):
                job.try_ack()
            return True


class ThreadRunner:
    """Needs no task, which would cost more than the rest of a brief job."""

    can_hang = True

    def __init__(
        self,
        handler: Callable[[Delivery], object],
        concurrency: int,
        threads: HandlerThreads,
        wrap: Callable[[AsyncDelivery], Delivery],
    ) -> None:
        self.handler = handler
        self.threads = threads
        self.wrap = wrap
        self._defer = deferrer()
        self._free_slots = concurrency
        self._waiting: deque[_ThreadRun] = deque()

    def start(self, job: Job) -> asyncio.Future[bool]:
        if not self._waiting:
            self._defer(self._start_waiting)
        self._waiting.append(run := _ThreadRun(self, job))
        return run

    def free_slot(self) -> None:
        self._free_slots += 1
        if self._waiting:
            self._defer(self._start_waiting)

    def _start_waiting(self) -> None:
        while self._waiting and self._free_slots:
            if not (run := self._waiting.popleft()).done():
                self._free_slots -= 1
                run.on_slot()


class _ThreadRun(asyncio.Future[bool]):
    """The first `cancel` asks a running handler to return, and the second abandons it."""

    is_released = False
    _is_cancelling = _has_slot = False
    _confirming: asyncio.Task[None] | None = None
    _delivery: Delivery | None = None
    """Set while the handler may run."""

    def __init__(self, runner: ThreadRunner, job: Job) -> None:
        super().__init__(loop=job._loop)
        self._runner = runner
        self._job = job

    def cancel(self, msg: object = None) -> bool:
        if self.done():
            return False
        was_cancelling, self._is_cancelling = self._is_cancelling, True
        if self._confirming:
            self._confirming.cancel()
        if self._delivery:
            self._delivery.cancel_cause = self._job.delivery.cancel_cause
            self._delivery.cancelled.set()
        if was_cancelling or self.is_released or not self._delivery:
            self._finish(None)
        return True

    def run(self) -> None:
        if (delivery := self._delivery) is None or self._is_cancelling:
            return
        if self._span:
            with self._span.current():
                run_blocking(self._runner.handler, delivery)
        else:
            run_blocking(self._runner.handler, delivery)

    def on_slot(self) -> None:
        self._has_slot = True
        if self._job.delivery._lease.is_held_by_both_clocks:
            self._begin(is_held=True)
        else:
            reconnector = self._job.source._router.reconnector
            self._confirming = reconnector.spawn(self._confirm(), "tanda-renewal")

    def on_ended(self, error: Exception | None) -> None:
        if error is not None and self._is_cancelling:
            clear_frames(error)
        if not self.done():
            self._finish(error)

    def on_released(self) -> None:
        self.is_released = True
        if self._is_cancelling:
            self.cancel()

    async def _confirm(self) -> None:
        is_held = await self._job.confirm_lease()
        self._confirming = None
        self._begin(is_held=is_held)

    def _begin(self, *, is_held: bool) -> None:
        if is_held and self._job.begin():
            self._span = self._job.span
            self._delivery = self._runner.wrap(self._job.delivery)
            self._runner.threads.submit(self)
        else:
            self._finish(None)

    def _finish(self, error: Exception | None) -> None:
        job, has_run = self._job, self._delivery is not None
        # A reference cycle with the job would keep the payload until the next collection.
        del self._job
        self._delivery = None
        if has_run:
            job.end(error)
        if self._is_cancelling:
            super().cancel()
        elif error is not None:
            self.set_exception(error)
        else:
            if has_run:
                job.try_ack()
            self.set_result(has_run)
        if self._has_slot:
            self._runner.free_slot()
