"""Lets settlements and lease renewals leave between handlers that compute on the event loop."""

import asyncio
import types
from collections.abc import Callable, Coroutine, Generator
from time import perf_counter
from typing import Any

_BUDGET = 0.02
# A result takes up to six iterations of the loop to reach the socket, and a reply as many back.
_PAUSE_ITERATIONS = 12


class Pacer:
    """Pauses all handlers for some iterations of the loop, once they have used it for `_BUDGET`.

    asyncio runs every ready task before it does I/O. Without the pauses, many short handlers
    could together outlast their leases. Any handler may block the loop, so `write_acks` runs
    before each of its steps.
    """

    def __init__(self, write_acks: Callable[[], None]) -> None:
        self._write_acks = write_acks
        self._used = 0.0
        self._waiters = asyncio.Lock()

    async def turn(self) -> None:
        """Wait until a handler may use the loop."""
        if self._used < _BUDGET:
            return
        async with self._waiters:
            if self._used >= _BUDGET:
                for _ in range(_PAUSE_ITERATIONS):
                    await asyncio.sleep(0)
                self._used = 0

    @types.coroutine
    def run(self, handler: Coroutine[Any, Any, object]) -> Generator[Any]:
        """Await `handler`, which waits for a turn each time that it resumes."""
        error: BaseException | None = None
        while True:
            self._write_acks()
            start = perf_counter()
            try:
                awaited = handler.send(None) if error is None else handler.throw(error)
            except StopIteration:
                return
            finally:
                error = None
                self._used += perf_counter() - start
            try:
                yield awaited
                yield from self.turn().__await__()
            except BaseException as thrown:  # noqa: BLE001 - The handler receives it.
                error = thrown
