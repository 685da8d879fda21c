"""Sends messages."""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from uuid import UUID

from .._errors import ProtocolError, TandaError
from .._window import submit_all
from . import _wire as wire
from ._batcher import Batcher, Item
from ._router import Router
from ._wire import Op


@dataclass(slots=True)
class Message:
    """A message to enqueue. A `str` payload is encoded as UTF-8."""

    queue: str
    payload: bytes | str = field(repr=False)
    _: KW_ONLY
    headers: Mapping[str, str] | None = field(default=None, repr=False)
    fairness_key: str | None = None
    """The group, such as a tenant, that shares deliveries fairly with the other groups."""
    weight: int | None = None
    """The fairness key's share of the deliveries."""
    delay: float | None = None
    """The seconds before the message can be delivered."""
    idempotency_key: str | None = None
    """The queue stores only the first message with this key."""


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


def encode_message(message: Message) -> bytes:
    return b"".join(
        (
            wire.string(message.queue),
            wire.string_map(message.headers) if message.headers else b"\0\0",
            wire.blob(message.payload),
            wire.optional(wire.string, message.fairness_key),
            wire.optional(wire.u32, message.weight),
            wire.optional(wire.millis, message.delay),
            wire.optional(wire.string, message.idempotency_key),
        )
    )


class AsyncProducer:
    """Sends messages. Concurrent calls share requests."""

    def __init__(self, router: Router) -> None:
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
        await self._batcher.submit(self._encode(message), future)
        return future

    async def send_batch(self, messages: Iterable[Message]) -> list[Receipt | TandaError]:
        """Send the messages in order, and return the receipt or the error of each."""
        return await submit_all(messages, self.submit)

    def _encode(self, message: Message) -> Item:
        return (
            message.queue,
            encode_message(message),
            self._resend and bool(message.idempotency_key),
        )
