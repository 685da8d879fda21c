"""A Fila peer with one queue, for any number of connections. It records each request."""

import itertools
import socket
import struct
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from peer import Connection, fila_frame, lease_times
from test_clients import enqueue_result, error_body

from tanda.fila import _wire as wire
from tanda.fila._wire import ErrorCode, Op, Reader


@dataclass(frozen=True)
class Request:
    """One item of a batch, or a request without items."""

    connection: int
    op: int
    subject: bytes = b""
    """The payload of an enqueue, or the error of a nack."""


class QueuePeer:
    def __init__(self, jobs: int, lease_ms: int) -> None:
        self.requests: list[Request] = []
        self.enqueue_sizes: list[int] = []
        self.ignored: set[int] = set()
        """The requests with these opcodes get no reply."""
        self.connections = self.refused = 0
        self.open: dict[int, socket.socket] = {}
        self.is_up = True
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self._jobs = deque(range(jobs))
        self._lease_ms = lease_ms
        self._subscriptions: dict[int, tuple[Connection, int]] = {}
        self.consumers: list[tuple[Connection, int]] = []
        """All subscriptions, in the order of their requests."""
        self._numbers = itertools.count(1 << 64)
        self._threads: list[threading.Thread] = []

    def of(self, *ops: int) -> list[Request]:
        return [it for it in list(self.requests) if it.op in ops]

    def take_down(self) -> None:
        self.is_up = False
        for sock in list(self.open.values()):
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)

    def deliver(self, job: int) -> None:
        self._jobs.append(job)
        self._deliver(*self._subscriptions[0], credit=1)

    def deliver_named(self, consumer: int, name: str) -> None:
        link, request_id = self.consumers[consumer]
        job = next(self._numbers).to_bytes(16) + wire.string("jobs")
        job += wire.string_map({"tanda-job": name}) + wire.blob("{}") + wire.string("")
        job += struct.pack(">III", 1, 1, 0) + lease_times(self._lease_ms)
        link.send(fila_frame(Op.DELIVERY, request_id, wire.u32(1) + job))

    def end_subscription(self, connection: int) -> None:
        link, request_id = self._subscriptions[connection]
        link.send(fila_frame(Op.ERROR, request_id, error_body(ErrorCode.QUEUE_NOT_FOUND)))

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                sock, _ = self._listener.accept()
                if not self.is_up:
                    self.refused += 1
                    sock.close()
                    continue
                self.open[self.connections] = sock
                self._threads.append(threading.Thread(target=self._serve, args=[self.connections]))
                self.connections += 1
                self._threads[-1].start()

    def _serve(self, number: int) -> None:
        with suppress(OSError), self.open[number] as sock:
            link = Connection(sock)
            sock.settimeout(None)
            with link.input:
                for op, request_id, body in link.fila():
                    self._answer(number, link, op, request_id, body)
        del self.open[number]

    def _answer(self, number: int, link: Connection, op: int, request_id: int, body: bytes) -> None:
        reader = Reader(body)
        batch = op in (Op.ENQUEUE, Op.ACK, Op.NACK, Op.EXTEND_LEASE)
        subjects = [_subject(op, reader) for _ in range(reader.u32())] if batch else [b""]
        self.requests += [Request(number, op, it) for it in subjects]
        if op in self.ignored:
            return
        if op == Op.ENQUEUE:
            self.enqueue_sizes.append(len(subjects))
            link.send(enqueue_result(request_id, body))
        elif batch:
            size = 9 if op == Op.EXTEND_LEASE else 1
            link.send(fila_frame(op + 1, request_id, body[:4] + bytes(size * len(subjects))))
        elif op == Op.CONSUME:
            reader.string()
            # After the reply, a test may add jobs and use this credit itself.
            credit = min(reader.u32(), len(self._jobs))
            self._subscriptions[number] = link, request_id
            link.send(fila_frame(op + 1, request_id, b"\0\0"))
            self.consumers.append((link, request_id))
            self._deliver(link, request_id, credit)
        elif op == Op.CREDIT:
            self._deliver(link, request_id, reader.u32())

    def _deliver(self, link: Connection, request_id: int, credit: int) -> None:
        rest = b"\0\x04jobs" + bytes(20) + lease_times(self._lease_ms)
        ids = [self._jobs.popleft().to_bytes(16) for _ in range(min(credit, len(self._jobs)))]
        if ids:
            body = len(ids).to_bytes(4) + b"".join(it + rest for it in ids)
            link.send(fila_frame(Op.DELIVERY, request_id, body))


def _subject(op: int, reader: Reader) -> bytes:
    reader.string()
    if op == Op.ENQUEUE:
        reader.string_map()
        payload = reader.take(reader.u32())
        reader.take(4)  # The tests set none of the optional fields.
        return payload
    reader.take(24 if op == Op.EXTEND_LEASE else 16)
    if op != Op.NACK:
        return b""
    error = reader.string().encode()
    reader.take(8 * reader.u8())
    return error


@contextmanager
def queue_peer(jobs: int = 0, lease_ms: int = 60_000) -> Iterator[QueuePeer]:
    peer = QueuePeer(jobs, lease_ms)
    accepting = threading.Thread(target=peer._accept)
    accepting.start()
    try:
        yield peer
    finally:
        peer.is_up = False
        peer._listener.shutdown(socket.SHUT_RDWR)
        accepting.join()
        peer._listener.close()
        peer.take_down()
        for thread in peer._threads:
            thread.join()
