"""Carries FireMQ frames as WebSocket messages."""

import asyncio
import logging

from websockets.client import ClientProtocol
from websockets.frames import Frame, Opcode
from websockets.protocol import State
from websockets.typing import Subprotocol
from websockets.uri import WebSocketURI

from .._dial import Target
from .._errors import ConnectionLostError, ProtocolError, TandaError
from .._link import Link
from ._endpoint import Endpoint

# At the debug level, websockets would log the frame that holds the password.
_silent = logging.getLogger("tanda.websocket")
_silent.disabled = True


class WebSocketLink(Link):
    """Translates between length-prefixed frames, one for each `write`, and messages."""

    def __init__(self, target: Target, endpoint: Endpoint, max_size: int) -> None:
        super().__init__(target)
        path = endpoint.websocket_path or ""
        self._protocol = ClientProtocol(
            WebSocketURI(endpoint.secure, target.host, target.port, path, ""),
            subprotocols=[Subprotocol("firemq.v1")],
            max_size=max_size,
            logger=_silent,
        )
        self._answered = asyncio.Event()
        self._message = bytearray()

    def write(self, data: bytes | bytearray) -> None:
        if self._protocol.state is State.OPEN:
            self._protocol.send_binary(data[4:])
            self._send()

    async def close(self, error: TandaError) -> None:
        if self._protocol.state is State.OPEN:
            self._protocol.send_close(1000)
            self._send()
        await super().close(error)

    async def _upgrade(self) -> None:
        self._protocol.send_request(self._protocol.connect())
        self._send()
        await self._answered.wait()
        if self.error:
            raise self.error._copy()

    def _receive(self, data: bytes) -> None:
        protocol = self._protocol
        protocol.receive_data(data)
        if protocol.handshake_exc:
            raise ConnectionLostError(f"cannot connect to {self.address}: {protocol.handshake_exc}")
        for event in protocol.events_received():
            if isinstance(event, Frame):
                self._on_frame(event)
            else:
                self._answered.set()
        if protocol.parser_exc:
            raise ProtocolError(f"{self.address} broke the WebSocket: {protocol.parser_exc}")
        if self.writable.is_set():
            self._send()
        else:
            protocol.data_to_send()  # Pongs must not fill a blocked buffer.
        if protocol.close_rcvd:
            raise ConnectionLostError(f"{self.address} closed the WebSocket: {protocol.close_rcvd}")

    def _on_frame(self, frame: Frame) -> None:
        if frame.opcode is Opcode.TEXT:
            raise ProtocolError(f"{self.address} sent a text message; FireMQ uses binary ones")
        if frame.opcode in (Opcode.BINARY, Opcode.CONT):
            self._message += frame.data
            if frame.fin:
                message, self._message = self._message, bytearray()
                super()._receive(len(message).to_bytes(4) + message)

    def _send(self) -> None:
        for data in self._protocol.data_to_send():
            super().write(data)

    def _fail(self, error: TandaError) -> None:
        super()._fail(error)
        self._answered.set()
