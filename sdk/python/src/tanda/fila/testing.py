"""Deliveries for the unit tests of handlers. They need no broker, and record their settlement.

delivery = FakeDelivery(fila.Message.json("emails", {"to": "nobody"}))
assert delivery.run(send_email) == Settlement("reject", "invalid address")
"""

from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from time import time
from typing import Any, Literal, cast
from uuid import uuid4

from .._portal import Portal
from . import _wire as wire
from ._blocking import Delivery
from ._delivery import COOLDOWN_PREFIX, POSTPONE_PREFIX, REJECT_PREFIX, REQUEUE, AsyncDelivery
from ._handler import check_handler, run_async, run_blocking
from ._lease import Lease, lease_lost
from ._message import Message, encode_message

__all__ = ["AsyncFakeDelivery", "FakeDelivery", "Settlement"]


_LEASE_MS = 30_000


@dataclass(frozen=True)
class Settlement:
    """How a delivery was settled."""

    action: Literal["ack", "nack", "reject", "requeue", "postpone", "cool_down"]
    error: str = ""
    retry_after: float | None = None
    """The delay of a nack, a postponement or a cooldown, in seconds."""


class AsyncFakeDelivery(AsyncDelivery):
    """A delivery of a payload, or of a `Message` with its queue, headers and fairness key."""

    settlement: Settlement | None
    extensions: list[float]
    """The seconds of each call of `extend`."""

    def __init__(self, message: Message | bytes | str, *, attempt: int = 1) -> None:
        if not isinstance(message, Message):
            message = Message("test", message)
        # Decoding the request gives the handler the same values as a broker would.
        sent = wire.Reader(encode_message(message))
        self.id = uuid4()
        self.queue = sent.string()
        self.headers = sent.string_map()
        self.payload = sent.take(sent.u32())
        self.fairness_key = sent.string() if sent.flag() else ""
        self.weight = sent.u32() if sent.flag() else 1
        self.attempt, self.redrives = attempt, 0
        self._enqueued_ms = self._leased_ms = round(time() * 1000)
        self._expires_ms = self._leased_ms + _LEASE_MS
        self._lease = Lease(self, b"", self._leased_ms, self._expires_ms)
        self._settled = False
        self.settlement = None
        self.extensions = []

    async def run(self, handler: Callable[[AsyncDelivery], Awaitable[object]]) -> Settlement:
        """Call `handler`, settle the delivery as a worker would, and return the settlement.

        Of the handler's errors, this method raises only a failed assertion.
        """
        check_handler(handler)
        with _raising_only_assertions():
            async with self.process():
                await run_async(handler, self)
        assert self.settlement
        return self.settlement

    async def _ack(self) -> None:
        self._record(Settlement("ack"))

    async def _nack(self, error: str, retry_after_ms: int | None) -> None:
        delay = None if retry_after_ms is None else retry_after_ms / 1000
        if error.startswith(REJECT_PREFIX):
            self._record(Settlement("reject", error.removeprefix(REJECT_PREFIX)))
        elif error.startswith(POSTPONE_PREFIX):
            self._record(Settlement("postpone", error.removeprefix(POSTPONE_PREFIX), delay))
        elif error.startswith(COOLDOWN_PREFIX):
            self._record(Settlement("cool_down", error.removeprefix(COOLDOWN_PREFIX), delay))
        elif (error, retry_after_ms) == (REQUEUE, 0):
            self._record(Settlement("requeue"))
        else:
            self._record(Settlement("nack", error, delay))

    async def _extend(self, millis: int) -> datetime:
        if self._settled:
            raise lease_lost()
        self.extensions.append(millis / 1000)
        return wire.timestamp(round(time() * 1000) + millis)

    def _record(self, settlement: Settlement) -> None:
        if self._settled:
            raise lease_lost()
        self._settled, self.settlement = True, settlement


class FakeDelivery(Delivery):
    """`AsyncFakeDelivery` for a blocking handler. A test may set `cancelled`."""

    _inner: AsyncFakeDelivery

    def __init__(self, message: Message | bytes | str, *, attempt: int = 1) -> None:
        super().__init__(cast(Portal, _Inline()), AsyncFakeDelivery(message, attempt=attempt))
        self.extensions = self._inner.extensions
        """The seconds of each call of `extend`."""

    def run(self, handler: Callable[[Delivery], object]) -> Settlement:
        """Call `handler`, settle the delivery as a worker would, and return the settlement.

        Of the handler's errors, this method raises only a failed assertion.
        """
        check_handler(handler)
        with _raising_only_assertions(), self.process():
            run_blocking(handler, self)
        assert self.settlement
        return self.settlement

    @property
    def settlement(self) -> Settlement | None:
        return self._inner.settlement


@contextmanager
def _raising_only_assertions() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if ExceptionGroup("", [error]).subgroup(AssertionError):  # Also searches nested groups.
            raise


class _Inline:
    """Replaces the portal, because the methods of a fake delivery never wait."""

    def run[T](self, coroutine: Coroutine[Any, Any, T]) -> T:
        try:
            coroutine.send(None)
        except StopIteration as stop:
            return cast(T, stop.value)
        raise AssertionError("a fake delivery has waited")
