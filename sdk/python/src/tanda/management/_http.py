"""JSON requests to a broker. Unlike `urllib`, `http.client` follows no redirect or proxy."""

import json
import socket
import ssl
from base64 import b64encode
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from http.client import HTTPConnection, HTTPException, HTTPSConnection, IncompleteRead
from time import monotonic
from typing import Any
from urllib.parse import quote, urlencode

from .._arguments import Duration, to_timeout
from .._errors import (
    ConnectionLostError,
    InvalidArgumentError,
    ManagementError,
    ProtocolError,
    connection_closed,
)
from .._token import Token, TokenCache
from .._url import Host, HttpUrl
from ._attempt import Attempt
from ._hosts import Hosts
from ._pool import Pool

_MAX_RESPONSE_SIZE = 16 << 20
_WRONG_SHAPE = (ValueError, LookupError, TypeError, AttributeError, RecursionError)
_CLOSED = (ConnectionResetError, BrokenPipeError, IncompleteRead, ssl.SSLEOFError)


class Http:
    """Sends requests over a pool of connections for each host."""

    def __init__(
        self,
        url: str,
        login: dict[str, str],
        token: Callable[[], str] | None,
        tls: ssl.SSLContext | None,
        timeout: Duration,
    ) -> None:
        if not (parsed := HttpUrl.parse(url)) or parsed.login:
            raise InvalidArgumentError(
                "the URL must be http(s)://HOST[:PORT][/PREFIX], without credentials or a query"
            )
        if tls and not parsed.secure:
            raise InvalidArgumentError("tls is set, but the URL's scheme is not https")
        self._url = parsed
        self.hosts = Hosts(parsed.hosts)
        tls = (tls or ssl.create_default_context()) if parsed.secure else None
        self._headers = {"Content-Type": "application/json", **login}
        self._timeout = to_timeout("timeout", timeout)
        self._pools = {it: Pool(partial(_connection, it, tls)) for it in parsed.hosts}
        if login and token:
            raise InvalidArgumentError(
                "the credentials are ambiguous; pass token without api_key or a user"
            )
        self._tokens = None if token is None else TokenCache(token)

    def fetch[T](
        self, method: str, path: str, decode: Callable[[Any], T], body: object = None
    ) -> T:
        data = self.request(method, path, body)
        try:
            return decode(json.loads(data))
        except _WRONG_SHAPE as cause:
            error = ProtocolError(f"{self.hosts.first} sent an unexpected response; check the URL")
            raise error._copy(outcome_unknown=method != "GET") from cause

    def fetch_pages[T](
        self, path: str, query: dict[str, object], field: str, decode: Callable[[Any], T]
    ) -> list[T]:
        """Return the items that all pages of a list have in `field`."""

        def decode_page(body: Any) -> tuple[list[T], str | None]:
            return [decode(it) for it in body[field]], body["next_cursor"]

        found: list[T] = []
        while True:
            page, cursor = self.fetch("GET", f"{path}?{urlencode(query)}", decode_page)
            found += page
            if cursor is None:
                return found
            query = query | {"cursor": cursor}

    def request(self, method: str, path: str, body: object = None) -> bytes:
        payload = None if body is None else encode(body).encode()
        token = self._tokens.current_blocking() if self._tokens else None
        send = partial(self._send, method, path, payload, token)
        return self.hosts.request(send, is_read=method == "GET")

    def patience(self, since: float) -> float:
        """Return how much longer a call may wait for others, which may each try all hosts."""
        answered_at = max(it.answered_at for it in self._pools.values())
        return max(since, answered_at) + self._timeout * len(self._pools) - monotonic()

    def close(self) -> None:
        for pool in self._pools.values():
            pool.close()

    def _send(
        self, method: str, path: str, payload: bytes | None, token: Token | None, attempt: Attempt
    ) -> bytes:
        host = attempt.host
        headers = self._headers | ({"Authorization": f"Bearer {token.text}"} if token else {})
        is_read, written = method == "GET", False

        def exchange(connection: HTTPConnection) -> tuple[int, bytes]:
            nonlocal written
            if connection.sock is None:
                connection.timeout = self._timeout
                connection.connect()
            with attempt.interruptible(partial(connection.sock.shutdown, socket.SHUT_RDWR)):
                written = not is_read
                connection.request(method, self._url.prefix + path, payload, headers)
                return _read_response(connection)

        try:
            with self._pools[host].lend(attempt, self._timeout) as connection:
                is_reused = connection.sock is not None
                try:
                    status, data = exchange(connection)
                except _CLOSED:
                    if written or not is_reused:
                        raise
                    attempt.raise_if_abandoned()
                    connection.close()  # The broker has just closed it as idle.
                    status, data = exchange(connection)
        except ProtocolError as error:
            raise error._copy(outcome_unknown=written) from None
        except (OSError, HTTPException) as cause:
            text = f"the HTTP request to {host} failed: {cause!r:.300}"
            is_closed = isinstance(cause, _CLOSED)
            failure = connection_closed(text) if is_closed else ConnectionLostError(text)
            raise failure._copy(outcome_unknown=written) from None
        if self._tokens and token and status == 401:
            self._tokens.invalidate(token)
        if status >= 300:
            # A proxy may have passed the request on before it lost the broker.
            is_in_doubt = written and status in (502, 504)
            raise refusal(status, data)._copy(outcome_unknown=is_in_doubt)
        return data


