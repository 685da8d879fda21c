"""The part of a connection's protocol state that Fila and FireMQ share."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import Protocol

from ._errors import ConnectionLostError, ProtocolError, ServerError, TandaError
from ._link import Link
from ._options import Settings

HANDSHAKE_FRAME_SIZE = 65536


class Request[T](Protocol):
    """Receives a reply: a future, or an object that acts without waiting for the loop."""

    def done(self) -> bool: ...
    def set_result(self, reply: T, /) -> None: ...
    def set_exception(self, error: TandaError, /) -> None: ...


class Framer:
    """Splits a byte stream into frames that have a 32-bit length prefix."""

    def __init__(self) -> None:
        self.limit = HANDSHAKE_FRAME_SIZE
        self._buffer = bytearray()

    def feed(self, data: bytes) -> Iterator[bytes]:
        buffer = self._buffer
        buffer += data
        while len(buffer) >= 4:
            size = int.from_bytes(buffer[:4])
            if size > self.limit:
                raise ProtocolError(
                    f"the peer sent a frame of {size} bytes, above the limit of {self.limit}; "
                    "check the address, the use of TLS and max_receive_size"
                )
            if len(buffer) < 4 + size:
                return
            frame = bytes(buffer[4 : 4 + size])
            del buffer[: 4 + size]
            yield frame


class Session[T](ABC):
    """Matches replies of type `T` to requests."""

    def __init__(self, link: Link, settings: Settings) -> None:
        self.link = link
        self.lost = asyncio.Event()
        """Set once the session takes no more requests."""
        self.stopping: TandaError | None = None
        """Set once the broker has announced its stop. Replies may still arrive."""
        self.renewal: asyncio.Task[None] | None = None
        """Renews the token, if the session has logged in with one."""
        self._settings = settings
        self._loop = asyncio.get_running_loop()
        self._framer = Framer()
        self._requests: dict[int, Request[T]] = {}
        self._deadlines: dict[int, float] = {}
        """In ascending order, so that one timer serves all requests."""
        self._timer: asyncio.TimerHandle | None = None

    @property
    def error(self) -> TandaError | None:
        """Why the session takes no more requests."""
        return self.stopping or self.link.error

    def on_data(self, data: bytes) -> None:
        for frame in self._framer.feed(data):
            self._on_frame(frame)

    def on_lost(self, error: TandaError) -> None:
        self.lost.set()
        if self._timer:
            self._timer.cancel()
        if self.renewal:
            self.renewal.cancel()
        for request_id in list(self._requests):
            if request := self._take(request_id):
                request.set_exception(error._copy(outcome_unknown=self._leaves_outcomes_unknown()))

    def discard(self) -> None:
        self.link.abort(ConnectionLostError("the client uses another connection"))

    @abstractmethod
    async def renew_token(self, token: str) -> None:
        """Replace the token of the login. After a refusal, the previous token still applies."""

    @abstractmethod
    def _on_frame(self, frame: bytes) -> None: ...

    def _leaves_outcomes_unknown(self) -> bool:
        """Return whether a request that the lost connection has not answered may have an effect."""
        return True

    def _expect(self, request_id: int, *, timed: bool = True) -> asyncio.Future[T]:
        """Return the future of a request's reply."""
        future: asyncio.Future[T] = self._loop.create_future()
        if error := self.error:
            future.set_exception(error._copy())
            return future
        if timed:
            self._start_deadline(request_id)
        self._requests[request_id] = future
        future.add_done_callback(lambda _: self._take(request_id))
        return future

    def _take(self, request_id: int) -> Request[T] | None:
        """Forget a request, and return it if it still waits."""
        self._deadlines.pop(request_id, None)
        request = self._requests.pop(request_id, None)
        return None if request is None or request.done() else request

    def _start_deadline(self, request_id: int) -> None:
        self._deadlines[request_id] = deadline = self._loop.time() + self._settings.request_timeout
        self._timer = self._timer or self._loop.call_at(deadline, self._on_timer, deadline)

    def _set_paused(self, paused: bool) -> None:
        """A broker may read no request during a pause, so the deadlines start again after it."""
        if self.link.paused and not paused:
            for request_id in self._deadlines:
                self._start_deadline(request_id)
        self.link.paused = paused

    def _on_timer(self, due: float) -> None:
        self._timer = None
        if self.link.paused or not self._deadlines:
            return
        if (deadline := next(iter(self._deadlines.values()))) > due:
            self._timer = self._loop.call_at(deadline, self._on_timer, deadline)
            return
        # After a missing reply, the two sides may disagree about the state of the connection.
        timeout = self._settings.request_timeout
        self.link.abort(ConnectionLostError(f"{self.link.address} gave no reply in {timeout} s"))

    def _on_fatal(self, error: ServerError) -> None:
        """End the connection because the broker closes it."""
        lost = ConnectionLostError(f"{self.link.address} closed the connection: {error}")
        lost.__cause__ = error
        self.link.abort(lost)
