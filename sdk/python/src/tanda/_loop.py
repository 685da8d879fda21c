"""The event loop of a blocking client. A worker's idle thread can run it."""

import asyncio
import select
import selectors
import socket
import threading
from collections import deque
from collections.abc import Callable
from math import inf
from time import monotonic

from ._gevent import is_patched
from ._serial import SerialThread

Callback = Callable[[], object]

_SKIPS_MAX = 16
_NAP = 0.001
_LONGEST_SLEEP = 3600


class SharedLoop(asyncio.SelectorEventLoop):
    """One thread at a time runs this loop: a worker's idle thread, or else the background thread.

    A worker's thread thereby writes its ack and reads its next job without waking another thread.
    Between their turns, the background thread watches the loop's selector through a second epoll
    instance, which each turn switches off. The application's threads take no turn, because an
    exception that is raised in them would interrupt the protocol's code.
    """

    # These attributes and `_run_once` are private to asyncio.
    _ready: deque[asyncio.Handle]
    _scheduled: list[asyncio.TimerHandle]
    _stopping: bool
    _csock: socket.socket | None

    def __init__(self) -> None:
        selector = selectors.DefaultSelector()  # gevent may replace this class after the import.
        self._poll = selector.select
        selector.select = self._select  # type: ignore[method-assign]
        super().__init__(selector)
        self.callbacks = SerialThread("tanda-callbacks")
        self._deferred: deque[Callback] = deque()
        self._skips = 0
        self._is_napping = False
        self._turn = threading.Lock()
        self._turn.acquire()  # The background thread has the turn unless it stands by.
        self._claim: Callback | None = None
        """Holds once a thread that found the turn taken has work, and so will try again."""
        self._standby: select.epoll | None = None
        self._standby_ends_at = -inf
        if type(selector) is getattr(selectors, "EpollSelector", None) and not is_patched():
            self._selector_fd: int = selector.fileno()
            self._standby = select.epoll()
            self._standby.register(self._selector_fd, select.EPOLLIN)

    def run_here(self, callback: Callback, until: Callback) -> bool:
        """Run `callback` and then the loop on this thread, or return False without waiting.

        The turn ends once `until` holds, or the loop stops.
        """
        if (standby := self._standby) is None:
            return False
        if not self._turn.acquire(False):
            self._claim = until
            return False
        try:
            asyncio._set_running_loop(self)
            callback()
            # Only now, because this call passes the GIL to threads that may post the same work.
            standby.modify(self._selector_fd, 0)
            self._run_deferred()
            while not (until() or self._stopping):
                self._iterate()
            # Waking the background thread costs more than the rest of a short chain.
            while self._ready and self._skips < _SKIPS_MAX:
                self._iterate()
        finally:
            self._end_turn(standby)
        return True

    def nap(self) -> None:
        """Limit the next poll to `_NAP`, because a reply is due. Only a callback may call this."""
        self._is_napping = True

    def call_after_nap(self, callback: Callback) -> None:
        """Like `call_soon_threadsafe`, but let a nap continue, so that more work can gather."""
        self._ready.append(asyncio.Handle(callback, (), self))
        if not self._is_napping:
            self._write_to_self()

    def close(self) -> None:
        super().close()
        if self._standby:
            self._standby.close()

    def _run_once(self) -> None:
        """Only the background thread calls this."""
        if self._claim and not self._ready and self._claim():
            self._stand_by()
        self._iterate()

    def _write_to_self(self) -> None:
        """asyncio would swallow the `TimeoutError` that a caller's time limit raises here."""
        try:
            if wake_up := self._csock:
                wake_up.send(b"\0")
        except OSError as error:
            if error.errno is None:
                raise

    def _check_thread(self) -> None:
        """In its debug mode, asyncio would refuse every thread but the background thread."""

    def _stand_by(self) -> None:
        """Leave the loop to the workers' threads, until it has work that none of them does."""
        assert self._standby
        self._standby_ends_at = due = self._due()
        self._turn.release()
        try:
            self._standby.poll(min(max(due - monotonic(), 0), _LONGEST_SLEEP), 1)
        finally:
            self._turn.acquire()
            self._claim = None

    def _end_turn(self, standby: select.epoll) -> None:
        try:
            asyncio._set_running_loop(None)
            if self._due() < self._standby_ends_at:
                self._write_to_self()
            standby.modify(self._selector_fd, select.EPOLLIN)
        finally:
            self._turn.release()

    def _due(self) -> float:
        """Return the time of the next callback, for a thread that ends its turn."""
        self._is_napping = False
        if self._ready or self._deferred or self._stopping:
            return -inf
        return self._scheduled[0].when() if self._scheduled else inf

    def _iterate(self) -> None:
        super()._run_once()  # type: ignore[misc]
        if self._deferred:
            self._run_deferred()

    def _run_deferred(self) -> None:
        while self._deferred:
            callback = self._deferred.popleft()
            try:
                callback()
            except Exception as error:  # noqa: BLE001 - asyncio treats its callbacks the same way.
                context = {"message": "a callback failed", "exception": error, "handle": callback}
                self.call_exception_handler(context)

    def _select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if self._deferred:
            timeout = 0
        # asyncio polls before each callback of a chain. Each poll is a system call, and passes the
        # GIL to another thread.
        if timeout == 0 and self._skips < _SKIPS_MAX:
            self._skips += 1
            return []
        self._skips = 0
        limit = _NAP if self._is_napping else _LONGEST_SLEEP
        events = self._poll(limit if timeout is None or timeout > limit else timeout)
        self._is_napping = False
        return events


def deferrer() -> Callable[[Callback], object]:
    """Return the running loop's `call_soon`, or a cheaper equivalent without a handle."""
    loop = asyncio.get_running_loop()
    return loop._deferred.append if isinstance(loop, SharedLoop) else loop.call_soon
