"""The threads of a blocking worker."""

import os
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future

Outcome = Future[Exception | None]


class HandlerThreads:
    """Unlike a `ThreadPoolExecutor`, this pool accepts work after the main thread has ended.

    All threads start at once, so that a lack of threads never fails a message.
    """

    def __init__(self, count: int) -> None:
        self._pid = os.getpid()
        # gevent may replace this class after the import.
        self._calls: queue.SimpleQueue[tuple[Callable[[], None], Outcome] | None]
        self._calls = queue.SimpleQueue()
        self._running: dict[threading.Thread, Outcome] = {}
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

    def current_call(self) -> Outcome | None:
        """Return the future of the call that runs on the caller's thread."""
        return self._running.get(threading.current_thread())

    def submit(self, call: Callable[[], None]) -> Outcome:
        """The future's result is the call's error, because asyncio would replace some errors."""
        future: Outcome = Future()
        self._calls.put((call, future))
        return future

    def stop(self) -> None:
        """End each thread after the submitted calls."""
        for _ in self._threads:
            self._calls.put(None)

    def join(self) -> None:
        for thread in self._threads:
            if thread is not threading.current_thread() and self._pid == os.getpid():
                thread.join()

    def _serve(self) -> None:
        thread = threading.current_thread()
        # Under gevent, these threads survive a fork.
        while (item := self._calls.get()) and self._pid == os.getpid():
            self._running[thread] = item[1]
            _run(*item)
            del item, self._running[thread]  # An idle thread must not retain a payload.


def _run(call: Callable[[], None], future: Outcome) -> None:
    if not future.set_running_or_notify_cancel():
        return
    try:
        call()
    except BaseException as error:  # noqa: BLE001
        # A coroutine cannot raise StopIteration, and SystemExit would stop the client's loop.
        if isinstance(error, StopIteration) or not isinstance(error, Exception):
            failure = RuntimeError(f"the handler raised {error!r}")
            failure.__cause__ = error
            future.set_result(failure)
        else:
            future.set_result(error)
    else:
        future.set_result(None)
