"""The threads of a blocking worker."""

import asyncio
import os
import queue
import threading
from collections import deque
from collections.abc import Callable
from contextvars import copy_context

from .._future import resolve
from .._portal import Portal
from ._frames import clear_frames

_JOIN_INTERVAL = 0.1


class Call:
    """One call of a handler. Only the event loop completes its futures."""

    def __init__(self, function: Callable[[], None]) -> None:
        self.function = function
        self.error: asyncio.Future[Exception | None] = asyncio.Future()
        """The error is the result, because asyncio would replace some errors."""
        self.released: asyncio.Future[None] = asyncio.Future()
        """Done once the handler has ended, or closes the client and so waits for the worker.

        It is cancelled if the worker abandons the handler.
        """


class HandlerThreads:
    """Unlike a `ThreadPoolExecutor`, this pool accepts work after the main thread has ended.

    All threads start at once, so that a lack of threads never fails a message.
    """

    def __init__(self, count: int, portal: Portal) -> None:
        self._portal = portal
        self._pid = os.getpid()
        # gevent may replace this class after the import.
        self._calls: queue.SimpleQueue[Call | None] = queue.SimpleQueue()
        self._running: dict[threading.Thread, Call] = {}
        self._ended: deque[tuple[Call, Exception | None]] = deque()
        self._report_scheduled = False
        self._threads: list[threading.Thread] = []
        try:
            for number in range(count):
                name = f"tanda-worker_{number}"
                thread = threading.Thread(target=self._serve, name=name, daemon=True)
                thread.start()
                self._threads.append(thread)
        except BaseException:
            self.stop()
            self.join()
            raise

    def release_current_call(self) -> None:
        """Release the call that runs on the caller's thread, if there is one."""
        if call := self._running.get(threading.current_thread()):
            self._portal.post(resolve, call.released, None)

    def submit(self, function: Callable[[], None]) -> Call:
        self._calls.put(call := Call(function))
        return call

    def stop(self) -> None:
        """End each thread after the submitted calls."""
        for _ in self._threads:
            self._calls.put(None)

    def join(self) -> None:
        """Wait for the threads, except those of abandoned handlers, which may never return."""
        for thread in self._threads:
            if thread is not threading.current_thread() and self._pid == os.getpid():
                while thread.is_alive() and not self._is_abandoned(thread):
                    thread.join(_JOIN_INTERVAL)

    def _is_abandoned(self, thread: threading.Thread) -> bool:
        call = self._running.get(thread)
        return call is not None and call.released.cancelled()

    def _serve(self) -> None:
        thread = threading.current_thread()
        # Under gevent, these threads survive a fork.
        while (call := self._calls.get()) and self._pid == os.getpid():
            self._running[thread] = call
            self._ended.append((call, None if call.error.cancelled() else _run(call.function)))
            del call, self._running[thread]  # An idle thread must not retain a payload.
            if not self._report_scheduled:
                self._report_scheduled = True
                self._portal.post(self._report)

    def _report(self) -> None:
        """Complete all ended calls with one wake-up of the loop, so that they share a write."""
        self._report_scheduled = False
        while self._ended:
            call, error = self._ended.popleft()
            if error is not None and call.error.cancelled():
                clear_frames(error)
            resolve(call.error, error)
            resolve(call.released, None)


def _run(function: Callable[[], None]) -> Exception | None:
    try:
        copy_context().run(function)  # The thread's next job may belong to another tenant.
    except BaseException as error:  # noqa: BLE001
        # A coroutine cannot raise StopIteration, and SystemExit would stop the client's loop.
        if isinstance(error, StopIteration) or not isinstance(error, Exception):
            failure = RuntimeError(f"the handler raised {error!r}")
            failure.__cause__ = error
            return failure
        return error
    return None
