"""The client of one backend, whose workers leave the jobs of other backends alone."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from ..fila import Delivery
from ..jobs import Jobs, Middleware
from ..jobs._dispatcher import Dispatcher, postponement
from ..jobs._spec import Spec
from ..jobs._tenant_runs import TenantRuns

type OtherOwner = Callable[[str, Mapping[str, str]], str | None]
"""Given a job's queue and headers, returns the alias of another backend that must run it."""


class BackendJobs(Jobs):
    def __init__(self, other_owner: OtherOwner, **options: Any) -> None:
        super().__init__(**options)
        self._other_owner = other_owner

    def _dispatcher(self, queue: str, specs: list[Spec]) -> Dispatcher:
        return _Dispatcher(queue, specs, self._middleware, self._runs, self._other_owner)


class _Dispatcher(Dispatcher):
    """A handler cannot make this check, because this backend's `attempts` apply before it runs."""

    def __init__(
        self,
        queue: str,
        specs: Iterable[Spec],
        middleware: Sequence[Middleware],
        runs: TenantRuns,
        other_owner: OtherOwner,
    ) -> None:
        super().__init__(queue, specs, middleware, runs)
        self._other_owner = other_owner

    def handle(self, delivery: Delivery) -> object:
        if (alias := self._other_owner(self.queue, delivery.headers)) is None:
            return super().handle(delivery)
        reason = f"the task belongs to the backend {alias!r}; give each backend its own QUEUES"
        return delivery.postpone(*postponement(delivery, reason, self._log))
