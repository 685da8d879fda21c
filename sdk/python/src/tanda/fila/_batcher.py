"""Joins concurrent calls into batch requests."""

import asyncio
import itertools
import struct
from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from operator import attrgetter
from time import monotonic

from .._cancel import cancel_all
from .._errors import ClosedError, ConnectionLostError, ProtocolError, ServerError, TandaError
from .._future import AnyFuture, reject, resolve
from .._loop import deferrer
from .._window import Window
from . import _wire as wire
from ._lease import Lease, lease_lost
from ._message import payload_size
from ._owner import NAME
from ._router import Retry, Router
from ._session import FilaSession, Reply, read_reply
from ._wire import Op, Reader

# Several batches in flight let the client encode while the broker writes to disk.
_BATCH_ITEMS = 256
# Within the lowest `limits.max_body` that a broker can have.
_BATCH_BYTES = 63 << 10
# The lowest `limits.max_message` that a broker can have.
_SMALL_MESSAGE_BYTES = 1 << 10
# The end of a lease, or a worker's shutdown, can shorten the wait of any item.
_DEADLINE_CHECK_INTERVAL = 1
# An item's name, and the kind of its value.
_TRAILER_BYTES = NAME.size + 1
_VALUES = {Op.ACK: attrgetter("result"), Op.EXTEND_LEASE: attrgetter("progress")}

Item = tuple[str, bytes, bool]
"""A queue, an encoded item, and whether the item may be repeated after an unknown outcome."""


@dataclass(slots=True)
class _Call[T]:
    number: int
    queue: str
    data: bytes
    idempotent: bool
    future: AnyFuture[T]
    deadline: float
    lease: Lease | None
    on_sent: Callable[[], None] | None
    retry: Retry | None = None
    refusal: TandaError | None = None
    """The error of the last attempt, unless an attempt may have taken effect."""
    is_overtaken: bool = False
    """The broker has stored a later message in the queue."""


class _Batch[T]:
    """The items of one request."""

    __slots__ = ("batcher", "calls", "session", "size", "values")

    def __init__(self, batcher: Batcher[T], session: FilaSession) -> None:
        self.batcher = batcher
        self.session = session
        self.calls: list[_Call[T]] = []
        self.size = 0
        self.values: dict[int, bytes] = {}
        """The encoded results or progress, by the index of their call."""

    def add(self, call: _Call[T]) -> bool:
        """Return False if the call needs another request."""
        size, value = self.size + len(call.data), b""
        if lease := call.lease:
            size += _TRAILER_BYTES
            if (read := self.batcher._read_value) and (found := read(lease)):
                size += len(value := self._encode_value(found, len(call.data)))
        if self.calls and (size > _BATCH_BYTES or len(self.calls) == _BATCH_ITEMS):
            return False
        if value:
            self.values[len(self.calls)] = value
        self.calls.append(call)
        self.size = size
        return True

    def done(self) -> bool:
        return False

    def set_result(self, reply: Reply) -> None:
        self.batcher._on_reply(self, reply)

    def set_exception(self, error: TandaError) -> None:
        # The client's state must show a lost connection before a caller learns of it.
        asyncio.get_running_loop().call_soon(self.batcher._on_reply, self, error)

    def _encode_value(self, value: wire.Value, item_bytes: int) -> bytes:
        """The broker disconnects after a request above its limit, and so after each repeat."""
        encoded, limit = wire.value(value), self.session.max_frame
        size = wire.HEADER.size + 4 + item_bytes + _TRAILER_BYTES + len(encoded)
        if size <= max(limit, _BATCH_BYTES):
            return encoded
        return wire.value(
            f"the result has {len(value)} bytes, and does not fit the broker's frame limit of "
            f"{limit}; raise that limit, or return less"
        )


