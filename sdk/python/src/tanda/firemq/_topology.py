"""Remembers a client's declarations, to restore them after a reconnect."""

from .._errors import ServerError
from ._session import FireSession
from ._wire import Header, Op

_RESOURCE_LOCKED = 405


def blocks_restore(error: ServerError) -> bool:
    """Return whether the broker cannot serve the client yet, as opposed to refusing one request."""
    return error.retryable and error.code != _RESOURCE_LOCKED


class Topology:
    """Holds a server-named queue under its first name, which stays valid for the application."""

    def __init__(self) -> None:
        self.exchanges: dict[str, Header] = {}
        self.queues: dict[str, Header] = {}
        self._bindings: list[Header] = []
        self._renamed: dict[str, str] = {}

    def current(self, queue: str) -> str:
        return self._renamed.get(queue, queue)

    def original(self, queue: str) -> str:
        return next((first for first, now in self._renamed.items() if now == queue), queue)

    def resolved(self, header: Header) -> Header:
        """Return a request's header with the current name of its queue."""
        return {**header, "queue": self.current(header["queue"])} if "queue" in header else header

    def bind(self, binding: Header) -> None:
        if binding not in self._bindings:
            self._bindings.append(binding)

    def unbind(self, binding: Header) -> None:
        self._drop_bindings([it for it in self._bindings if it == binding])

    def forget_queue(self, name: str) -> None:
        self.queues.pop(name, None)
        self._renamed.pop(name, None)
        self._drop_bindings([it for it in self._bindings if it.get("queue") == name])

    def forget_exchange(self, name: str) -> None:
        self.exchanges.pop(name, None)
        self._drop_bindings(
            [it for it in self._bindings if name in (it["exchange"], it.get("to_exchange"))]
        )

    async def restore(self, session: FireSession) -> dict[str, ServerError]:
        """Declare everything again, and return the errors of the queues that are incomplete."""
        failures: dict[str, ServerError] = {}

        async def declare(op: Op, header: Header, queue: str | None) -> Header:
            try:
                return (await session.request(op, header))[0]
            except ServerError as error:
                if blocks_restore(error):
                    raise
                session.log.warning("cannot repeat %s after a reconnect: %s", op.name, error)
                if queue is not None:
                    failures.setdefault(queue, error)
                return {}

        for header in list(self.exchanges.values()):
            await declare(Op.DECLARE_EXCHANGE, header, None)
        for name, header in list(self.queues.items()):
            reply = await declare(Op.DECLARE_QUEUE, header, name)
            if not header["name"]:
                self._renamed[name] = reply.get("name", name)
        for header in list(self._bindings):
            await declare(Op.BIND, self.resolved(header), header.get("queue"))
        return failures

    def _drop_bindings(self, dropped: list[Header]) -> None:
        self._bindings = [it for it in self._bindings if it not in dropped]
        # The broker deletes an auto-delete exchange with its last binding.
        for source in {it["exchange"] for it in dropped} - {
            it["exchange"] for it in self._bindings
        }:
            if self.exchanges.get(source, {}).get("auto_delete"):
                self.forget_exchange(source)
