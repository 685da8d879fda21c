"""Test vectors, and scripted peers on loopback sockets."""

import json
import socket
import struct
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import msgpack

# Only a failing test waits this long. It is below the clients' default request timeout.
TIMEOUT = 20


def until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.01)


def vectors(protocol, kind):
    path = Path(__file__).parents[3] / "test-vectors" / protocol / "frames.json"
    return json.loads(path.read_text())[kind]


def by_name(vector):
    return vector["name"]


def fila_frame(op, request_id, body=b"", flags=0):
    return struct.pack(">IBBI", 6 + len(body), op, flags, request_id) + body


def lease_times(lease_ms: int = 60_000, age_ms: int = 0) -> bytes:
    """Return the last fields of a delivery."""
    leased_ms = int(time.time() * 1000) - age_ms
    return struct.pack(">QQQ", leased_ms, leased_ms, leased_ms + lease_ms)


def fire_frame(op, header, body=b""):
    packed = msgpack.packb(header)
    return struct.pack(">IBI", 5 + len(packed) + len(body), op, len(packed)) + packed + body


class Connection:
    """The broker's end of a connection."""

    def __init__(self, sock):
        sock.settimeout(TIMEOUT)
        self.send = sock.sendall
        self.input = sock.makefile("rb")

    def frames(self):
        while len(prefix := self.input.read(4)) == 4:
            yield self.input.read(int.from_bytes(prefix))

    def fila(self, capabilities=1):
        """Answer the handshake and pings, and yield the other frames."""
        for frame in self.frames():
            op, _, request_id = struct.unpack(">BBI", frame[:6])
            if op == 0x01:
                agreed = capabilities & int.from_bytes(frame[-4:])
                self.send(fila_frame(0x02, 0, struct.pack(">HQII", 1, 0, 0, agreed)))
            elif op == 0x03:
                self.send(fila_frame(0x04, request_id))
            else:
                yield op, request_id, frame[6:]

    def fire(self, **welcome):
        """Answer `hello` and `close`, and yield the other frames."""
        assert self.input.read(4) == b"FMQ1"
        for frame in self.frames():
            end = 5 + int.from_bytes(frame[1:5])
            if frame[0] == 0x01:
                self.send(fire_frame(0x02, {"ver": 1, **welcome}))
            elif frame[0] == 0x05:
                self.send(fire_frame(0x05, {"code": 200}))
            else:
                yield frame[0], msgpack.unpackb(frame[5:end]), frame[end:]


@contextmanager
def peer(*scripts):
    """Run each script on one connection, in order, and yield the address."""

    def serve():
        for script in scripts:
            with suppress(OSError), listener.accept()[0] as sock:
                connection = Connection(sock)
                with connection.input:
                    script(connection)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT)
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            thread.join()
