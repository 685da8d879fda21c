"""A TCP or TLS connection with its timers. It carries a `Session`, which does no I/O."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Protocol, cast

from ._dial import Attempt, Target
from ._errors import ConnectionLostError, TandaError, connection_closed
from ._fork import inherited_error, watch_forks
from ._loop import deferrer
from ._options import Settings
from ._socket import connect

_TICKS_PER_TIMEOUT = 8
_CLOSE_TIMEOUT = 1
_READ_SIZE = 256 << 10


class Receiver(Protocol):
    def on_data(self, data: bytes) -> None: ...
    def on_idle(self) -> None: ...
    def on_lost(self, error: TandaError) -> None: ...


class Link(asyncio.BufferedProtocol):
    """Joins the writes of one loop iteration, and detects a silent peer."""

    _transport: asyncio.Transport
    _receiver: Receiver
    _socket: socket.socket

    def __init__(self, target: Target) -> None:
        self.target = target
        self.address = target.address
        self.paused = False
        """Whether the broker has announced that it may stop reading."""
        self.error: TandaError | None = None
        self.writable = asyncio.Event()
        self.writable.set()
        self._loop = asyncio.get_running_loop()
        self._defer = deferrer()
        self._closed = asyncio.Event()
        self._input = memoryview(bytearray(_READ_SIZE))
        """asyncio would map and unmap a buffer of this size for each read."""
        self._output: list[bytes | bytearray] = []
        self._flush_scheduled = False
        self._corked = False
        self._timer: asyncio.TimerHandle | None = None
        self._ticks_since_read = self._ticks_since_write = self._backlog = 0
        self._wrote_since_read = False

    @asynccontextmanager
    async def opening(
        self, receiver: Receiver, attempt: Attempt, settings: Settings
    ) -> AsyncIterator[None]:
        """Connect, and run the block as the handshake. Any failure closes the socket."""
        self._receiver = receiver
        assert self.target.ip
        try:
            self._socket = await connect(self.target.ip, settings.tcp_keepalive)
            attempt.accepted = True
            watch_forks(self)
            name = self.target.host if settings.tls else None
            await self._loop.create_connection(
                lambda: self, sock=self._socket, ssl=settings.tls, server_hostname=name
            )
            await self._upgrade()
            yield
            if self.error:
                raise self.error._copy()
        except BaseException:
            self.abort(ConnectionLostError(f"the handshake with {self.address} failed"))
            raise

    def write(self, data: bytes | bytearray) -> None:
        if not self._flush_scheduled:
            self._flush_scheduled = True
            self._defer(self._flush)
        self._output.append(data)

    def write_through(self) -> None:
        """Pass the output to the kernel now, which sends it even if the loop is then blocked.

        Linux joins such writes until the next iteration of the loop, but for about 200 ms at most.
        """
        if self._output:
            self._set_corked(True)
            self._write_output()

    def keep_alive(self, timeout: float, only_after_writes: bool = False) -> None:
        """Ask for pings while the connection is idle, and abort after `timeout` of silence.

        `only_after_writes` complements TCP keepalive, which stops while data is unacknowledged.
        """
        if self.error:
            return
        if only_after_writes and (self.paused or not self._wrote_since_read):
            self._ticks_since_read = self._ticks_since_write = 0
        # A shrinking backlog shows that the peer reads, although its pong waits behind an upload.
        backlog = self._transport.get_write_buffer_size()
        if backlog < self._backlog:
            self._ticks_since_read = 0
        self._backlog = backlog
        # Counting ticks, not seconds, keeps a stalled event loop from looking like a dead peer.
        self._ticks_since_read += 1
        self._ticks_since_write += 1
        if self._ticks_since_read > _TICKS_PER_TIMEOUT:
            self.abort(ConnectionLostError(f"{self.address} was silent for {timeout} s"))
            return
        if max(self._ticks_since_read, self._ticks_since_write) >= 2:
            self._receiver.on_idle()
        self._timer = self._loop.call_later(
            timeout / _TICKS_PER_TIMEOUT, self.keep_alive, timeout, only_after_writes
        )

    def abort(self, error: TandaError) -> None:
        self._fail(error)
        if hasattr(self, "_transport"):
            self._transport.abort()

    async def close(self, error: TandaError) -> None:
        """Flush the output and close the socket. Pending requests fail with `error`."""
        self._flush()
        self._fail(error)
        if not self._transport.is_closing():
            self._transport.close()
        try:
            async with asyncio.timeout(_CLOSE_TIMEOUT):
                await self._closed.wait()
        except TimeoutError:
            pass
        finally:
            if not self._closed.is_set():
                self._transport.abort()

    def _on_fork(self) -> None:
        """Drop the child's copy of the socket, which would keep a dead parent's connection open."""
        self.error = self.error or inherited_error()
        if (descriptor := self._socket.fileno()) >= 0:
            # The socket object still owns its descriptor, so that number must stay in use.
            with socket.socket() as unconnected:
                os.dup2(unconnected.fileno(), descriptor, inheritable=False)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def get_buffer(self, _sizehint: int) -> memoryview:
        return self._input

    def buffer_updated(self, nbytes: int) -> None:
        self._ticks_since_read = 0
        self._wrote_since_read = False
        if self.error is None:
            try:
                self._receive(bytes(self._input[:nbytes]))
            except TandaError as error:
                self._flush()
                self.abort(error)

    def connection_lost(self, exc: Exception | None) -> None:
        self._closed.set()
        reason = exc or "the peer closed it"
        self._fail(connection_closed(f"lost the connection to {self.address}: {reason}"))

    def pause_writing(self) -> None:
        self.writable.clear()

    def resume_writing(self) -> None:
        self.writable.set()

    async def _upgrade(self) -> None:
        """Negotiate a framing on top of the byte stream."""

    def _receive(self, data: bytes) -> None:
        self._receiver.on_data(data)

    def _flush(self) -> None:
        self._flush_scheduled = False
        self._write_output()
        if self._corked:
            self._set_corked(False)

    def _set_corked(self, corked: bool) -> None:
        if corked != self._corked and hasattr(socket, "TCP_CORK"):
            self._corked = corked
            with suppress(OSError):  # The transport reports a closed socket.
                self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, corked)

    def _write_output(self) -> None:
        output, self._output = self._output, []
        if output and self.error is None:
            self._ticks_since_write = 0
            self._wrote_since_read = True
            self._transport.write(b"".join(output))

    def _fail(self, error: TandaError) -> None:
        if self.error is None:
            self.error = error
            self.writable.set()
            if self._timer:
                self._timer.cancel()
            self._receiver.on_lost(error)
