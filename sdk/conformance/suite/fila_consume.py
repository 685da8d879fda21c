"""The scripted server's side of a subscription, and the trailers of the capability `RESUME`."""

import struct
import uuid
from typing import NamedTuple

from .checks import LONG_MS, now_ms
from .fila_peer import Code, FilaConnection, Frame, Op, string

QUEUE = "q"


class Lease(NamedTuple):
    message: uuid.UUID
    epoch: int
    attempt: int
    redrives: int

    @property
    def item(self) -> bytes:
        """The start of a request that settles or renews only this lease."""
        return b"\0\0\0\1" + string(QUEUE) + self.message.bytes

    def trailer(self, worker: int) -> bytes:
        return struct.pack(">QIII", worker, self.epoch, self.attempt, self.redrives)


class Consume:
    """A `Consume` without throttles. Without a trailer, `worker` is 0."""

    def __init__(self, server: FilaConnection, frame: Frame | None = None) -> None:
        self._server = server
        self.frame = frame or server.expect(Op.CONSUME)
        self.trailer = self.frame.body[len(string(QUEUE)) + 6 :]
        self.worker, self.epoch, count = struct.unpack_from(">QII", self.trailer or bytes(16))
        entries = list(struct.iter_unpack(">16sIII", self.trailer[16:]))
        assert len(entries) == count, f"the trailer counts {count} entries, but has {len(entries)}"
        self.held = sorted(Lease(uuid.UUID(bytes=message), *rest) for message, *rest in entries)

    def accept(self) -> Consume:
        self._server.send(Op.CONSUME_OK, self.frame.request, string("consumer"))
        return self

    def deliver(self, lease_ms: int = LONG_MS, age_ms: int = 0) -> Lease:
        # The numbers differ, so that a swap of two fields shows.
        lease = Lease(uuid.uuid4(), self.epoch, attempt=7, redrives=5)
        leased_at = now_ms() - age_ms
        body = b"\0\0\0\1" + lease.message.bytes + string(QUEUE) + b"\0\0" + b"\0\0\0\2hi" + string("")
        body += struct.pack(">IIIQQQ", 1, lease.attempt, lease.redrives, 1, leased_at, leased_at + lease_ms)
        self._server.send(Op.DELIVERY, self.frame.request, body)
        return lease

    def interrupt(self) -> Consume:
        """Returns the next `Consume` on the same connection."""
        self._server.refuse(self.frame, Code.NODE_NOT_READY, resubscribe="now")
        # A client may cancel the subscription that has ended.
        while (frame := self._server.expect(Op.CONSUME, Op.CANCEL_CONSUME)).op != Op.CONSUME:
            assert frame.request == self.frame.request
        return Consume(self._server, frame)


def answer(server: FilaConnection, request: Frame, code: int = 0) -> bytes:
    """Answers an ack, a nack or a renewal of one lease, and returns the request's body."""
    result = b"\0\0\0\1" + bytes([code])
    if request.op == Op.EXTEND_LEASE:
        (by_ms,) = struct.unpack_from(">Q", request.body, 4 + len(string(QUEUE)) + 16)
        result += struct.pack(">Q", 0 if code else now_ms() + by_ms)
    server.send(request.op + 1, request.request, result)
    return request.body
