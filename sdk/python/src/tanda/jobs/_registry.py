"""The definitions and the middleware of a `Jobs` or an `AsyncJobs`."""

import inspect
import os
from collections.abc import Callable, Iterable
from contextvars import ContextVar
from typing import Any

from .._arguments import invalid, require_count
from .._errors import InvalidArgumentError
from ..management import Management
from ._chain import SendChain
from ._continuation_routes import ContinuationRoutes
from ._continuations import AsyncContinuations, Continuations
from ._control import Control
from ._dispatcher import Dispatcher
from ._limits import Limits, Rate
from ._middleware import Middleware
from ._queues import Queues
from ._report import Report, plain_result
from ._report_routes import ReportRoutes
from ._roster import Roster
from ._spec import Spec, check_names, require_name, spec_of
from ._tenant_runs import TenantRuns
from ._worker import WorkerOptions

is_command_importing = ContextVar("tanda.is_command_importing", default=False)
"""A module that calls `run` would keep the worker command from applying its options."""


class Registry:
    _continuations: Continuations | AsyncContinuations

    def __init__(
        self, management: Management, middleware: Iterable[Middleware], check_arguments: bool
    ) -> None:
        self._check_arguments = check_arguments
        self._roster = Roster()
        self._queues = Queues(management)
        self._control = Control(management, self._queues)
        self._reports = ReportRoutes(management, self._queues)
        self._continuation_routes = ContinuationRoutes(management, self._queues)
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
