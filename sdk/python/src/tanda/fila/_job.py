"""One run of a handler: its lease, its time limit and its settlement."""

import asyncio
import weakref
from collections.abc import Coroutine
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Any, Protocol

from .._errors import TandaError
from .._frames import clear_frames
from .._future import resolve
from .._log import Log
from ._delivery import AsyncDelivery, CancelCause
from ._observer import Observer, Run
from ._plan import Plan
from ._subscription import AsyncSubscription

if TYPE_CHECKING:
    from ._tracing import ProcessSpan, Tracing

HUNG_AFTER = 5
"""The seconds after its time limit at which a handler counts as hung."""

_SHORTEST_RENEWAL_INTERVAL = 0.01
_PROGRESS_INTERVAL = 0.1


class Runner(Protocol):
    can_hang: bool
    """Whether a handler runs on a thread, which Python cannot interrupt."""

    def start(self, job: Job) -> asyncio.Future[bool]:
        """Run the handler once there is room. The result says whether it has run."""


@dataclass(frozen=True)
class JobContext:
    """What the jobs of one worker share."""

    runner: Runner
    timeout: float | None
    renew_interval: float
    tracing: Tracing | None
    observer: Observer | None
    loop: asyncio.AbstractEventLoop = field(default_factory=asyncio.get_running_loop)
    stopping: asyncio.Event = field(default_factory=asyncio.Event)
    log: Log = field(default_factory=Log)


class Owner(Protocol):
    def _on_handled(self, job: Job) -> None: ...
    def _on_hung(self, job: Job) -> None: ...
    def _on_finished(self, job: Job) -> None: ...


