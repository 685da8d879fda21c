"""The protocol state of one Fila connection."""

import asyncio
import os
import socket
from typing import Protocol

from .._errors import ProtocolError, ServerError, TandaError, connection_closed
from .._link import Link
from .._options import Settings
from .._session import HANDSHAKE_FRAME_SIZE, Request, Session
from . import _wire as wire
from ._upgrade import UpgradeExchange
from ._wire import ErrorCode, Op, Reader

_VERSION = 1
_CREDIT_FLOW_CONTROL = 1
_HTTP_HINTS = 1 << 30
_RESUME = 1 << 31
_CANCELLED = wire.string("tanda:cancelled")
_DRAIN_TIMEOUT = 5
_DEFAULT_MAX_FRAME = 16 << 20
_MAX_REQUEST_ID = 2**31 - 1
_MAX_PARTIAL_BODIES = 1024
# Leaves room for the process ID in the 255 bytes of a name.
_MAX_HOST_SIZE = 240
# The dialer limits the handshake. The time of the others grows with the size of the queue.
_UNTIMED = Op.HANDSHAKE, Op.MOVE_QUEUE_LEADER, Op.REDRIVE


Reply = tuple[int, bytes]
"""An opcode and a body."""


def read_reply(op: Op, reply: Reply) -> Reader:
    reply_op, body = reply
    if reply_op != op.reply:
        raise wire.invalid_reply(f"the reply to {op.name} has the opcode {reply_op:#04x}")
    return Reader(body)


class Sink(Protocol):
    """Receives the frames of a subscription."""

    def _on_deliveries(self, body: Reader) -> None: ...
    def _on_cancelled(self, message_id: bytes) -> None: ...
    def _on_interrupted(self, error: TandaError) -> None: ...


