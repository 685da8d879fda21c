"""Publishes messages and tracks their confirms."""

import asyncio
import struct
from collections import OrderedDict
from dataclasses import dataclass

from .._errors import NackedError, TandaError, UnroutableError
from .._future import AnyFuture, reject, resolve
from .._options import Settings
from .._reconnector import Reconnector
from .._window import Window
from . import _wire as wire
from ._message import Message
from ._session import FireSession
from ._topology import Topology
from ._wire import Header, Op

# A frame is encoded before its sequence number is known. The largest number, as the header's first
# field, reserves eight bytes at a fixed offset.
_SEQ_PLACEHOLDER = 2**64 - 1
_SEQ = struct.Struct(">Q")
_SEQ_OFFSET = 15


@dataclass(slots=True)
class _Publish:
    frame: bytearray
    future: AnyFuture[None]
    error: TandaError | None = None
    """A return, which precedes the confirm."""
    resent: bool = False


class Publisher:
    def __init__(
        self, reconnector: Reconnector[FireSession], topology: Topology, settings: Settings
    ) -> None:
        self.window = Window(settings.max_in_flight)
        self._reconnector = reconnector
        self._topology = topology
        self._settings = settings
        self._seq = 0
        self._unconfirmed: OrderedDict[int, _Publish] = OrderedDict()
        self._resend_timer: asyncio.TimerHandle | None = None

    def encode(self, message: Message, *, confirm: bool = True) -> bytearray:
        key, body = message.routing_key, message.body
        header: Header = {"seq": _SEQ_PLACEHOLDER, "key": key, "persistent": message.persistent}
        if message.exchange:
            header["exchange"] = message.exchange
        else:
            header["key"] = self._topology.current(key)
        if (confirm and not message.exchange) if message.mandatory is None else message.mandatory:
            header["mandatory"] = True
        if message.headers:
            header["headers"] = dict(message.headers)
        if message.properties:
            props = {name: it for name, it in vars(message.properties).items() if it is not None}
            if "reply_to" in props:
                props["reply_to"] = self._topology.current(props["reply_to"])
            header["props"] = props
        return wire.encode(Op.PUBLISH, header, body.encode() if isinstance(body, str) else body)

    async def submit(self, frame: bytearray, future: AnyFuture[None]) -> None:
        if not self.window.try_acquire(len(frame)):
            await self.window.acquire(len(frame))
        try:
            session = self._open_session() or await self._await_session()
            wire.check_size(frame, session.max_frame)
        except BaseException:
            self.window.release(len(frame))
            raise
        self._send(session, _Publish(frame, future))

    async def post(self, frame: bytearray) -> None:
        """Publish without a confirm."""
        session = self._open_session() or await self._await_session()
        wire.check_size(frame, session.max_frame)
        _SEQ.pack_into(frame, _SEQ_OFFSET, 0)
        session.link.write(frame)
        # The link flushes meanwhile, so that a full socket holds back the next call.
        await asyncio.sleep(0)

    def resume(self, session: FireSession) -> None:
        """Start on a new connection with the messages that the last one left unconfirmed."""
        if self._resend_timer:
            self._resend_timer.cancel()
            self._resend_timer = None
        publishes, self._unconfirmed, self._seq = self._unconfirmed.values(), OrderedDict(), 0
        for publish in publishes:
            publish.resent, publish.error = True, None
            self._send(session, publish)

    def fail_all(self, error: TandaError) -> None:
        if self._resend_timer:
            self._resend_timer.cancel()
            self._resend_timer = None
        while self._unconfirmed:
            self._finish(
                self._unconfirmed.popitem(last=False)[1], error._copy(outcome_unknown=True)
            )

    def on_confirm(self, header: Header) -> None:
        unconfirmed = self._unconfirmed
        if header.get("nack"):
            if publish := unconfirmed.pop(header.get("seq", 0), None):
                self._finish(publish, wire.server_error(header, NackedError))
            return
        upto = header.get("upto", 0)
        while unconfirmed and next(iter(unconfirmed)) <= upto:
            publish = unconfirmed.popitem(last=False)[1]
            self._finish(publish, publish.error)

    def on_return(self, header: Header) -> None:
        if publish := self._unconfirmed.get(header.get("seq", 0)):
            publish.error = wire.server_error(header, UnroutableError)

    def on_lost(self, error: TandaError) -> None:
        settings = self._settings
        if not (settings.resend and settings.reconnect) or self._reconnector.error:
            self.fail_all(error)
        elif self._unconfirmed and self._resend_timer is None:
            loop = asyncio.get_running_loop()
            self._resend_timer = loop.call_later(settings.reconnect_wait, self.fail_all, error)

    def _open_session(self) -> FireSession | None:
        session = self._reconnector.live
        if session and session.flowing.is_set() and session.link.writable.is_set():
            return session
        return None

    async def _await_session(self) -> FireSession:
        while (session := self._open_session()) is None:
            session = await self._reconnector.wait()
            await session.flowing.wait()
            await session.link.writable.wait()
        return session

    def _send(self, session: FireSession, publish: _Publish) -> None:
        self._seq += 1
        _SEQ.pack_into(publish.frame, _SEQ_OFFSET, self._seq)
        self._unconfirmed[self._seq] = publish
        session.link.write(publish.frame)

    def _finish(self, publish: _Publish, error: TandaError | None) -> None:
        self.window.release(len(publish.frame))
        if error:
            reject(publish.future, error._copy(outcome_unknown=publish.resent))
        else:
            resolve(publish.future, None)
