"""Opens a client's connections."""

from collections.abc import Sequence
from dataclasses import replace

from .._dial import Attempt, Dialer, Target
from .._link import Link
from .._login import TokenLogin
from .._options import Settings
from ._endpoint import Endpoint
from ._session import FireSession

_ACCESS_REFUSED = 403


class Connector:
    """Logs in at any host of a URL. The endpoints differ only in their addresses."""

    def __init__(
        self, endpoints: Sequence[Endpoint], heartbeat: int, external_auth: bool, settings: Settings
    ) -> None:
        self._hosts = [Target(it.address, it.host, it.port) for it in endpoints]
        self._endpoint = endpoints[0]
        self._heartbeat = heartbeat
        self._external_auth = external_auth
        self._settings = settings
        self._login = TokenLogin(settings.token, _ACCESS_REFUSED)
        self._previous: Target | None = None

    async def connect(self) -> FireSession:
        session = await self._login.open(self._dial)
        self._previous = session.link.target
        if interval := session.heartbeat or self._settings.tcp_keepalive:
            session.link.keep_alive(2 * interval, only_after_writes=not session.heartbeat)
        return session

    async def _dial(self, token: str | None) -> FireSession:
        endpoint = replace(self._endpoint, user="", password=token) if token else self._endpoint

        async def open(attempt: Attempt) -> FireSession:
            session = FireSession(self._create_link(attempt.target), self._settings)
            async with session.link.opening(session, attempt, self._settings):
                await session.hello(endpoint, self._heartbeat, self._external_auth)
            return session

        dialer = Dialer(open, FireSession.discard, self._settings.connect_timeout)
        return await dialer.dial(self._hosts, self._previous)

    def _create_link(self, target: Target) -> Link:
        if self._endpoint.websocket_path is None:
            return Link(target)
        from ._websocket import WebSocketLink  # Only WebSocket users pay for importing websockets.

        return WebSocketLink(target, self._endpoint, self._settings.max_receive_size)
