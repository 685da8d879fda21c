"""Opens and holds the connections to the nodes."""

import asyncio
from collections.abc import Sequence

from .._dial import Attempt, Dialer, Target
from .._errors import InvalidArgumentError, ServerError, TandaError
from .._link import Link
from .._login import TokenLogin
from .._options import Settings
from ._session import FilaSession
from ._wire import ErrorCode, Op

_MAX_STOPPING = 64


class Pool:
    """Holds at most one connection to each IP address of each address, apart from stopping ones."""

    def __init__(self, api_key: str | None, keepalive: float, settings: Settings) -> None:
        if api_key is not None and settings.token:
            raise InvalidArgumentError("the credentials are ambiguous; pass api_key or token")
        self._api_key = api_key
        self._keepalive = keepalive
        self._settings = settings
        self._login = TokenLogin(settings.token, ErrorCode.UNAUTHORIZED)
        self._sessions: list[FilaSession] = []
        self._latest: dict[str, FilaSession] = {}

    def live(self, address: str) -> FilaSession | None:
        session = self._latest.get(address)
        return session if session and not session.error else None

    async def connect(self, host: Target) -> FilaSession:
        return await self._login.open(lambda token: self._dial([host], None, token, probe=False))

    async def connect_any(self, hosts: Sequence[Target], previous: Target | None) -> FilaSession:
        """Prefer a node that is ready, starting after `previous`."""
        return await self._login.open(lambda token: self._dial(hosts, previous, token, probe=True))

    def write_through(self) -> None:
        for session in self._sessions:
            session.link.write_through()

    async def close(self, error: TandaError) -> None:
        live = [it for it in self._sessions if not it.link.error]
        for session in live:
            session.send(Op.DISCONNECT, session.next_id())
        await asyncio.gather(*(session.link.close(error) for session in live))

    def abort(self, error: TandaError) -> None:
        for session in self._sessions:
            session.link.abort(error)

    async def _dial(
        self, hosts: Sequence[Target], previous: Target | None, token: str | None, *, probe: bool
    ) -> FilaSession:
        probed = False

        async def open(attempt: Attempt) -> FilaSession:
            nonlocal probed
            session = self._by_target().get(attempt.target) or await self._log_in(attempt, token)
            try:
                if probe:
                    probed = True
                    await session.check_ready()
            except BaseException:
                self._discard(session)
                raise
            return session

        dialer = Dialer(open, self._discard, self._settings.connect_timeout)
        try:
            return self._adopt(await dialer.dial(hosts, previous, self._by_target()))
        except ServerError as error:
            if not (probed and error.retryable):
                raise
        # A node that is not ready still reports the status of its cluster.
        return await self._dial(hosts, previous, token, probe=False)

    async def _log_in(self, attempt: Attempt, token: str | None) -> FilaSession:
        link = Link(attempt.target)
        session = FilaSession(link, self._settings)
        async with link.opening(session, attempt, self._settings):
            await session.handshake(token or self._api_key)
        link.keep_alive(self._keepalive)
        return session

    def _adopt(self, winner: FilaSession) -> FilaSession:
        # A concurrent round may have connected to the same target.
        sessions = self._by_target()
        session = sessions.setdefault(winner.link.target, winner)
        stopping = [it for it in self._sessions if it.stopping and not it.link.error]
        self._sessions = [*stopping[-_MAX_STOPPING:], *sessions.values()]
        for it in stopping[:-_MAX_STOPPING]:
            it.discard()
        self._latest[session.link.address] = session
        self._discard(winner)
        return session

    def _discard(self, session: FilaSession) -> None:
        if session not in self._sessions:
            session.discard()

    def _by_target(self) -> dict[Target, FilaSession]:
        return {it.link.target: it for it in self._sessions if not it.error}
