"""A private network with a DNS server, like that of Docker or Kubernetes."""

import os
import socket
import struct
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from socketserver import BaseRequestHandler, BaseServer, UDPServer

from container import NETWORK

RESOLV_CONF = "nameserver 127.0.0.1\n"
TYPE_A, NAME_ERROR = 1, 3


@contextmanager
def private_network() -> Iterator[dict[str, str]]:
    """Moves this thread and its new processes. The DNS server answers from the yielded addresses."""
    addresses: dict[str, str] = {}

    class Resolver(BaseRequestHandler):
        def handle(self) -> None:
            query, connection = self.request
            connection.sendto(answer(query, addresses), self.client_address)

    with open("/proc/thread-self/ns/net") as original:
        os.unshare(os.CLONE_NEWNET)
        try:
            subprocess.run([sys.executable, "-c", NETWORK], check=True)
            with serving(UDPServer(("127.0.0.1", 53), Resolver)):
                yield addresses
        finally:
            os.setns(original, os.CLONE_NEWNET)


@contextmanager
def serving(server: BaseServer) -> Iterator[None]:
    with server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


def answer(query: bytes, addresses: dict[str, str]) -> bytes:
    """See RFC 1035, section 4.1. Only the first label of a name counts."""
    identifier, length = struct.unpack_from("!H10xB", query)
    name, end = query[13 : 13 + length].decode(), query.index(b"\0", 12) + 1
    (kind,) = struct.unpack_from("!H", query, end)
    address, record = addresses.get(name), b""
    if address and kind == TYPE_A:
        # The record's name points to the question, and its TTL is 0.
        record = struct.pack("!3HIH4s", 0xC00C, TYPE_A, 1, 0, 4, socket.inet_aton(address))
    flags = 0x8180 if address else 0x8180 | NAME_ERROR
    return struct.pack("!4H4x", identifier, flags, 1, bool(record)) + query[12 : end + 4] + record
