"""Runs a handler for each message of a queue."""

import asyncio
from collections.abc import Awaitable, Callable
from time import monotonic

from .._errors import TandaError
from .._log import Log
from .._supervisor import cancel_all
from ._delivery import AsyncDelivery, describe
from ._handler import run_async
from ._subscription import AsyncSubscription

_SHORTEST_RENEWAL_INTERVAL = 0.01
_SETTLE_TIMEOUT = 1


class AsyncWorker:
    """A running worker; see `AsyncConsumer.work`."""

    def __init__(
        self,
        subscription: AsyncSubscription,
        handler: Callable[[AsyncDelivery], Awaitable[object]],
        concurrency: int,
        grace: float,
    ) -> None:
        self._subscription = subscription
        self._handler = handler
        self._concurrency = concurrency
        self._grace = grace
        self._slots = asyncio.Semaphore(concurrency)
        self._jobs: set[asyncio.Task[None]] = set()
        self._handlers: set[asyncio.Task[bool]] = set()
        self._interrupted: set[asyncio.Task[bool]] = set()
        self._log = Log()
        self._stopping = asyncio.Event()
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
            self._interrupted = {it for it in self._handlers if not it.done()}
            await cancel_all(self._handlers)
            if self._jobs:
                await asyncio.wait(self._jobs, timeout=_SETTLE_TIMEOUT)
        finally:
            await cancel_all([receiving, *self._jobs])

    async def _receive(self) -> None:
        try:
            async for delivery in self._subscription:
                job = asyncio.create_task(self._process(delivery), name="tanda-job")
                self._jobs.add(job)
                job.add_done_callback(self._jobs.discard)
                # A reconnect brings fresh credit while the handlers are still busy.
                while len(self._jobs) >= 2 * self._concurrency:
                    await asyncio.wait(self._jobs, return_when=asyncio.FIRST_COMPLETED)
        except TandaError as error:
            self._error = error
            self._log.error("the worker of %s has stopped: %s", self._subscription.queue, error)
        self._stopping.set()

    async def _process(self, delivery: AsyncDelivery) -> None:
        handler = asyncio.create_task(self._handle(delivery), name="tanda-handler")
        self._handlers.add(handler)
        try:
            await self._renew(delivery, handler)
            await self._settle(delivery, handler)
        except TandaError as error:
            self._log.warning("the broker may deliver %s again: %s", delivery, error)
        finally:
            await cancel_all([handler])
            self._handlers.discard(handler)

    async def _handle(self, delivery: AsyncDelivery) -> bool:
        """Return whether the handler has run."""
        async with self._slots:
            if self._stopping.is_set() or not delivery._lease.held:
                return False
            await run_async(self._handler, delivery)
            return True

    async def _renew(self, delivery: AsyncDelivery, handler: asyncio.Task[bool]) -> None:
        """Extend the lease until the handler ends. Raise an error if the lease is lost."""
        duration = delivery._lease.duration
        while True:
            # Renewing after a third of the lease leaves time for a reconnect.
            delay = delivery._lease.deadline - monotonic() - duration * 2 / 3
            await asyncio.wait([handler], timeout=max(delay, _SHORTEST_RENEWAL_INTERVAL))
            if delivery._settled:
                await asyncio.wait([handler])
            if handler.done():
                return
            if delivery._lease.deadline - monotonic() > duration * 3 / 4:
                continue  # The handler has extended the lease itself.
            try:
                # A reconnect can take longer than the rest of the lease.
                async with asyncio.timeout(delivery._lease.deadline - monotonic()):
                    await delivery.extend(duration)
            except TimeoutError:
                if monotonic() > delivery._lease.deadline and not delivery._settled:
                    raise TandaError("the lease expired before it was renewed") from None
            except TandaError as error:
                lost = not error.retryable or monotonic() > delivery._lease.deadline
                if lost and not delivery._settled:
                    raise

    async def _settle(self, delivery: AsyncDelivery, handler: asyncio.Task[bool]) -> None:
        error = asyncio.CancelledError() if handler.cancelled() else handler.exception()
        # A cancelled handler may return normally, although its work is unfinished.
        interrupted = handler in self._interrupted
        if interrupted:
            self._log.warning("the shutdown cancelled the handler of %s", delivery)
        elif error is not None:
            self._log.error("the handler failed on %s", delivery, cause=error)
        if delivery._settled:
            return
        if interrupted or (handler.cancelled() and self._stopping.is_set()):
            await delivery.requeue()
        elif error is not None:
            await delivery.nack(describe(error))
        else:
            await (delivery.ack() if handler.result() else delivery.requeue())
