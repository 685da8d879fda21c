"""Opens subscriptions and starts workers."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from .._arguments import Duration, require_count, to_seconds, to_timeout
from .._cancel import cancel_all
from ._delivery import AsyncDelivery, Leases
from ._owner import Owner
from ._pacer import Pacer
from ._router import Router
lazy from ._handler import check_handler
lazy from ._job import JobContext, Runner
lazy from ._observer import Observer
lazy from ._plan import Planner
lazy from ._records import Throttle
lazy from ._runners import TaskRunner
lazy from ._subscription import AsyncSubscription
lazy from ._worker import AsyncWorker

if TYPE_CHECKING:
    from ._tracing import Tracing


class AsyncConsumer:
    """Receives messages."""

    def __init__(self, router: Router, tracing: Tracing | None) -> None:
        self._tracing = tracing
        self._router = router
        self._leases = Leases(router)
        self._pacer = Pacer(self._leases.acks.write_through)
        self._subscriptions: set[AsyncSubscription] = set()
        self._workers: set[AsyncWorker] = set()

    async def subscribe(
        self, queue: str, *, prefetch: int = 100, throttles: Sequence[Throttle] = ()
    ) -> AsyncSubscription:
        """Subscribe to a queue, with at most `prefetch` unsettled deliveries.

        A lease runs while its delivery waits in the buffer, so slow consumers need a small
        `prefetch`, or `work`.
        """
        return await self._subscribe(queue, prefetch, throttles, Owner(self._leases.table))

    async def work(
        self,
        queue: str,
        handler: Callable[[AsyncDelivery], Awaitable[object]],
        *,
        concurrency: int = 1,
        throttles: Sequence[Throttle] = (),
        grace: Duration = 30,
        timeout: Duration | None = None,
        renew_interval: Duration = 5,
        _planner: Planner | None = None,
        _observer: Observer | None = None,
    ) -> AsyncWorker:
        """Start a worker that runs `handler` for at most `concurrency` messages at a time.

        Returning acks the message and raising nacks it, unless the handler has settled it.
        `PermanentError`, or a group of only such errors, skips the retries. The worker cancels the
        handler's task, and sets the delivery's `cancel_cause`, in these cases:

        - `timeout`: The handler has run for `timeout` seconds. The worker nacks the message.
        - `lease_lost`: The message was cancelled, or a renewal found the lease ended. Renewals are
          at most `renew_interval` apart.
        - `shutdown`: The worker or the client began to stop `grace` seconds ago. The worker renews
          the lease until the handler has ended, and then requeues the message.

        A cancelled handler counts against `concurrency` until it ends.

        The worker also awaits an awaitable result. A returned generator is a failure.
        """
        require_count("concurrency", concurrency)
        check_handler(handler)
        runner = TaskRunner(handler, concurrency, self._pacer)
        context = self._job_context(runner, timeout, renew_interval, _observer)
        return await self._work(queue, context, concurrency, throttles, grace, _planner)

    def _job_context(
        self,
        runner: Runner,
        timeout: Duration | None,
        renew_interval: Duration,
        observer: Observer | None,
    ) -> JobContext:
        renew_interval = to_timeout("renew_interval", renew_interval)
        if timeout is not None:
            timeout = to_timeout("timeout", timeout)
        return JobContext(runner, timeout, renew_interval, self._tracing, observer)

    async def _work(
        self,
        queue: str,
        context: JobContext,
        concurrency: int,
        throttles: Sequence[Throttle],
        grace: Duration,
        planner: Planner | None,
    ) -> AsyncWorker:
        grace = to_seconds("grace", grace)
        owner = Owner(self._leases.table)
        if context.observer:
            owner.on_consume = partial(context.observer.on_subscribe, queue)
        subscription = await self._subscribe(queue, concurrency, throttles, owner)
        worker = AsyncWorker(subscription, context, concurrency, grace, planner)
        self._workers.add(worker)
        worker._task.add_done_callback(lambda _: self._workers.discard(worker))
        return worker

    async def _subscribe(
        self, queue: str, prefetch: int, throttles: Sequence[Throttle], owner: Owner
    ) -> AsyncSubscription:
        subscription = AsyncSubscription(
            self._router, self._leases, queue, prefetch, throttles, owner
        )
        await subscription._open(self._subscriptions.discard)
        self._subscriptions.add(subscription)
        return subscription

    async def _drain(self) -> None:
        for worker in self._workers:
            worker.stop()
        if self._workers:
            await asyncio.wait([worker._task for worker in self._workers])
        await asyncio.gather(*(it.cancel() for it in self._subscriptions))

    async def _abort(self) -> None:
        for subscription in self._subscriptions:
            subscription._end()
        await cancel_all(it._task for it in self._subscriptions)
        await cancel_all(it._task for it in self._workers)
