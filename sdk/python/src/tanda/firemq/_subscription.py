"""A subscription that continues on each new connection."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from .._errors import ProtocolError, StaleDeliveryError, TandaError
from .._inbox import Inbox
from ._message import Delivery
from ._session import FireSession
from ._wire import Header, Op


class AsyncSubscription(Inbox[Delivery]):
    """An async iterator of deliveries. Leaving its `async with` block cancels it."""

    def __init__(self, request: Header, on_end: Callable[[AsyncSubscription], None]) -> None:
        super().__init__()
        self.queue: str = request["queue"]
        self._request = request
        self._id: int = request["sub"]
        self._prefetch: int = request["credit"]
        self._auto_ack: bool = request["no_ack"]
        self._on_end = on_end
        self._session: FireSession | None = None
        self._credit = self._owed = 0

    async def cancel(self) -> None:
        """Stop the deliveries, and requeue those not yet taken. The others can still be settled."""
        self._end()
        untaken = list(self._pop_all())
        session, self._session = self._session, None
        try:
            if session:
                with suppress(TandaError):  # A lost connection has the same effect.
                    await session.request(Op.UNSUBSCRIBE, {"sub": self._id})
        finally:
            if session:
                session.sinks.pop(self._id, None)
            with suppress(StaleDeliveryError):
                for delivery in untaken:
                    delivery.nack()

    async def _open(self, session: FireSession, queue: str) -> None:
        # Deliveries that need no ack survive a reconnect, and count against the new credit.
        self._credit, self._owed = self._prefetch - len(self._buffer), 0
        self._session = session
        session.sinks[self._id] = self
        try:
            await session.request(
                Op.SUBSCRIBE, {**self._request, "queue": queue, "credit": self._credit}
            )
        except BaseException as error:
            self._session = None
            session.sinks.pop(self._id, None)
            if isinstance(error, asyncio.CancelledError):
                session.send(Op.UNSUBSCRIBE, {"sub": self._id})
            raise

    def _on_delivery(self, delivery: Delivery) -> None:
        if self._credit <= 0:
            raise ProtocolError(f"the broker exceeded the prefetch of {self._prefetch}")
        self._credit -= 1
        if not self._auto_ack:
            delivery._session.unsettled[delivery._tag] = self
        if self._ended:
            delivery.nack()
        else:
            self._put(delivery)

    def _on_taken(self, delivery: Delivery) -> None:
        if self._auto_ack:
            self._on_settled()

    def _on_settled(self) -> None:
        self._owed += 1
        self._replenish()

    def _replenish(self) -> None:
        # A waiting application may settle nothing more until it receives another delivery.
        starved = self._readers and not self._credit and not self._buffer
        if self._session and self._owed >= (1 if starved else max(self._prefetch // 2, 1)):
            self._session.send(Op.CREDIT, {"sub": self._id, "credit": self._owed})
            self._credit, self._owed = self._credit + self._owed, 0

    def _on_cancelled(self, error: TandaError) -> None:
        self._session = None
        self._end(error)

    def _on_lost(self) -> None:
        self._session = None
        if not self._auto_ack:
            self._buffer.clear()

    def _end(self, error: TandaError | None = None) -> None:
        if not self._ended:
            super()._end(error)
            self._on_end(self)
