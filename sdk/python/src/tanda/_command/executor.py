"""Follows the work that asyncio handlers pass to threads, which a cancellation does not end."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Any

type Tracker = Callable[[], AbstractContextManager[object]]

current_tracker: ContextVar[Tracker | None] = ContextVar("tanda.tracker", default=None)
"""Surrounds each call that the current job runs on an executor's thread."""


def track_threads(loop: asyncio.AbstractEventLoop) -> None:
    """`asyncio.to_thread` and Django's `sync_to_async` also use `run_in_executor`."""
    original = loop.run_in_executor

    def run_in_executor(
        executor: Executor | None, function: Callable[..., Any], *args: object
    ) -> asyncio.Future[Any]:
        # Other executors pickle their calls.
        has_threads = executor is None or type(executor) is ThreadPoolExecutor
        if has_threads and (tracker := current_tracker.get()):
            return original(executor, _run_for_job, tracker, function, args)
        return original(executor, function, *args)

    loop.run_in_executor = run_in_executor  # type: ignore[method-assign, assignment]


def _run_for_job(
    tracker: Tracker, function: Callable[..., object], args: tuple[object, ...]
) -> object:
    with tracker():
        return function(*args)
