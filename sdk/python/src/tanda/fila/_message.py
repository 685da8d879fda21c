"""A message to enqueue, and its encoding."""

import json
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from typing import Self, TypedDict, Unpack

from .._errors import InvalidArgumentError
from .._options import PRIORITY_HEADER, TTL_HEADER, to_millis
from . import _wire as wire


class _Fields(TypedDict, total=False):
    headers: Mapping[str, str] | None
    fairness_key: str | None
    weight: int | None
    delay: float | None
    idempotency_key: str | None
    priority: int | None
    ttl: float | None


@dataclass(slots=True)
class Message:
    """A message to enqueue. A `str` payload is encoded as UTF-8.

    `priority` and `ttl` travel as headers. They need a queue from `Management.ensure_queue`, or one
    whose settings `priority-header` and `ttl-header` name those headers. Other queues ignore them.
    """

    queue: str
    payload: bytes | str = field(repr=False)
    _: KW_ONLY
    headers: Mapping[str, str] | None = field(default=None, repr=False)
    fairness_key: str | None = None
    """The group, such as a tenant, that shares deliveries fairly with the other groups."""
    weight: int | None = None
    """The fairness key's share of the deliveries."""
    delay: float | None = None
    """The seconds before the message can be delivered."""
    idempotency_key: str | None = None
    """The queue stores only the first message with this key."""
    priority: int | None = None
    """From 0 to 255. The queue delivers higher priorities first."""
    ttl: float | None = None
    """The seconds after which a waiting message expires."""

    @classmethod
    def json(cls, queue: str, value: object, **fields: Unpack[_Fields]) -> Self:
        """Create a message with `value` as JSON, and with a `content-type` header."""
        try:
            payload = json.dumps(value, allow_nan=False, ensure_ascii=False).encode()
        except (TypeError, ValueError) as error:
            raise InvalidArgumentError(f"the value cannot be encoded as JSON: {error}") from None
        fields["headers"] = {"content-type": "application/json", **(fields.get("headers") or {})}
        return cls(queue, payload, **fields)


def encode_message(
    message: Message, priority_header: str = PRIORITY_HEADER, ttl_header: str = TTL_HEADER
) -> bytes:
    headers = message.headers or {}
    if (priority := message.priority) is not None:
        if priority not in range(256):
            raise InvalidArgumentError(f"the priority is {priority!r}; use an integer of 0 to 255")
        headers = {**headers, priority_header: str(int(priority))}
    if message.ttl is not None:
        headers = {**headers, ttl_header: str(to_millis(message.ttl))}
    try:
        payload = wire.blob(message.payload)
    except TypeError:
        kind = type(message.payload).__name__
        raise TypeError(f"the payload's type is {kind}; use bytes, str or Message.json") from None
    return b"".join(
        (
            wire.string(message.queue),
            wire.string_map(headers) if headers else b"\0\0",
            payload,
            wire.optional(wire.string, message.fairness_key),
            wire.optional(wire.u32, message.weight),
            wire.optional(wire.millis, message.delay),
            wire.optional(wire.string, message.idempotency_key),
        )
    )
