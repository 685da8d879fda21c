"""Runs an event loop under gevent, where each thread is a greenlet of one system thread.

asyncio stores the running loop for each system thread. Other greenlets would therefore see the
client's loop: Django would refuse their queries, and no second loop could start.
"""

import asyncio
import sys
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any

from ._fork import watch_forks

_Tracer = Callable[[str, tuple[object, object]], object]


def is_patched() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def run_confined(coroutine: Coroutine[Any, Any, None]) -> None:
    """`asyncio.run` with `confined_to_greenlet`."""
    loop = asyncio.new_event_loop()
    with confined_to_greenlet(loop):
        asyncio.run(coroutine, loop_factory=lambda: loop)


@contextmanager
def confined_to_greenlet(loop: asyncio.AbstractEventLoop) -> Iterator[None]:
    """Hide the loop that the block runs from other greenlets. Without gevent, do nothing."""
    if not is_patched():
        yield
        return
    greenlet = sys.modules["greenlet"]
    if not isinstance(greenlet.gettrace(), _Switches):
        greenlet.settrace(_Switches(greenlet.gettrace()))
    loops = greenlet.gettrace().loops
    loops[greenlet.getcurrent()] = state = _LoopState(loop)
    state.swap()
    try:
        yield
    finally:
        state.swap()
        del loops[greenlet.getcurrent()]


class _LoopState:
    """Holds asyncio's thread state: the greenlet's while it waits, or else that of the others."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._running: asyncio.AbstractEventLoop | None = None
        self._task: object = None
        self._hooks: tuple[Any, Any] = None, None
        watch_forks(self)

    def swap(self) -> None:
        running, task, hooks = self._running, self._task, self._hooks
        self._running, self._hooks = asyncio._get_running_loop(), sys.get_asyncgen_hooks()
        self._task = _swap_task(self._running, None)
        asyncio._set_running_loop(running)
        _swap_task(running, task)
        sys.set_asyncgen_hooks(*hooks)

    def _on_fork(self) -> None:
        # Unlike a thread, a greenlet survives a fork. Nothing resumes it after this switch.
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(lambda: sys.modules["gevent"].get_hub().switch())


def _swap_task(loop: asyncio.AbstractEventLoop | None, task: object) -> object:
    """asyncio also stores the current task for each system thread."""
    if loop is None:
        return None
    return vars(asyncio.tasks)["_swap_current_task"](loop, task)


class _Switches:
    """Swaps the thread state whenever the greenlet of a loop is suspended or resumed."""

    def __init__(self, previous: _Tracer | None) -> None:
        self.loops: dict[object, _LoopState] = {}
        self._previous = previous

    def __call__(self, event: str, origin_and_target: tuple[object, object]) -> None:
        for greenlet in origin_and_target:
            if state := self.loops.get(greenlet):
                state.swap()
        if self._previous:
            self._previous(event, origin_and_target)