def login(api_key: str | None, username: str | None, password: str | None) -> dict[str, str]:
    if username is not None and password is not None and api_key is None:
        return {"Authorization": "Basic " + b64encode(f"{username}:{password}".encode()).decode()}
    if username is not None or password is not None:
        raise InvalidArgumentError("pass either api_key, or both username and password")
    if api_key is None:
        return {}
    if not (api_key.isascii() and api_key.isprintable()):  # http.client would quote the key.
        raise InvalidArgumentError("api_key must be printable ASCII; check for a trailing newline")
    return {"Authorization": f"Bearer {api_key}"}


def segment(name: str) -> str:
    # A proxy would resolve these to the path of another object.
    if name in ("", ".", ".."):
        raise InvalidArgumentError(f"the name {name!r} cannot be part of a URL; use another")
    return quote(name, safe="")


def encode(value: object) -> str:
    try:
        return json.dumps(value, allow_nan=False, sort_keys=True)
    except (TypeError, ValueError) as error:
        raise InvalidArgumentError(f"an argument cannot be encoded as JSON: {error}") from None


def decode_record[T](record: type[T], body: Any) -> T:
    """Ignore the fields of a newer broker, and use None for those that the response omits."""
    return record(**{name: body.get(name) for name in record.__annotations__})


def _connection(host: Host, tls: ssl.SSLContext | None) -> HTTPConnection:
    if tls:
        return HTTPSConnection(host.name, host.port, context=tls)
    return HTTPConnection(host.name, host.port)


def _read_response(connection: HTTPConnection) -> tuple[int, bytes]:
    with connection.getresponse() as response:
        data = response.read(_MAX_RESPONSE_SIZE + 1)
        if len(data) > _MAX_RESPONSE_SIZE:
            raise ProtocolError(f"the response exceeds {_MAX_RESPONSE_SIZE} bytes; check the URL")
        if response.length:
            raise IncompleteRead(data, response.length)
        return response.status, data


def refusal(status: int, data: bytes) -> ManagementError:
    with suppress(*_WRONG_SHAPE):
        body = json.loads(data)
        if isinstance(error := body["error"], str):
            return ManagementError(body["reason"], status, error)
        text = "; ".join(filter(None, (error["message"], error.get("hint"))))
        return ManagementError(text, status, error["code"])
    return ManagementError(
        f"the server answered HTTP {status}; check the URL and any proxy", status
    )
