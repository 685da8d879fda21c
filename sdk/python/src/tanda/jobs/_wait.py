"""The time that a send may take."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from math import inf
from time import monotonic

from .._errors import ConnectionLostError, TandaError
from .._options import Settings
from ._shared import Outcome, result_of

_FIRST_DELAY, _LONGEST_DELAY = 0.05, 0.5


class Wait:
    """Limits the steps of one send together, and repeats those that precede its message.

    Without a `limit`, each step has its own timeout, and the repeats end after the default of
    `reconnect_wait`.
    """

    __slots__ = ("_deadline", "_delay", "_expects_broker", "limit", "started_at")

    def __init__(self, limit: float | None = None, has_connected: bool = False) -> None:
        self.limit = limit
        self.started_at = monotonic()
        self._deadline = self.started_at + (limit or Settings.reconnect_wait)
        self._delay = _FIRST_DELAY / 2
        # By default, a wrong URL fails at once.
        self._expects_broker = has_connected or limit is not None

    @property
    def remaining(self) -> float:
        return max(self._deadline - monotonic(), 0)

    def overdue(self, step: str) -> str:
        return f"{step} has not finished within reconnect_wait ({self.limit} s)"

    def result[T](self, future: Outcome[T], step: str) -> T:
        """Wait for a step that other callers may share."""
        if not future._wait(self.remaining if self.limit else inf):
            raise ConnectionLostError(self.overdue(step))
        return result_of(future)

    def repeat[T](self, step: Callable[[], T]) -> T:
        while True:
            try:
                return step()
            except TandaError as error:
                time.sleep(self._retry_delay(error))

    async def repeat_async[T](self, step: Callable[[], Awaitable[T]], name: str) -> T:
        while True:
            try:
                async with asyncio.timeout(self.limit and self.remaining):
                    return await step()
            except TimeoutError:
                raise ConnectionLostError(self.overdue(name)) from None
            except TandaError as error:
                await asyncio.sleep(self._retry_delay(error))

    def _retry_delay(self, error: TandaError) -> float:
        error.outcome_unknown = False  # The queue may have been created, but no job was sent.
        self._expects_broker |= error._is_from_peer
        self._delay = min(2 * self._delay, _LONGEST_DELAY)
        if not (error.retryable and self._expects_broker and self._delay < self.remaining):
            raise error
        return self._delay
