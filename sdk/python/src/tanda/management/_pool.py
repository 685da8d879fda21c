"""Limits and reuses the HTTP connections to one host."""

import socket
import ssl
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPConnection
from time import monotonic
from typing import NamedTuple

from .._fork import watch_forks
from ._attempt import Attempt

_CONNECTIONS_MAX = 8
# Long before the broker closes an idle connection, which a write on its way could cross.
_IDLE_MAX = 2


class _Idle(NamedTuple):
    connection: HTTPConnection
    since: float


class Pool:
    """Lends connections in the order of the requests."""

    def __init__(self, create: Callable[[], HTTPConnection]) -> None:
        self.answered_at = 0.0
        self._create = create
        self._idle: list[_Idle] = []
        self._generation = 0
        self._reset()
        weakref.finalize(self, _close_all, self._idle)

    @contextmanager
    def lend(self, attempt: Attempt, timeout: float) -> Iterator[HTTPConnection]:
        """Yield an open connection, or one that is not connected. The block reads the response.

        The wait for it raises `TimeoutError` once the host has been silent for `timeout`.
        """
        generation = self._generation
        with self._turn(attempt, timeout):
            connection = self._take(attempt)
            try:
                yield connection
            except BaseException:
                connection.close()
                raise
            self.answered_at = monotonic()
            self._idle.append(_Idle(connection, self.answered_at))
            if generation != self._generation:
                _close_all(self._idle)

    def close(self) -> None:
        """Close the idle connections now, and the others when their requests end."""
        self._generation += 1
        _close_all(self._idle)

    @contextmanager
    def _turn(self, attempt: Attempt, timeout: float) -> Iterator[None]:
        # A semaphore would let a thread that calls in a loop overtake the waiting ones for ever.
        lock, turns, turn = self._lock, self._turns, threading.Event()
        try:
            with lock:
                turns.append(turn)
                if len(turns) <= _CONNECTIONS_MAX:
                    turn.set()
                else:
                    attempt.queue = self
            with attempt.interruptible(turn.set):
                while not turn.wait(timeout - attempt.silence):
                    if attempt.silence >= timeout:
                        raise TimeoutError(
                            f"all {_CONNECTIONS_MAX} connections were silent for {timeout} s"
                        )
            attempt.leave_queue()
            attempt.raise_if_abandoned()
            yield
        finally:
            with lock:
                turns.remove(turn)
                if len(turns) >= _CONNECTIONS_MAX:
                    turns[_CONNECTIONS_MAX - 1].set()

    def _take(self, attempt: Attempt) -> HTTPConnection:
        try:
            connection, since = self._idle.pop()
        except IndexError:
            return self._create()
        is_too_old = monotonic() - since >= _IDLE_MAX
        # Behind a load balancer, a repeat needs a new connection to reach another node.
        if is_too_old or attempt.is_repeat or not _is_open(connection.sock):
            connection.close()
        return connection

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._turns: list[threading.Event] = []
        """The requests in their order. The first ones may use a connection."""
        watch_forks(self)

    def _on_fork(self) -> None:
        self.close()  # This closes only the child's copies of the sockets.
        self._reset()


def _is_open(sock: socket.socket | None) -> bool:
    """Between requests, a peer sends nothing unless it closes the connection."""
    if sock is None:
        return False
    timeout = sock.gettimeout()
    try:
        sock.settimeout(0)
        sock.recv(1)
    except OSError as error:
        sock.settimeout(timeout)
        return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
    return False


def _close_all(idle: list[_Idle]) -> None:
    with suppress(IndexError):
        while True:
            idle.pop().connection.close()
