"""Resolves host names, and opens TCP sockets."""

import asyncio
import concurrent.futures
import ipaddress
import math
import socket
import threading
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any

AddressInfo = tuple[int, int, int, str, Any]

_KEEPALIVE_PROBES = 3


async def resolve(host: str, port: int) -> Sequence[AddressInfo]:
    """asyncio's resolver uses an executor, which refuses work once the main thread has ended."""
    with suppress(ValueError):
        ipaddress.ip_address(host)
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    result: concurrent.futures.Future[Sequence[AddressInfo]] = concurrent.futures.Future()
    result.set_running_or_notify_cancel()

    def look_up() -> None:
        try:
            result.set_result(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
        except (OSError, ValueError) as error:
            result.set_exception(error)

    thread = threading.Thread(target=look_up, name="tanda-resolver", daemon=True)
    try:
        thread.start()
    except RuntimeError:  # Blocking the loop is better than never reconnecting.
        look_up()
        return result.result()
    try:
        return await asyncio.wrap_future(result)
    finally:
        if result.done():
            thread.join()


class _Socket(socket.socket):
    """Leaves it to a read to report that the peer has closed the connection.

    After a failed write, asyncio would discard the replies that it has not read yet.
    """

    def send(self, data: Any, flags: int = 0, /) -> int:
        try:
            return super().send(data, flags)
        except BrokenPipeError, ConnectionResetError:
            return len(data)

    def sendmsg(self, buffers: Iterable[Any], /, *options: Any) -> int:
        buffers = list(buffers)
        try:
            return super().sendmsg(buffers, *options)
        except BrokenPipeError, ConnectionResetError:
            return sum(map(len, buffers))


async def connect(address: AddressInfo, keepalive: float) -> socket.socket:
    family, kind, protocol, _, target = address
    sock = _Socket(family, kind, protocol)
    try:
        sock.setblocking(False)
        if keepalive:
            _enable_keepalive(sock, keepalive)
        await asyncio.get_running_loop().sock_connect(sock, target)
    except BaseException:
        sock.close()
        raise
    return sock


def _enable_keepalive(sock: socket.socket, idle: float) -> None:
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in (
        ("TCP_KEEPIDLE", idle),
        ("TCP_KEEPALIVE", idle),  # This is the name of TCP_KEEPIDLE on macOS.
        ("TCP_KEEPINTVL", idle / _KEEPALIVE_PROBES),
        ("TCP_KEEPCNT", _KEEPALIVE_PROBES),
    ):
        if hasattr(socket, name):
            sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), math.ceil(value))
