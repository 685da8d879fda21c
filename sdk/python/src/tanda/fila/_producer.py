"""Sends messages."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING
from uuid import UUID

from .._errors import ProtocolError, TandaError
from .._window import submit_all
from ._batcher import Batcher, Item
from ._message import Message, encode_message
from ._router import Router
from ._wire import Op

if TYPE_CHECKING:
    from ._tracing import Tracing


class Receipt:
    """The broker's confirmation of a message."""

    __slots__ = ("_id", "duplicate")

    duplicate: bool
    """Whether the queue already had the message, and so did not store it again."""

    def __init__(self, message_id: bytes, duplicate: int) -> None:
        if duplicate > 1:
            raise ProtocolError(f"a duplicate flag is {duplicate}, not 0 or 1")
        self._id = message_id
        self.duplicate = duplicate == 1

    @property
    def id(self) -> UUID:
        """The message's ID, or for a duplicate that of the first message."""
        return UUID(bytes=self._id)

    def __repr__(self) -> str:
        return f"<Receipt {self.id}, duplicate={self.duplicate}>"


class AsyncProducer:
    """Sends messages. Concurrent calls share requests."""

    def __init__(
        self, router: Router, priority_header: str, ttl_header: str, tracing: Tracing | None
    ) -> None:
        self._priority_header = priority_header
        self._ttl_header = ttl_header
        self._tracing = tracing
        self._resend = router.settings.resend
        self._batcher = Batcher(router, Op.ENQUEUE, "16sB", Receipt)

    async def send(self, message: Message) -> Receipt:
        """Send a message, and return once it is on disk."""
        return await (await self.submit(message))

    async def submit(self, message: Message) -> asyncio.Future[Receipt]:
        """Start sending a message, and return a future of its receipt.

        The call waits only while `max_in_flight` messages are unconfirmed.
        """
        future: asyncio.Future[Receipt] = asyncio.Future()
        if self._tracing:
            with self._tracing.send(message) as span:
                await self._batcher.submit(self._encode(span.message), future)
                return span.end_with(future)
        await self._batcher.submit(self._encode(message), future)
        return future

    async def send_batch(self, messages: Iterable[Message]) -> list[Receipt | TandaError]:
        """Send the messages in order, and return the receipt or the error of each."""
        return await submit_all(messages, self.submit)

    async def _send_within(self, message: Message, seconds: float, reason: str) -> Receipt:
        """Like `send`, but without a span, and fail with `reason` after `seconds`."""
        future: asyncio.Future[Receipt] = asyncio.Future()
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(seconds):
                    if seconds > 0:
                        await self._batcher.submit(self._encode(message), future)
                        await asyncio.wait([future])
            if not future.done():
                self._batcher.withdraw(future, reason)
            return future.result()
        finally:
            future.cancel()

    def _encode(self, message: Message) -> Item:
        return (
            message.queue,
            encode_message(message, self._priority_header, self._ttl_header),
            self._resend and message.idempotency_key not in (None, ""),
        )
