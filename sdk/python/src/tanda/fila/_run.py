"""Runs workers until the process receives a signal."""

import asyncio
import sys
import threading
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Protocol

from .._arguments import Duration, invalid, to_seconds
from .._errors import InvalidArgumentError
from .._signals import StopSignals
from ._blocking import Worker
from ._worker import AsyncWorker

# Python runs signal handlers on the main thread, which a signal to another thread does not wake.
_SIGNAL_CHECK_INTERVAL = 0.2


def run_workers(*workers: Worker, grace: Duration | None = None) -> None:
    """Wait for a signal, stop the workers together, and return once all have stopped.

    The signals are SIGTERM, SIGINT, and SIGHUP unless the program ignores or handles it. Running
    handlers get `grace` seconds, by default their worker's. A second signal ends that period, and
    a third has its usual effect. A repeat within 0.5 s counts once. If a worker fails, this
    function stops the others and raises the error. Only the main thread can call it.
    """
    _check(workers, Worker)
    group = Group(workers, grace)
    for worker in workers:
        worker._on_failure(group.stop)
    run_group(group)


async def run_async_workers(*workers: AsyncWorker, grace: Duration | None = None) -> None:
    """`run_workers` for asyncio. Cancelling it stops the workers without waiting for them."""
    _check(workers, AsyncWorker)
    group: Group[Awaitable[None]] = Group(workers, grace)
    for worker in workers:
        worker._on_failure(group.stop)
    await run_async_group(group)


class _Worker[R](Protocol):
    def stop(self, grace: Duration | None = None) -> None: ...
    def wait(self) -> R: ...


class Group[R]:
    """Workers that stop together."""

    def __init__(self, workers: Sequence[_Worker[R]], grace: Duration | None = None) -> None:
        self.workers = workers
        self._grace = None if grace is None else to_seconds("grace", grace)

    def stop(self, grace: float | None = None) -> None:
        if grace is not None:
            self._grace = grace
        for worker in self.workers:
            worker.stop(self._grace)


def run_group(group: Group[None], start: Callable[[], None] = lambda: None) -> None:
    """Call `start` once the signals are handled."""

    def wait() -> None:
        for worker in group.workers:
            with suppress(Exception):
                worker.wait()

    try:
        _refuse_reimport()
        with StopSignals(group.stop):
            start()
            (thread := threading.Thread(target=wait, name="tanda-wait", daemon=True)).start()
            while thread.is_alive():
                thread.join(_SIGNAL_CHECK_INTERVAL)
    finally:
        group.stop()
    for worker in group.workers:
        worker.wait()


async def run_async_group(group: Group[Awaitable[None]]) -> None:
    try:
        _refuse_reimport()
        async with StopSignals(group.stop):
            stopped = asyncio.gather(*(it.wait() for it in group.workers), return_exceptions=True)
            try:
                while not stopped.done():
                    await asyncio.wait([stopped], timeout=_SIGNAL_CHECK_INTERVAL)
            finally:
                stopped.cancel()
    finally:
        group.stop()
    for worker in group.workers:
        await worker.wait()


def _check(workers: Sequence[object], kind: type) -> None:
    if not workers or not all(isinstance(it, kind) for it in workers):
        raise invalid("workers", workers, f"pass each {kind.__name__} as an argument")


def _refuse_reimport() -> None:
    """The new process of a pool would run jobs, and never the pool's work."""
    process = sys.modules.get("multiprocessing.process")
    if process and getattr(process.current_process(), "_inheriting", False):
        raise InvalidArgumentError(
            "the program runs a worker while multiprocessing imports its main file in a new "
            'process; move its sends and that call below `if __name__ == "__main__":`'
        )
