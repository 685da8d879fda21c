"""Turns the signals that end a process into a graceful stop."""

import asyncio
import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from math import inf
from time import monotonic
from types import FrameType
from typing import Self

# Launchers such as npm and `timeout` send a signal to both their child and its process group.
_REPEAT_WINDOW = 0.5


class StopSignals:
    """Handles the signals inside its `with` block.

    It calls `stop` with None at the first signal, and with a grace period of 0 at the second. A
    third has its usual effect. With `async with`, `stop` runs on the event loop.
    """

    def __init__(self, stop: Callable[[float | None], object]) -> None:
        self._stop = stop
        self._loop: asyncio.AbstractEventLoop | None = None
        self._pid = os.getpid()
        self._count = 0
        self._repeats_until = -inf
        self._handlers = ExitStack()

    def __enter__(self) -> Self:
        self._handlers.enter_context(_handled_by(self._on_signal))
        return self

    def __exit__(self, *_: object) -> None:
        with self._handlers:
            time.sleep(self._rest_of_window())

    async def __aenter__(self) -> Self:
        self._loop = asyncio.get_running_loop()
        return self.__enter__()

    async def __aexit__(self, *_: object) -> None:
        with self._handlers:
            await asyncio.sleep(self._rest_of_window())

    def _rest_of_window(self) -> float:
        """After the block, a repeat would end the program's own cleanup."""
        return max(self._repeats_until - monotonic(), 0)

    def _on_signal(self, number: int, _: FrameType | None) -> None:
        # A forked child inherits this handler, but not the workers.
        is_inherited = os.getpid() != self._pid
        if not is_inherited and self._rest_of_window():
            return
        if is_inherited or self._count == 2:
            self._handlers.close()
            signal.raise_signal(number)
            return
        self._repeats_until = monotonic() + _REPEAT_WINDOW
        self._count += 1
        grace = None if self._count == 1 else 0
        if self._loop:
            self._loop.call_soon_threadsafe(self._stop, grace)
        else:
            self._stop(grace)


class ExitOnSignals:
    """Ends a command while no `StopSignals` applies. The kernel would not end the process 1."""

    def __init__(self) -> None:
        self.has_started = False
        """Before the command has taken a job, a signal is a clean stop."""
        self._pid = os.getpid()
        self._handlers = ExitStack()

    def __enter__(self) -> Self:
        self._handlers.enter_context(_handled_by(self))
        return self

    def __exit__(self, *_: object) -> None:
        self._handlers.close()

    def __call__(self, number: int, _: FrameType | None) -> None:
        if os.getpid() == self._pid:  # The application could catch an exception.
            os._exit(128 + number if self.has_started else 0)
        self._handlers.close()
        signal.raise_signal(number)


@contextmanager
def _handled_by(handler: Callable[[int, FrameType | None], None]) -> Iterator[None]:
    numbers = [signal.SIGTERM, signal.SIGINT]
    if hasattr(signal, "SIGHUP"):  # `nohup` ignores it, and a program may use it for a reload.
        current = signal.getsignal(signal.SIGHUP)
        if current == signal.SIG_DFL or isinstance(current, ExitOnSignals):
            numbers.append(signal.SIGHUP)
    with ExitStack() as previous_handlers:
        for number in numbers:
            # Python reports a handler that C code has installed as None.
            previous = signal.signal(number, handler) or signal.SIG_DFL
            previous_handlers.callback(signal.signal, number, previous)
        yield
