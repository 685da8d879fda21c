"""An HTTP API that keeps its connections open, and records which one carried each request."""

import json
import socket
import threading
from contextlib import contextmanager, suppress
from typing import NamedTuple

from peer import TIMEOUT

EMPTY_LIST = json.dumps({"schedules": [], "next_cursor": None}).encode()


class Request(NamedTuple):
    connection: int
    method: str
    path: str


class HttpPeer:
    def __init__(self, listener):
        self.address = f"127.0.0.1:{listener.getsockname()[1]}"
        self.url = f"http://{self.address}"
        self.requests = []
        self.accepted = 0
        self.open = {}
        self.may_answer = threading.Event()
        self.may_answer.set()
        self.on_request = lambda request: self.may_answer.wait(TIMEOUT)
        """Returns whether to answer the request, instead of closing its connection."""
        self._listener = listener
        self._threads = []

    def close_connections(self):
        for sock in list(self.open.values()):
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)

    def _accept(self):
        with suppress(OSError):
            while True:
                self.open[self.accepted] = self._listener.accept()[0]
                self._threads.append(threading.Thread(target=self._serve, args=[self.accepted]))
                self.accepted += 1
                self._threads[-1].start()

    def _serve(self, number):
        with suppress(OSError), self.open[number] as sock, sock.makefile("rb") as lines:
            while first := lines.readline():
                while lines.readline().strip():
                    pass
                self.requests.append(request := Request(number, *first.decode().split()[:2]))
                if not self.on_request(request):
                    break
                head = b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n" % len(EMPTY_LIST)
                sock.sendall(head + EMPTY_LIST)
        del self.open[number]


@contextmanager
def http_peer():
    with socket.create_server(("127.0.0.1", 0), backlog=1024) as listener:
        peer = HttpPeer(listener)
        accepting = threading.Thread(target=peer._accept)
        accepting.start()
        try:
            yield peer
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            accepting.join()
            peer.may_answer.set()
            peer.close_connections()
            for thread in peer._threads:
                thread.join()
