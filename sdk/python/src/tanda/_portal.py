"""Lets the threads of a blocking client call an asyncio client."""

import asyncio
import os
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from math import inf
from typing import Any

from ._errors import ClosedError
from ._fork import inherited_error
from ._future import Future
from ._gevent import confined_to_greenlet
from ._log import Log
from ._loop import Callback, SharedLoop

_CLEANUP_TIMEOUT = 2


class Portal:
    """An event loop with its background thread.

    A signal handler or a time limit can raise an exception anywhere in a caller's thread, so
    callers share no lock with the loop or with each other.
    """

    def __init__(self, on_crash: Callable[[BaseException], object]) -> None:
        self.closed = False
        self.on_crash = on_crash
        self._pid = os.getpid()
        self._log = Log()
        self._stop = asyncio.Event()
        self._loop = SharedLoop()
        self._loop.set_exception_handler(self._on_loop_error)
        self._thread = threading.Thread(target=self._serve, name="tanda", daemon=True)
        self._thread.start()

    @property
    def inherited(self) -> bool:
        """Whether the thread runs in a parent of this process."""
        return self._pid != os.getpid()

    def run[T](self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Wait for the coroutine's result. An exception in this thread cancels the coroutine."""
        call = _Call(coroutine)
        try:
            self._refuse_callback()
            self.call(call.start)
            call.ended._wait(inf)
        except BaseException:
            call.withdraw()
            self.post(call.cancel)
            raise
        if (task := call.ended.result()).cancelled():
            raise ClosedError("the client is closed")._copy(outcome_unknown=True)
        return task.result()

    def call(self, callback: Callable[[], None]) -> None:
        """Call `callback` on the loop. After a `ClosedError`, it may or may not run."""
        if self.inherited:
            raise inherited_error()
        if not self.closed:
            self._loop.call_after_nap(callback)
        if self.closed:  # Otherwise, the callback precedes the loop's stop.
            raise ClosedError("the client is closed")

    def run_here(self, callback: Callback, until: Callback) -> bool:
        """See `SharedLoop.run_here`."""
        is_open = not self.closed and not self.inherited
        return is_open and self._loop.run_here(callback, until)

    def post(self, callback: Callable[..., object], *args: object) -> None:
        """Call `callback` on the loop without waiting, unless the portal is closed or inherited."""
        if not self.inherited and not self.closed:
            with suppress(RuntimeError):  # The loop has just been closed.
                self._loop.call_soon_threadsafe(callback, *args)

    def close(self, last: Coroutine[Any, Any, None]) -> None:
        """Run `last`, end the thread even after an interrupt, and wait for the callbacks."""
        self._refuse_callback(last)
        try:
            with suppress(ClosedError):
                self.run(last)
        finally:
            self.closed = True
            with suppress(RuntimeError):  # An earlier call has closed the loop.
                self._loop.call_soon_threadsafe(self._stop.set)
            self._thread.join()
        self._loop.callbacks.wait()

    def _refuse_callback(self, coroutine: Coroutine[Any, Any, object] | None = None) -> None:
        if asyncio._get_running_loop() is self._loop:
            if coroutine:
                coroutine.close()
            raise RuntimeError("code on the client's loop must not call it; use another thread")

    def _serve(self) -> None:
        with (
            confined_to_greenlet(self._loop),
            asyncio.Runner(loop_factory=lambda: self._loop) as runner,
        ):
            runner.run(self._stop.wait())
            # An interrupted `close` still has to release its sockets.
            if tasks := asyncio.all_tasks(self._loop):
                runner.run(asyncio.wait(tasks, timeout=_CLEANUP_TIMEOUT))

    def _on_loop_error(self, _: object, context: dict[str, Any]) -> None:
        if "handle" in context:  # Calls may wait for the rest of that callback's work.
            self.on_crash(context["exception"])
        else:
            self._log.error("%s", context["message"], cause=context.get("exception"))


class _Call[T]:
    """A coroutine that either the loop starts, or its caller withdraws."""

    def __init__(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self.ended: Future[asyncio.Task[T]] = Future()
        self._unclaimed = {"coroutine": coroutine}
        self._task: asyncio.Task[T] | None = None

    def start(self) -> None:
        if coroutine := self._unclaimed.pop("coroutine", None):
            self._task = asyncio.create_task(coroutine)
            self._task.add_done_callback(self._on_done)

    def withdraw(self) -> None:
        if coroutine := self._unclaimed.pop("coroutine", None):
            coroutine.close()

    def cancel(self) -> None:
        if self._task:
            self._task.cancel()

    def _on_done(self, task: asyncio.Task[T]) -> None:
        self._task = None
        if not task.cancelled():
            task.exception()  # asyncio would log the error of an interrupted call.
        self.ended.set_result(task)