class Batcher[T]:
    """Sends the items of one loop iteration together.

    An item's result is an error code and the `struct` format `fields`, whose values go to `build`.
    """

    def __init__(self, router: Router, op: Op, fields: str, build: Callable[..., T]) -> None:
        self._router = router
        self._op = op
        self._read_value = _VALUES.get(op)
        self._result = struct.Struct(">B" + fields)
        self._build = build
        self._numbers = itertools.count()
        self._waiting: list[_Call[T]] = []
        self._in_flight: set[_Batch[T]] = set()
        self._all_answered: asyncio.Future[None] | None = None
        self._resume_at: float | None = None
        self._scheduled = False
        self._task: asyncio.Task[None] | None = None
        """Runs only while items wait for a connection, a retry or earlier batches."""
        self.window = Window(router.settings.max_in_flight)
        router.reconnector.on_crash.append(self._fail_waiting)

    async def submit(
        self,
        item: Item,
        future: AnyFuture[T],
        lease: Lease | None = None,
        on_sent: Callable[[], None] | None = None,
    ) -> None:
        """Queue an item. A callback that `on_sent` schedules can add frames to the item's write."""
        if self.try_submit(item, future, lease, on_sent):
            return
        await self.window.acquire(size := len(item[1]))
        if error := self._router.reconnector.error:
            self.window.release(size)
            raise error._copy()
        self._add(item, future, lease, on_sent)

    def try_submit(
        self,
        item: Item,
        future: AnyFuture[T],
        lease: Lease | None = None,
        on_sent: Callable[[], None] | None = None,
    ) -> bool:
        """Like `submit`, but return False instead of waiting or raising."""
        if self._router.reconnector.error or not self.window.try_acquire(len(item[1])):
            return False
        self._add(item, future, lease, on_sent)
        return True

    def withdraw(self, future: AnyFuture[T], reason: str) -> None:
        """Fail an item that has no result yet. Unless it has left, it is never sent."""
        unknown = any(it.future is future for sent in self._in_flight for it in sent.calls)
        reconnector = self._router.reconnector
        if not reconnector.live:
            reason += f"; still reconnecting: {reconnector.last_failure}"
        error = ConnectionLostError(reason)._copy(outcome_unknown=unknown)
        for index, call in enumerate(self._waiting):
            if call.future is future:
                self._fail(self._waiting.pop(index), error)
                return
        reject(future, error)

    def write_through(self) -> None:
        """Pass the queued items to the kernel, because the caller may block the loop."""
        self._dispatch_now()
        if self._in_flight:
            self._router.write_through()

    async def close(self) -> None:
        """Fail the remaining items. The router must be closed."""
        await cancel_all([self._task])
        await self._await_replies()
        self._fail_waiting(ClosedError("the client is closed"))

    def _add(
        self,
        item: Item,
        future: AnyFuture[T],
        lease: Lease | None,
        on_sent: Callable[[], None] | None,
    ) -> None:
        deadline = monotonic() + self._router.settings.reconnect_wait
        self._waiting.append(_Call(next(self._numbers), *item, future, deadline, lease, on_sent))
        self._wake()

    def _wake(self) -> None:
        if not self._scheduled:
            self._scheduled = True
            deferrer()(self._on_wake)

    def _on_wake(self) -> None:
        self._scheduled = False
        self._dispatch_now()
        if self._waiting and self._task is None:
            self._task = self._router.reconnector.spawn(self._run(), "tanda-batcher")

    def _dispatch_now(self) -> None:
        is_due = self._waiting and self._task is None and self._resume_at is None
        if is_due and (default := self._router.any_now()):
            self._dispatch_to(default)

    async def _run(self) -> None:
        try:
            while self._waiting:
                if self._resume_at is None:
                    await self._dispatch()
                    continue
                # Later batches may be refused too. Waiting for them keeps the original order.
                await self._await_order()
                delay, self._resume_at = self._resume_at - monotonic(), None
                self._waiting.sort(key=lambda call: call.number)
                await asyncio.sleep(delay)
        finally:
            self._task = None

    async def _await_order(self) -> None:
        if self._op == Op.ENQUEUE:
            await self._await_replies()

    async def _await_replies(self) -> None:
        if self._in_flight:
            self._all_answered = self._all_answered or asyncio.Future()
            await asyncio.wait([self._all_answered])

    async def _dispatch(self) -> None:
        check_at = min(self._deadline(self._waiting[0]), monotonic() + _DEADLINE_CHECK_INTERVAL)
        try:
            default = await self._router.any(check_at)
        except TandaError as error:
            self._fail_waiting(error)
            return
        if self._resume_at is None and not self._dispatch_to(default):
            await self._await_order()

    def _dispatch_to(self, default: FilaSession) -> bool:
        """Send the queued items, unless they must wait for the batches in flight."""
        targets: dict[str, FilaSession] = {}
        for call in self._waiting:
            if call.queue not in targets:
                targets[call.queue] = self._router.shortcut(call.queue) or default
        if self._in_flight and self._op == Op.ENQUEUE and self._would_overtake(targets):
            return False
        batches: dict[FilaSession, _Batch[T]] = {}
        calls, self._waiting = self._waiting, []
        for call in calls:
            session = targets[call.queue]
            if call.future.done():  # The caller was cancelled.
                self.window.release(len(call.data))
            elif call.refusal and call.is_overtaken:
                self._fail(call, call.refusal)
            elif call.lease and not call.lease.allows_request(session.resumable):
                # After a nack that has worked, the client may have received the message again.
                if not (self._op == Op.NACK and call.lease.ended and self._settle_repeat(call)):
                    self._fail(call, lease_lost())
            elif not ((batch := batches.get(session)) and batch.add(call)):
                if batch:
                    self._send(batch)
                batches[session] = _Batch(self, session)
                batches[session].add(call)
        for batch in batches.values():
            self._send(batch)
        return True

    def _would_overtake(self, targets: dict[str, FilaSession]) -> bool:
        """A message on a new route must not overtake the messages on the old one."""
        sessions = set(targets.values())
        return any(
            targets.get(call.queue, sent.session) is not sent.session
            for sent in self._in_flight
            if sessions != {sent.session}
            for call in sent.calls
        )

    def _send(self, batch: _Batch[T]) -> None:
        items, trailer = [len(batch.calls).to_bytes(4)], []
        for call in batch.calls:
            items.append(call.data)
            if call.lease and batch.session.resumable:
                trailer.append(call.lease.name)
            if call.on_sent:
                call.on_sent()
        if batch.values and trailer:
            absent = wire.value(None)
            trailer += (batch.values.get(it, absent) for it in range(len(batch.calls)))
        self._in_flight.add(batch)
        batch.session.start(self._op, b"".join(items + trailer), batch)

    def _on_reply(self, sent: _Batch[T], reply: Reply | TandaError) -> None:
        self._in_flight.remove(sent)
        if self._all_answered and not self._in_flight:
            self._all_answered.set_result(None)
            self._all_answered = None
        if isinstance(reply, TandaError):
            self._on_failure(sent, reply)
            return
        try:
            results = self._decode(read_reply(self._op, reply), len(sent.calls))
        except TandaError as error:
            self._on_failure(sent, error)
            return
        if self._op == Op.ENQUEUE:
            self._mark_overtaken(sent, results)
        for call, (code, value) in zip(sent.calls, results, strict=True):
            is_gone = code and code == wire.ErrorCode.MESSAGE_NOT_FOUND
            if call.lease and (is_gone or (not code and self._op != Op.EXTEND_LEASE)):
                call.lease.ended = call.lease.is_answered = True
            if not code:
                self.window.release(len(call.data))
                resolve(call.future, value)
            elif not (is_gone and self._op != Op.EXTEND_LEASE and self._settle_repeat(call)):
                refusal = wire.server_error(code, f"{self._op.name} on {call.queue!r}")
                self._fail(call, self._with_size(refusal, call))

    def _mark_overtaken(self, sent: _Batch[T], results: list[tuple[int, T]]) -> None:
        last = sent.calls[-1].number
        older = [it for it in self._waiting if it.refusal]
        for batch in self._in_flight:
            if batch.calls[0].number < last:
                older += batch.calls
        if older:
            pairs = zip(sent.calls, results, strict=True)
            stored = {call.queue: call.number for call, (code, _) in pairs if not code}
            for call in older:
                call.is_overtaken |= stored.get(call.queue, 0) > call.number

    def _on_failure(self, sent: _Batch[T], error: TandaError) -> None:
        self._router.on_failure(sent.session, error, None)
        for call in sent.calls:
            # The broker disconnects once the frames of a request exceed its limit.
            is_large = len(call.data) > sent.session.max_frame
            self._retry(call, self._with_size(error, call) if is_large else error)

    def _settle_repeat(self, call: _Call[T]) -> bool:
        """Complete a worker's settlement if an earlier attempt of it may have ended the lease."""
        if not (
            call.lease and call.lease.is_of_worker and call.retry and call.retry.outcome_unknown
        ):
            return False
        self.window.release(len(call.data))
        resolve(call.future, self._build())
        return True

    def _with_size(self, error: TandaError, call: _Call[T]) -> TandaError:
        """Add the size of a message to an error that it may have caused."""
        is_invalid = isinstance(error, ServerError) and error.code == wire.ErrorCode.INVALID_FRAME
        if self._op != Op.ENQUEUE or not (is_invalid or isinstance(error, ConnectionLostError)):
            return error
        if (size := payload_size(call.data)) <= _SMALL_MESSAGE_BYTES:
            return error
        error = error._copy()
        text = (
            f"{error}; the payload has {size} bytes, so check that it is within "
            "the broker's limits.max_message and limits.max_body"
        )
        error.args = (text,)
        return error

    def _decode(self, reply: Reader, count: int) -> list[tuple[int, T]]:
        try:
            if (found := reply.u32()) != count:
                raise ProtocolError(f"the reply has {found} results for {count} items")
            rows = self._result.iter_unpack(reply.take(count * self._result.size))
            results = [(row[0], self._build(*row[1:])) for row in rows]
            for _ in range(reply.u16() if self._op == Op.ENQUEUE else 0):
                queue, _node_id, address = reply.string(), reply.u64(), reply.string()
                self._router.learn(queue, address)
        except ProtocolError as error:
            raise wire.invalid_reply(error) from None
        return results

    def _retry(self, call: _Call[T], error: TandaError) -> None:
        call.retry = call.retry or Retry(self._router.settings.reconnect_wait)
        call.deadline = call.retry.deadline
        delay = call.retry.delay(error, idempotent=call.idempotent, until=self._persistence(call))
        if delay is None or self._router.reconnector.error:
            self._fail(call, error)
        else:
            call.refusal = None if call.retry.outcome_unknown else error
            self._waiting.append(call)
            self._resume_at = max(self._resume_at or 0, monotonic() + delay)
            self._wake()

    def _deadline(self, call: _Call[T]) -> float:
        return max(call.deadline, self._persistence(call))

    def _persistence(self, call: _Call[T]) -> float:
        """Return the time until which a worker's request outlasts `reconnect_wait`."""
        if not (call.lease and call.lease.is_persistent) or call.future.done():
            return 0
        # A restarted broker or a new leader gives each lease a whole visibility timeout again.
        is_endless = self._op != Op.EXTEND_LEASE and self._router.resumable
        return inf if is_endless else call.lease.deadline

    def _fail_waiting(self, error: TandaError) -> None:
        """Fail the items whose time is up, or all of them if waiting cannot help."""
        now = monotonic()
        calls, self._waiting = self._waiting, []
        for call in calls:
            if isinstance(error, ConnectionLostError) and self._deadline(call) > now:
                self._waiting.append(call)
            else:
                self._fail(call, error)

    def _fail(self, call: _Call[T], error: TandaError) -> None:
        self.window.release(len(call.data))
        reject(call.future, call.retry.final(error) if call.retry else error._copy())
