"""Sends and receives numbered messages as raw frames, because pika would be the bottleneck."""

import re
import socket
from collections.abc import Iterator
from typing import Self

from pika import frame, spec
from pika.amqp_object import Method

from servers import TIMEOUT_S, Server

BODY = b"<number %09d>".ljust(95, b".")
NUMBER = re.compile(rb"<number (\d{9})>")
WINDOW = 2000


class BulkClient:
    """One connection, for one call of `send` or `receive`."""

    def __init__(self, server: Server, vhost: str, queue: str) -> None:
        self.queue = queue
        self.socket = socket.create_connection(("127.0.0.1", server.amqp_port), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(frame.ProtocolHeader().marshal())
        self.reply()
        self.call(0, spec.Connection.StartOk({}, response="\0guest\0guest"))
        self.write(0, spec.Connection.TuneOk(1, 131072, 0))
        self.call(0, spec.Connection.Open(vhost))
        self.call(1, spec.Channel.Open())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.input.close()
        self.socket.close()

    def send(self, count: int) -> None:
        """Sends persistent messages of 100 bytes, and waits for their confirms."""
        self.call(1, spec.Confirm.Select())
        head = frame.Method(1, spec.Basic.Publish(routing_key=self.queue)).marshal()
        head += frame.Header(1, len(BODY % 0), spec.BasicProperties(delivery_mode=2)).marshal()
        for first in range(0, count, 10_000):
            numbers = range(first, min(first + 10_000, count))
            self.socket.sendall(b"".join(head + frame.Body(1, BODY % n).marshal() for n in numbers))
            confirmed = 0
            while confirmed < numbers.stop:
                confirm = self.reply()
                assert isinstance(confirm, spec.Basic.Ack), confirm
                confirmed = confirm.delivery_tag

    def receive(self, count: int) -> Iterator[list[bytes]]:
        """Yields the numbers of each read, and acknowledges half a window at a time."""
        self.call(1, spec.Basic.Qos(prefetch_count=WINDOW))
        self.call(1, spec.Basic.Consume(queue=self.queue))
        received, acknowledged, tail = 0, 0, b""
        while received < count:
            data = self.input.read1(1 << 20)
            assert data, "the broker closed the connection"
            data = tail + data
            # The tail is one byte too short to match again.
            numbers, tail = NUMBER.findall(data), data[-17:]
            received += len(numbers)
            if received >= min(count, acknowledged + WINDOW // 2):
                self.write(1, spec.Basic.Ack(acknowledged := received, multiple=True))
            yield numbers

    def call(self, channel: int, method: Method) -> None:
        self.write(channel, method)
        reply = self.reply()
        assert not reply.NAME.endswith(".Close"), reply

    def write(self, channel: int, method: Method) -> None:
        self.socket.sendall(frame.Method(channel, method).marshal())

    def reply(self) -> Method:
        head = self.input.read(7)
        return frame.decode_frame(head + self.input.read(int.from_bytes(head[3:]) + 1))[1].method
