"""A Fila peer that answers only handshakes and pings. The test answers the other requests."""

import queue
import socket
import struct
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

from peer import TIMEOUT, Connection, fila_frame, lease_times
from test_clients import enqueue_result, error_body

from tanda.fila import _wire as wire
from tanda.fila._wire import Op

RESUME = 1 << 31


class Frame(NamedTuple):
    op: int
    id: int
    body: bytes


class ManualLink:
    def __init__(self, sock: socket.socket, capabilities: int) -> None:
        self.socket = sock
        self.frames: list[Frame] = []
        """The requests that `expect` has not returned."""
        self._arrived = threading.Condition()
        self.thread = threading.Thread(target=self._read, args=[capabilities])
        self.thread.start()

    def expect(self, op: Op) -> Frame:
        with self._arrived:
            found = self._arrived.wait_for(lambda: self.of(op), TIMEOUT)
            assert found, f"no {op.name} has arrived"
            self.frames.remove(found[0])
            return found[0]

    def of(self, op: Op) -> list[Frame]:
        return [it for it in self.frames if it.op == op]

    def send(self, op: int, request_id: int = 0, body: bytes = b"") -> None:
        self.socket.sendall(fila_frame(op, request_id, body))

    def answer(self, request: Frame, code: int = 0) -> None:
        if request.op == Op.ENQUEUE:
            self.socket.sendall(enqueue_result(request.id, request.body))
        elif request.op == Op.CONSUME:
            self.send(request.op + 1, request.id, b"\0\0")
        else:
            result = bytes([code]) + (lease_times()[16:] if request.op == Op.EXTEND_LEASE else b"")
            count = request.body[:4]
            self.send(request.op + 1, request.id, count + result * int.from_bytes(count))

    def refuse(self, request: Frame, **metadata: str) -> None:
        self.send(Op.ERROR, request.id, error_body(wire.ErrorCode.NODE_NOT_READY, **metadata))

    def deliver(self, consume: Frame, job: int, lease_ms: int = 60_000, age_ms: int = 0) -> None:
        """Deliver the third attempt after one redrive."""
        body = wire.u32(1) + job.to_bytes(16) + wire.string("jobs") + bytes(8)
        body += struct.pack(">III", 1, 3, 1) + lease_times(lease_ms, age_ms)
        self.send(Op.DELIVERY, consume.id, body)

    def close(self) -> None:
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.thread.join()
        self.socket.close()

    def _read(self, capabilities: int) -> None:
        connection = Connection(self.socket)
        with suppress(OSError), connection.input:
            for frame in connection.fila(capabilities):
                with self._arrived:
                    self.frames.append(Frame(*frame))
                    self._arrived.notify_all()


class ManualPeer:
    def __init__(self, capabilities: int) -> None:
        self.capabilities = capabilities
        self.is_up = True
        self.refused = 0
        self.silent = 0
        """How many of the next connections get no answer to their handshake."""
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.opened: list[ManualLink | socket.socket] = []
        self._links: queue.SimpleQueue[ManualLink] = queue.SimpleQueue()

    def accept(self) -> ManualLink:
        return self._links.get(timeout=TIMEOUT)

    def serve(self) -> None:
        with suppress(OSError):
            while True:
                sock, _ = self.listener.accept()
                if not self.is_up:
                    self.refused += 1
                    sock.close()
                elif self.silent:
                    self.silent -= 1
                    self.opened.append(sock)
                else:
                    self.opened.append(link := ManualLink(sock, self.capabilities))
                    self._links.put(link)


@contextmanager
def manual_peer(resumable: bool = True) -> Iterator[ManualPeer]:
    peer = ManualPeer(1 | RESUME * resumable)
    accepting = threading.Thread(target=peer.serve)
    accepting.start()
    try:
        yield peer
    finally:
        peer.listener.shutdown(socket.SHUT_RDWR)
        accepting.join()
        peer.listener.close()
        for it in peer.opened:
            it.close()
