"""The definitions and the middleware of a `Jobs` or an `AsyncJobs`."""

import inspect
import os
from collections.abc import Callable, Iterable
from contextvars import ContextVar
from functools import cached_property
from typing import Any

from .._arguments import invalid, require_count
from .._errors import InvalidArgumentError
from ..management import Management
from ._chain import SendChain
from ._queues import Queues
from ._roster import Roster
from ._spec import Spec, check_names, require_name, spec_of
from ._tenant_runs import TenantRuns
lazy from ._continuation_routes import ContinuationRoutes
lazy from ._continuations import AsyncContinuations, Continuations
lazy from ._control import Control
lazy from ._dispatcher import Dispatcher
lazy from ._limits import Limits, Rate
lazy from ._middleware import Middleware
lazy from ._report import Report, plain_result
lazy from ._report_routes import ReportRoutes
lazy from ._worker import WorkerOptions

is_command_importing = ContextVar("tanda.is_command_importing", default=False)
"""A module that calls `run` would keep the worker command from applying its options."""


class Registry:
    """The parts that a send does not need are created, and so imported, at their first use."""

    def __init__(
        self, management: Management, middleware: Iterable[Middleware], check_arguments: bool
    ) -> None:
        self._check_arguments = check_arguments
        self._roster = Roster()
        self._queues = Queues(management)
        self._specs: dict[tuple[str, str], Spec] = {}
        """By queue and name, including the former names."""
        self._middleware = tuple(middleware)
        for it in self._middleware:
            if not isinstance(it, Middleware):
                raise invalid("a middleware", it, "pass an instance of tanda.jobs.Middleware")
        self._chain = SendChain(self._middleware)
        self._runs = TenantRuns()
        self._on_worker_start: dict[Callable[[], object], int | None] = {}
        """For each function, the process in which it has run."""

    def queue(
        self, name: str, *, rate: Rate | None = None, running_per_tenant: int | None = None
    ) -> None:
        """Declare the limits for all workers of a queue together. The call does no I/O.

        A missing queue is created with them. Only `apply_queues` changes an existing queue.
        """
        require_name("the queue's name", name)
        if name.endswith(".dlq"):
            raise InvalidArgumentError(
                f"{name!r} is a dead-letter queue; set its limits in a policy"
            )
        if name in self._queues.limits:
            raise InvalidArgumentError(f"the queue {name!r} already has limits; declare it once")
        self._queues.limits[name] = Limits(name, rate, running_per_tenant)

    def on_worker_start[F: Callable[[], object]](self, function: F) -> F:
        """Decorate a function that runs once in each process, before its first worker starts.

        A process that only sends, and the supervisor of the worker command, never call it.
        """
        if not callable(function) or inspect.iscoroutinefunction(function):
            raise invalid("the function", function, "pass a plain function without parameters")
        self._on_worker_start.setdefault(function)
        return function

    @cached_property
    def _control(self) -> Control:
        return Control(self._queues._management, self._queues)

    @cached_property
    def _reports(self) -> ReportRoutes:
        return ReportRoutes(self._queues._management, self._queues)

    @cached_property
    def _continuation_routes(self) -> ContinuationRoutes:
        return ContinuationRoutes(self._queues._management, self._queues)

    @property
    def _continuations(self) -> Continuations | AsyncContinuations:
        raise NotImplementedError

    def _prepare_process(self) -> None:
        for function, pid in list(self._on_worker_start.items()):
            if pid != os.getpid():
                function()
                self._on_worker_start[function] = os.getpid()

    def _add(self, spec: Spec) -> Spec:
        for name in spec.names:
            if (spec.queue, name) in self._specs:
                text = f"the queue {spec.queue!r} already has a job {name!r}; use another name"
                raise InvalidArgumentError(text)
        self._specs |= {(spec.queue, name): spec for name in spec.names}
        if spec.unique:
            self._queues.with_unique.add(spec.queue)
        return spec

    def _worker_arguments(
        self, options: WorkerOptions
    ) -> tuple[list[Dispatcher], Queues, Roster, dict[str, Any]]:
        """Return the arguments of a worker."""
        if is_command_importing.get():
            raise InvalidArgumentError(
                "the module starts a worker while the worker command imports it; move that call "
                'below `if __name__ == "__main__":`'
            )
        work: dict[str, Any] = {"concurrency": 8, **options}
        check_names({it: None for it in work if it != "_observer"}, WorkerOptions)
        queues, only = work.pop("queues", None), work.pop("only", None)
        require_count("concurrency", work["concurrency"])
        specs: dict[str, list[Spec]] = {}
        for spec in self._specs.values() if only is None else (it._spec for it in only):
            if not spec.has_handler:
                if only is None:
                    continue
                text = f"the job {spec.name!r} has no handler; add one, or remove it from `only`"
                raise InvalidArgumentError(text)
            spec.signature.decoder  # noqa: B018 - An unsupported annotation must fail no job.
            specs.setdefault(spec.queue, []).append(spec)
        if not specs:
            raise InvalidArgumentError(
                "no job is defined with a handler; import the modules that define them"
            )
        if queues is not None and not (queues and specs.keys() >= set(queues)):
            raise invalid("queues", queues, f"pass a list with some of {sorted(specs)}")
        chosen = dict.fromkeys(queues or specs)
        dispatchers = [self._connected_dispatcher(it, specs[it]) for it in chosen]
        return dispatchers, self._queues, self._roster, work

    def _connected_dispatcher(self, queue: str, specs: list[Spec]) -> Dispatcher:
        dispatcher = self._dispatcher(queue, specs)
        dispatcher.connect(self._continuations, check_results=self._check_arguments)
        return dispatcher

    def _result_reader(self, definition: object) -> Callable[[Report], Any]:
        """Refuse a wrong argument before the wait."""
        if definition is None:
            return plain_result
        return_type = spec_of("the definition", definition).return_type
        return lambda report: return_type.decode(plain_result(report))

    def _dispatcher(self, queue: str, specs: list[Spec]) -> Dispatcher:
        return Dispatcher(queue, specs, self._middleware, self._runs)
