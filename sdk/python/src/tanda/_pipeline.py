"""Passes the sends of a blocking client's threads to its asyncio client."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Protocol

from ._errors import ClosedError, ConnectionLostError, TandaError, crash_error
from ._future import Future, reject
from ._options import State
from ._portal import Portal

_HANDOFF_MAX = 1024
_CALLBACKS_MAX = 65_536


class InnerClient(Protocol):
    @property
    def state(self) -> State: ...
    async def connect(self) -> object: ...
    async def close(self, timeout: float) -> None: ...
    def _crash(self, cause: BaseException) -> None: ...


class Pipeline[A, T]:
    """Passes items from any thread to `submit` in order, with one wake-up for many items.

    `try_submit` takes an item that need not wait, which saves a task.
    """

    def __init__(
        self,
        portal: Portal,
        submit: Callable[[A, Future[T]], Awaitable[None]],
        try_submit: Callable[[A, Future[T]], bool] | None = None,
    ) -> None:
        self._portal = portal
        self._submit = submit
        self._try_submit = try_submit
        self._task: asyncio.Task[None] | None = None
        self._queue: deque[tuple[A, Future[T]]] = deque()
        self._turn = asyncio.Lock()
        self._flushes = 0
        self._scheduled_at = -1
        """Equal to `_flushes` while a scheduled flush has not begun."""

    def submit(self, item: A) -> Future[T]:
        # Each future may add a callback, so slow ones would otherwise exhaust the memory.
        if (callbacks := self._portal._loop.callbacks).backlog >= _CALLBACKS_MAX:
            callbacks.wait()
        future: Future[T] = Future()
        self._queue.append((item, future))
        if len(self._queue) >= _HANDOFF_MAX:
            self._portal.run(self._catch_up())
        elif self._scheduled_at != self._flushes or self._portal.closed:
            self._schedule()
        return future

    def send(self, item: A, future: Future[T], deadline: float = inf) -> None:
        """Submit an item, and wait until its `future` is done or the monotonic `deadline`.

        An exception in this thread withdraws the item, if it is unsent.
        """
        try:
            self._portal._refuse_callback()
            self._queue.append((item, future))
            if self._scheduled_at != self._flushes or self._portal.closed:
                self._schedule()
            future._wait(deadline - monotonic())
        except BaseException:
            self._portal.post(reject, future, TandaError("the caller was interrupted"))
            raise

    def after[R](self, call: Callable[[], Awaitable[R]]) -> R:
        """Run `call` once the earlier items are submitted, and wait for its result."""

        async def run() -> R:
            await self._catch_up()
            return await call()

        return self._portal.run(run())

    async def close(self, client: InnerClient, timeout: float) -> None:
        """Submit the remaining items, and close the client, within `timeout`."""
        deadline = monotonic() + timeout
        flushing = asyncio.create_task(self._flush())
        try:
            if client.state is State.CONNECTED:
                await asyncio.wait([flushing], timeout=timeout)
        except asyncio.CancelledError:
            deadline = 0
        await client.close(max(deadline - monotonic(), 0))
        await flushing

    def _schedule(self) -> None:
        flushes = self._flushes
        try:
            self._portal.call(self._on_scheduled)
        except ClosedError as error:
            # Other threads may have queued items for this flush.
            self._fail_queued(error)
            raise
        # Only now, because a signal handler or another thread must not rely on an interrupted call.
        self._scheduled_at = flushes

    def _on_scheduled(self) -> None:
        if self._try_submit and not self._turn.locked():
            self._flushes += 1
            while entry := self._pop():
                if not self._try_submit(*entry):
                    self._queue.appendleft(entry)
                    break
            else:
                self._portal._loop.nap()
                return
        self._task = asyncio.create_task(self._flush())

    def _pop(self) -> tuple[A, Future[T]] | None:
        try:
            return self._queue.popleft() if self._queue else None
        except IndexError:  # After a close, another thread fails the items.
            return None

    def _fail_queued(self, error: TandaError) -> None:
        with suppress(IndexError):  # Another thread may be doing the same.
            for _ in range(len(self._queue)):
                reject(self._queue.popleft()[1], error._copy())

    async def _catch_up(self) -> None:
        if self._queue or self._turn.locked():
            await asyncio.shield(self._flush())

    async def _flush(self) -> None:
        async with self._turn:
            self._flushes += 1
            while entry := self._pop():
                item, future = entry
                try:
                    await self._submit(item, future)
                except ConnectionLostError as error:
                    self._fail_queued(error)  # Each further item would wait as long again.
                    reject(future, error._copy())
                except TandaError as error:
                    reject(future, error)
                except asyncio.CancelledError:
                    # Only closing cancels this task. `submit` now fails the other items at once.
                    reject(future, ClosedError("the client is closed"))
                except Exception as error:  # noqa: BLE001 - It fails the client.
                    self._portal.on_crash(error)
                    reject(future, crash_error(error))
