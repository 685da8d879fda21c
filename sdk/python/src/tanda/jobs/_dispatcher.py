"""Runs each delivery of a queue with the handler of its name."""

import inspect
import random
from collections.abc import Awaitable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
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

_UNKNOWN_DELAY = 8, 12
_OVERLAP = 1, "an earlier run of the unique job has not returned"


class Dispatcher:
    """Its handlers raise each failure, which the Fila worker logs and settles."""

    def __init__(self, queue: str, specs: Iterable[Spec], middleware: Sequence[Middleware]) -> None:
        self.queue = queue
        self._specs = {name: spec for spec in specs for name in spec.names}
        self.plans = {
            name: Plan(it.name, it.retries, it.timeout) for name, it in self._specs.items()
        }
        self._middleware = middleware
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
            return delivery.postpone(*self._postponement(delivery))
        job = self._begin(spec, delivery)
        if not self._middleware and self._unique_header not in delivery.headers:
            return spec.handler(job, **job.args)
        with self._claim_key(delivery) as is_alone:
            if not is_alone:
                return delivery.postpone(*_OVERLAP)
            with nested(it.run(job) for it in self._middleware):
                run_blocking(partial(spec.handler, **job.args), job)
        return None

    def handle_async(self, delivery: AsyncDelivery) -> Awaitable[object]:
        """Not a coroutine function, which saves a coroutine for each job."""
        if (spec := self._specs.get(delivery.headers.get(NAME_HEADER, ""))) is None:
            return delivery.postpone(*self._postponement(delivery))
        job = self._begin(spec, delivery)
        if not self._middleware and self._unique_header not in delivery.headers:
            return _start(spec, job)
        return self._run_wrapped(spec, job)

    async def _run_wrapped(self, spec: Spec, job: AsyncJob) -> None:
        with self._claim_key(job.delivery) as is_alone:
            if not is_alone:
                return await job.delivery.postpone(*_OVERLAP)
            async with nested_async(it.run(job) for it in self._middleware):
                return await run_async(partial(_start, spec), job)

    @contextmanager
    def _claim_key(self, delivery: Delivery | AsyncDelivery) -> Iterator[bool]:
        """After a lost lease, the broker can deliver a key's next job while a handler runs."""
        key = delivery.headers.get(self._unique_header) if self._unique_header else None
        if key is None:
            yield True
        elif self._running.setdefault(key, delivery) is not delivery:
            yield False
        else:
            try:
                yield True
            finally:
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
        except ValueError as error:
            text = f"the arguments of {spec.name!r} cannot be decoded: {error}"
            raise PermanentError(text) from None
        current_tenant.set(delivery.fairness_key)
        if not self.plans[spec.name].retries.overrides_queue:
            attempts = min(attempts, self._ceiling)
        return Job(spec.name, args, delivery.attempt >= attempts, delivery)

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
