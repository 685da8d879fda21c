"""A message on its way through the send middleware, which may change its headers and tenant."""

from dataclasses import replace

from .._arguments import Key, invalid, to_key
from ..fila import Message
from ._format import NAME_HEADER, UNIQUE_HEADER, rescoped
from ._middleware import Send


class Outgoing:
    def __init__(self, message: Message) -> None:
        headers = dict(message.headers or {})
        if NAME_HEADER not in headers:
            raise invalid("the message", message, "create it with a definition's `message`")
        self._original = message
        self._headers = headers
        self.send = Send(headers[NAME_HEADER], message.queue, tenant_of(message), headers)
        """What the middleware sees."""

    def message(self) -> Message:
        """Return the message with the middleware's changes."""
        # A middleware that assigns new headers must not drop the job's name.
        message = replace(self._original, headers=self._headers | self.send.headers)
        return with_tenant(message, _to_tenant(self.send.tenant))


def tenant_of(message: Message) -> str:
    return _to_tenant(message.fairness_key)


def with_tenant(message: Message, tenant: str) -> Message:
    """Move a job to a tenant, together with its idempotency key and its unique key."""
    if tenant == tenant_of(message):
        return message
    headers, key = dict(message.headers or {}), message.idempotency_key
    if UNIQUE_HEADER in headers:
        headers[UNIQUE_HEADER] = rescoped(headers[UNIQUE_HEADER], tenant)
    if isinstance(key, str):
        key = rescoped(key, tenant)
    return replace(message, headers=headers, fairness_key=tenant or None, idempotency_key=key)


def _to_tenant(value: Key | None) -> str:
    return "" if value is None else to_key("tenant", value)
