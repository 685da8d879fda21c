"""Polls the state of a tracked job until it is final."""

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable
from time import monotonic

from .._arguments import Duration, to_timeout
from .._errors import TandaError
from ..management._client import poll_delays
from ._control import JobState
from ._shared import SharedCalls, result_of

_PENDING = "waiting", "running"


class Polling:
    """Polls through an outage, and raises `TimeoutError` once the time has passed."""

    def __init__(self, timeout: Duration) -> None:
        self._timeout = to_timeout("timeout", timeout)
        self._deadline = monotonic() + self._timeout
        self._delays = poll_delays()
        self._latest = "the broker has not answered"

    def run(self, status: Callable[[], JobState]) -> JobState:
        # A request runs on its own thread, so that a silent broker does not prolong the wait.
        requests: SharedCalls[JobState] = SharedCalls()
        while remaining := self._remaining():
            if not (request := requests.start(status))._wait(remaining):
                break
            try:
                if self._is_final(state := result_of(request)):
                    return state
            except TandaError as error:
                self._on_error(error)
            time.sleep(min(next(self._delays), self._remaining()))
        raise self._overdue()

    async def run_async(self, status: Callable[[], Awaitable[JobState]]) -> JobState:
        try:
            async with asyncio.timeout(self._remaining()):
                while True:
                    try:
                        if self._is_final(state := await status()):
                            return state
                    except TandaError as error:
                        self._on_error(error)
                    await asyncio.sleep(next(self._delays))
        except TimeoutError:
            raise self._overdue() from None

    def _remaining(self) -> float:
        return min(max(self._deadline - monotonic(), 0), threading.TIMEOUT_MAX)

    def _is_final(self, state: JobState) -> bool:
        self._latest = f"it is still {state}"
        return state not in _PENDING

    def _on_error(self, error: TandaError) -> None:
        if not error.retryable:
            raise error
        self._latest = f"the last request failed: {error}"

    def _overdue(self) -> TimeoutError:
        return TimeoutError(f"the job has not ended within {self._timeout} s; {self._latest}")
