"""Chooses the node for each request, and retries what another attempt can serve."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from time import monotonic
from urllib.parse import urlsplit

from .._cancel import cancel_all
from .._dial import Target
from .._errors import (
    ClosedError,
    ConnectionLostError,
    InvalidArgumentError,
    ServerError,
    TandaError,
)
from .._options import Settings
from .._reconnector import Reconnector
from ._pool import Pool
from ._session import FilaSession
from ._wire import FAILOVER, ErrorCode, Op, Reader

_DEFAULT_PORT = 5555
_MAX_NODES = 64
_MAX_ROUTES = 10_000
_REDIAL_DELAY = 1
_FIRST_RETRY_DELAY, _LONGEST_RETRY_DELAY = 0.025, 0.5


def _parse_address(address: str) -> Target:
    with suppress(ValueError):
        url = urlsplit(f"//{address}")
        if url.hostname and url.netloc == address and "@" not in address:
            return Target(address, url.hostname, url.port or _DEFAULT_PORT)
    shown = address.rpartition("@")[2]
    raise InvalidArgumentError(f"the address {shown!r} is not HOST or HOST:PORT")


class Retry:
    """The retry budget of one request."""

    __slots__ = ("_delay", "_wait", "deadline", "outcome_unknown")

    def __init__(self, wait: float) -> None:
        self.deadline = monotonic() + wait
        self.outcome_unknown = False
        self._wait = wait
        self._delay = 0.0

    def delay(self, error: TandaError, *, idempotent: bool, until: float = 0) -> float | None:
        """Return the delay before the next attempt, or None if the request fails.

        The attempts continue at least `until` that monotonic time.
        """
        self.outcome_unknown |= error.outcome_unknown
        if not self._delay:  # The time that the first attempt took does not count.
            self.deadline = monotonic() + self._wait
        self._delay = delay = min(2 * self._delay or _FIRST_RETRY_DELAY, _LONGEST_RETRY_DELAY)
        if isinstance(error, ServerError) and error.code == ErrorCode.CHANNEL_FULL:
            if error.metadata.get("scope") == "tenant":  # A retry would hold back other tenants.
                return None
            with suppress(ValueError, OverflowError):
                delay = max(delay, int(error.metadata.get("retry_after_ms", 0)) / 1000)
        elif not is_transient(error) or (error.outcome_unknown and not idempotent):
            return None
        return delay if monotonic() + delay < max(self.deadline, until) else None

    def final(self, error: TandaError) -> TandaError:
        return error._copy(outcome_unknown=self.outcome_unknown)


def is_transient(error: TandaError) -> bool:
    """Return whether another connection or node can serve the request."""
    if isinstance(error, ServerError):
        return error.code in FAILOVER
    return isinstance(error, ConnectionLostError)


def is_resubscription(error: TandaError) -> bool:
    """Return whether the error has ended a subscription on a connection that still serves."""
    return isinstance(error, ServerError) and error.metadata.get("resubscribe") == "now"


class Router:
    """Chooses among the connections to the nodes.

    The reconnector keeps one of them up. The others are opened when a hint, a redirect or a node
    that is not ready calls for them.
    """

    def __init__(
        self, seeds: Sequence[str], api_key: str | None, keepalive: float, settings: Settings
    ) -> None:
        if not seeds:
            raise InvalidArgumentError("the list of addresses is empty")
        self._hosts = {address: _parse_address(address) for address in seeds}
        self._pool = Pool(api_key, keepalive, settings)
        self.settings = settings
        self.reconnector = Reconnector(self._reconnect, settings)
        self.reconnector.on_crash.append(self._pool.abort)
        self._default = seeds[0]
        """The address for requests whose leader is unknown."""
        self._leaders: dict[str, str] = {}
        self._failover: asyncio.Task[None] | None = None
        self._dials: dict[str, asyncio.Task[FilaSession | TandaError]] = {}
        self._dialled_at: dict[str, float] = {}

    @property
    def resumable(self) -> bool:
        """Whether the current connection, or during an outage the last one, names deliveries."""
        session = self._pool.live(self._default) or self.reconnector.session
        return session is not None and session.resumable

    async def call(self, op: Op, body: bytes, *, idempotent: bool) -> Reader:
        retry = Retry(self.settings.reconnect_wait)
        while True:
            session = None
            try:
                session = await self.any(retry.deadline)
                return await session.request(op, body)
            except TandaError as error:
                await self.back_off(retry, error, session, idempotent=idempotent)

    async def back_off(
        self,
        retry: Retry,
        error: TandaError,
        session: FilaSession | None,
        *,
        idempotent: bool,
        queue: str | None = None,
    ) -> None:
        """Wait for the next attempt, or raise the request's final error."""
        if session is None:  # The request has already waited for a connection.
            raise retry.final(error) from error.__cause__
        self.on_failure(session, error, queue)
        if (delay := retry.delay(error, idempotent=idempotent)) is None:
            raise retry.final(error) from error.__cause__
        await asyncio.sleep(delay)

    async def any(self, deadline: float) -> FilaSession:
        """Return a connection for a request that every node takes."""
        primary = await self.reconnector.wait(deadline)
        return self._pool.live(self._default) or primary

    def any_now(self) -> FilaSession | None:
        """Like `any`, but return None instead of waiting."""
        primary = self.reconnector.live
        return primary and (self._pool.live(self._default) or primary)

    def shortcut(self, queue: str) -> FilaSession | None:
        """Return an open connection to the queue's leader, or prepare one for later requests."""
        if (address := self._leaders.get(queue)) is None:
            return None
        if (session := self._pool.live(address)) is None:
            self._prepare(address)
        return session

    async def leader(self, queue: str, deadline: float) -> FilaSession:
        """Return a connection to the queue's leader, or to a node that can name the leader."""
        fallback = await self.any(deadline)
        if self.settings.upgrade:  # Every node forwards, so a silent leader must delay nothing.
            return self.shortcut(queue) or fallback
        if address := self._leaders.get(queue):
            with suppress(TandaError):
                return await self._connect(address)
            self._leaders.pop(queue, None)
        return fallback

    def learn(self, queue: str | None, address: str) -> bool:
        """Remember a leader, unless its address is invalid or there are too many nodes."""
        if self.settings.upgrade:
            address = address.lower()
        if address not in self._hosts:
            # A host outside the URL could bypass a load balancer, and would receive the login.
            if self.settings.upgrade or len(self._hosts) >= _MAX_NODES:
                return False
            try:
                self._hosts[address] = _parse_address(address)
            except InvalidArgumentError:
                return False
        if queue is not None:
            if len(self._leaders) >= _MAX_ROUTES:
                del self._leaders[next(iter(self._leaders))]
            self._leaders[queue] = address
        return True

    def on_subscribed(
        self, queue: str, session: FilaSession, hint: str, on_dialled: Callable[[], None]
    ) -> str | None:
        """Return the address of a better node for a subscription, and start to connect to it."""
        address = hint.lower()
        if address == session.link.address or address not in self._hosts:
            self.learn(queue, session.link.address)
            return None
        self.learn(queue, address)
        if not self._pool.live(address) and not self.reconnector.error:
            self._start_dial(address).add_done_callback(lambda _: on_dialled())
        return address

    def live(self, address: str) -> FilaSession | None:
        return self._pool.live(address)

    def on_failure(self, session: FilaSession, error: TandaError, queue: str | None) -> None:
        """Direct later requests away from a node that cannot serve them."""
        if not is_transient(error) or is_resubscription(error):
            return
        failed = session.link.address
        self._leaders = {queue: it for queue, it in self._leaders.items() if it != failed}
        if not isinstance(error, ServerError):
            return
        leader = error.metadata.get("leader_addr", "")
        if error.code == ErrorCode.NOT_LEADER and self.learn(queue, leader):
            if queue is None:
                self._default = leader
                self._prepare(leader)
        elif self._pool.live(self._default) in (session, None):
            is_idle = self._failover is None or self._failover.done()
            if is_idle and not self.reconnector.error:
                self._failover = self.reconnector.spawn(self._fail_over(session), "tanda-failover")

    def write_through(self) -> None:
        self._pool.write_through()

    async def close(self) -> None:
        error = ClosedError("the client is closed")
        try:
            await self.reconnector.stop()
            await cancel_all([self._failover, *self._dials.values()])
            await self._pool.close(error)
        finally:
            self._pool.abort(error)

    def _prepare(self, address: str) -> None:
        due = monotonic() > self._dialled_at.get(address, -_REDIAL_DELAY) + _REDIAL_DELAY
        if due and not self._pool.live(address) and not self.reconnector.error:
            self._start_dial(address)

    async def _reconnect(self) -> FilaSession:
        return self._pool.live(self._default) or await self._dial_any(self.reconnector.session)

    async def _fail_over(self, failed: FilaSession) -> None:
        with suppress(TandaError):
            await self._dial_any(failed)
        await asyncio.sleep(_LONGEST_RETRY_DELAY)  # Many refused requests share one round.

    async def _dial_any(self, previous: FilaSession | None) -> FilaSession:
        hosts = list(self._hosts.values())
        session = await self._pool.connect_any(hosts, previous.link.target if previous else None)
        self._default = session.link.address
        if upgrade := self.settings.upgrade:
            upgrade.on_connected(self._default)
        return session

    async def _connect(self, address: str) -> FilaSession:
        if session := self._pool.live(address):
            return session
        if self.reconnector.error:
            raise self.reconnector.error._copy()
        dial = self._start_dial(address)
        await asyncio.wait([dial])  # Unlike `await dial`, this leaves a shared dial running.
        result = ClosedError("the client is closed") if dial.cancelled() else dial.result()
        if isinstance(result, TandaError):
            raise result._copy()
        return result

    def _start_dial(self, address: str) -> asyncio.Task[FilaSession | TandaError]:
        dial = self._dials.get(address)
        if dial is None or dial.done():
            self._dialled_at[address] = monotonic()
            dial = self._dials[address] = self.reconnector.spawn(self._dial(address), "tanda-dial")
        return dial

    async def _dial(self, address: str) -> FilaSession | TandaError:
        try:
            return await self._pool.connect(self._hosts[address])
        except TandaError as error:
            return error
