"""Keeps the order of the asyncio sends that wait for a connection or a queue's settings."""

import asyncio
from collections import deque
from collections.abc import Awaitable

from .._future import resolve


class Line:
    """Releases all calls that are ready together, so that their jobs share a request.

    A lock would release one call in each iteration of the loop, and steady sends would then keep
    the line from ever becoming empty.
    """

    def __init__(self) -> None:
        self.length = 0
        self._turns: deque[asyncio.Future[None]] = deque()
        self._unready: set[asyncio.Future[None]] = set()

    async def wait[T](self, step: Awaitable[T]) -> T:
        """Return the result of `step` once all earlier calls have returned or failed."""
        loop = asyncio.get_running_loop()
        self._turns.append(turn := loop.create_future())
        self._unready.add(turn)
        self.length += 1
        try:
            try:
                result = await step
            finally:
                self._unready.remove(turn)
                loop.call_soon(self._release)
            if len(self._turns) > 1:
                await turn
            else:  # The earlier calls are scheduled already.
                self._turns.clear()
                await asyncio.sleep(0)
            return result
        finally:
            self.length -= 1

    def _release(self) -> None:
        while self._turns and self._turns[0] not in self._unready:
            resolve(self._turns.popleft(), None)
