"""A subscription that follows its queue's leader."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from math import inf
from time import monotonic

from .._arguments import require_count
from .._cancel import cancel_all
from .._errors import ProtocolError, ServerError, TandaError
from .._inbox import Inbox
from .._loop import deferrer
from . import _wire as wire
from ._delivery import AsyncDelivery, Leases
from ._owner import Owner
from ._records import Throttle, encode_throttle
from ._router import Retry, Router, is_resubscription
from ._session import FilaSession
from ._wire import Op, Reader

_EXPIRY_CHECK_INTERVAL = 1
_CANCEL_TIMEOUT = 1
_IMMEDIATE_RESUBSCRIPTION_INTERVAL = 0.025
_MOVE_INTERVAL = 1


class AsyncSubscription(Inbox[AsyncDelivery]):
    """An async iterator of deliveries. Leaving its `async with` block cancels it."""

    def __init__(
        self,
        router: Router,
        leases: Leases,
        queue: str,
        prefetch: int,
        throttles: Sequence[Throttle],
        owner: Owner,
    ) -> None:
        super().__init__()
        require_count("prefetch", prefetch)
        wire.u32(prefetch, "concurrency or prefetch")
        self.queue = queue
        self._encoded_queue = wire.string(queue, "queue")
        self._router = router
        self._leases = leases
        self._owner = owner
        self._resubscribed_at = -inf
        self._leader: str | None = None
        """The address of the queue's leader, while another node forwards the subscription."""
        self._moved_at = -inf
        self._prefetch = prefetch
        self._throttles = wire.array(wire.u16, encode_throttle, throttles, "throttles")
        self._session: FilaSession | None = None
        self._is_resumable = False
        """Whether the connection of the latest `Consume` has the capability."""
        self._id = 0
        self._credit = 0
        """What the broker may still send. Only a `Consume` gives more than `_room` allows."""
        self._untaken = 0
        self._taken: set[AsyncDelivery] = set()
        self._handling: set[AsyncDelivery] = set()
        """The deliveries of a worker's unfinished handlers."""
        self._late: list[AsyncDelivery] = []
        self._grant_scheduled = False
        self._defer = deferrer()
        self._changed = asyncio.Event()
        self._interruption: TandaError | None = None
        self._task: asyncio.Task[None] | None = None

    async def cancel(self) -> None:
        """Stop the deliveries, and requeue those not yet taken. The others keep their leases."""
        if not self._router.reconnector.inherited:
            await self._cancel(_CANCEL_TIMEOUT, await_reconnect=False)

    async def _cancel(self, timeout: float, *, await_reconnect: bool) -> None:
        self._end()
        self._late += self._pop_all()
        await cancel_all([self._task])
        session, self._session = self._session, None
        with suppress(TimeoutError):  # What is not requeued returns with its expiry.
            async with asyncio.timeout(timeout):
                if session:
                    await self._unsubscribe(session)
                late, self._late = self._late, []
                if await_reconnect or self._router.reconnector.live:
                    await asyncio.gather(*(it.requeue() for it in late), return_exceptions=True)

    async def _unsubscribe(self, session: FilaSession) -> None:
        try:
            await self._stop_deliveries(session)
        finally:
            session.sinks.pop(self._id, None)

    async def _stop_deliveries(self, session: FilaSession) -> None:
        session.send(Op.CANCEL_CONSUME, self._id)
        with suppress(TandaError):
            await session.request(Op.PING)  # Collects the deliveries that were on their way.

    async def _open(self, on_end: Callable[[AsyncSubscription], None]) -> None:
        await self._subscribe()
        self._task = self._router.reconnector.spawn(self._run(), "tanda-subscription", self._end)
        self._task.add_done_callback(lambda _: on_end(self))

    async def _run(self) -> None:
        try:
            while True:
                if leader := await self._watch():
                    await self._move(leader)
                else:
                    await self._recover()
        except TandaError as error:
            self._end(error)

    async def _watch(self) -> FilaSession | None:
        """Replace the credit of expired deliveries, until an interruption or a better node."""
        loop = asyncio.get_running_loop()
        while self._session and not self._interruption:
            now = monotonic()
            leader = self._router.live(self._leader) if self._leader else None
            if leader and now >= self._moved_at + _MOVE_INTERVAL:  # The leader may refuse again.
                return leader
            self._taken = {it for it in self._taken if it._lease.deadline > now}
            self._grant()
            self._changed.clear()
            timer = loop.call_later(_EXPIRY_CHECK_INTERVAL, self._changed.set)
            try:
                await self._changed.wait()
            finally:
                timer.cancel()
        return None

    async def _move(self, leader: FilaSession) -> None:
        session = self._session
        assert session
        self._moved_at = monotonic()
        self._interruption = TandaError("the subscription moves")  # This stops the credit.
        await self._stop_deliveries(session)
        session.sinks.pop(self._id, None)
        self._session = None
        await self._resubscribe(leader)

    async def _recover(self) -> None:
        session, error, self._session = self._session, self._interruption, None
        assert session and error
        if isinstance(error, ServerError) and not error.retryable:
            raise error
        self._router.on_failure(session, error, self.queue)
        await self._resubscribe(session if is_resubscription(error) else None)

    async def _resubscribe(self, healthy: FilaSession | None) -> None:
        """Subscribe again, for as long as another attempt may succeed."""
        self._credit = 0
        while self._untaken >= self._prefetch:  # A credit of 0 would mean no limit.
            self._changed.clear()
            await self._changed.wait()
        is_due = (
            healthy and monotonic() > self._resubscribed_at + _IMMEDIATE_RESUBSCRIPTION_INTERVAL
        )
        while True:
            if not is_due:
                await asyncio.sleep(self._router.settings.reconnect_delay[0] / 4)
            self._resubscribed_at, is_due = monotonic(), False
            try:
                return await self._subscribe(healthy)
            except TandaError as error:
                if not error.retryable:
                    raise
                self._router.reconnector.log.warning(
                    "still resubscribing to %s: %s", self.queue, error
                )

    async def _subscribe(self, first: FilaSession | None = None) -> None:
        retry = Retry(self._router.settings.reconnect_wait)
        while True:
            session, first = first, None
            try:
                session = session or await self._router.leader(self.queue, retry.deadline)
                return await self._consume(session)
            except TandaError as error:
                await self._router.back_off(
                    retry, error, session, idempotent=True, queue=self.queue
                )

    async def _consume(self, session: FilaSession) -> None:
        # A repeated nack without a name would apply to a delivery of the new subscription.
        while not session.resumable and any(it._lease.nacked for it in self._taken):
            self._changed.clear()
            await self._changed.wait()
        if error := session.error:
            raise error._copy()
        self._credit = max(self._credit + self._room(), 1)  # A credit of 0 would mean no limit.
        body = self._encoded_queue + wire.u32(self._credit) + self._throttles
        self._owner.next_epoch()
        self._is_resumable = session.resumable
        if session.resumable:
            body += self._owner.encode(session.max_frame - wire.HEADER.size - len(body))
        self._id, self._interruption = session.next_id(), None
        session.sinks[self._id] = self
        try:
            reply = await session.request(Op.CONSUME, body, self._id)
        except BaseException as error:
            if self._ended:  # `_cancel` requeues what the broker may already have sent.
                self._session = session
                raise
            session.sinks.pop(self._id, None)
            if isinstance(error, asyncio.CancelledError):
                session.send(Op.CANCEL_CONSUME, self._id)
            raise
        self._session = session
        for delivery in self._handling:  # A new leader does not know the progress.
            delivery._lease.send_progress()
        hint = _hint(reply) if session.has_http_hints else ""
        self._leader = self._router.on_subscribed(self.queue, session, hint, self._changed.set)

    def _on_room(self) -> None:
        if self._session is None:
            self._changed.set()
        elif not self._grant_scheduled:
            self._grant_scheduled = True
            self._defer(self._grant)

    def _grant(self) -> None:
        self._grant_scheduled = False
        is_open = not self._interruption and not self._ended
        if self._session and is_open and (room := self._room()) > 0:
            self._credit += room
            self._session.send(Op.CREDIT, self._id, wire.u32(room))

    def _room(self) -> int:
        occupied = len(self._taken) + len(self._handling - self._taken)
        return self._prefetch - self._credit - self._untaken - occupied

    def _withhold_credit(self, delivery: AsyncDelivery) -> bool:
        """Count a delivery until `_on_handled`, even if its lease ends earlier.

        Return whether it is within the prefetch, which the credit of a `Consume` can exceed.
        """
        self._handling.add(delivery)
        return len(self._handling) <= self._prefetch

    def _on_handled(self, delivery: AsyncDelivery) -> None:
        self._handling.discard(delivery)
        if delivery not in self._taken:
            self._on_room()

    def _on_deliveries(self, body: Reader) -> None:
        count = body.u32()
        if count > self._credit:
            raise ProtocolError(f"the broker sent {count} messages for a credit of {self._credit}")
        for _ in range(count):
            delivery = AsyncDelivery(body, self._leases, self._owner, self._release)
            self._credit -= 1
            self._untaken += 1
            if self._ended:
                self._late.append(delivery)
            else:
                self._put(delivery)

    def _on_cancelled(self, message_id: bytes) -> None:
        self._leases.table.cancel(self._encoded_queue + message_id)

    def _on_interrupted(self, error: TandaError) -> None:
        self._interruption = error
        self._changed.set()

    def _on_taken(self, delivery: AsyncDelivery) -> None:
        self._untaken -= 1
        self._taken.add(delivery)
        if self._session is None:
            self._changed.set()

    def _release(self, delivery: AsyncDelivery) -> None:
        if delivery in self._taken:
            self._taken.remove(delivery)
            self._on_room()


def _hint(reply: Reader) -> str:
    """Return the address after the consumer's ID in a `ConsumeOk`, which may have none."""
    with suppress(ProtocolError):
        reply.string()
        return reply.string()
    return ""
