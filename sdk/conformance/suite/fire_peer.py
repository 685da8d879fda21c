"""A scripted FireMQ server on any transport."""

import queue
import socket
import ssl
import struct
import threading
from contextlib import ExitStack
from enum import IntEnum
from typing import Any

import msgpack
from websockets.sync.server import ServerConnection, serve
from websockets.typing import Subprotocol

from .checks import TIMEOUT_S, Json
from .fila_peer import read_exactly


class Op(IntEnum):
    HELLO = 0x01
    WELCOME = 0x02
    PING = 0x03
    PONG = 0x04
    ERROR = 0x07
    FLOW = 0x08
    PUBLISH = 0x20
    CONFIRM = 0x21


class FireConnection:
    def __init__(self, stream: socket.socket | ServerConnection) -> None:
        self._stream = stream

    def send(self, op: Op, payload: bytes = b"", **header: Any) -> None:
        self.send_packed(op, msgpack.packb(header), payload)

    def send_packed(self, op: Op, packed: bytes, payload: bytes) -> None:
        frame = struct.pack(">BI", op, len(packed)) + packed + payload
        if isinstance(self._stream, ServerConnection):
            self._stream.send(frame)
        else:
            self._stream.sendall(struct.pack(">I", len(frame)) + frame)

    def read(self) -> tuple[int, Json]:
        """The next frame's op and header."""
        if isinstance(self._stream, ServerConnection):
            frame = self._stream.recv(TIMEOUT_S)
            assert isinstance(frame, bytes), "the client sent a text message"
        else:
            frame = read_exactly(self._stream, int.from_bytes(read_exactly(self._stream, 4), "big"))
        op, length = struct.unpack_from(">BI", frame)
        return op, msgpack.unpackb(frame[5 : 5 + length]) if length else {}

    def expect(self, wanted: Op) -> Json:
        op, header = self.read()
        assert op == wanted, f"expected {wanted.name}, got op {op:#x} with {header}"
        return header

    def round_trip(self) -> None:
        """Asserts that the client has read all earlier frames, and has sent nothing else."""
        self.send(Op.PING)
        self.expect(Op.PONG)

    def welcome(self) -> Json:
        hello = self.expect(Op.HELLO)
        self.send(Op.WELCOME, ver=1, heartbeat=0, max_frame=1 << 20, caps=["confirms", "credit", "mandatory"])
        return hello


class FirePeer(ExitStack):
    def __init__(self, is_websocket: bool, tls: ssl.SSLContext | None) -> None:
        super().__init__()
        self._tls = tls
        self._listener = self.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.port: int = self._listener.getsockname()[1]
        self._websockets: queue.Queue[ServerConnection] | None = None
        if is_websocket:
            self._serve_websockets()
        else:
            self._listener.settimeout(TIMEOUT_S)

    def accept(self) -> FireConnection:
        if self._websockets:
            return FireConnection(self._websockets.get(timeout=TIMEOUT_S))
        stream, _ = self._listener.accept()
        stream.settimeout(TIMEOUT_S)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls:
            stream = self._tls.wrap_socket(stream, server_side=True)
        self.enter_context(stream)
        assert read_exactly(stream, 4) == b"FMQ1"
        return FireConnection(stream)

    def _serve_websockets(self) -> None:
        accepted = self._websockets = queue.Queue()
        is_done = threading.Event()

        def hold(connection: ServerConnection) -> None:
            accepted.put(connection)
            is_done.wait()

        # The server refuses a client that does not offer the subprotocol.
        subprotocols = [Subprotocol("firemq.v1")]
        server = serve(hold, sock=self._listener, ssl=self._tls, subprotocols=subprotocols, close_timeout=1)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)
        self.callback(is_done.set)
