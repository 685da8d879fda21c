"""Leased messages and their settlement."""

import asyncio
import json
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import datetime
from functools import cached_property, partial
from time import monotonic
from typing import Any, Literal
from uuid import UUID

from .._arguments import Duration, invalid, to_delay, to_millis
from .._errors import LeaseLostError, TandaError
from . import _wire as wire
from ._batcher import Batcher
from ._failure import MAX_ERROR_LENGTH, PermanentError, describe, is_permanent
from ._lease import Lease, LeaseTable, lease_lost
from ._owner import Owner
from ._retries import Retries
from ._router import Router
from ._wire import Op, Reader

CancelCause = Literal["timeout", "lease_lost", "shutdown"]

_TAIL = struct.Struct(">IIIQQQ")
REQUEUE = "tanda:requeue"
REJECT_PREFIX = "tanda:reject:"
POSTPONE_PREFIX = "tanda:postpone:"
COOLDOWN_PREFIX = "tanda:cooldown:"
_PREFIXES = REJECT_PREFIX, POSTPONE_PREFIX, COOLDOWN_PREFIX


class Leases:
    """A client's leases, and the batchers that settle and extend them."""

    def __init__(self, router: Router) -> None:
        self.router = router
        self.table = LeaseTable()
        self.acks = Batcher(router, Op.ACK, "", lambda: None)
        self.nacks = Batcher(router, Op.NACK, "", lambda: None)
        self.extensions = Batcher(router, Op.EXTEND_LEASE, "Q", int)


class Envelope:
    """The content of a delivery."""

    queue: str
    headers: dict[str, str]
    payload: bytes
    fairness_key: str
    weight: int
    attempt: int
    """1 for the first delivery."""
    redrives: int
    cancel_cause: CancelCause | None = None
    """Why the worker has cancelled the handler."""
    _lease: Lease

    def __init__(self, reader: Reader) -> None:
        self._id = reader.take(16)
        self.queue = reader.string()
        self.headers = reader.string_map()
        self.payload = reader.take(reader.u32())
        self.fairness_key = reader.string()
        self.weight, self.attempt, self.redrives, *times = reader.unpack(_TAIL)
        self._enqueued_ms, self._leased_ms, self._expires_ms = times

    @cached_property
    def id(self) -> UUID:
        return UUID(bytes=self._id)

    @property
    def enqueued_at(self) -> datetime:
        return wire.timestamp(self._enqueued_ms)

    @property
    def leased_at(self) -> datetime:
        return wire.timestamp(self._leased_ms)

    @property
    def lease_expires_at(self) -> datetime:
        """The end of the lease when the message was delivered, by the broker's clock."""
        return wire.timestamp(self._expires_ms)

    def text(self) -> str:
        """Decode the payload as UTF-8."""
        return self.payload.decode()

    def json(self, *, permanent: bool = False) -> Any:
        """Decode the payload as JSON. With `permanent`, a failure raises `PermanentError`."""
        try:
            return json.loads(self.payload)
        except (ValueError, RecursionError) as error:
            if permanent:
                raise PermanentError(f"the payload is not valid JSON: {error}") from error
            raise

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.id} of {self.queue!r}, attempt {self.attempt}>"


