"""Runs each delivery of a queue with the handler of its name."""

import inspect
import json
import random
from collections.abc import Awaitable, Iterable, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from math import inf

from .._log import Log
from ..fila import AsyncDelivery, Delivery, PermanentError
from ..fila._handler import run_async, run_blocking
from ..fila._plan import Plan
from ._codec import UnknownField
from ._format import NAME_HEADER
from ._job import AsyncJob, Job, current_tenant
from ._middleware import Middleware, nested, nested_async
from ._queues import QueueSettings
from ._spec import Spec
from ._tenant_runs import TenantRuns

_UNKNOWN_DELAY = 8, 12
_UNWRAPPED = nullcontext()
"""It takes less CPU time than an empty stack of middleware."""
_OVERLAP = 1, "an earlier run of the unique job has not returned"


class Dispatcher:
    """Its handlers raise each failure, which the Fila worker logs and settles."""

    def __init__(
        self, queue: str, specs: Iterable[Spec], middleware: Sequence[Middleware], runs: TenantRuns
    ) -> None:
        self.queue = queue
        self._specs = {name: spec for spec in specs for name in spec.names}
        self.plans = {
            name: Plan(it.name, it.retries, it.timeout) for name, it in self._specs.items()
        }
        self._middleware = middleware
        self._runs = runs
        self._ceiling = inf
        self._unique_header: str | None = None
        self._running: dict[str, Delivery | AsyncDelivery] = {}
        """The unique jobs whose handlers have not returned, by their keys."""
        self._log = Log()

    def configure(self, settings: QueueSettings) -> None:
        self._ceiling = settings.max_attempts or inf
        self._unique_header = settings.unique_header
        self.plans = {name: self._plan(it, settings) for name, it in self._specs.items()}

    def handle(self, delivery: Delivery) -> object:
        if (spec := self._specs.get(delivery.headers.get(NAME_HEADER, ""))) is None:
            return delivery.postpone(*postponement(delivery, _unknown_name(delivery), self._log))
        try:
            job = self._begin(spec, delivery)
        except UnknownField as error:
            reason = unknown_argument(delivery, error)
            return delivery.postpone(*postponement(delivery, reason, self._log))
        key = self._unique_key(delivery)
        if not self._enter(job, key):
            return delivery.postpone(*_OVERLAP)
        try:
            with nested(it.run(job) for it in self._middleware) if self._middleware else _UNWRAPPED:
                run_blocking(partial(spec.handler, **job.args), job)
        finally:
            self._leave(job, key)
        return None

    def handle_async(self, delivery: AsyncDelivery) -> Awaitable[object]:
        """Not a coroutine function, which saves a coroutine for each job."""
        if (spec := self._specs.get(delivery.headers.get(NAME_HEADER, ""))) is None:
            return delivery.postpone(*postponement(delivery, _unknown_name(delivery), self._log))
        try:
            job = self._begin(spec, delivery)
        except UnknownField as error:
            reason = unknown_argument(delivery, error)
            return delivery.postpone(*postponement(delivery, reason, self._log))
        is_plain = not (self._middleware or job.tenant or self._unique_header in delivery.headers)
        return _start(spec, job) if is_plain else self._run_wrapped(spec, job)

    async def _run_wrapped(self, spec: Spec, job: AsyncJob) -> None:
        key = self._unique_key(job.delivery)
        if not self._enter(job, key):
            return await job.delivery.postpone(*_OVERLAP)
        scopes = (it.run(job) for it in self._middleware)
        try:
            async with nested_async(scopes) if self._middleware else _UNWRAPPED:
                return await run_async(partial(_start, spec), job)
        finally:
            self._leave(job, key)

    def _unique_key(self, delivery: Delivery | AsyncDelivery) -> str | None:
        return delivery.headers.get(self._unique_header) if self._unique_header else None

    def _enter(self, job: Job | AsyncJob, key: str | None) -> bool:
        """After a lost lease, the broker can deliver a key's next job while a handler runs."""
        if key is not None and self._running.setdefault(key, job.delivery) is not job.delivery:
            return False
        self._runs.add(job)
        return True

    def _leave(self, job: Job | AsyncJob, key: str | None) -> None:
        self._runs.remove(job)
        if key is not None:
            del self._running[key]

    def _plan(self, spec: Spec, settings: QueueSettings) -> Plan:
        retries = spec.retries
        if settings.has_default_attempts and self._ceiling < retries.attempts < inf:
            retries = replace(retries, overrides_queue=True)
        return Plan(spec.name, retries, spec.timeout, settings.unique_header)

    def _begin[D: (Delivery, AsyncDelivery)](self, spec: Spec, delivery: D) -> Job[D]:
        attempts = spec.retries.attempts
        if delivery.attempt > attempts:
            raise PermanentError(
                f"the job {spec.name!r} has used its {attempts} attempts; the worker of the last "
                "one has crashed or lost its lease"
            )
        try:
            args = spec.signature.decode(delivery.payload)
        except UnknownField:
            raise
        except ValueError as error:
            text = f"the arguments of {spec.name!r} cannot be decoded: {error}"
            raise PermanentError(text) from None
        current_tenant.set(delivery.fairness_key)
        if not self.plans[spec.name].retries.overrides_queue:
            attempts = min(attempts, self._ceiling)
        return Job(spec.name, args, delivery.attempt >= attempts, delivery)


def postponement(delivery: Delivery | AsyncDelivery, reason: str, log: Log) -> tuple[float, str]:
    """During a deployment, a newer worker may know the job."""
    log.warning("postponing %s: %s", delivery, reason)
    return random.uniform(*_UNKNOWN_DELAY), reason


def unknown_argument(delivery: Delivery | AsyncDelivery, error: UnknownField) -> str:
    """The broker parses this text for `tanda status`."""
    argument = json.dumps(error.path, ensure_ascii=False)
    name = json.dumps(delivery.headers[NAME_HEADER], ensure_ascii=False)
    return f"the worker does not know the argument {argument} of the job {name}"


def _unknown_name(delivery: Delivery | AsyncDelivery) -> str:
    name = delivery.headers.get(NAME_HEADER)
    return f"no handler for the job {name!r}" if name else f"no header {NAME_HEADER}"


def _start(spec: Spec, job: AsyncJob) -> Awaitable[object]:
    result: object = spec.handler(job, **job.args)
    if not inspect.isawaitable(result):  # It has done its work, which a retry would repeat.
        raise PermanentError(
            f"the result of the handler of {spec.name!r} has the type {type(result).__name__}, "
            "which cannot be awaited; use `async def`"
        )
    return result
