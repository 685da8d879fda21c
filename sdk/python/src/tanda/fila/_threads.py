"""The threads of a blocking worker."""

import os
import queue
import threading
from collections import deque
from contextvars import copy_context
from typing import Protocol

from .._portal import Portal

_JOIN_INTERVAL = 0.1


class Call(Protocol):
    """One call of a handler. The event loop calls its `on_` methods."""

    is_released: bool

    def run(self) -> None: ...
    def on_ended(self, error: Exception | None) -> None: ...
    def on_released(self) -> None:
        """The handler is closing the client, and so waits for the worker."""


class HandlerThreads:
    """Runs at most `count` calls that are not yet reported as ended.

    A thread without a call runs the client's event loop, unless another does. It thereby writes its
    ack and reads its next job. A thread that takes a call wakes one other if work remains, so brief
    handlers share a thread and a write, and a slow one holds back nothing.

    All threads start at once, so that a lack of threads never fails a message. Unlike a
    `ThreadPoolExecutor`, this pool accepts work after the main thread has ended.
    """

    def __init__(self, count: int, portal: Portal) -> None:
        self._portal = portal
        self._pid = os.getpid()
        self._calls: deque[Call] = deque()
        self._running: dict[threading.Thread, Call] = {}
        self._ended: deque[tuple[Call, Exception | None]] = deque()
        # gevent may replace this class after the import.
        self._wake_ups: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._is_waking = self._runs_loop = self._report_scheduled = self._is_stopped = False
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
            self._portal.post(call.on_released)

    def submit(self, call: Call) -> None:
        """Only the event loop may call this."""
        self._calls.append(call)
        if not self._runs_loop:
            self._wake_one()

    def stop(self) -> None:
        """End each thread after the submitted calls, and abandon the running ones."""
        self._is_stopped = True
        self._portal.post(self._report)  # This wakes the thread that runs the loop.
        for _ in self._threads:
            self._wake_ups.put(None)

    def join(self) -> None:
        """Wait for the threads, except those of abandoned handlers, which may never return."""
        for thread in self._threads:
            if thread is not threading.current_thread() and self._pid == os.getpid():
                while thread.is_alive() and not self._is_abandoned(thread):
                    thread.join(_JOIN_INTERVAL)

    def _is_abandoned(self, thread: threading.Thread) -> bool:
        call = self._running.get(thread)
        return self._is_stopped and call is not None and not call.is_released

    def _serve(self) -> None:
        thread = threading.current_thread()
        while self._pid == os.getpid():  # Under gevent, these threads survive a fork.
            try:
                self._running[thread] = self._calls.popleft()
            except IndexError:
                if self._is_stopped:
                    self._portal.post(self._report)
                    return
                self._wait()
                continue
            if self._calls or self._ended:
                self._wake_one()
            self._run(thread)

    def _run(self, thread: threading.Thread) -> None:
        error = _error_of(self._running[thread])
        self._ended.append((self._running.pop(thread), error))

    def _wait(self) -> None:
        """Report the ended calls, and return once there may be work."""
        if self._portal.run_here(self._on_turn, self._has_work):
            self._runs_loop = False
            return
        if self._ended and not self._report_scheduled:
            self._report_scheduled = True
            self._portal.post(self._report)
        self._wake_ups.get()
        self._is_waking = False

    def _has_work(self) -> bool:
        return bool(self._calls or self._ended or self._is_stopped)

    def _wake_one(self) -> None:
        if not self._is_waking:
            self._is_waking = True
            self._wake_ups.put(None)

    def _on_turn(self) -> None:
        self._runs_loop = True
        self._report()

    def _report(self) -> None:
        """Complete all ended calls together, so that they share a write."""
        self._report_scheduled = False
        while self._ended:
            call, error = self._ended.popleft()
            call.on_ended(error)


def _error_of(call: Call) -> Exception | None:
    try:
        copy_context().run(call.run)  # The thread's next job may belong to another tenant.
    except BaseException as error:  # noqa: BLE001
        # A future cannot hold StopIteration, and SystemExit would stop the client's loop.
        if isinstance(error, StopIteration) or not isinstance(error, Exception):
            failure = RuntimeError(f"the handler raised {error!r}")
            failure.__cause__ = error
            return failure
        return error
    return None
