"""One run of a handler: its lease, its time limit and its settlement."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from dataclasses import dataclass, field
from time import monotonic
from typing import TYPE_CHECKING, Any

from .._errors import TandaError
from .._future import resolve
from .._log import Log
from ._delivery import AsyncDelivery, CancelCause
from ._handler import run_async
from ._pacer import Pacer

if TYPE_CHECKING:
    from ._tracing import Tracing

_SHORTEST_RENEWAL_INTERVAL = 0.01


@dataclass(frozen=True)
class JobContext:
    """What the jobs of one worker share."""

    handler: Callable[[AsyncDelivery], Awaitable[object]]
    slots: asyncio.Semaphore
    pacer: Pacer
    timeout: float | None
    renew_interval: float
    tracing: "Tracing | None"
    stopping: asyncio.Event = field(default_factory=asyncio.Event)
    log: Log = field(default_factory=Log)


class Job:
    def __init__(self, context: JobContext, delivery: AsyncDelivery) -> None:
        self._context = context
        self._delivery = delivery
        self._decided: asyncio.Future[None] = asyncio.Future()
        """Done once the handler has ended, or has exceeded its time limit."""
        self._error: BaseException | None = None
        self.handler = asyncio.create_task(self._handle(), name="tanda-handler")
        self.handler.add_done_callback(self._on_handled)

    async def run(self) -> None:
        """Return once the message is settled or lost, and the handler has ended."""
        try:
            await self._renew()
            await self._settle()
        except TandaError as error:
            self._context.log.warning("the broker may deliver %s again: %s", self._delivery, error)
            self.cancel("lease_lost")
        if not self.handler.done():
            await asyncio.wait([self.handler])

    def cancel(self, cause: CancelCause) -> None:
        # Only a shutdown interrupts the cleanup after an earlier cancellation.
        earlier = self._delivery.cancel_cause
        if (earlier is None or cause == "shutdown") and self.handler.cancel():
            self._delivery.cancel_cause = earlier or cause

    async def _handle(self) -> bool:
        """Return whether the handler has run."""
        context, delivery = self._context, self._delivery
        async with context.slots:
            await context.pacer.turn()
            if context.stopping.is_set() or not delivery._lease.held:
                return False
            if context.timeout is not None:
                timer = asyncio.get_running_loop().call_later(context.timeout, self._on_timeout)
                self._decided.add_done_callback(lambda _: timer.cancel())
            with context.tracing.process(delivery) if context.tracing else nullcontext():
                await context.pacer.run(run_async(context.handler, delivery))
            return True

    def _on_timeout(self) -> None:
        if not self.handler.done():
            self.cancel("timeout")
            resolve(self._decided, None)

    def _on_handled(self, handler: asyncio.Task[bool]) -> None:
        self._error = asyncio.CancelledError() if handler.cancelled() else handler.exception()
        resolve(self._decided, None)

    async def _renew(self) -> None:
        """Extend the lease until the outcome is decided. Raise an error if the lease is lost."""
        delivery, lease = self._delivery, self._delivery._lease
        while True:
            # Renewing after a third of the lease leaves time for a reconnect.
            delay = lease.deadline - monotonic() - lease.duration * 2 / 3
            delay = min(max(delay, _SHORTEST_RENEWAL_INTERVAL), self._context.renew_interval)
            await asyncio.wait([self._decided], timeout=delay)
            if delivery._settled:
                await self._decided
            if self._decided.done():
                return
            # A renewal must not undo a longer extension by the handler.
            remaining = lease.deadline - monotonic()
            if delivery._extending and remaining > 0:
                continue
            try:
                # A reconnect can take longer than the rest of the lease.
                async with asyncio.timeout(remaining):
                    await self._extend(max(lease.duration, remaining))
            except TimeoutError:
                if monotonic() > lease.deadline and not delivery._settled:
                    raise TandaError("the lease expired before it was renewed") from None
            except TandaError as error:
                lost = not error.retryable or monotonic() > lease.deadline
                if lost and not delivery._settled:
                    raise

    async def _extend(self, seconds: float) -> None:
        """Give up once the outcome is decided, so that the settlement waits for no reply."""
        extending = asyncio.create_task(self._delivery.extend(seconds), name="tanda-renewal")
        either: list[asyncio.Future[Any]] = [extending, self._decided]
        try:
            await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
        finally:
            if not extending.cancel():
                extending.result()

    async def _settle(self) -> None:
        context, delivery, error = self._context, self._delivery, self._error
        # A cancelled handler may return normally, although its work is unfinished.
        cause = delivery.cancel_cause
        if cause == "timeout":
            error = TimeoutError(f"the handler exceeded its time limit of {context.timeout} s")
        if cause == "shutdown":
            context.log.warning("the shutdown cancelled the handler of %s", delivery)
        elif error is not None:
            context.log.error("the handler failed on %s", delivery, cause=error)
        if delivery._settled:
            return
        if cause == "shutdown" or (
            isinstance(error, asyncio.CancelledError) and context.stopping.is_set()
        ):
            await delivery.requeue()
        elif error is not None:
            await delivery._fail(error)
        else:
            await (delivery.ack() if self.handler.result() else delivery.requeue())
