"""Runs blocking HTTP requests for an event loop."""

import asyncio
import concurrent.futures
import contextvars
import threading
from collections.abc import Callable
from contextlib import suppress

_THREADS_MAX = 32


class RequestThreads:
    """Starts a thread for each call of one event loop, up to a limit.

    The loop's default executor may be full of the application's work, and any executor refuses
    work once the main thread has ended.
    """

    def __init__(self) -> None:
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
        await self._slots.acquire()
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
