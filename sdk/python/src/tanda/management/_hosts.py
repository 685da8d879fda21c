"""Chooses the hosts for an HTTP request."""

import queue
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from .._errors import ConnectionLostError, ManagementError
from .._thread import start_thread
from .._url import Host
from ._attempt import Attempt

_OVERLAP_DELAY = 0.5
_REPEAT_DELAY = 1.0
_MAX_REPEATS = 4
_NOT_SERVING = "no_quorum", "no_leader", "catching_up", "starting"

type _End = tuple[Attempt, bytes | Exception]


class Hosts:
    """Tries the hosts for as long as a request has had no effect."""

    def __init__(self, hosts: Sequence[Host]) -> None:
        self._hosts = hosts
        self.first = hosts[0]
        """The host that has worked last, or the one after a host that has failed."""

    def prefer(self, address: str) -> None:
        self.first = next((it for it in self._hosts if str(it) == address), self.first)

    def in_order(self) -> list[Host]:
        index = self._hosts.index(self.first)
        return [*self._hosts[index:], *self._hosts[:index]]

    def request(self, send: Callable[[Attempt], bytes], *, is_read: bool) -> bytes:
        hosts = deque(self.in_order())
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
        ended: queue.SimpleQueue[_End] = queue.SimpleQueue()
        running: list[Attempt] = []
        repeats: list[Attempt] = []
        failed: deque[Host] = deque()

        def run(attempt: Attempt) -> None:
            try:
                ended.put((attempt, send(attempt)))
            except Exception as error:  # noqa: BLE001 - The caller receives it.
                ended.put((attempt, error))

        def start(attempt: Attempt) -> Attempt:
            running.append(attempt)
            start_thread(partial(run, attempt))
            return attempt

        try:
            while True:
                if hosts:
                    start(Attempt(hosts.popleft()))
                end = _next_end(ended, running[-1], _OVERLAP_DELAY if hosts else _REPEAT_DELAY)
                if end is None:
                    self._avoid(running[-1].host)
                    if not hosts and len(repeats) < _MAX_REPEATS:
                        host = failed.popleft() if failed else self.first
                        # A repeat would only wait behind an attempt that is still in the queue.
                        if not any(it.queue and it.host == host for it in running):
                            repeats.append(start(Attempt(host, is_repeat=True)))
                    continue
                attempt, result = end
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


def _next_end(ended: queue.SimpleQueue[_End], latest: Attempt, delay: float) -> _End | None:
    """Return None after at least `delay`, once `latest` has been silent for that long."""
    remaining = delay
    while remaining > 0:
        with suppress(queue.Empty):
            return ended.get(timeout=remaining)
        remaining = delay - latest.silence
    return None
