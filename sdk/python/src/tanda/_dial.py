"""Finds a node that serves, with overlapping attempts on every IP address of every host."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from ._errors import ConnectionLostError, ServerError, TandaError, connection_closed
from ._socket import AddressInfo, resolve

_CONNECT_DELAY = 0.25  # RFC 8305, section 5.
# A password check takes time, and each overlapping attempt would be another login.
_HANDSHAKE_DELAY = 1.0
# After so many handshake delays, another connection may reach another node behind a load balancer.
_SILENT_ROUNDS = 2, 4


class Target(NamedTuple):
    """An address as the application or the broker gave it, with one of its IP addresses."""

    address: str
    host: str
    port: int
    ip: AddressInfo | None = None


@dataclass
class Attempt:
    target: Target
    is_repeat: bool = False
    accepted: bool = False
    """Whether the node has accepted the TCP connection."""
    silent_rounds: int = 0
    is_spare: bool = False
    """Whether the attempt overlaps a silent one to the same target."""


class Dialer[S]:
    """Runs one round of attempts. `discard` receives each session that succeeds but loses."""

    def __init__(
        self, open: Callable[[Attempt], Awaitable[S]], discard: Callable[[S], None], timeout: float
    ) -> None:
        self._open = open
        self._discard = discard
        self._timeout = timeout
        self._waiting: deque[Attempt] = deque()
        self._running: dict[asyncio.Task[S | list[Target]], Attempt] = {}
        self._not_ready: list[Attempt] = []
        self._failure: tuple[int, TandaError] = 0, ConnectionLostError("no host has an IP address")

    async def dial(
        self, hosts: Sequence[Target], previous: Target | None, known: Collection[Target] = ()
    ) -> S:
        """Start after `previous`. The `known` targets need no look-up, so they work without DNS."""
        known = [it for it in known if it != previous]
        for host in _after(hosts, previous and previous._replace(ip=None)):
            self._waiting += (Attempt(it) for it in (*known, host) if it.address == host.address)
        try:
            while self._waiting or not all(it.is_spare for it in self._running.values()):
                for task in await self._advance():
                    attempt = self._running.pop(task)
                    try:
                        result = task.result()
                    except TandaError as error:
                        self._on_failure(attempt, error)
                        continue
                    if not isinstance(result, list):
                        return result
                    targets = reversed(_after(result, previous))
                    self._waiting.extendleft(Attempt(it) for it in targets if it not in known)
            raise self._failure[1]
        finally:
            for task in self._running:
                task.cancel()
                task.add_done_callback(self._on_abandoned)

    async def _advance(self) -> set[asyncio.Task[S | list[Target]]]:
        """Start the next attempt, and wait until one has ended or another is due."""
        attempt = self._waiting.popleft() if self._waiting else None
        if attempt:
            self._running[asyncio.create_task(self._run(attempt))] = attempt
        for delay in _CONNECT_DELAY, _HANDSHAKE_DELAY - _CONNECT_DELAY:
            done, _ = await asyncio.wait(
                self._running, timeout=delay, return_when=asyncio.FIRST_COMPLETED
            )
            if done or (attempt and not attempt.accepted and self._waiting):
                return done
        # An election ends long before the attempt on a dead node does.
        if not self._waiting and not all(it.is_repeat for it in self._running.values()):
            self._waiting, self._not_ready = deque(self._not_ready), []
        for it in self._running.values():
            if it.accepted and not it.is_repeat:
                it.silent_rounds += 1
                if it.silent_rounds in _SILENT_ROUNDS:
                    self._waiting.append(Attempt(it.target, is_repeat=True, is_spare=True))
        return set()

    async def _run(self, attempt: Attempt) -> S | list[Target]:
        target = attempt.target
        try:
            async with asyncio.timeout(self._timeout):
                if target.ip:
                    return await self._open(attempt)
                found = await resolve(target.host, target.port)
                return [target._replace(ip=it) for it in dict.fromkeys(found)]
        except TandaError as error:
            error.outcome_unknown = False
            raise
        except (ConnectionResetError, BrokenPipeError) as error:
            text = f"cannot connect to {target.address}: the peer closed the connection"
            raise connection_closed(text) from error
        except (OSError, UnicodeError) as error:
            reason = str(error) or f"no answer within {self._timeout} s"
            raise ConnectionLostError(f"cannot connect to {target.address}: {reason}") from error

    def _on_failure(self, attempt: Attempt, error: TandaError) -> None:
        if refused := isinstance(error, ServerError):
            if not error.retryable:
                raise error
            self._not_ready.append(Attempt(attempt.target, is_repeat=True))
        # The attempt that came furthest has the most useful error.
        if (progress := 2 if refused else int(attempt.accepted)) >= self._failure[0]:
            self._failure = progress, error

    def _on_abandoned(self, task: asyncio.Task[S | list[Target]]) -> None:
        if task.cancelled() or task.exception():
            return
        if not isinstance(result := task.result(), list):
            self._discard(result)


def _after(targets: Sequence[Target], last: Target | None) -> list[Target]:
    first = targets.index(last) + 1 if last in targets else 0
    return [*targets[first:], *targets[:first]]
