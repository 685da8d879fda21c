"""A loopback TCP proxy that loses data and cuts connections."""

import socket
import threading
from collections.abc import Callable
from contextlib import nullcontext, suppress


class Proxy:
    """`upstream` returns the current port, so that clients keep one address across a restart."""

    def __init__(self, upstream: Callable[[], int]) -> None:
        # While false, the proxy closes each new connection at once.
        self.is_up = True
        self.drops_requests = False
        self.drops_replies = False
        # While cleared, replies are delayed.
        self.passes_replies = threading.Event()
        self.passes_replies.set()
        # While cleared, the server does not learn that a client's connection has ended.
        self.passes_close = threading.Event()
        self.passes_close.set()
        # The HTTP status with which the proxy itself answers an upgrade.
        self.upgrade_refusal: int | None = None
        # Gets the data of each read from a client.
        self.on_request: Callable[[bytes], object] = lambda _: None
        self.accepted = 0
        self.request_bytes = 0
        self.reply_bytes = 0
        self._upstream = upstream
        self._clients: set[socket.socket] = set()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    @property
    def connections(self) -> int:
        return len(self._clients)

    def cut(self) -> None:
        """Closes the current connections. Later ones lose no data."""
        clients = list(self._clients)
        self._clients.difference_update(clients)
        self.drops_requests = self.drops_replies = False
        shut_down(*clients)
        self.passes_replies.set()

    def take_down(self) -> None:
        self.is_up = False
        self.cut()

    def close(self) -> None:
        shut_down(self._listener)
        self._listener.close()
        self.take_down()
        self.passes_close.set()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self.accepted += 1
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        self._clients.add(client)
        # KeyError: the broker is restarting, and has no port.
        with client, suppress(OSError, KeyError):
            if self.upgrade_refusal and b"/upgrade" in client.recv(1 << 16, socket.MSG_PEEK):
                client.recv(1 << 16)
                client.sendall(b"HTTP/1.1 %d Refused\r\nContent-Length: 0\r\n\r\n" % self.upgrade_refusal)
            elif self.is_up:
                with socket.create_connection(("127.0.0.1", self._upstream())) as server:
                    replies = threading.Thread(target=self._copy, args=(server, client, client), daemon=True)
                    replies.start()
                    self._copy(client, server, client)
                    replies.join()
        self._clients.discard(client)

    def _copy(self, source: socket.socket, sink: socket.socket, client: socket.socket) -> None:
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                # Read the flag first: `cut` clears it only after it has removed the client.
                drops = self.drops_requests if source is client else self.drops_replies
                if client not in self._clients:
                    break
                if source is client:
                    self.request_bytes += len(data)
                    self.on_request(data)
                else:
                    self.reply_bytes += len(data)
                    self.passes_replies.wait()
                if not drops:
                    # The replies of a server that has closed can still be read.
                    with suppress(OSError) if source is client else nullcontext():
                        sink.sendall(data)
        shut_down(client)
        self.passes_close.wait()
        shut_down(source, sink)


def shut_down(*sockets: socket.socket) -> None:
    for it in sockets:
        with suppress(OSError):
            it.shutdown(socket.SHUT_RDWR)
