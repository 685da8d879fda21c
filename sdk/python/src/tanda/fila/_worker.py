"""Runs a handler for each message of a queue."""

import asyncio
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from math import inf
from time import monotonic

from .._arguments import Duration, to_seconds
from .._cancel import cancel_all
from .._errors import TandaError
from .._fork import inherited_error
from .._loop import deferrer
from ._delivery import AsyncDelivery
from ._job import HUNG_AFTER, Job, JobContext
from ._plan import DEFAULT_PLAN, Plan, Planner
from ._subscription import AsyncSubscription

_SHORTEST_SETTLE_TIMEOUT = 1
_PLAN_INTERVAL = 0.01


class AsyncWorker:
    """A running worker; see `AsyncConsumer.work`."""

    def __init__(
        self,
        subscription: AsyncSubscription,
        context: JobContext,
        concurrency: int,
        grace: float,
        planner: Planner | None,
    ) -> None:
        self._subscription = subscription
        self._context = context
        self._concurrency = concurrency
        self._grace = grace
        self._planner = planner
        self._unplanned: dict[AsyncDelivery, asyncio.TimerHandle] = {}
        self._grace_timer: asyncio.TimerHandle | None = None
        self._due_timer: asyncio.TimerHandle | None = None
        self._due = inf
        self._jobs: dict[AsyncDelivery, Job] = {}
        self._handlers: set[asyncio.Future[bool]] = set()
        self._hung: set[Job] = set()
        self._stopping = context.stopping
        self._error: TandaError | None = None
        self._failure_callbacks: list[Callable[[], None]] = []
        self._defer = deferrer()
        self._receive_scheduled = self._is_saturated = False
        # The tasks of handlers inherit the context variables of the worker's creator.
        self._receive_in_context = partial(copy_context().run, self._receive)
        reconnector = subscription._router.reconnector
        self._task = reconnector.spawn(self._run(), "tanda-worker", self._on_crash)

    def stop(self, grace: Duration | None = None) -> None:
        """Begin a graceful shutdown; `wait` returns when it is complete.

        Running handlers get `grace` seconds, by default the worker's. Then they are cancelled, and
        each message is requeued once its handler has ended. A later call with `grace` can shorten
        this period, but not extend it.
        """
        seconds = self._grace if grace is None else to_seconds("grace", grace)
        loop, timer = self._task.get_loop(), self._grace_timer
        deadline = loop.time() + max(seconds, 0)
        if self._task.done() or (timer and (grace is None or timer.when() <= deadline)):
            return
        if timer:
            timer.cancel()
        self._grace_timer = loop.call_at(deadline, self._cancel_handlers)
        self._stopping.set()

    async def wait(self) -> None:
        """Wait until the worker has stopped. If it has failed, raise the error."""
        if self._subscription._router.reconnector.inherited:
            raise inherited_error()
        await asyncio.wait([self._task])
        if self._error:
            raise self._error._copy()

    @property
    def _load(self) -> float:
        return len(self._handlers) / self._concurrency

    @property
    def _has_too_many_handlers(self) -> bool:
        return len(self._handlers) >= self._concurrency + self._subscription._prefetch

    def _on_failure(self, callback: Callable[[], None]) -> None:
        """Call `callback` when the worker fails, without waiting for the handlers."""
        if self._error:
            callback()
        else:
            self._failure_callbacks.append(callback)

    async def _run(self) -> None:
        # An abandoned settlement would cost its message an attempt.
        reconnect_wait = self._subscription._router.settings.reconnect_wait
        settle_timeout = max(reconnect_wait, _SHORTEST_SETTLE_TIMEOUT)
        self._subscription._on_change = self._on_subscription_change
        self._on_subscription_change()
        try:
            await self._stopping.wait()
            await self._subscription._cancel(settle_timeout, await_reconnect=True)
            self._withdraw_waiting()
            if self._handlers:
                await asyncio.wait(self._handlers)
            if self._jobs:
                await asyncio.wait(self._supervise_jobs(), timeout=settle_timeout)
        finally:
            self._stopping.set()
            if self._grace_timer:
                self._grace_timer.cancel()
            for timer in self._unplanned.values():
                timer.cancel()
            self._cancel_handlers()
            await cancel_all(self._supervise_jobs())
            if self._handlers:
                await asyncio.wait(self._handlers)

    def _on_subscription_change(self) -> None:
        if not self._receive_scheduled:
            self._receive_scheduled = True
            self._defer(self._receive_in_context)

    def _receive(self) -> None:
        self._receive_scheduled = False
        subscription = self._subscription
        if self._stopping.is_set() or self._error:
            return
        while not self._is_saturated and (delivery := subscription._pop()):
            subscription._on_taken(delivery)
            if subscription._withhold_credit(delivery):
                self._assign(delivery)
            elif subscription._is_resumable:
                # No handler is free, so the job is requeued for another worker.
                self._start(delivery, subscription, DEFAULT_PLAN).cancel("shutdown")
            else:  # On another Fila broker, a requeue can use an attempt.
                self._assign(delivery)
                self._is_saturated = self._has_too_many_handlers  # Each reconnect can bring a job.
        if subscription._ended and not self._is_saturated:
            if subscription._error:
                self._fail(subscription._error)
            # A callback may have posted a stop with another grace period.
            asyncio.get_running_loop().call_soon(self.stop)

    def _on_crash(self, error: TandaError) -> None:
        self._fail(error)
        self.stop()

    def _fail(self, error: TandaError) -> None:
        self._error = error
        self._context.log.error("the worker of %s has stopped: %s", self._subscription.queue, error)
        for callback in self._failure_callbacks:
            callback()

    def _assign(self, delivery: AsyncDelivery) -> None:
        """Give a delivery to the worker that runs it. It keeps using this worker's credit."""
        self._unplanned.pop(delivery, None)
        plan = self._planner(delivery) if self._planner else DEFAULT_PLAN
        if plan is None and monotonic() < delivery._lease.renewal_due:
            loop = asyncio.get_running_loop()
            self._unplanned[delivery] = loop.call_later(_PLAN_INTERVAL, self._assign, delivery)
        elif plan and (plan.worker is None or plan.worker._accepts(self._subscription)):
            (plan.worker or self)._start(delivery, self._subscription, plan)
        else:
            self._start(delivery, self._subscription, DEFAULT_PLAN)

    def _accepts(self, source: AsyncSubscription) -> bool:
        return source._router is self._subscription._router and not self._stopping.is_set()

    def _start(self, delivery: AsyncDelivery, source: AsyncSubscription, plan: Plan) -> Job:
        self._jobs[delivery] = job = Job(self._context, delivery, source, plan, self)
        self._handlers.add(job.handler)
        if job.due < self._due:
            self._set_due(job.due)
        return job

    def _on_handled(self, job: Job) -> None:
        self._handlers.discard(job.handler)
        self._hung.discard(job)
        job.source._on_handled(job.delivery)
        if self._is_saturated and not self._has_too_many_handlers:
            self._is_saturated = False
            self._on_subscription_change()

    def _on_hung(self, job: Job) -> None:
        """Fail once no thread is left, because only a new process can run further jobs."""
        self._hung.add(job)
        if len(self._hung) == self._concurrency and not self._stopping.is_set():
            self.stop(grace=0)
            self._fail(
                TandaError(
                    f"each of the worker's threads ({self._concurrency}) holds a handler that "
                    f"exceeded its time limit over {HUNG_AFTER} s ago; restart the process, and "
                    "give the calls in the handler timeouts of their own"
                )
            )

    def _on_finished(self, job: Job) -> None:
        del self._jobs[job.delivery]

    def _supervise_jobs(self) -> list[asyncio.Future[None]]:
        self._set_due(inf)
        return [job.supervise() for job in self._jobs.values()]

    def _set_due(self, due: float) -> None:
        self._due = due
        if self._due_timer:
            self._due_timer.cancel()
        if due < inf:
            self._due_timer = self._task.get_loop().call_at(due, self._supervise_jobs)

    def _withdraw_waiting(self) -> None:
        """Requeue the jobs that have not started, which may use another worker's credit."""
        while self._unplanned:
            delivery, timer = self._unplanned.popitem()
            timer.cancel()
            self._start(delivery, self._subscription, DEFAULT_PLAN)
        for job in self._jobs.values():
            if not job.has_started:
                job.cancel("shutdown")

    def _cancel_handlers(self) -> None:
        for job in self._jobs.values():
            job.delivery._lease.is_persistent = False  # A handler may wait for its own settlement.
            job.cancel("shutdown")
