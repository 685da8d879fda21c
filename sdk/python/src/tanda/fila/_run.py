"""Runs workers until the process receives a signal."""

import asyncio
import os
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import cast

from .._arguments import Duration, invalid, to_seconds
from ._blocking import Worker
from ._worker import AsyncWorker

# Python runs signal handlers on the main thread, which a signal to another thread does not wake.
_SIGNAL_CHECK_INTERVAL = 0.2


def run_workers(*workers: Worker, grace: Duration | None = None) -> None:
    """Wait for SIGTERM or SIGINT, stop the workers together, and return once all have stopped.

    Running handlers get `grace` seconds, by default their worker's. A second signal ends that
    period, and a third has its usual effect. If a worker fails, this function stops the others
    and raises the error. Only the main thread can call it.
    """
    group = _Group(workers, Worker, grace)
    with group.stopping_on_signals(lambda stop: stop()):
        for worker in workers:
            worker._on_failure(group.stop)
        group.wait()
    for worker in workers:
        worker.wait()


async def run_async_workers(*workers: AsyncWorker, grace: Duration | None = None) -> None:
    """`run_workers` for asyncio. Cancelling it stops the workers without waiting for them."""
    group = _Group(workers, AsyncWorker, grace)
    with group.stopping_on_signals(asyncio.get_running_loop().call_soon_threadsafe):
        for worker in workers:
            worker._on_failure(group.stop)
        await group.wait_async()
    for worker in workers:
        await worker.wait()


class _Group:
    def __init__(
        self, workers: Sequence[Worker | AsyncWorker], kind: type, grace: Duration | None
    ) -> None:
        if not workers or not all(isinstance(it, kind) for it in workers):
            raise invalid("workers", workers, f"pass each {kind.__name__} as an argument")
        self._workers = workers
        self._grace = None if grace is None else to_seconds("grace", grace)
        self._signalled = False

    def stop(self) -> None:
        for worker in self._workers:
            worker.stop(self._grace)

    def wait(self) -> None:
        """Return once all workers have stopped. Their own `wait` raises their errors."""

        def wait() -> None:
            for worker in self._workers:
                with suppress(Exception):
                    worker.wait()

        thread = threading.Thread(target=wait, name="tanda-wait", daemon=True)
        thread.start()
        while thread.is_alive():
            thread.join(_SIGNAL_CHECK_INTERVAL)

    async def wait_async(self) -> None:
        waits = (cast(AsyncWorker, it).wait() for it in self._workers)
        stopped = asyncio.gather(*waits, return_exceptions=True)
        try:
            while not stopped.done():
                await asyncio.wait([stopped], timeout=_SIGNAL_CHECK_INTERVAL)
        finally:
            stopped.cancel()

    @contextmanager
    def stopping_on_signals(self, call: Callable[[Callable[[], None]], object]) -> Iterator[None]:
        """A signal handler can interrupt any code, so it stops the workers through `call`."""
        pid = os.getpid()

        def on_signal(received: int, _: object) -> None:
            if os.getpid() != pid:  # A forked child inherits this handler, but not the workers.
                previous_handlers.close()
                signal.raise_signal(received)
                return
            if self._signalled:
                self._grace = 0
                previous_handlers.close()
            self._signalled = True
            call(self.stop)

        try:
            with ExitStack() as previous_handlers:
                for number in (signal.SIGTERM, signal.SIGINT):
                    # Python reports a handler that C code has installed as None.
                    previous = signal.signal(number, on_signal) or signal.SIG_DFL
                    previous_handlers.callback(signal.signal, number, previous)
                yield
        finally:
            self.stop()
