"""A message on its way through the send middleware, which may change its headers and tenant."""

from dataclasses import replace
from typing import Literal

from .._arguments import Key, invalid, to_key
from .._errors import InvalidArgumentError
from ..fila import Message
from ._format import (
    CONTINUED_HEADER,
    NAME_HEADER,
    ON_DEAD_LETTER_HEADER,
    TRACK_HEADER,
    UNIQUE_HEADER,
    rescoped,
)
from ._middleware import Send

type TenantRule = Literal["open", "kept", "required"]
"""The middleware decides the tenant, cannot change one that is set, or must leave one."""


class Outgoing:
    def __init__(self, message: Message, rule: TenantRule) -> None:
        headers = dict(message.headers or {})
        if NAME_HEADER not in headers:
            raise invalid("the message", message, "create it with a definition's `message`")
        self._original = message
        self._rule = rule
        self._headers = headers
        self.send = Send(headers[NAME_HEADER], message.queue, tenant_of(message), headers)
        """What the middleware sees."""

    def message(self) -> Message:
        """Return the message with the middleware's changes."""
        # A middleware that assigns new headers must not drop the job's name.
        message = replace(self._original, headers=self._headers | self.send.headers)
        before, after = self._original.headers or {}, message.headers or {}
        for name in TRACK_HEADER, ON_DEAD_LETTER_HEADER, CONTINUED_HEADER:
            if after.get(name) != before.get(name):
                raise InvalidArgumentError(
                    f"a middleware has changed the header {name!r}, which Tanda sets; use another"
                )
        kept = tenant_of(self._original) if self._rule == "kept" else ""
        tenant = kept or _to_tenant(self.send.tenant)
        if self._rule == "required" and not tenant:
            raise InvalidArgumentError(
                f"the job {self.send.name!r} has no tenant, because a ThreadPoolExecutor's thread "
                "does not inherit that of a running handler; use `send_many`, or pass "
                '`tenant=job.tenant`, or `tenant=""` for none'
            )
        return with_tenant(message, tenant)


def tenant_of(message: Message) -> str:
    return _to_tenant(message.fairness_key)


def with_tenant(message: Message, tenant: str) -> Message:
    """Move a job to a tenant, together with its keys."""
    if tenant == tenant_of(message):
        return message
    headers, key = dict(message.headers or {}), message.idempotency_key
    for name in headers.keys() & {UNIQUE_HEADER, TRACK_HEADER}:
        headers[name] = rescoped(headers[name], tenant)
    if isinstance(key, str):
        key = rescoped(key, tenant)
    return replace(message, headers=headers, fairness_key=tenant or None, idempotency_key=key)


def _to_tenant(value: Key | None) -> str:
    return "" if value is None else to_key("tenant", value)
