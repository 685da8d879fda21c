"""Opens a TCP connection to any address of a host."""

import asyncio
import concurrent.futures
import ipaddress
import socket
import threading
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

_Address = tuple[int, int, int, str, Any]

_ATTEMPT_DELAY = 0.25  # RFC 8305, section 5.


async def dial(host: str, port: int) -> socket.socket:
    """Return the first socket that connects. A silent address delays the next one only briefly."""
    addresses = deque(await _resolve(host, port))
    attempts: set[asyncio.Task[socket.socket]] = set()
    failure = OSError(f"{host} has no address")
    try:
        while addresses or attempts:
            if addresses:
                attempts.add(asyncio.create_task(_connect(addresses.popleft())))
            done, _ = await asyncio.wait(
                attempts, timeout=_ATTEMPT_DELAY, return_when=asyncio.FIRST_COMPLETED
            )
            for attempt in done:
                attempts.remove(attempt)
                try:
                    return attempt.result()
                except OSError as error:
                    failure = error
        raise failure
    finally:
        for attempt in attempts:
            if not attempt.cancel() and not attempt.cancelled() and not attempt.exception():
                attempt.result().close()


async def _resolve(host: str, port: int) -> Sequence[_Address]:
    """asyncio's resolver uses an executor, which refuses work once the main thread has ended."""
    with suppress(ValueError):
        ipaddress.ip_address(host)
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    result: concurrent.futures.Future[Sequence[_Address]] = concurrent.futures.Future()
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


async def _connect(address: _Address) -> socket.socket:
    family, kind, protocol, _, target = address
    sock = socket.socket(family, kind, protocol)
    try:
        sock.setblocking(False)
        await asyncio.get_running_loop().sock_connect(sock, target)
    except BaseException:
        sock.close()
        raise
    return sock
