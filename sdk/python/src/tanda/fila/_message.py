"""A message to enqueue, and its encoding."""

import json
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from datetime import UTC, datetime
from typing import Self, TypedDict, Unpack
from uuid import UUID

from .._arguments import Duration, Key, invalid, to_delay, to_key, to_millis
from .._errors import InvalidArgumentError
from .._options import PRIORITY_HEADER, TTL_HEADER
from . import _wire as wire

_ABSENT, _PRESENT = b"\0", b"\1"


def _to_json(value: object) -> str:
    if isinstance(value, UUID):
        return str(value)
    kind = type(value).__name__
    raise TypeError(f"a part has the type {kind}; convert it to a string, number, list or dict")


# `json.dumps` would create an encoder for each call with these options.
_JSON = json.JSONEncoder(allow_nan=False, ensure_ascii=False, default=_to_json)


class _Fields(TypedDict, total=False):
    headers: Mapping[str, str] | None
    fairness_key: Key | None
    weight: int | None
    delay: Duration | datetime | None
    idempotency_key: Key | None
    priority: int | None
    ttl: Duration | None


@dataclass(slots=True, weakref_slot=True)
class Message:
    """A message to enqueue. A `str` payload is encoded as UTF-8.

    `priority` and `ttl` travel as headers. They need a queue from `Management.ensure_queue`, or one
    whose settings `priority-header` and `ttl-header` name those headers. Other queues ignore them.
    """

    queue: str
    payload: bytes | str = field(repr=False)
    _: KW_ONLY
    headers: Mapping[str, str] | None = field(default=None, repr=False)
    fairness_key: Key | None = None
    """The group, such as a tenant, that shares deliveries fairly with the other groups."""
    weight: int | None = None
    """The fairness key's share of the deliveries."""
    delay: Duration | datetime | None = None
    """The seconds before the message can be delivered, or that time. A past time means no delay."""
    idempotency_key: Key | None = None
    """The queue stores only the first message with this key."""
    priority: int | None = None
    """From 0 to 255. The queue delivers higher priorities first."""
    ttl: Duration | None = None
    """The seconds after which a waiting message expires."""

    @classmethod
    def json(cls, queue: str, value: object, **fields: Unpack[_Fields]) -> Self:
        """Create a message with `value` as JSON, and with a `content-type` header.

        A `UUID` becomes a string.
        """
        try:
            payload = _JSON.encode(value).encode()
        except (TypeError, ValueError) as error:
            raise InvalidArgumentError(f"the value cannot be encoded as JSON: {error}") from None
        fields["headers"] = {"content-type": "application/json", **(fields.get("headers") or {})}
        return cls(queue, payload, **fields)


def encode_message(
    message: Message, priority_header: str = PRIORITY_HEADER, ttl_header: str = TTL_HEADER
) -> bytes:
    if headers := message.headers or {}:
        check_headers(headers)
    if (priority := message.priority) is not None:
        if priority not in range(256):
            raise invalid("priority", priority, "use an integer of 0 to 255")
        headers = {**headers, priority_header: str(int(priority))}
    if message.ttl is not None:
        headers = {**headers, ttl_header: str(to_millis("ttl", message.ttl))}
    try:
        payload = wire.blob(message.payload, "the payload")
    except TypeError:
        kind = type(message.payload).__name__
        raise TypeError(f"the payload's type is {kind}; use bytes, str or Message.json") from None
    weight, delay = message.weight, message.delay
    return b"".join(
        (
            wire.string(message.queue, "queue"),
            wire.string_map(headers) if headers else b"\0\0",
            payload,
            _key("fairness_key", message.fairness_key),
            _ABSENT if weight is None else _PRESENT + wire.u32(weight, "weight"),
            _ABSENT if delay is None else _PRESENT + wire.millis("delay", _delay(delay)),
            _key("idempotency_key", message.idempotency_key),
        )
    )


def payload_size(encoded: bytes) -> int:
    """Return the bytes of the payload in a result of `encode_message`."""
    reader = wire.Reader(encoded)
    reader.string()
    reader.string_map()
    return reader.u32()


def _delay(value: Duration | datetime) -> float:
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise invalid("delay", value, "give it a time zone, such as datetime.UTC")
        value = value - datetime.now(UTC)
    return to_delay("delay", value)


def _key(name: str, value: Key | None) -> bytes:
    return _ABSENT if value is None else _PRESENT + wire.string(to_key(name, value), name)


def check_headers(headers: Mapping[str, str]) -> None:
    # These errors name only types, because a header's value may be a secret.
    if not hasattr(headers, "items"):
        kind = type(headers).__name__
        raise InvalidArgumentError(f"headers has the type {kind}; use a mapping of strings")
    for name, value in headers.items():
        if not isinstance(name, str) or not isinstance(value, str):
            problem = f"the header {name!r} has the type {type(value).__name__}"
            raise InvalidArgumentError(f"{problem}; use strings as names and values")
