"""Pipelining and backpressure for senders."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable

from ._errors import ConnectionLostError, TandaError

_MAX_BYTES = 64 << 20


class Window:
    """Limits the count and the total size of unconfirmed items. Waiters proceed in order."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._count = self._size = self._waiters = 0
        self._turn = asyncio.Lock()
        self._released = asyncio.Event()

    def try_acquire(self, size: int) -> bool:
        return not self._waiters and self._take(size)

    async def acquire(self, size: int) -> None:
        self._waiters += 1
        try:
            async with self._turn:
                while not self._take(size):
                    self._released.clear()
                    await self._released.wait()
        finally:
            self._waiters -= 1
            self._released.set()

    def release(self, size: int) -> None:
        self._count -= 1
        self._size -= size
        self._released.set()

    async def drained(self) -> None:
        while self._count or self._waiters:
            self._released.clear()
            await self._released.wait()

    def _take(self, size: int) -> bool:
        if self._count >= self._limit or self._size >= _MAX_BYTES:
            return False
        self._count += 1
        self._size += size
        return True


async def submit_all[A, T](
    items: Iterable[A], submit: Callable[[A], Awaitable[asyncio.Future[T]]]
) -> list[T | TandaError]:
    """Submit the items in order, and return the result or the error of each."""
    futures: list[asyncio.Future[T] | TandaError] = []
    results: list[T | TandaError] = []
    offline: TandaError | None = None
    try:
        for item in items:
            try:
                futures.append(offline._copy() if offline else await submit(item))
            except ConnectionLostError as error:
                offline = error  # Each further item would wait as long again.
                futures.append(error)
            except TandaError as error:
                futures.append(error)
        for future in futures:
            try:
                results.append(future if isinstance(future, TandaError) else await future)
            except TandaError as error:
                results.append(error)
    finally:
        for future in futures[len(results) :]:
            if not isinstance(future, TandaError):
                future.cancel()
    return results