class AsyncDelivery(Envelope):
    """A leased message. Its methods raise `LeaseLostError` once the lease has ended.

    Leases outlive connections, so the client repeats a call whose connection was lost. If the first
    attempt had succeeded, the `LeaseLostError` of the second has `outcome_unknown`. In a worker,
    the second counts as a success.
    """

    _retries = Retries()

    def __init__(
        self,
        reader: Reader,
        leases: Leases,
        owner: Owner,
        release: Callable[[AsyncDelivery], None],
    ) -> None:
        super().__init__(reader)
        self._leases = leases
        self._release = release
        self._settled = False
        self._extending = 0
        self._key = wire.string(self.queue) + self._id
        name = owner.name(self.attempt, self.redrives)
        self._lease = Lease(self, name, self._leased_ms, self._expires_ms)
        leases.table.add(self._key, self._lease)

    async def ack(self) -> None:
        """Remove the message from its queue."""
        await self._ack()

    async def nack(self, error: str = "", *, retry_after: Duration | None = None) -> None:
        """Fail this attempt. The queue's policy retries or dead-letters the message.

        `error` goes to the queue's `on_failure` script. `retry_after` replaces the policy's delay.
        """
        _check_text("error", error)
        millis = None
        if retry_after is not None:
            millis = to_millis("retry_after", to_delay("retry_after", retry_after))
        # The broker must not mistake an ordinary error for a rejection or a postponement.
        await self._nack(f" {error}" if error.startswith(_PREFIXES) else error, millis)

    async def reject(self, error: str = "") -> None:
        """Dead-letter the message without a retry."""
        _check_text("error", error)
        await self._nack(REJECT_PREFIX + error, 0)

    async def postpone(self, delay: Duration, reason: str = "") -> None:
        """Return the message to its queue, where it waits for `delay`, without using an attempt.

        The delay is at least 1 ms. The message's history shows `reason`. A broker without this
        extension treats the call as a nack with that delay.
        """
        await self._postpone(POSTPONE_PREFIX, delay, reason)

    async def cool_down(self, delay: Duration, reason: str = "") -> None:
        """Postpone the message, and start no other delivery of its fairness key meanwhile."""
        await self._postpone(COOLDOWN_PREFIX, delay, reason)

    async def requeue(self) -> None:
        """Return the message to its queue without using an attempt."""
        await self._nack(REQUEUE, 0)

    async def extend(self, seconds: Duration) -> datetime:
        """Let the lease end `seconds` from now, and return that time by the broker's clock."""
        return await self._extend(to_millis("seconds", seconds))

    @asynccontextmanager
    async def process(self) -> AsyncIterator[None]:
        """Ack after the block, or nack if it raises, unless the block settles the message."""
        try:
            yield
        except Exception as error:
            if not self._settled:
                await self._fail(error)
            raise
        if not self._settled:
            await self.ack()

    async def _fail(self, error: BaseException) -> None:
        if is_permanent(error) or self.attempt >= self._retries.attempts:
            await self.reject(describe(error))
        else:
            reason = self._retries.reason(describe(error))
            await self.nack(reason, retry_after=self._retries.delay(self.attempt))

    async def _postpone(self, prefix: str, delay: Duration, reason: str) -> None:
        _check_text("reason", reason)
        # The broker takes a postponement without a delay for a failure.
        await self._nack(prefix + reason, max(to_millis("delay", to_delay("delay", delay)), 1))

    async def _ack(self) -> None:
        await self._settle(self._leases.acks, b"")

    def _try_ack(self) -> asyncio.Future[None] | None:
        """Start an ack without a task, unless it would fail or wait. `_end_ack` must follow."""
        if self._settled or not self._lease.held:
            return None
        future: asyncio.Future[None] = asyncio.Future()
        item = self.queue, self._key, True
        on_sent = partial(self._release, self)
        self._settled = self._leases.acks.try_submit(item, future, self._lease, on_sent)
        return future if self._settled else None

    def _end_ack(self) -> None:
        self._lease.ended = True
        self._release(self)

    async def _nack(self, error: str, retry_after_ms: int | None) -> None:
        await self._settle(self._leases.nacks, encode_nack(error, retry_after_ms))

    async def _extend(self, millis: int) -> datetime:
        start = monotonic()
        self._extending += 1
        try:
            expires_ms = await self._call(self._leases.extensions, wire.u64(millis))
        finally:
            self._extending -= 1
        self._lease.on_extended(start, millis / 1000, expires_ms)
        return wire.timestamp(expires_ms)

    async def _settle(self, batcher: Batcher[None], fields: bytes) -> None:
        self._settled = True
        try:
            await self._call(batcher, fields)
            self._lease.ended = True
        finally:
            self._release(self)

    async def _call[T](self, batcher: Batcher[T], fields: bytes) -> T:
        lease = self._lease
        if lease.nacked or not lease.allows_request(self._leases.router.resumable):
            self._release(self)
            raise lease_lost()
        lease.nacked = is_nack = batcher is self._leases.nacks
        future: asyncio.Future[T] = asyncio.Future()
        # The broker commits an ack and the next lease together if the credit follows at once.
        on_sent = partial(self._release, self) if batcher is self._leases.acks else None
        try:
            await batcher.submit((self.queue, self._key + fields, True), future, lease, on_sent)
            return await future
        except LeaseLostError:
            lease.ended = True
            self._release(self)
            raise
        except TandaError as error:
            if is_nack:
                lease.nacked = error.outcome_unknown
            raise


def encode_nack(error: str, retry_after_ms: int | None) -> bytes:
    reason = wire.string(error[:MAX_ERROR_LENGTH].encode(errors="replace").decode())
    return reason + wire.optional(wire.u64, retry_after_ms)


def _check_text(name: str, text: object) -> None:
    if not isinstance(text, str):
        raise invalid(name, text, "use a string")
