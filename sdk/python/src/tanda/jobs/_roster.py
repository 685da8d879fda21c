"""Lets the workers of one client pass each job to the one that has its handler."""

from collections.abc import Hashable
from dataclasses import replace

from .._log import Log
from ..fila import AsyncDelivery
from ._format import NAME_HEADER
lazy from ..fila import AsyncWorker
lazy from ..fila._plan import DEFAULT_PLAN, Plan
lazy from ._dispatcher import Dispatcher


class Member:
    """The part of a worker that serves one queue."""

    def __init__(self, dispatcher: Dispatcher, connection: Hashable) -> None:
        self.dispatcher = dispatcher
        self.connection = connection
        """A client has a connection for each process and event loop."""
        self.worker: AsyncWorker | None = None
        """None until the member has subscribed."""


class Roster:
    """The running workers of a client. It has no lock, because a signal handler may stop one."""

    def __init__(self) -> None:
        self._by_queue: dict[str, dict[Member, None]] = {}
        self._log = Log()

    def add(self, member: Member) -> None:
        names = member.dispatcher.plans.keys()
        if any(it.dispatcher.plans.keys() != names for it in self._neighbours(member)):
            self._log.warning(
                "workers with different handlers share the queue %s, so a backlog of one's jobs "
                "can delay the other's; give the jobs of one of them another queue",
                repr(member.dispatcher.queue),
            )
        self._members_of(member)[member] = None

    def remove(self, member: Member) -> None:
        self._members_of(member).pop(member, None)

    def plan(self, receiver: Member, delivery: AsyncDelivery) -> Plan | None:
        """The planner of a member's Fila worker. The receiver postpones a job that none knows."""
        name = delivery.headers.get(NAME_HEADER, "")
        if plan := receiver.dispatcher.plans.get(name):
            return plan
        capable = [it for it in self._neighbours(receiver) if name in it.dispatcher.plans]
        if not capable:
            return DEFAULT_PLAN
        if not (subscribed := [(it, it.worker) for it in capable if it.worker]):
            return None
        member, worker = min(subscribed, key=lambda it: it[1]._load)
        return replace(member.dispatcher.plans[name], worker=worker)

    def _neighbours(self, member: Member) -> list[Member]:
        return [it for it in self._members_of(member).copy() if it.connection == member.connection]

    def _members_of(self, member: Member) -> dict[Member, None]:
        return self._by_queue.setdefault(member.dispatcher.queue, {})
