"""One connection that an HTTP upgrade has switched to watches, and how to open it."""

import asyncio
import json
import ssl
from collections.abc import Callable

from .._dial import Attempt, Dialer, Target
from .._errors import ConnectionLostError, ManagementError, ProtocolError, TandaError
from .._link import Link
from .._options import Settings, Upgrade
from .._token import TokenCache, TokenCallback
from ..fila._upgrade import UpgradeExchange
from ..management import Management
from ..management._http import _WRONG_SHAPE, refusal
from ._report import Report, decode_report

_SILENCE_MAX = 15
_LINE_BYTES_MAX = 1 << 20
# The broker closes the connection after a line of more than 4 KiB.
_HANDLE_BYTES_MAX = 4000

type OnEvent = Callable[[int, Report | ManagementError], None]
"""Receives the number of a watch, with its report or the error that has ended it."""


class WatchSession:
    def __init__(self, link: Link, on_event: OnEvent) -> None:
        self.link = link
        self.lost = asyncio.Event()
        self._on_event = on_event
        self._upgrading: UpgradeExchange | None = None
        self._upgraded = asyncio.Event()
        self._input = b""

    async def upgrade(self, exchange: UpgradeExchange, token: str | None) -> None:
        self._upgrading = exchange
        self.link.write(exchange.request(token))
        await self._upgraded.wait()

    @staticmethod
    def can_carry(handle: str) -> bool:
        return len(json.dumps(handle)) <= _HANDLE_BYTES_MAX

    def start(self, number: int, handle: str) -> None:
        self.link.write(f'{{"id":{number},"handle":{json.dumps(handle)}}}\n'.encode())

    def stop(self, number: int) -> None:
        self.link.write(f'{{"id":{number}}}\n'.encode())

    def discard(self) -> None:
        self.link.abort(ConnectionLostError("the client uses another connection"))

    def on_data(self, data: bytes) -> None:
        if self._upgrading:
            if (rest := self._upgrading.feed(data)) is None:
                return
            self._upgrading, data = None, rest
            self._upgraded.set()
        *lines, self._input = (self._input + data).split(b"\n")
        for line in filter(None, lines):
            self._on_event(*self._decode(line))
        if len(self._input) > _LINE_BYTES_MAX:
            raise ProtocolError(f"a line of {self.link.address} exceeds {_LINE_BYTES_MAX} bytes")

    def on_idle(self) -> None:
        """The broker breaks a silence by itself."""

    def on_lost(self, error: TandaError) -> None:
        self._upgraded.set()
        self.lost.set()

    def _decode(self, line: bytes) -> tuple[int, Report | ManagementError]:
        try:
            event = json.loads(line.decode())
            report = event.get("report")
            outcome = decode_report(report) if report else refusal(event["status"], line)
            return int(event["id"]), outcome
        except _WRONG_SHAPE as cause:
            raise ProtocolError(f"{self.link.address} sent a malformed report") from cause


class WatchDialer:
    """Connects with the hosts, the path and the login of a management client."""

    def __init__(
        self, management: Management, token: TokenCallback | None, tls: ssl.SSLContext | None
    ) -> None:
        http = management._http
        path = f"{http._url.prefix}{management._root}/reports"
        self._upgrade = Upgrade(path, http._headers.get("Authorization"))
        self._hosts = http.hosts
        self._settings = Settings(tls=tls)
        self._tokens = None if token is None else TokenCache(token)
        self._previous: Target | None = None

    async def dial(self, on_event: OnEvent) -> WatchSession:
        token = await self._tokens.current() if self._tokens else None

        async def open(attempt: Attempt) -> WatchSession:
            session = WatchSession(link := Link(attempt.target), on_event)
            exchange = _Exchange(self._upgrade, link.address, secure=bool(self._settings.tls))
            async with link.opening(session, attempt, self._settings):
                await session.upgrade(exchange, token.text if token else None)
            link.keep_alive(_SILENCE_MAX)
            return session

        targets = [Target(str(it), it.name, it.port) for it in self._hosts.in_order()]
        dialer = Dialer(open, WatchSession.discard, self._settings.connect_timeout)
        try:
            session = await dialer.dial(targets, self._previous)
        except ManagementError as error:
            if self._tokens and token and error.status == 401:
                self._tokens.invalidate(token)
            raise
        self._previous = session.link.target
        return session


class _Exchange(UpgradeExchange):
    protocol = "tanda-reports"

    def _refusal(self, status: int, body: bytes) -> TandaError:
        return refusal(status, body)
