"""Runs each delivery of a queue with the handler of its name."""

import inspect
import random
from collections.abc import Awaitable, Iterable, Sequence
from contextlib import nullcontext
from functools import partial
from math import inf

from .._log import Log
from ..fila import AsyncDelivery, Delivery, PermanentError
from ..fila._handler import run_async, run_blocking
from ..fila._plan import Plan
from ._format import NAME_HEADER
from ._job import AsyncJob, Job, current_tenant
from ._middleware import Middleware, nested, nested_async
from ._queues import QueueSettings
from ._spec import Spec
from ._tenant_runs import TenantRuns

_UNKNOWN_DELAY = 8, 12
_UNWRAPPED = nullcontext()
"""It takes less CPU time than an empty stack of middleware."""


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
        self._log = Log()

    def configure(self, settings: QueueSettings) -> None:
        ceiling = settings.max_attempts or inf
        if ceiling == self._ceiling:
            return
        self._ceiling = ceiling
        for spec in dict.fromkeys(self._specs.values()):
            if ceiling < (attempts := spec.retries.attempts) < inf:
                text = "the job %s has %s attempts, but max-attempts of the queue %s is %s"
                self._log.warning(text, spec.name, attempts, self.queue, ceiling)

    def handle(self, delivery: Delivery) -> object:
        if (spec := self._specs.get(delivery.headers.get(NAME_HEADER, ""))) is None:
            return delivery.postpone(*self._postponement(delivery))
        job = self._begin(spec, delivery)
        self._runs.add(job)
        try:
            with nested(it.run(job) for it in self._middleware) if self._middleware else _UNWRAPPED:
                run_blocking(partial(spec.handler, **job.args), job)
        finally:
            self._runs.remove(job)
        return None

    def handle_async(self, delivery: AsyncDelivery) -> Awaitable[object]:
        """Not a coroutine function, which saves a coroutine for each job."""
        if (spec := self._specs.get(delivery.headers.get(NAME_HEADER, ""))) is None:
            return delivery.postpone(*self._postponement(delivery))
        job = self._begin(spec, delivery)
        is_plain = not (self._middleware or job.tenant)
        return _start(spec, job) if is_plain else self._run_wrapped(spec, job)

    async def _run_wrapped(self, spec: Spec, job: AsyncJob) -> None:
        scopes = (it.run(job) for it in self._middleware)
        self._runs.add(job)
        try:
            async with nested_async(scopes) if self._middleware else _UNWRAPPED:
                await run_async(partial(_start, spec), job)
        finally:
            self._runs.remove(job)

    def _begin[D: (Delivery, AsyncDelivery)](self, spec: Spec, delivery: D) -> Job[D]:
        attempts = spec.retries.attempts
        if delivery.attempt > attempts:
            raise PermanentError(
                f"the job {spec.name!r} has used its {attempts} attempts; the worker of the last "
                "one has crashed or lost its lease"
            )
        try:
            args = spec.signature.decode(delivery.payload)
        except ValueError as error:
            text = f"the arguments of {spec.name!r} cannot be decoded: {error}"
            raise PermanentError(text) from None
        current_tenant.set(delivery.fairness_key)
        return Job(spec.name, args, delivery.attempt >= min(attempts, self._ceiling), delivery)

    def _postponement(self, delivery: Delivery | AsyncDelivery) -> tuple[float, str]:
        """During a deployment, a newer worker may know the job."""
        name = delivery.headers.get(NAME_HEADER)
        reason = f"no handler for the job {name!r}" if name else f"no header {NAME_HEADER}"
        self._log.warning("postponing %s: %s", delivery, reason)
        return random.uniform(*_UNKNOWN_DELAY), reason


def _start(spec: Spec, job: AsyncJob) -> Awaitable[object]:
    result: object = spec.handler(job, **job.args)
    if not inspect.isawaitable(result):  # It has done its work, which a retry would repeat.
        raise PermanentError(
            f"the result of the handler of {spec.name!r} has the type {type(result).__name__}, "
            "which cannot be awaited; use `async def`"
        )
    return result
