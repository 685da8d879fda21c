"""Runs blocking HTTP requests for an event loop."""

import asyncio
import concurrent.futures
import contextvars
import threading
from collections.abc import Callable
from contextlib import suppress
from time import monotonic

from .._errors import ConnectionLostError

_THREADS_MAX = 32


class RequestThreads:
    """Starts a thread for each call of one event loop, up to a limit.

    The loop's default executor may be full of the application's work, and any executor refuses
    work once the main thread has ended.

    `patience` returns how much longer a call that began at a given time may wait for a thread.
    """

    def __init__(self, patience: Callable[[float], float]) -> None:
        self._patience = patience
        self._slots = asyncio.Semaphore(_THREADS_MAX)
        self._running: set[asyncio.Future[None]] = set()

    async def run[T](self, function: Callable[[], T]) -> T:
        """A cancelled call keeps its slot until its thread ends."""
        loop, context = asyncio.get_running_loop(), contextvars.copy_context()
        result: concurrent.futures.Future[T] = concurrent.futures.Future()
        ended: asyncio.Future[None] = loop.create_future()

        def call() -> None:
            try:
                result.set_result(context.run(function))
            except BaseException as error:  # noqa: BLE001 - The caller receives it.
                result.set_exception(error)
            with suppress(RuntimeError):  # The loop is closed.
                loop.call_soon_threadsafe(on_ended)

        def on_ended() -> None:
            thread.join()
            self._slots.release()
            self._running.remove(ended)
            ended.set_result(None)

        thread = threading.Thread(target=call, name="tanda-request", daemon=True)
        await self._acquire_slot()
        try:
            thread.start()
        except RuntimeError:
            self._slots.release()
            raise
        self._running.add(ended)
        await asyncio.shield(ended)
        return result.result()

    async def wait(self, timeout: float) -> None:
        """Wait for the running threads, including those of cancelled calls."""
        if self._running:
            await asyncio.wait(self._running, timeout=timeout)

    async def _acquire_slot(self) -> None:
        loop, since = asyncio.get_running_loop(), monotonic()
        timer: asyncio.TimerHandle

        # Another call of `acquire` after each timeout would lose the place in the queue.
        def check() -> None:
            nonlocal timer
            if (remaining := self._patience(since)) > 0:
                timer = loop.call_later(remaining, check)
            else:
                limit.reschedule(loop.time())

        timer = loop.call_later(self._patience(since), check)
        try:
            async with asyncio.timeout(None) as limit:
                await self._slots.acquire()
        except TimeoutError:
            raise ConnectionLostError(
                f"the request was not sent, because {_THREADS_MAX} earlier ones have no answer"
            ) from None
        finally:
            timer.cancel()
