"""The options that both protocols share."""

import enum
import ssl
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Self, TypedDict

from ._arguments import Duration, invalid, require_count, to_seconds, to_timeout
from ._errors import InvalidArgumentError
from ._token import TokenCallback

PRIORITY_HEADER = "tanda-priority"
TTL_HEADER = "tanda-ttl-ms"
_MAX_TCP_KEEPALIVE = 32767  # This is the limit of Linux.


class State(enum.StrEnum):
    """The state of a client's connection."""

    CONNECTED = "connected"
    RECONNECTING = "reconnecting"
    CLOSED = "closed"


@dataclass(frozen=True)
class Upgrade:
    """Says that a Fila client's addresses are HTTP listeners, which switch to Fila on request."""

    path: str
    authorization: str | None = field(repr=False)
    """The header's value for a client without an API key or a token."""
    on_connected: Callable[[str], None] = lambda _: None
    """Receives the address of each node that the client moves to."""


class Options(TypedDict, total=False):
    """Keyword arguments of every client."""

    name: str | None
    """Identifies the client in connection lists and message histories. At most 255 bytes.

    Over Fila, the default is `HOST:PID`, and an empty name is none.
    """

    token: TokenCallback | None
    """Returns an access token (a JWT), for the login and after half of each token's lifetime.

    A plain function runs in a thread, and a coroutine on the client's event loop.
    """

    tls: ssl.SSLContext | None
    """The CAs and the client certificate. For Fila, a context turns TLS on."""

    connect_timeout: Duration
    """The limit for connecting to one IP address, with the handshake. Default 10."""

    request_timeout: Duration
    """The limit for a reply, except to a FireMQ publish, a redrive or a move. Default 60."""

    tcp_keepalive: Duration
    """The idle time after which TCP probes the broker. 0 turns the probes off. Default 30."""

    reconnect: bool
    """Whether to restore a lost connection. Default true."""

    reconnect_delay: tuple[Duration, Duration]
    """The first and the longest delay between attempts. Default (0.1, 5)."""

    reconnect_wait: Duration
    """How long a call waits for a connection, a leader or an overloaded broker. Default 10."""

    resend: bool
    """Whether to resend unconfirmed messages after a reconnect. Default false.

    Fila resends only messages with an idempotency key. FireMQ may store a message twice.
    """

    max_in_flight: int
    """How many messages may be unconfirmed before a sender waits. Default 1,024."""

    max_receive_size: int
    """The largest frame or reassembled body to accept, in bytes. Default 256 MiB."""

    on_state: Callable[[State], object] | None
    """Receives each change of state. It runs on the client's event loop, and must not block."""


@dataclass(frozen=True, kw_only=True)
class Settings:
    """`Options` with the defaults filled in."""

    name: str | None = None
    token: TokenCallback | None = field(default=None, repr=False)
    tls: ssl.SSLContext | None = None
    connect_timeout: float = 10
    request_timeout: float = 60
    tcp_keepalive: float = 30
    reconnect: bool = True
    reconnect_delay: tuple[float, float] = (0.1, 5)
    reconnect_wait: float = 10
    resend: bool = False
    max_in_flight: int = 1024
    max_receive_size: int = 256 << 20
    on_state: Callable[[State], object] | None = None
    upgrade: Upgrade | None = None
    """Only the job layer sets this."""

    def __post_init__(self) -> None:
        require_count("max_in_flight", self.max_in_flight)
        require_count("max_receive_size", self.max_receive_size)
        if not 0 <= self.tcp_keepalive <= _MAX_TCP_KEEPALIVE:
            raise invalid("tcp_keepalive", self.tcp_keepalive, f"use 0 to {_MAX_TCP_KEEPALIVE} s")
        if self.name and (size := len(self.name.encode())) > 255:
            raise InvalidArgumentError(f"name has {size} bytes; the limit is 255")

    @classmethod
    def of(cls, options: Options) -> Self:
        values: dict[str, Any] = dict(options)
        for name in values.keys() & {"connect_timeout", "request_timeout"}:
            values[name] = to_timeout(name, values[name])
        for name in values.keys() & {"reconnect_wait", "tcp_keepalive"}:
            values[name] = to_seconds(name, values[name])
        if "reconnect_delay" in values:
            if not isinstance(delays := values["reconnect_delay"], Sequence) or len(delays) != 2:
                raise invalid("reconnect_delay", delays, "pass the first and the longest delay")
            values["reconnect_delay"] = tuple(to_timeout("reconnect_delay", it) for it in delays)
        return cls(**values)
