"""Remembers a client's declarations, to restore them after a reconnect."""

from ._wire import Header


class Topology:
    """Holds a server-named queue under its first name, which stays valid for the application."""

    def __init__(self) -> None:
        self.exchanges: dict[str, Header] = {}
        self.queues: dict[str, Header] = {}
        self.bindings: list[Header] = []
        self.renamed: dict[str, str] = {}

    def current(self, queue: str) -> str:
        return self.renamed.get(queue, queue)

    def original(self, queue: str) -> str:
        return next((first for first, now in self.renamed.items() if now == queue), queue)

    def resolved(self, header: Header) -> Header:
        """Return a request's header with the current name of its queue."""
        return {**header, "queue": self.current(header["queue"])} if "queue" in header else header

    def bind(self, binding: Header) -> None:
        if binding not in self.bindings:
            self.bindings.append(binding)

    def unbind(self, binding: Header) -> None:
        self._drop_bindings([it for it in self.bindings if it == binding])

    def forget_queue(self, name: str) -> None:
        self.queues.pop(name, None)
        self.renamed.pop(name, None)
        self._drop_bindings([it for it in self.bindings if it.get("queue") == name])

    def forget_exchange(self, name: str) -> None:
        self.exchanges.pop(name, None)
        self._drop_bindings(
            [it for it in self.bindings if name in (it["exchange"], it.get("to_exchange"))]
        )

    def _drop_bindings(self, dropped: list[Header]) -> None:
        self.bindings = [it for it in self.bindings if it not in dropped]
        # The broker deletes an auto-delete exchange with its last binding.
        for source in {it["exchange"] for it in dropped} - {it["exchange"] for it in self.bindings}:
            if self.exchanges.get(source, {}).get("auto_delete"):
                self.forget_exchange(source)
