"""Lets the threads of a blocking client call an asyncio client."""

import asyncio
import concurrent.futures
import functools
import os
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Any, Concatenate, Protocol

from ._arguments import Duration
from ._errors import ClosedError, ConnectionLostError, TandaError
from ._fork import inherited_error
from ._future import Future, reject
from ._gevent import confined_to_greenlet
from ._inbox import Inbox
from ._loop import Callback, SharedLoop
from ._options import State

_HANDOFF_MAX = 1024
_CLEANUP_TIMEOUT = 2


class Portal:
    """An event loop with its background thread."""

    def __init__(self) -> None:
        self.closed = False
        self._pid = os.getpid()
        self._lock = threading.RLock()  # Reentrant, because a signal handler may call the client.
        self._stop = asyncio.Event()
        self._loop = SharedLoop()
        self._thread = threading.Thread(target=self._serve, name="tanda", daemon=True)
        self._thread.start()

    @property
    def inherited(self) -> bool:
        """Whether the thread runs in a parent of this process."""
        return self._pid != os.getpid()

    def run[T](self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Wait for the coroutine's result. KeyboardInterrupt cancels the coroutine."""
        self._refuse_callback(coroutine)
        future = self.spawn(coroutine)
        try:
            return future.result()
        except concurrent.futures.CancelledError:
            raise ClosedError("the client is closed")._copy(outcome_unknown=True) from None
        finally:
            future.cancel()

    def spawn[T](self, coroutine: Coroutine[Any, Any, T]) -> concurrent.futures.Future[T]:
        if self.inherited:
            coroutine.close()
            raise inherited_error()
        with self._lock:
            if self.closed:
                coroutine.close()
                raise ClosedError("the client is closed")
            return asyncio.run_coroutine_threadsafe(coroutine, self._loop)

    def call(
        self, callback: Callable[[], None], until: Callback | None = None, deadline: float = inf
    ) -> None:
        """Like `spawn`, for a function.

        A caller that then waits `until` a callback has met a condition may run the loop meanwhile.
        """
        if until and self.run_here(callback, until, deadline):
            return
        if self.inherited:
            raise inherited_error()
        with self._lock:
            if self.closed:
                raise ClosedError("the client is closed")
            self._loop.call_after_nap(callback)

    def run_here(self, callback: Callback, until: Callback, deadline: float = inf) -> bool:
        """See `SharedLoop.run_here`."""
        is_open = not self.closed and not self.inherited
        return is_open and self._loop.run_here(callback, until, deadline)

    def post(self, callback: Callable[..., object], *args: object) -> None:
        """Call `callback` on the loop without waiting, unless the portal is closed or inherited."""
        # A signal handler that waits for this callback may have interrupted the lock's holder.
        if not self.inherited and not self.closed:
            with suppress(RuntimeError):  # The loop has just been closed.
                self._loop.call_soon_threadsafe(callback, *args)

    def close(self, last: Coroutine[Any, Any, None]) -> None:
        """Run `last`, and end the thread, also after an interrupt."""
        self._refuse_callback(last)
        try:
            with suppress(ClosedError):
                self.run(last)
        finally:
            with self._lock:
                self.post(self._stop.set)
                self.closed = True
            self._thread.join()

    def _refuse_callback(self, coroutine: Coroutine[Any, Any, object] | None = None) -> None:
        if asyncio._get_running_loop() is self._loop:
            if coroutine:
                coroutine.close()
            raise RuntimeError("a callback must not call the blocking client; use another thread")

    def _serve(self) -> None:
        with (
            confined_to_greenlet(self._loop),
            asyncio.Runner(loop_factory=lambda: self._loop) as runner,
        ):
            runner.run(self._stop.wait())
            # An interrupted `close` still has to release its sockets.
            if tasks := asyncio.all_tasks(self._loop):
                runner.run(asyncio.wait(tasks, timeout=_CLEANUP_TIMEOUT))


class Facade[A]:
    """The blocking view of an asyncio object."""

    def __init__(self, portal: Portal, inner: A) -> None:
        self._portal = portal
        self._inner = inner


class _View[A](Protocol):
    @property
    def _portal(self) -> Portal: ...
    @property
    def _inner(self) -> A: ...


def blocking[A, **P, T](
    method: Callable[Concatenate[A, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[_View[A], P], T]:
    """Derive a facade's method, with its signature and documentation, from an async method."""

    @functools.wraps(method)
    def call(self: _View[A], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._portal.run(method(self._inner, *args, **kwargs))

    return call


def receive[T](portal: Portal, inbox: Inbox[T], timeout: Duration | None) -> T | None:
    """Take a delivery on the caller's thread, which waits for the loop only if there is none."""
    if portal.inherited:
        raise inherited_error()
    while (delivery := inbox._pop()) is None:
        try:
            if not portal.run(inbox._wait(timeout)):
                return None
        except ClosedError:
            if inbox._error:
                raise inbox._error._copy() from None
            return None
    portal.post(inbox._on_taken, delivery)
    return delivery


class InnerClient(Protocol):
    @property
    def state(self) -> State: ...
    async def connect(self) -> object: ...
    async def close(self, timeout: float) -> None: ...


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
        future: Future[T] = Future()
        self._queue.append((item, future))
        if len(self._queue) >= _HANDOFF_MAX:
            self._portal.run(self._catch_up())
        elif self._scheduled_at != self._flushes or self._portal.closed:
            self._schedule()
        return future

    def send(self, item: A, future: Future[T], deadline: float = inf) -> None:
        """Submit an item, and wait until its `future` is done or the monotonic `deadline`.

        KeyboardInterrupt withdraws the item, if it is unsent.
        """
        try:
            self._portal._refuse_callback()
            self._queue.append((item, future))
            if self._scheduled_at != self._flushes or self._portal.closed:
                self._schedule(future.done, deadline)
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

    def _schedule(self, until: Callback | None = None, deadline: float = inf) -> None:
        flushes = self._flushes
        try:
            self._portal.call(self._on_scheduled, until, deadline)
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
            while self._queue:
                item, future = self._queue.popleft()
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