class FilaSession(Session[Reply]):
    def __init__(self, link: Link, settings: Settings) -> None:
        super().__init__(link, settings)
        self.max_frame = HANDSHAKE_FRAME_SIZE
        self.resumable = False
        """Whether both sides have the capability `TANDA_RESUME`."""
        self.has_http_hints = False
        """Whether hints name the leader's HTTP listener instead of its Fila listener."""
        self._drain_timer: asyncio.TimerHandle | None = None
        self.sinks: dict[int, Sink] = {}
        self._node_id = 0
        self._last_id = 0
        self._renewal_id: int | None = None
        self._partial: dict[int, tuple[int, bytearray]] = {}
        self._partial_size = 0
        self._upgrading: UpgradeExchange | None = None
        self._upgraded = asyncio.Event()

    async def handshake(self, api_key: str | None) -> None:
        if upgrade := self._settings.upgrade:
            secure = self._settings.tls is not None
            self._upgrading = UpgradeExchange(upgrade, self.link.address, secure=secure)
            self.link.write(self._upgrading.request(api_key))
            await self._upgraded.wait()
            api_key = None  # The connection keeps the login of the request.
        key = wire.optional(wire.string, api_key, "the API key or token")
        offered = _CREDIT_FLOW_CONTROL | _RESUME | (_HTTP_HINTS if upgrade else 0)
        body = wire.u16(_VERSION) + key + wire.u32(offered)
        reply = await self.request(Op.HANDSHAKE, body, 0)
        version, self._node_id, max_frame, capabilities = (
            reply.u16(),
            reply.u64(),
            reply.u32(),
            reply.u32(),
        )
        self.resumable = bool(capabilities & _RESUME)
        self.has_http_hints = bool(capabilities & offered & _HTTP_HINTS)
        self.max_frame = max_frame or _DEFAULT_MAX_FRAME
        if version != _VERSION:
            raise wire.server_error(
                ErrorCode.UNSUPPORTED_VERSION, f"the broker chose version {version}, not {_VERSION}"
            )
        if self.max_frame <= wire.HEADER.size:
            raise ProtocolError(f"the broker's frame limit of {max_frame} bytes fits no body")
        self._framer.limit = self._settings.max_receive_size
        name = _default_name() if self._settings.name is None else self._settings.name
        if name:
            self.send(Op.PING, self.next_id(), wire.string("tanda:name") + wire.string(name))

    async def check_ready(self) -> None:
        """Without authentication, even a node that cannot serve completes the handshake."""
        if self._node_id:
            await self.request(Op.PING, wire.string("tanda:ready"))

    async def renew_token(self, token: str) -> None:
        self._renewal_id = self.next_id()
        body = wire.string("tanda:token") + wire.string(token, "the token")
        await self.request(Op.PING, body, self._renewal_id)

    def next_id(self) -> int:
        while True:
            self._last_id = self._last_id % _MAX_REQUEST_ID + 1
            if self._last_id not in self._requests and self._last_id not in self.sinks:
                return self._last_id

    async def request(self, op: Op, body: bytes = b"", request_id: int | None = None) -> Reader:
        if request_id is None:
            request_id = self.next_id()
        reply = self._expect(request_id, timed=op not in _UNTIMED)
        self.send(op, request_id, body)
        return read_reply(op, await reply)

    def start(self, op: Op, body: bytes, request: Request[Reply]) -> None:
        """Like `request`, without a future. The session must have no `error`."""
        self._requests[request_id := self.next_id()] = request
        self._start_deadline(request_id)
        self.send(op, request_id, body)

    def send(self, op: Op, request_id: int, body: bytes = b"") -> None:
        if self.stopping:
            return
        for frame in wire.frames(op, request_id, body, self.max_frame):
            self.link.write(frame)

    def on_data(self, data: bytes) -> None:
        if self._upgrading:
            if (rest := self._upgrading.feed(data)) is None:
                return
            self._upgrading, data = None, rest
            self._upgraded.set()
        super().on_data(data)

    def on_idle(self) -> None:
        self.send(Op.PING, self.next_id())

    def on_lost(self, error: TandaError) -> None:
        super().on_lost(error)
        self._upgraded.set()
        if self._drain_timer:
            self._drain_timer.cancel()
        self._interrupt_sinks(error)

    def _leaves_outcomes_unknown(self) -> bool:
        return not (self.stopping and self.resumable)

    def _on_disconnect(self) -> None:
        """Keep reading until the socket closes, because a broker may send replies afterwards."""
        if self.stopping is None:
            error = self.stopping = connection_closed(f"{self.link.address} closed the connection")
            self._drain_timer = self._loop.call_later(_DRAIN_TIMEOUT, self.link.abort, error)
            self.lost.set()
            self._interrupt_sinks(error)

    def _interrupt_sinks(self, error: TandaError) -> None:
        while self.sinks:
            self.sinks.popitem()[1]._on_interrupted(error)

    def _on_frame(self, frame: bytes) -> None:
        if len(frame) < wire.HEADER.size:
            raise ProtocolError(f"a frame of {len(frame)} bytes has no complete header")
        op, flags, request_id = wire.HEADER.unpack_from(frame)
        body = self._reassemble(op, flags, request_id, frame[wire.HEADER.size :])
        if body is None:
            return
        if op == Op.PING:
            if self.link.writable.is_set():  # A peer that does not read must not fill the buffer.
                self.send(Op.PONG, request_id)
            if body.startswith(_CANCELLED):
                reader = Reader(body.removeprefix(_CANCELLED))
                if sink := self.sinks.get(reader.u32()):
                    sink._on_cancelled(reader.take(16))
        elif op == Op.DISCONNECT:
            self._on_disconnect()
        elif op == Op.DELIVERY and request_id in self.sinks:
            self.sinks[request_id]._on_deliveries(Reader(body))
        elif op == Op.ERROR:
            reader = Reader(body)
            error = wire.server_error(reader.u8(), reader.string(), reader.string_map())
            self._on_error(request_id, error)
        elif request := self._take(request_id):
            request.set_result((op, body))

    def _on_error(self, request_id: int, error: ServerError) -> None:
        if self.renewal and error.code == ErrorCode.UNAUTHORIZED and request_id != self._renewal_id:
            # The token has expired. Subscriptions continue on a connection with a new one.
            self._on_fatal(error)
        elif request := self._take(request_id):
            request.set_exception(error)
        elif sink := self.sinks.pop(request_id, None):
            sink._on_interrupted(error)
        elif request_id == 0:
            self._on_fatal(error)

    def _reassemble(self, op: int, flags: int, request_id: int, chunk: bytes) -> bytes | None:
        if not flags & wire.CONTINUATION and request_id not in self._partial:
            return chunk
        first_op, body = self._partial.setdefault(request_id, (op, bytearray()))
        if op != first_op:
            raise ProtocolError(f"a body with the opcode {first_op:#04x} continues as {op:#04x}")
        body += chunk
        self._partial_size += len(chunk)
        if self._partial_size > self._framer.limit or len(self._partial) > _MAX_PARTIAL_BODIES:
            raise ProtocolError(
                f"{len(self._partial)} unfinished bodies have {self._partial_size} bytes; the "
                f"limits are {_MAX_PARTIAL_BODIES} and max_receive_size ({self._framer.limit})"
            )
        if flags & wire.CONTINUATION:
            return None
        del self._partial[request_id]
        self._partial_size -= len(body)
        return bytes(body)


def _default_name() -> str:
    """Each connection calls this, because a forked process has another ID."""
    host = os.fsencode(socket.gethostname())[:_MAX_HOST_SIZE].decode(errors="ignore")
    return f"{host}:{os.getpid()}"
