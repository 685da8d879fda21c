"""Feeds the watches of one event loop through one connection, which it opens when they need it."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Coroutine
from math import inf
from time import monotonic
from typing import Any

from .._cancel import cancel_all
from .._errors import ClosedError, ManagementError, TandaError, crash_error
from .._log import Log
from ._report import Report
from ._report_routes import lacks_reports
from ._watch import Watch
from ._watch_session import WatchDialer, WatchSession

_FIRST_DELAY, _LONGEST_DELAY = 0.1, 1
_UPGRADE_INTERVAL = 5


class WatchStream:
    """While the broker or a proxy refuses the upgrade, the watches poll `read`."""

    def __init__(self, dialer: WatchDialer, read: Callable[[str], Awaitable[Report]]) -> None:
        self._dialer = dialer
        self._read = read
        self._watches: dict[int, Watch] = {}
        """Those that the connection has, or that wait for it."""
        self._paused: dict[Watch, asyncio.Task[None]] = {}
        """Those that poll, or that wait after a retryable error."""
        self._session: WatchSession | None = None
        self._task: asyncio.Task[None] | None = None
        self._polls_until = -inf
        self._error: TandaError | None = None
        self._log = Log()

    def add(self, watch: Watch) -> None:
        if self._error:
            watch.fail(self._error._copy())
        elif monotonic() < self._polls_until or not WatchSession.can_carry(watch.handle):
            self._pause(watch, polls=True)
        else:
            self._watches[watch.number] = watch
            if self._session:
                self._session.start(watch.number, watch.handle)
            elif self._task is None or self._task.done():
                self._task = self._spawn(self._run())

    def remove(self, watch: Watch) -> None:
        if self._watches.pop(watch.number, None) and self._session:
            self._session.stop(watch.number)
        if task := self._paused.pop(watch, None):
            task.cancel()

    def crash(self, cause: BaseException) -> None:
        """Stop after a bug, because the readers would otherwise wait for nothing."""
        self._log.error("the watches have stopped after an internal error", cause=cause)
        self._fail(crash_error(cause))

    async def close(self) -> None:
        self._fail(ClosedError("the client is closed"))
        await cancel_all([self._task, *self._paused.values()])

    async def _run(self) -> None:
        delay = _FIRST_DELAY
        while self._watches:
            try:
                session = await self._dialer.dial(self._on_event)
                delay = _FIRST_DELAY
                await self._serve(session)
            except TandaError as error:
                if not error.retryable:  # If the login is wrong, the first poll says so.
                    self._polls_until = monotonic() + _UPGRADE_INTERVAL
                    while self._watches:
                        self.add(self._watches.popitem()[1])
                elif self._watches:
                    self._log.warning("reconnecting to watch jobs: %s", error)
                    for watch in self._watches.values():
                        watch.last_failure = error
                    await asyncio.sleep(delay * random.uniform(0.5, 1))
                    delay = min(2 * delay, _LONGEST_DELAY)

    async def _serve(self, session: WatchSession) -> None:
        """Raise the error that ends the connection."""
        self._session = session
        try:
            for watch in self._watches.values():
                session.start(watch.number, watch.handle)
            await session.lost.wait()
        finally:
            self._session = None
            await session.link.close(ClosedError("the client is closed"))
        assert session.link.error
        raise session.link.error

    def _on_event(self, number: int, outcome: Report | ManagementError) -> None:
        if (watch := self._watches.get(number)) is None:
            return
        if isinstance(outcome, Report):
            if outcome.is_final:
                del self._watches[number]
            watch.put(outcome)
            return
        del self._watches[number]
        if lacks_reports(outcome):
            self._pause(watch, polls=True)
        elif outcome.retryable:
            watch.last_failure = outcome
            self._pause(watch, polls=False)
        else:
            watch.fail(outcome)

    def _pause(self, watch: Watch, *, polls: bool) -> None:
        self._paused[watch] = self._spawn(self._repeat(watch, polls=polls))

    async def _repeat(self, watch: Watch, *, polls: bool) -> None:
        await asyncio.sleep(0)  # An eager task must not end before `_pause` has stored it.
        if polls:
            await self._poll(watch)
        if not watch.is_ended:
            await asyncio.sleep(next(watch.delays))
        del self._paused[watch]
        if not watch.is_ended:
            self.add(watch)

    async def _poll(self, watch: Watch) -> None:
        try:
            watch.put(await self._read(watch.handle))
        except Exception as error:  # noqa: BLE001 - The reader receives it.
            if isinstance(error, TandaError) and error.retryable:
                watch.last_failure = error
            else:
                watch.fail(error)

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(coroutine, name="tanda-watch")
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            self.crash(error)

    def _fail(self, error: TandaError) -> None:
        self._error = error
        for watch in (*self._watches.values(), *self._paused):
            watch.fail(error._copy())
