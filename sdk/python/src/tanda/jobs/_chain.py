"""Passes the jobs that are sent later through a client's send middleware."""

from collections.abc import Sequence
from dataclasses import replace
from weakref import WeakValueDictionary

from .._arguments import invalid
from ..fila import Message
lazy from ._middleware import Middleware, nested, nested_async
lazy from ._outgoing import Outgoing, TenantRule, tenant_of, with_tenant
lazy from ._schedules import ScheduleEntry


class SendChain:
    def __init__(self, middleware: Sequence[Middleware]) -> None:
        self._middleware = middleware
        self._prepared: WeakValueDictionary[int, Message] = WeakValueDictionary()
        """The results of `prepare`, by identity. A mark in the message would reach an outbox."""

    def changes_nothing(self, rule: TenantRule) -> bool:
        return not self._middleware and rule != "required"

    def prepare(self, message: Message, rule: TenantRule) -> Message:
        """Return the message as the middleware leaves it."""
        if self.changes_nothing(rule):
            return message
        outgoing = Outgoing(message, rule)
        with nested(it.send(outgoing.send) for it in self._middleware):
            pass
        return self._remember(outgoing.message())

    async def prepare_async(self, message: Message, rule: TenantRule) -> Message:
        if self.changes_nothing(rule):
            return message
        outgoing = Outgoing(message, rule)
        async with nested_async(it.send(outgoing.send) for it in self._middleware):
            pass
        return self._remember(outgoing.message())

    def prepare_once(self, message: Message) -> Message:
        """Prepare a message unless this client already has. It keeps its tenant.

        A message without a tenant may come from outside the request that sends it, so the
        middleware can still give it one.
        """
        if not self._is_prepared(message):
            return self.prepare(message, "kept")
        return message if tenant_of(message) else self._with_tenant(message, "open")

    async def prepare_once_async(self, message: Message) -> Message:
        if not self._is_prepared(message):
            return await self.prepare_async(message, "kept")
        return message if tenant_of(message) else await self._with_tenant_async(message, "open")

    def prepare_schedule(self, entry: ScheduleEntry, rule: TenantRule = "open") -> ScheduleEntry:
        """Take only the tenant. A header such as a trace's does not belong to each occurrence."""
        return replace(entry, message=self._with_tenant(entry.message, rule))

    async def prepare_schedule_async(
        self, entry: ScheduleEntry, rule: TenantRule = "open"
    ) -> ScheduleEntry:
        return replace(entry, message=await self._with_tenant_async(entry.message, rule))

    def _with_tenant(self, message: Message, rule: TenantRule) -> Message:
        return with_tenant(message, tenant_of(self.prepare(message, rule)))

    async def _with_tenant_async(self, message: Message, rule: TenantRule) -> Message:
        return with_tenant(message, tenant_of(await self.prepare_async(message, rule)))

    def _remember(self, message: Message) -> Message:
        self._prepared[id(message)] = message
        return message

    def _is_prepared(self, message: object) -> bool:
        if not isinstance(message, Message):
            kind = type(message).__name__
            raise invalid("a job's type", kind, "create it with a definition's `message`")
        return id(message) in self._prepared