class Job:
    """Most handlers succeed before `due`. Their jobs need no timer and no task of their own."""

    _progress_at = -inf
    """The loop's time before which a new progress causes no renewal."""

    def __init__(
        self,
        context: JobContext,
        delivery: AsyncDelivery,
        source: AsyncSubscription,
        plan: Plan,
        owner: Owner,
    ) -> None:
        self.delivery = delivery
        self.source = source
        self._name = plan.name
        self._timeout = plan.timeout or context.timeout
        self._is_unique = plan.unique_header is not None and plan.unique_header in delivery.headers
        delivery._retries = plan.retries
        delivery._lease.is_of_worker = delivery._lease.is_persistent = True
        delivery._lease.job = weakref.ref(self)
        self._woken: asyncio.Future[None] | None = None
        self._is_removed = False
        self._context = context
        self._owner = owner
        self._loop = context.loop
        self._decided: asyncio.Future[None] = self._loop.create_future()
        """Done once the handler has ended or, unless the job is unique, has timed out."""
        self.span: ProcessSpan | None = None
        self._error: BaseException | None = None
        self._is_logged = False
        self.coroutine: Coroutine[Any, Any, object] | None = None
        """The handler of an asyncio worker, while it runs."""
        self._ack: asyncio.Future[None] | None = None
        self._completion: asyncio.Future[None] | None = None
        self._started_at: float | None = None
        now = self._loop.time()
        self._renew_at = now + self._renewal_delay()
        self.due = min(self._renew_at, now + (self._timeout or inf))
        """The loop's time at which the owner must call `supervise`."""
        self.handler = context.runner.start(self)
        self.handler.add_done_callback(self._on_handled)

    def __str__(self) -> str:
        return f"the job {self._name!r} {self.delivery}" if self._name else str(self.delivery)

    @property
    def has_started(self) -> bool:
        return self._started_at is not None

    @property
    def _awaits_confirmation(self) -> bool:
        """Whether the lease has passed before the start, so that `confirm_lease` decides."""
        lease = self.delivery._lease
        return not self.has_started and not lease.ended and not lease.held

    def supervise(self) -> asyncio.Future[None]:
        """Start the renewals and the time limit, if the job still needs them.

        The future is done once the message is settled or lost, and the handler has ended.
        """
        if self._completion is None:
            self._completion = self.source._router.reconnector.spawn(self._run(), "tanda-job")
            self._completion.add_done_callback(self._on_finished)
            self._start_time_limit()
        return self._completion

    def on_removed(self) -> None:
        """Start a renewal, which finds the lease ended and cancels the handler."""
        self._is_removed = True
        self._wake()

    def on_progress(self) -> None:
        with suppress(RuntimeError):  # The loop is closed.
            self._loop.call_soon_threadsafe(self._wake)

    def cancel(self, cause: CancelCause) -> None:
        # Only a shutdown interrupts the cleanup after an earlier cancellation.
        earlier = self.delivery.cancel_cause
        if (earlier is None or cause == "shutdown") and not self.handler.done():
            self.delivery.cancel_cause = earlier or cause
            if self._context.observer and self.has_started:
                self._context.observer.on_cancel(id(self), cause, self.coroutine)
            self.handler.cancel()

    async def confirm_lease(self) -> bool:
        """Ask the broker, because a clock may be wrong, and a restart prolongs a lease."""
        lease = self.delivery._lease
        with suppress(TandaError):
            await self.delivery.extend(lease.duration)
            return lease.held
        return False

    def begin(self) -> bool:
        """Return whether the handler may run now. In that case, `end` must follow."""
        context = self._context
        if context.stopping.is_set():
            return False
        if context.observer and not context.observer.on_start(id(self), self._as_run()):
            return False
        self._started_at = self._loop.time()
        self._start_time_limit()
        if context.tracing:
            self.span = context.tracing.process(self.delivery)
        return True

    def end(self, error: BaseException | None) -> None:
        self.coroutine = None
        if self.span:
            self.span.end(self.delivery.cancel_cause, error)
        if self._context.observer:
            self._context.observer.on_handled(id(self))

    def try_ack(self) -> None:
        """Queue the ack before another handler runs. Otherwise, `_run` settles the message."""
        # An eager task can get here before `create_task` has returned.
        if not hasattr(self, "handler") or self.delivery.cancel_cause:
            return
        self._ack = self.delivery._try_ack()
        if self._ack is None:
            return
        self._ack.add_done_callback(self._on_acked)
        self._owner._on_handled(self)
        if self._completion is None:
            self._completion = self._ack
            self.handler.remove_done_callback(self._on_handled)

    def _wake(self) -> None:
        if self._woken:
            resolve(self._woken, None)
        self.supervise()

    async def _run(self) -> None:
        try:
            await self._renew()
            await (asyncio.wait([self._ack]) if self._ack else self._settle())
        except TandaError as error:
            self._on_lost(error)
        if not self.handler.done():
            await asyncio.wait([self.handler])
        self.handler.add_done_callback(self._free_error)  # It runs after `_on_handled`.

    def _as_run(self) -> Run:
        it = self.delivery
        return Run(
            self._name, it.queue, it.id, it.attempt, it._lease.name, self._timeout, it._retries
        )

    def _on_acked(self, ack: asyncio.Future[None]) -> None:
        self.delivery._end_ack()
        if not ack.cancelled() and (error := ack.exception()):
            self._on_lost(error)
        if self._completion is ack:
            self._on_finished(ack)

    def _on_finished(self, _: object) -> None:
        self._owner._on_finished(self)
        if self._context.observer and self.has_started:
            self._context.observer.on_finished(id(self))

    def _on_lost(self, error: BaseException) -> None:
        if self._is_removed:
            self._context.log.warning("a cancellation has removed %s", self)
        else:
            self._context.log.warning("the broker may deliver %s again: %s", self, error)
        self.cancel("lease_lost")

    def _start_time_limit(self) -> None:
        """Start the timer once the job is both started and supervised, in either order."""
        timeout = self._timeout
        if self._completion and self._started_at is not None and timeout is not None:
            timer = self._loop.call_at(self._started_at + timeout, self._on_timeout)
            self._decided.add_done_callback(lambda _: timer.cancel())

    def _on_timeout(self) -> None:
        if not self.handler.done():
            self.cancel("timeout")
            if not self._is_unique:
                resolve(self._decided, None)
            # An observer ends the process of a hung handler.
            if self._context.runner.can_hang and self._context.observer is None:
                timer = self._loop.call_later(HUNG_AFTER, self._on_hung)
                self.handler.add_done_callback(lambda _: timer.cancel())

    def _on_hung(self) -> None:
        if self.delivery.cancel_cause == "shutdown":
            self.cancel("shutdown")  # A second cancellation abandons the thread.
        elif not self.handler.done():
            self._owner._on_hung(self)

    def _on_handled(self, handler: asyncio.Future[bool]) -> None:
        try:
            self._error = handler.exception()
        except asyncio.CancelledError as error:
            self._error = error
        resolve(self._decided, None)
        self._owner._on_handled(self)
        self.supervise()

    def _free_error(self, _: object) -> None:
        """The middleware has seen the error by now. The log frees an error that it reports."""
        if self._error is not None and not self._is_logged:
            clear_frames(self._error)

    def _renewal_delay(self) -> float:
        lease = self.delivery._lease
        delay = lease.duration / 3 if self._awaits_confirmation else lease.renewal_due - monotonic()
        return min(max(delay, _SHORTEST_RENEWAL_INTERVAL), self._context.renew_interval)

    def _next_renewal(self) -> float:
        if self._is_removed:
            return -inf
        return min(
            self._renew_at, self._progress_at if self.delivery._lease.is_progress_due else inf
        )

    async def _renew(self) -> None:
        """Extend the lease until the outcome is decided. Raise an error if the lease is lost."""
        while not self._decided.done():
            self._woken = self._loop.create_future()
            delay = max(self._next_renewal() - self._loop.time(), 0)
            either = self._decided, self._woken
            await asyncio.wait(either, timeout=delay, return_when=asyncio.FIRST_COMPLETED)
            if self.delivery._settled:
                await self._decided
            if not (self._decided.done() or self._woken.done()):
                await self._renew_once()
                self._renew_at = self._loop.time() + self._renewal_delay()

    async def _renew_once(self) -> None:
        delivery, lease = self.delivery, self.delivery._lease
        if lease.progress:
            self._progress_at = self._loop.time() + _PROGRESS_INTERVAL
        # A renewal must not undo a longer extension by the handler.
        remaining = lease.deadline - monotonic()
        if (delivery._extending and remaining > 0) or self._awaits_confirmation:
            return
        lease.is_progress_due = False
        try:
            # A reconnect can take longer than the rest of the lease.
            async with asyncio.timeout(remaining):
                await self._extend(max(lease.duration, remaining))
        except TimeoutError:
            if monotonic() > lease.deadline and self.has_started and not delivery._settled:
                raise TandaError("the lease expired before it was renewed") from None
        except TandaError as error:
            lost = not error.retryable or monotonic() > lease.deadline
            if lost and not delivery._settled and not self._awaits_confirmation:
                raise

    async def _extend(self, seconds: float) -> None:
        """Give up once the outcome is decided, so that the settlement waits for no reply."""
        extending = asyncio.create_task(self.delivery.extend(seconds), name="tanda-renewal")
        either: list[asyncio.Future[Any]] = [extending, self._decided]
        try:
            await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
        finally:
            if not extending.cancel():
                extending.result()

    async def _settle(self) -> None:
        context, delivery, error = self._context, self.delivery, self._error
        # A cancelled handler may return normally, although its work is unfinished.
        cause = delivery.cancel_cause
        if cause == "timeout":
            error = time_limit_error(self._timeout)
        if cause == "shutdown":
            if self.has_started:
                context.log.warning("the shutdown cancelled the handler of %s", self)
        elif error is not None:
            context.log.error("the handler failed on %s", self, cause=error)
            self._is_logged = error is self._error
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


def time_limit_error(timeout: float | None) -> TimeoutError:
    return TimeoutError(f"the handler exceeded its time limit of {timeout} s")
