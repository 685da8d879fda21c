"""Keeps a client connected, and reports its state."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Coroutine
from math import inf
from time import monotonic
from typing import Any

from ._callbacks import run_callback
from ._cancel import cancel_all
from ._errors import ClosedError, ConnectionLostError, ServerError, TandaError, crash_error
from ._fork import inherited_error, watch_forks
from ._log import Log
from ._options import Settings, State
from ._session import Session

_FAILURES_PER_REMINDER = 8
_LONGEST_EARLY_DELAY = 0.5
_IMMEDIATE_DIAL_INTERVAL = 1


class Reconnector[S: Session[Any]]:
    """Replaces a lost session with a new one from `dial`."""

    def __init__(
        self,
        dial: Callable[[], Awaitable[S]],
        settings: Settings,
        on_closed: Callable[[TandaError], None] = lambda _: None,
    ) -> None:
        self.state = State.CLOSED
        self.session: S | None = None
        self.error: TandaError | None = None
        """Why the client is closed for good."""
        self.inherited = False
        """Whether the client has connected in a parent of this process."""
        self.replace: Callable[[], Reconnector[S]] | None = None
        """Gives the client a new reconnector in a forked child, and returns that reconnector."""
        self.finish_recovery: Callable[[], Awaitable[bool]] | None = None
        """Runs while calls use a new session, and returns whether the client is restored."""
        self.last_failure: TandaError | None = None
        """Why the client is reconnecting."""
        self.on_crash: list[Callable[[TandaError], None]] = []
        """Each fails the calls that one part of the client holds."""
        self.log = Log()
        self._dial = dial
        self._on_closed = on_closed
        self._settings = settings
        self._changed = asyncio.Event()
        self._starting = asyncio.Lock()
        self._starts_on_demand = False
        self._dialled_at_once = -inf
        self._task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        async with self._starting:
            if self._task is None and not self.error:
                session = await self._dial()
                if self.error:  # The client was closed meanwhile.
                    await session.link.close(self.error)
                else:
                    watch_forks(self)
                    self.session = session
                    self._task = self.spawn(self._run(session), "tanda-reconnect")
                    self._announce(State.CONNECTED)
        if self.error:
            raise self.error._copy()

    @property
    def live(self) -> S | None:
        session = self.session
        return session if session and not session.error and not self.error else None

    async def wait(self, deadline: float | None = None) -> S:
        """Return the session, waiting for a reconnect until `deadline` or `reconnect_wait`."""
        if deadline is None:
            deadline = monotonic() + self._settings.reconnect_wait
        while (session := self.live) is None:
            if self.error:
                raise self.error._copy()
            if self._task is None and self._starts_on_demand:
                await self.start()
                continue
            if self._task is None:
                raise ClosedError("the client is not connected; use `async with` or connect()")
            try:
                async with asyncio.timeout(deadline - monotonic()):
                    await self._changed.wait()
            except TimeoutError:
                raise ConnectionLostError(f"still reconnecting: {self.last_failure}") from None
        return session

    def spawn[T](
        self,
        coroutine: Coroutine[Any, Any, T],
        name: str,
        on_crash: Callable[[TandaError], None] | None = None,
    ) -> asyncio.Task[T]:
        """Start a background task. If it raises an error, the client stops.

        `on_crash` learns of any such stop during the task.
        """
        task = asyncio.create_task(coroutine, name=name)
        task.add_done_callback(self._on_task_done)
        if on_crash:
            self.on_crash.append(on_crash)
            task.add_done_callback(lambda _: self.on_crash.remove(on_crash))
        return task

    def crash(self, cause: BaseException) -> None:
        """Stop after a bug, because calls would otherwise wait for work that nothing does."""
        self.log.error("the client has stopped after an internal error", cause=cause)
        if not self.error:
            self._give_up(error := crash_error(cause))
            if self._task:
                self._task.cancel()
            if self.session:
                self.session.link.abort(error)
            for callback in self.on_crash:
                callback(error)

    async def stop(self) -> None:
        self._give_up(ClosedError("the client is closed"))
        await cancel_all([self._task])

    def _on_task_done(self, task: asyncio.Task[Any]) -> None:
        if not task.cancelled() and (error := task.exception()):
            self.crash(error)

    def _on_fork(self) -> None:
        if self.replace and not self.error:
            successor = self.replace()
            successor.state, successor._starts_on_demand = State.RECONNECTING, True
        self.inherited, self.state = True, State.CLOSED
        self.error = self.error or inherited_error()

    async def _run(self, session: S) -> None:
        try:
            while True:
                await session.lost.wait()
                self.last_failure = session.error
                if not self._settings.reconnect:
                    raise ClosedError(f"the client is closed: {session.error}")
                self.log.warning("reconnecting: %s", session.error)
                self._announce(State.RECONNECTING)
                self.session = session = await self._redial(session)
                self._wake_calls()
                if self.finish_recovery is None or await self.finish_recovery():
                    self.log.warning("reconnected to %s", session.link.address)
                    self._announce(State.CONNECTED)
        except TandaError as error:
            self.log.error("the client has stopped: %s", error)
            self._give_up(error)
        except asyncio.CancelledError:
            # No `async with` closes this client, and a call on the child's next loop would hang.
            if self._starts_on_demand:
                self._give_up(
                    ClosedError("the client's event loop has ended; create another client")
                )
            raise

    async def _redial(self, lost: S) -> S:
        first, longest = self._settings.reconnect_delay
        delay, failures, lost_at = first, 0, monotonic()
        # After a graceful stop, another node can serve at once.
        if at_once := lost.stopping and lost_at > self._dialled_at_once + _IMMEDIATE_DIAL_INTERVAL:
            self._dialled_at_once = lost_at
        while True:
            if failures or not at_once:
                await asyncio.sleep(delay * random.uniform(0.5, 1))
                delay = min(2 * delay, longest)
            # A longer delay would fail the waiting calls, although the broker is back in time.
            if monotonic() < lost_at + self._settings.reconnect_wait:
                delay = min(delay, max(first, _LONGEST_EARLY_DELAY))
            try:
                return await self._dial()
            except TandaError as error:
                if isinstance(error, ServerError) and not error.retryable:
                    raise
                failures += 1
                if failures % _FAILURES_PER_REMINDER == 0:
                    self.log.warning("still reconnecting: %s", error)
                self.last_failure = error

    def _give_up(self, error: TandaError) -> None:
        self.error = self.error or error
        self._on_closed(self.error)
        self._announce(State.CLOSED)

    def _wake_calls(self) -> None:
        self._changed.set()
        self._changed.clear()

    def _announce(self, state: State) -> None:
        self._wake_calls()
        previous, self.state = self.state, state
        if state != previous and self._settings.on_state:
            run_callback("the on_state callback", self._settings.on_state, state)
