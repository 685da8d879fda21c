"""The threads of a blocking worker."""

import threading
from collections.abc import Callable
from concurrent.futures import Future
from queue import SimpleQueue


class HandlerThreads:
    """Unlike a `ThreadPoolExecutor`, this pool accepts work after the main thread has ended.

    All threads start at once, so that a lack of threads never fails a message.
    """

    def __init__(self, count: int) -> None:
        self._calls: SimpleQueue[tuple[Callable[[], None], Future[None]] | None] = SimpleQueue()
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

    def submit(self, call: Callable[[], None]) -> Future[None]:
        future: Future[None] = Future()
        self._calls.put((call, future))
        return future

    def stop(self) -> None:
        """End each thread after the submitted calls."""
        for _ in self._threads:
            self._calls.put(None)

    def join(self) -> None:
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join()

    def _serve(self) -> None:
        while item := self._calls.get():
            _run(*item)
            del item  # An idle thread must not retain a payload.


def _run(call: Callable[[], None], future: Future[None]) -> None:
    if not future.set_running_or_notify_cancel():
        return
    try:
        call()
    except BaseException as error:  # noqa: BLE001
        failure = error
        # An asyncio future refuses StopIteration, and SystemExit would stop the client's loop.
        if isinstance(error, StopIteration) or not isinstance(error, Exception):
            failure = RuntimeError(f"the handler raised {error!r}")
            failure.__cause__ = error
        future.set_exception(failure)
    else:
        future.set_result(None)
