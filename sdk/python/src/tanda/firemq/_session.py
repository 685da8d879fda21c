"""The protocol state of one FireMQ connection."""

import asyncio
import itertools
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from .. import __version__
from .._errors import ProtocolError, StaleDeliveryError, TandaError
from .._link import Link
from .._log import Log
from .._options import Settings
from .._session import Session
from . import _wire as wire
from ._endpoint import Endpoint
from ._message import Delivery
from ._requeues import DelayedRequeues
from ._wire import Header, Op

_HELLO, _CLOSE = -1, -2  # These two requests have no ID on the wire.
_DEFAULT_MAX_FRAME = 16 << 20


class Sink(Protocol):
    """Receives the frames of a subscription."""

    def _on_delivery(self, delivery: Delivery) -> None: ...
    def _on_settled(self) -> None: ...
    def _on_cancelled(self, error: TandaError) -> None: ...
    def _on_lost(self) -> None: ...


class Confirms(Protocol):
    """Receives the outcomes of publishes."""

    def on_confirm(self, header: Header) -> None: ...
    def on_return(self, header: Header) -> None: ...
    def on_lost(self, error: TandaError) -> None: ...


class FireSession(Session[tuple[Header, bytes]]):
    def __init__(self, link: Link, settings: Settings) -> None:
        super().__init__(link, settings)
        self.max_frame = 0
        """The broker's frame limit; 0 before `welcome`."""
        self.flowing = asyncio.Event()
        self.flowing.set()
        self.sinks: dict[int, Sink] = {}
        self.unsettled: dict[int, Sink | None] = {}
        self._requeues = DelayedRequeues(self._requeue_unsettled)
        self.log = Log()
        self.confirms: Confirms | None = None
        """Only the session that wins its round of attempts gets the client's publisher."""
        self.heartbeat = 0
        self._ids = itertools.count(1)
        self._thread = threading.get_ident()

    async def hello(self, endpoint: Endpoint, heartbeat: int, external: bool) -> None:
        """Log in, and negotiate the heartbeat interval."""
        plain = {"mech": "plain", "user": endpoint.user, "pass": endpoint.password}
        reply = self._expect(_HELLO, timed=False)  # The dialer limits the handshake.
        if endpoint.websocket_path is None:
            self.link.write(b"FMQ1")
        client = {"name": "tanda-client", "version": __version__, "lang": "python"}
        if self._settings.name:
            client["connection_name"] = self._settings.name
        hello = {
            "ver": 1,
            "vhost": endpoint.vhost,
            "auth": {"mech": "external"} if external else plain,
            "heartbeat": heartbeat,
            "client": client,
        }
        self.link.write(wire.encode(Op.HELLO, hello))
        welcome, _ = await reply
        if welcome.get("ver") != 1:
            raise ProtocolError(f"the broker speaks version {welcome.get('ver')}, not 1")
        offered: int = welcome.get("heartbeat", 0)
        self.heartbeat = min(offered, heartbeat) or offered or heartbeat

    async def renew_token(self, token: str) -> None:
        await self.request(Op.HELLO, {"auth": {"mech": "plain", "pass": token}})

    async def request(self, op: Op, header: Header) -> tuple[Header, bytes]:
        request_id = next(self._ids)
        self.send(op, {"rid": request_id, **header})
        return await self._expect(request_id)

    async def goodbye(self) -> None:
        """Wait until the broker has handled all earlier frames."""
        self.send(Op.CLOSE, {"code": 200})
        await self._expect(_CLOSE)

    def send(self, op: Op, header: Header) -> None:
        frame = wire.encode(op, header)
        wire.check_size(frame, self.max_frame)
        self.link.write(frame)

    def settle(self, op: Op, header: Header) -> None:
        """Send an ack or a nack, from any thread."""
        self._on_loop(self._settle, op, header)

    def requeue_later(self, tag: int, message_hash: int) -> None:
        """Requeue a delivery after a delay that grows with its failures, from any thread."""
        self._on_loop(self._requeue_later, tag, message_hash)

    def forget_failures(self, message_hash: int) -> None:
        self._on_loop(self._requeues.forget, message_hash)

    def _on_loop[*Args](self, call: Callable[[*Args], None], *args: *Args) -> None:
        if error := self.link.error:
            raise StaleDeliveryError(f"the broker has requeued the delivery: {error}")
        if threading.get_ident() == self._thread:
            call(*args)
        else:
            with suppress(RuntimeError):  # The client has just closed, which requeues the message.
                self._loop.call_soon_threadsafe(call, *args)

    def on_idle(self) -> None:
        self.send(Op.PING, {})

    def on_lost(self, error: TandaError) -> None:
        super().on_lost(error)
        self._requeues.flush()
        self.flowing.set()
        if self.confirms:
            self.confirms.on_lost(error)
        for sink in self.sinks.values():
            sink._on_lost()

    def _settle(self, op: Op, header: Header) -> None:
        tag = header["tag"]
        if self._awaits_settlement(tag):
            if header["multiple"]:
                self._requeues.flush(tag)  # An ack would remove those messages too.
            self.send(op, header)
            for it in [it for it in self.unsettled if it <= tag] if header["multiple"] else [tag]:
                if sink := self.unsettled.pop(it):
                    sink._on_settled()

    def _awaits_settlement(self, tag: int) -> bool:
        return tag in self.unsettled and tag not in self._requeues and not self.link.error

    def _requeue_later(self, tag: int, message_hash: int) -> None:
        if self._awaits_settlement(tag):
            self._requeues.add(tag, message_hash)

    def _requeue_unsettled(self, tag: int) -> None:
        self._settle(Op.NACK, {"tag": tag, "multiple": False, "requeue": True})

    def _on_frame(self, frame: bytes) -> None:
        op, header, payload = wire.decode(frame)
        match op:
            case Op.DELIVER:
                self._on_deliver(header, payload)
            case Op.CONFIRM if self.confirms:
                self.confirms.on_confirm(header)
            case Op.RETURN if self.confirms:
                self.confirms.on_return(header)
            case Op.ERROR:
                self._on_error(header)
            case Op.WELCOME:
                self.max_frame = header.get("max_frame") or _DEFAULT_MAX_FRAME
                self._framer.limit = self._settings.max_receive_size
                self._on_reply(_HELLO, header, payload)
            case Op.PING if self.link.writable.is_set():  # Pongs must not fill a blocked buffer.
                self.send(Op.PONG, {})
            case Op.FLOW:
                self._set_paused(bool(header.get("pause")))
                self.flowing.clear() if self.link.paused else self.flowing.set()
            case Op.CANCELLED if sink := self.sinks.pop(header.get("sub", 0), None):
                sink._on_cancelled(wire.server_error(header))
            case Op.CLOSE if _CLOSE in self._requests:
                self._on_reply(_CLOSE, header, payload)
            case Op.CLOSE:
                self.send(Op.CLOSE, {"code": 200})
                self._on_fatal(wire.server_error(header))
            case Op.OK | Op.GET_OK:
                self._on_reply(header.get("rid", 0), header, payload)

    def _on_deliver(self, header: Header, body: bytes) -> None:
        if sink := self.sinks.get(header.get("sub", 0)):
            sink._on_delivery(Delivery(self, header, body))
        else:
            self._requeue(header)

    def _on_reply(self, request_id: int, header: Header, payload: bytes) -> None:
        if request := self._take(request_id):
            request.set_result((header, payload))
        elif "tag" in header:  # The caller of `get` was cancelled.
            self._requeue(header)

    def _requeue(self, header: Header) -> None:
        # A peer that does not read must not fill the buffer. Closing requeues the message too.
        if self.link.writable.is_set():
            self.send(Op.NACK, {"tag": header.get("tag", 0), "requeue": True})

    def _on_error(self, header: Header) -> None:
        error = wire.server_error(header)
        if request := self._take(header.get("rid", 0) if self.max_frame else _HELLO):
            request.set_exception(error)
        elif not header.get("fatal") and not header.get("rid"):
            self.log.warning("the broker refused an unconfirmed publish or a settlement: %s", error)
        if header.get("fatal"):
            self._on_fatal(error)
