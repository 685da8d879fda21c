"""Chooses the hosts for an HTTP request."""

import queue
import socket
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from .._errors import ConnectionLostError, ManagementError
from .._thread import start_thread
from .._url import Host

_OVERLAP_DELAY = 0.5
_REPEAT_DELAY = 1.0
_MAX_REPEATS = 4
_NOT_SERVING = "no_quorum", "no_leader", "catching_up", "starting"


class Attempt:
    """A request to one host. Another thread can abandon it."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self._socket: socket.socket | None = None
        self._is_abandoned = False

    def on_connected(self, sock: socket.socket) -> None:
        self._socket = sock
        if self._is_abandoned:
            self.abandon()

    def abandon(self) -> None:
        self._is_abandoned = True
        if self._socket:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)


class Hosts:
    """Tries the hosts for as long as a request has had no effect."""

    def __init__(self, hosts: Sequence[Host]) -> None:
        self._hosts = hosts
        self.first = hosts[0]
        """The host that has worked last, or the one after a host that has failed."""

    def prefer(self, address: str) -> None:
        self.first = next((it for it in self._hosts if str(it) == address), self.first)

    def request(self, send: Callable[[Attempt], bytes], *, is_read: bool) -> bytes:
        index = self._hosts.index(self.first)
        hosts = deque([*self._hosts[index:], *self._hosts[:index]])
        if is_read:
            return self._overlap(send, hosts)
        while True:
            try:
                response = send(Attempt(host := hosts.popleft()))
            except (ConnectionLostError, ManagementError) as error:
                if not self._on_failure(host, error, is_read=False) or not hosts:
                    raise
            else:
                self.first = host
                return response

    def _overlap(self, send: Callable[[Attempt], bytes], hosts: deque[Host]) -> bytes:
        """Ask the next host whenever one has failed or is slow, and return the first answer.

        While a host stays silent, repeat the request a few times: an election may have ended, or
        a load balancer may choose another node.
        """
        ended: queue.SimpleQueue[tuple[Attempt, bytes | Exception]] = queue.SimpleQueue()
        running: list[Attempt] = []
        repeats: list[Attempt] = []
        failed: deque[Host] = deque()

        def run(attempt: Attempt) -> None:
            try:
                ended.put((attempt, send(attempt)))
            except Exception as error:  # noqa: BLE001 - The caller receives it.
                ended.put((attempt, error))

        def start(host: Host) -> Attempt:
            running.append(attempt := Attempt(host))
            start_thread(partial(run, attempt))
            return attempt

        try:
            while True:
                if hosts:
                    start(hosts.popleft())
                try:
                    attempt, result = ended.get(timeout=_OVERLAP_DELAY if hosts else _REPEAT_DELAY)
                except queue.Empty:
                    self._avoid(running[-1].host)
                    if not hosts and len(repeats) < _MAX_REPEATS:
                        repeats.append(start(failed.popleft() if failed else self.first))
                    continue
                running.remove(attempt)
                if isinstance(result, bytes):
                    self.first = attempt.host
                    return result
                may_go_on = self._on_failure(attempt.host, result, is_read=True)
                # A repeat must not prolong the caller's timeout.
                if not may_go_on or not (hosts or set(running).difference(repeats)):
                    raise result
                failed.append(attempt.host)
        finally:
            for attempt in running:
                attempt.abandon()

    def _on_failure(self, host: Host, error: Exception, *, is_read: bool) -> bool:
        """Return whether the request may go to another host."""
        if isinstance(error, ManagementError):
            is_of_proxy = error.status in (502, 503, 504) and not error.code
            if not is_of_proxy and error.code not in _NOT_SERVING:
                self.first = host
                return False
            if is_of_proxy and not is_read:  # The proxy may have forwarded the change.
                self._avoid(host)
                return False
        elif not isinstance(error, ConnectionLostError):
            return False
        self._avoid(host)
        return not error.outcome_unknown

    def _avoid(self, host: Host) -> None:
        if self.first == host:
            self.first = self._hosts[(self._hosts.index(host) + 1) % len(self._hosts)]
