"""The threads of a blocking client's workers."""

import itertools
import os
import threading
from collections import deque
from contextlib import suppress
from contextvars import Context, copy_context
from typing import Protocol

from .._log import Log
from .._portal import Portal

IDLE_TIMEOUT = 10
_JOIN_INTERVAL = 0.1


class Call(Protocol):
    """One call of a handler. The event loop calls its `on_` methods."""

    is_released: bool

    def run(self) -> None: ...
    def on_ended(self, error: Exception | None) -> None: ...
    def on_released(self) -> None:
        """The handler is closing the client, and so waits for the worker."""


class HandlerThreads:
    """Runs the calls of a client's workers, each of which limits its own concurrency.

    A thread without a call runs the client's event loop, unless another does. It thereby writes its
    ack and reads its next job. A thread that takes a call wakes one other if work remains, so brief
    handlers share a thread and a write, and a slow one holds back nothing.

    Further threads start on demand, and end when idle. The first stays, so that a lack of threads
    only delays a call. Unlike a `ThreadPoolExecutor`, this pool accepts work after the main thread
    has ended.
    """

    def __init__(self, portal: Portal) -> None:
        self.portal = portal
        self.is_stopped = False
        self._pid = os.getpid()
        self._workers = 0
        self._calls: deque[Call] = deque()
        self._running: dict[threading.Thread, Call] = {}
        self._ended: deque[tuple[Call, Exception | None]] = deque()
        self._idle: list[threading.Lock] = []
        """The latest thread wakes first, so that the surplus ones stay idle."""
        self._is_waking = self._runs_loop = self._report_scheduled = False
        self._threads: set[threading.Thread] = set()
        self._numbers = itertools.count()
        self._log = Log()
        self._start_thread(idle_timeout=-1)

    def add_worker(self) -> None:
        """Only the event loop may call this, `remove_worker` and `submit`."""
        self._workers += 1

    def remove_worker(self) -> None:
        """After the last worker, end each thread, and abandon the running calls."""
        self._workers -= 1
        if not self._workers:
            self.is_stopped = True
            self.portal.post(self._report)  # This wakes the thread that runs the loop.
            with suppress(IndexError):
                while True:
                    self._idle.pop().release()

    def submit(self, call: Call) -> None:
        self._calls.append(call)
        if not self._runs_loop:
            self._wake_one()

    def release_current_call(self) -> None:
        """Release the call that runs on the caller's thread, if there is one."""
        if call := self._running.get(threading.current_thread()):
            self.portal.post(call.on_released)

    def join(self) -> None:
        """Wait for the threads, except those of abandoned handlers, which may never return."""
        while self._pid == os.getpid() and (awaited := self._awaited()):
            awaited[0].join(_JOIN_INTERVAL)

    def _awaited(self) -> list[threading.Thread]:
        others = self._threads - {threading.current_thread()}
        return [it for it in others if it.is_alive() and not self._is_abandoned(it)]

    def _is_abandoned(self, thread: threading.Thread) -> bool:
        call = self._running.get(thread)
        return self.is_stopped and call is not None and not call.is_released

    def _start_thread(self, idle_timeout: float) -> None:
        thread = threading.Thread(
            target=self._serve,
            args=[idle_timeout],
            name=f"tanda-worker_{next(self._numbers)}",
            daemon=True,
            context=Context(),
        )
        self._threads.add(thread)
        try:
            thread.start()
        except RuntimeError:
            self._threads.remove(thread)
            raise

    def _serve(self, idle_timeout: float) -> None:
        thread = threading.current_thread()
        self._is_waking = False
        while self._pid == os.getpid():  # Under gevent, these threads survive a fork.
            try:
                self._running[thread] = self._calls.popleft()
            except IndexError:
                if self.is_stopped:
                    self.portal.post(self._report)
                    return
                if not self._wait(idle_timeout):
                    self._threads.remove(thread)
                    return
                continue
            if self._calls or self._ended:
                self._wake_one()
            self._run(thread)

    def _run(self, thread: threading.Thread) -> None:
        error = _error_of(self._running[thread])
        self._ended.append((self._running.pop(thread), error))

    def _wait(self, timeout: float) -> bool:
        """Report the ended calls, and return once there may be work, or False after `timeout`."""
        if self.portal.run_here(self._on_turn, self._has_work):
            self._runs_loop = False
            return True
        self._schedule_report()
        (lock := threading.Lock()).acquire()
        self._idle.append(lock)
        is_needed = bool(self._calls or self.is_stopped)
        if is_needed or not lock.acquire(timeout=timeout):
            with suppress(ValueError):  # Another thread is waking this one.
                self._idle.remove(lock)
                return is_needed
        self._is_waking = False
        return True

    def _has_work(self) -> bool:
        return bool(self._calls or self._ended or self.is_stopped)

    def _wake_one(self) -> None:
        if self._is_waking:
            return
        self._is_waking = True
        try:
            self._idle.pop().release()
        except IndexError:
            self._grow()

    def _grow(self) -> None:
        try:
            self._start_thread(IDLE_TIMEOUT)
        except RuntimeError as error:
            self._is_waking = False
            self._schedule_report()
            self._log.warning(
                "jobs wait for a thread, because no further one can start; lower `concurrency`, or "
                "raise the system's limit on threads: %s",
                error,
            )

    def _on_turn(self) -> None:
        self._runs_loop = True
        self._report()

    def _schedule_report(self) -> None:
        if self._ended and not self._report_scheduled:
            self._report_scheduled = True
            self.portal.post(self._report)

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
