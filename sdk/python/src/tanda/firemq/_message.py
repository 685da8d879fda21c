"""Outgoing and delivered messages."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import KW_ONLY, dataclass, field, fields
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Self

from .._errors import ProtocolError, StaleDeliveryError
from . import _wire as wire

if TYPE_CHECKING:
    from ._session import FireSession


@dataclass(kw_only=True)
class Properties:
    """The message properties of AMQP 0-9-1."""

    content_type: str | None = None
    content_encoding: str | None = None
    correlation_id: str | None = None
    reply_to: str | None = None
    expiration: int | timedelta | None = None
    """The time to live, in milliseconds. A delivery never has a `timedelta`."""
    message_id: str | None = None
    timestamp: int | None = None
    """Unix time, in seconds."""
    type: str | None = None
    user_id: str | None = None
    app_id: str | None = None
    priority: int | None = None


_PROPERTY_TYPES: dict[str, type] = {
    it.name: str if it.type == str | None else int for it in fields(Properties)
}


@dataclass(slots=True)
class Message:
    """A message to publish. A `str` body is encoded as UTF-8."""

    routing_key: str
    """With the default exchange, the name of the queue."""
    body: bytes | str = field(repr=False)
    _: KW_ONLY
    exchange: str = ""
    headers: Mapping[str, Any] | None = field(default=None, repr=False)
    """Values of any MessagePack type."""
    properties: Properties | None = None
    persistent: bool = True
    mandatory: bool | None = None
    """Whether publishing raises `UnroutableError` if no queue receives the message.

    By default, a confirmed publish to the default exchange does.
    """

    @classmethod
    def json(cls, routing_key: str, value: object, *, exchange: str = "") -> Self:
        """Create a message whose body is `value` as JSON."""
        properties = Properties(content_type="application/json")
        return cls(routing_key, json.dumps(value), exchange=exchange, properties=properties)


class Delivery:
    """A delivered message.

    Settling has no reply, so it never waits and works on any thread. Settling twice does nothing.
    After a lost connection, settling raises `StaleDeliveryError`.
    """

    body: bytes
    exchange: str
    routing_key: str
    redelivered: bool
    headers: dict[str, Any]
    """A value that `msgpack` cannot decode, such as a bad timestamp, stays encoded, as `bytes`."""
    properties: Properties

    def __init__(self, session: FireSession, header: wire.Header, body: bytes) -> None:
        self.body = body
        self.exchange = header.get("exchange", "")
        self.routing_key = header.get("key", "")
        self.redelivered = header.get("redelivered", False)
        self.headers = header.get("headers", {})
        props = wire.checked(header.get("props", {}), _PROPERTY_TYPES)
        if props.get("priority", 0) > 255:
            raise ProtocolError(f"a message has the priority {props['priority']}, above 255")
        self.properties = Properties(**{key: props[key] for key in props.keys() & _PROPERTY_TYPES})
        self._session = session
        self._tag: int = header.get("tag", 0)

    def text(self) -> str:
        """Decode the body as UTF-8."""
        return self.body.decode()

    def json(self) -> Any:
        """Decode the body as JSON."""
        return json.loads(self.body)

    def ack(self, *, multiple: bool = False) -> None:
        """Remove the message, and with `multiple` all earlier ones of this connection."""
        self._session.settle(wire.Op.ACK, {"tag": self._tag, "multiple": multiple})

    def nack(self, *, requeue: bool = True, multiple: bool = False) -> None:
        """Requeue the message, or with `requeue=False` dead-letter or drop it."""
        header = {"tag": self._tag, "multiple": multiple, "requeue": requeue}
        self._session.settle(wire.Op.NACK, header)

    @contextmanager
    def process(self, *, requeue: bool = True) -> Iterator[None]:
        """Ack after the block, or requeue the message if the block raises.

        The requeue follows a delay that doubles from 0.1 s to 10 s while the message keeps failing.
        With `requeue=False`, the queue dead-letters or drops the message instead.
        If the connection was lost meanwhile, the broker delivers the message again.
        """
        try:
            yield
        except BaseException as error:
            with suppress(StaleDeliveryError):
                if not isinstance(error, Exception):
                    self.nack()  # An interrupt or a cancellation says nothing about the message.
                elif requeue:
                    self._session.requeue_later(self._tag, self._hash())
                else:
                    self.nack(requeue=False)
            raise
        try:
            self.ack()
            if self.redelivered:
                self._session.forget_failures(self._hash())
        except StaleDeliveryError as error:
            self._session.log.warning("cannot settle %s: %s", self, error)

    def _hash(self) -> int:
        return hash((self.exchange, self.routing_key, self.body))

    def __repr__(self) -> str:
        return f"<Delivery {self.exchange!r} {self.routing_key!r}, {len(self.body)} bytes>"
