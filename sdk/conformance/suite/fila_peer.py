"""Fila frames, and a scripted server for answers that a real broker cannot be made to give."""

import socket
import ssl
import struct
import threading
import uuid
from collections.abc import Callable
from contextlib import ExitStack, suppress
from enum import IntEnum
from typing import NamedTuple

from .broker import API_KEY, Broker
from .checks import TIMEOUT_S

# Capabilities of the handshake.
CREDIT = 1
RESUME = 1 << 31


class Op(IntEnum):
    HANDSHAKE = 0x01
    HANDSHAKE_OK = 0x02
    PING = 0x03
    PONG = 0x04
    DISCONNECT = 0x05
    ENQUEUE = 0x10
    ENQUEUE_RESULT = 0x11
    CONSUME = 0x12
    CONSUME_OK = 0x13
    DELIVERY = 0x14
    CREDIT = 0x15
    CANCEL_CONSUME = 0x16
    ACK = 0x17
    ACK_RESULT = 0x18
    NACK = 0x19
    NACK_RESULT = 0x1A
    EXTEND_LEASE = 0x1B
    EXTEND_LEASE_RESULT = 0x1C
    UNASSIGNED = 0x70
    ERROR = 0xFE


class Code(IntEnum):
    QUEUE_NOT_FOUND = 0x01
    MESSAGE_NOT_FOUND = 0x02
    QUEUE_ALREADY_EXISTS = 0x03
    LUA_COMPILATION_ERROR = 0x04
    NOT_A_DLQ = 0x06
    INVALID_CONFIG_VALUE = 0x08
    CHANNEL_FULL = 0x09
    UNAUTHORIZED = 0x0A
    FORBIDDEN = 0x0B
    UNSUPPORTED_VERSION = 0x0D
    INVALID_FRAME = 0x0E
    API_KEY_NOT_FOUND = 0x0F
    NODE_NOT_READY = 0x10
    THROTTLE_CONFLICT = 0x12
    SCRIPT_ERROR = 0x13
    ORDERING_KEY_MISSING = 0x15
    INVALID_THROTTLE = 0x17
    THROTTLE_NOT_FOUND = 0x18
    AUTH_STATE_STALE = 0x19
    NODE_NOT_FOUND = 0x1B


class Frame(NamedTuple):
    op: int
    request: int
    body: bytes

    @property
    def items(self) -> int:
        return int.from_bytes(self.body[:4], "big")


def string(text: str) -> bytes:
    return struct.pack(">H", len(text.encode())) + text.encode()


class FilaConnection:
    def __init__(self, stream: socket.socket) -> None:
        stream.settimeout(TIMEOUT_S)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._stream = stream

    def send(self, op: int, request: int, body: bytes = b"") -> None:
        self._stream.sendall(struct.pack(">IBBI", 6 + len(body), op, 0, request) + body)

    def expect(self, *wanted: Op) -> Frame:
        """Reads the next frame, apart from pings and credit."""
        while True:
            length, op, _, request = struct.unpack(">IBBI", read_exactly(self._stream, 10))
            frame = Frame(op, request, read_exactly(self._stream, length - 6))
            if op in wanted:
                return frame
            assert op in (Op.PING, Op.CREDIT), f"expected {wanted}, got opcode {op:#x}"
            if op == Op.PING:
                self.send(Op.PONG, request)

    def welcome(self, trailing: bytes = b"", node_id: int = 0, capabilities: int = CREDIT) -> int:
        """Returns the capabilities that the client offers."""
        handshake = self.expect(Op.HANDSHAKE)
        self.send(Op.HANDSHAKE_OK, 0, struct.pack(">HQII", 1, node_id, 0, capabilities) + trailing)
        return int.from_bytes(handshake.body[-4:], "big")

    def close(self) -> None:
        self._stream.close()

    def finish(self) -> list[int]:
        """Ends the output, and returns the opcodes of the unread frames once the client has closed."""
        self._stream.shutdown(socket.SHUT_WR)
        unread = []
        with suppress(AssertionError, ConnectionError):
            while True:
                length = int.from_bytes(read_exactly(self._stream, 4), "big")
                unread.append(read_exactly(self._stream, length)[0])
        return unread

    def refuse(self, frame: Frame, code: int, **metadata: str) -> None:
        pairs = b"".join(string(name) + string(value) for name, value in metadata.items())
        body = bytes([code]) + string("scripted refusal") + struct.pack(">H", len(metadata)) + pairs
        self.send(Op.ERROR, frame.request, body)

    def refuse_readiness(self) -> None:
        """Acts as a node without a quorum that requires no key, until the client leaves."""
        self.welcome(node_id=1)
        while (ping := self.expect(Op.PING)).body != string("tanda:ready"):
            self.send(Op.PONG, ping.request)
        self.refuse(ping, Code.NODE_NOT_READY)
        with suppress(ConnectionError, ssl.SSLError):
            while self._stream.recv(1024):
                pass

    def confirm(self, enqueue: Frame, trailing: bytes = b"") -> list[str]:
        """Accepts every message, and returns the IDs."""
        ids = [uuid.uuid4() for _ in range(enqueue.items)]
        results = b"".join(b"\0" + it.bytes + b"\0" for it in ids)
        self.send(Op.ENQUEUE_RESULT, enqueue.request, enqueue.body[:4] + results + b"\0\0" + trailing)
        return [str(it) for it in ids]

    def answer_in_background(self, answer: Callable[[Frame], object], op: Op = Op.ENQUEUE) -> None:
        """Answers each `op`, and closes the connection at anything else, such as `Disconnect`."""

        def serve() -> None:
            with self._stream, suppress(AssertionError, OSError):
                while True:
                    answer(self.expect(op))

        threading.Thread(target=serve, daemon=True).start()


class FilaPeer(ExitStack):
    def __init__(self, tls: ssl.SSLContext | None) -> None:
        super().__init__()
        self._tls = tls
        self._listener = self.enter_context(socket.create_server(("127.0.0.1", 0)))
        self._listener.settimeout(TIMEOUT_S)
        self.port: int = self._listener.getsockname()[1]

    def stop_listening(self) -> None:
        self._listener.close()

    def accept(self) -> FilaConnection:
        stream, _ = self._listener.accept()
        stream.settimeout(TIMEOUT_S)
        if self._tls:
            stream = self._tls.wrap_socket(stream, server_side=True)
        return FilaConnection(self.enter_context(stream))


def ack_elsewhere(broker: Broker, queue: str, message_id: str) -> None:
    settle_elsewhere(broker, Op.ACK, string(queue) + uuid.UUID(message_id).bytes)


def requeue_elsewhere(broker: Broker, queue: str, message_id: str) -> None:
    at_once = string("tanda:requeue") + b"\1" + bytes(8)
    settle_elsewhere(broker, Op.NACK, string(queue) + uuid.UUID(message_id).bytes + at_once)


def settle_elsewhere(broker: Broker, op: Op, item: bytes) -> None:
    """Ends a lease without the knowledge of the client that holds it."""
    with socket.create_connection(("127.0.0.1", broker.ports["fila"])) as stream:
        connection = FilaConnection(stream)
        connection.send(Op.HANDSHAKE, 0, b"\0\1\1" + string(API_KEY) + bytes(4))
        connection.expect(Op.HANDSHAKE_OK)
        connection.send(op, 1, b"\0\0\0\1" + item)
        assert connection.expect(Op(op + 1)).body == b"\0\0\0\1\0", "the message was not leased"


def read_exactly(stream: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        chunk = stream.recv(size - len(data))
        assert chunk, "the client closed the connection"
        data += chunk
    return data
