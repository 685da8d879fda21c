"""The receiving end of a subscription."""

import asyncio
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterator
from typing import Self

from ._arguments import Duration, to_seconds
from ._errors import TandaError
from ._fork import inherited_error, watch_forks


class Inbox[D](ABC):
    """Buffers deliveries, as many as the subscription's credit allows."""

    _buffer: deque[D]

    def __init__(self) -> None:
        # A blocking client pops from other threads, so even a deque that had items may be empty.
        self._buffer = deque()
        self._arrived = asyncio.Event()
        self._on_change: Callable[[], None] = self._arrived.set
        """Called after each delivery and at the end. A worker replaces it, and never waits."""
        self._ended = False
        self._error: TandaError | None = None
        self._readers = 0
        watch_forks(self)

    async def receive(self, timeout: Duration | None = None) -> D | None:
        """Return the next delivery, or None after `timeout`, a cancel or a close.

        The subscription survives reconnects. If it ends otherwise, this method raises the reason.
        """
        while (delivery := self._pop()) is None:
            if not await self._wait(timeout):
                return None
        self._on_taken(delivery)
        return delivery

    @abstractmethod
    async def cancel(self) -> None:
        """Stop the deliveries."""

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> D:
        if (delivery := await self.receive()) is None:
            raise StopAsyncIteration
        return delivery

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.cancel()

    def _on_fork(self) -> None:
        self._buffer.clear()
        self._ended, self._error = True, inherited_error()

    @abstractmethod
    def _on_taken(self, delivery: D) -> None: ...

    def _replenish(self) -> None:  # noqa: B027 - Only Fila has credit.
        """Grant any credit that a waiting reader needs."""

    def _put(self, delivery: D) -> None:
        self._buffer.append(delivery)
        self._on_change()

    def _pop(self) -> D | None:
        try:
            return self._buffer.popleft()
        except IndexError:
            return None

    def _pop_all(self) -> Iterator[D]:
        return iter(self._pop, None)

    async def _wait(self, timeout: Duration | None) -> bool:
        """Return whether a delivery has arrived."""
        seconds = None if timeout is None else to_seconds("timeout", timeout)
        self._readers += 1
        try:
            async with asyncio.timeout(seconds):
                while not self._buffer:
                    if self._error:
                        raise self._error._copy()
                    if self._ended:
                        return False
                    self._replenish()
                    self._arrived.clear()
                    await self._arrived.wait()
        except TimeoutError:
            return False
        finally:
            self._readers -= 1
        return True

    def _end(self, error: TandaError | None = None) -> None:
        if not self._ended:
            self._ended, self._error = True, error
            self._on_change()
