"""Lets the threads of a blocking client call an asyncio client."""

import asyncio
import concurrent.futures
import os
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from math import inf
from typing import Any

from ._errors import ClosedError
from ._fork import inherited_error
from ._gevent import confined_to_greenlet
from ._loop import Callback, SharedLoop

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
