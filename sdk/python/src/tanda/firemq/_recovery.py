"""Restores a client's declarations and subscriptions on a new connection."""

import asyncio
from contextlib import suppress
from time import monotonic

from .._errors import ConnectionLostError, ServerError, TandaError
from ._session import FireSession
from ._subscription import AsyncSubscription
from ._topology import Topology
from ._wire import Header, Op

_NOT_FOUND, _RESOURCE_LOCKED = 404, 405
_RETRY_DELAY = 0.5
_DEAD_PEER_TIMEOUT = 90
_RELEASE_MARGIN = 15  # A cluster keeps the locks of a lost node for a grace period.


class Recovery:
    """Retries locked queues for as long as the broker may need to notice the lost connection."""

    def __init__(
        self,
        topology: Topology,
        session: FireSession,
        lost: FireSession,
        subscriptions: list[AsyncSubscription],
    ) -> None:
        self._subscriptions = list(subscriptions)
        self._topology = topology
        self._session = session
        # The broker does not expect heartbeats from a publisher that it has blocked.
        floor = _DEAD_PEER_TIMEOUT if lost.link.paused or not lost.heartbeat else 0
        self._lock_wait = max(2 * lost.heartbeat, floor) + _RELEASE_MARGIN
        self._deadline = monotonic() + self._lock_wait
        self._retried: set[str] = set()
        """The queues of the current pass. It is empty in the first pass, which covers all."""
        self._locked: set[str] = set()
        self._missed: set[str] = set()
        """The queues that have had their one retry after a 404."""
        self._renamed: set[str] = set()
        """The server-named queues that a later pass must not create again."""
        self._failures: dict[str, ServerError] = {}

    async def run_pass(self) -> None:
        """Restore what is not locked. Raise if the connection is lost or its node cannot serve."""
        self._retried, self._locked = self._locked, set()
        await self._declare_all()
        for subscription in self._subscriptions:
            await self._subscribe(subscription)

    async def retry(self) -> None:
        """Run further passes until no queue is locked. A failure ends the connection."""
        session = self._session
        if self._locked:
            session.log.warning("waiting for a locked or missing queue: %s", min(self._locked))
        try:
            while self._locked:
                with suppress(TimeoutError):
                    async with asyncio.timeout(_RETRY_DELAY):
                        await session.lost.wait()
                        return
                await self.run_pass()
        except TandaError as error:
            session.link.abort(ConnectionLostError(f"the client cannot restore a queue: {error}"))

    async def _declare_all(self) -> None:
        # A caller may remove a declaration during a later pass, so each loop checks for that.
        topology, first = self._topology, not self._retried
        if first:
            await self._declare_exchanges(only_auto_delete=False)
        for name in list(topology.queues):
            if name not in self._renamed and (header := topology.queues.get(name)):
                reply = await self._declare(Op.DECLARE_QUEUE, header, name)
                if reply and not header["name"]:
                    topology.renamed[name] = reply.get("name", name)
                    self._renamed.add(name)
        if not first and self._locked == self._retried:
            return
        # The end of an old exclusive queue may just have deleted an auto-delete exchange.
        await self._declare_exchanges(only_auto_delete=first)
        for header in list(topology.bindings):
            queue = header.get("queue")
            if first or (self._is_due(queue) and header in topology.bindings):
                await self._declare(Op.BIND, topology.resolved(header), queue)

    async def _declare_exchanges(self, *, only_auto_delete: bool) -> None:
        for name in list(self._topology.exchanges):
            header = self._topology.exchanges.get(name)
            if header and (header["auto_delete"] or not only_auto_delete):
                await self._declare(Op.DECLARE_EXCHANGE, header, None)

    async def _declare(self, op: Op, header: Header, queue: str | None) -> Header | None:
        try:
            if self._is_due(queue):
                return (await self._session.request(op, header))[0]
        except ServerError as error:
            if failure := self._on_refusal(error, queue):
                self._session.log.warning(
                    "cannot repeat %s after a reconnect: %s", op.name, failure
                )
                if queue is not None:
                    self._failures.setdefault(queue, failure)
        return None

    async def _subscribe(self, subscription: AsyncSubscription) -> None:
        queue = subscription.queue
        if subscription._ended or subscription._session or not self._is_due(queue):
            return
        try:
            if not (failure := self._failures.get(queue)):
                await subscription._open(self._session, self._topology.current(queue))
        except ServerError as error:
            failure = self._on_refusal(error, queue)
        if failure:
            subscription._end(failure)

    def _is_due(self, queue: str | None) -> bool:
        if queue is None:
            return True
        return queue not in self._locked and (not self._retried or queue in self._retried)

    def _on_refusal(self, error: ServerError, queue: str | None) -> ServerError | None:
        """Return the error if it is final, and raise it if the node cannot serve."""
        if queue is not None and monotonic() < self._deadline:
            # The end of the old connection can auto-delete what this pass has just declared.
            if vanished := error.code == _NOT_FOUND and queue not in self._missed:
                self._missed.add(queue)
            if vanished or error.code == _RESOURCE_LOCKED:
                self._locked.add(queue)
                return None
        if error.code != _RESOURCE_LOCKED:
            if error.retryable:
                raise error
            return error
        text = (
            f"{error}; it was still locked {self._lock_wait} s after the reconnect, "
            "so another client holds it: stop that client, or use another queue"
        )
        return ServerError(text, error.code, retryable=True)
