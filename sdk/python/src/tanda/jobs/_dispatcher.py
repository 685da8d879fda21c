"""Runs each delivery of a queue with the handler of its name."""

import inspect
import json
import random
from collections.abc import Awaitable, Iterable, Sequence
from dataclasses import replace
from math import inf
from typing import Any

from .._log import Log
from ..fila import AsyncDelivery, Delivery, PermanentError
from ..fila._delivery import Envelope
from ..fila._handler import resolve_async, resolve_blocking
from ..fila._plan import Plan
from ..fila._wire import Value
from ._codec import UnknownField
from ._continuations import AsyncContinuations, Continuations
from ._format import CONTINUED_HEADER, NAME_HEADER, TRACK_HEADER
from ._job import AsyncJob, Continuation, Job, current_tenant
from ._middleware import Middleware, nested, nested_async
from ._queues import QueueSettings
from ._spec import Spec
from ._tenant_runs import TenantRuns

_UNKNOWN_DELAY = 8, 12
_SUPPRESSED = object()
"""Stands for the result of a handler whose error a middleware has suppressed."""
_OVERLAP = 1, "an earlier run of the unique job has not returned"


class Dispatcher:
    """Its handlers raise each failure, which the Fila worker logs and settles."""

    _continuations: Any = None
    """It is of the same kind as the handlers, blocking or asyncio."""
    _check_results = True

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

    def connect(
        self, continuations: Continuations | AsyncContinuations, *, check_results: bool
    ) -> None:
        self._continuations = continuations
        self._check_results = check_results

    def configure(self, settings: QueueSettings) -> None:
        self._ceiling = settings.max_attempts or inf
        self._unique_header = settings.unique_header
        self.plans = {name: self._plan(it, settings) for name, it in self._specs.items()}

    def handle(self, delivery: Delivery) -> object:
        if (spec := self._specs.get(delivery.headers.get(NAME_HEADER, ""))) is None:
            return delivery.postpone(*postponement(delivery, _unknown_name(delivery), self._log))
        if CONTINUED_HEADER in delivery.headers and self._continuations.is_closed(delivery):
            return None
        try:
            job = self._begin(spec, delivery)
        except UnknownField as error:
            reason = unknown_argument(delivery, error)
            return delivery.postpone(*postponement(delivery, reason, self._log))
        key = self._unique_key(delivery)
        if not self._enter(job, key):
            return delivery.postpone(*_OVERLAP)
        try:
            if self._middleware:
                result = self._run_wrapped(spec, job)
            elif (result := spec.handler(job, **job.args)) is not None:
                result = resolve_blocking(result)
            if type(result) is Continuation:
                if not (delivery.cancel_cause or delivery._inner._settled):
                    self._continuations.send(delivery, result)
            elif TRACK_HEADER in delivery.headers:
                self._keep_result(spec, delivery, result)
        finally:
            self._leave(job, key)
        return None

    async def handle_async(self, delivery: AsyncDelivery) -> object:
        headers = delivery.headers
        if (spec := self._specs.get(headers.get(NAME_HEADER, ""))) is None:
            return delivery.postpone(*postponement(delivery, _unknown_name(delivery), self._log))
        if CONTINUED_HEADER in headers and await self._continuations.is_closed(delivery):
            return None
        try:
            job = self._begin(spec, delivery)
        except UnknownField as error:
            reason = unknown_argument(delivery, error)
            return delivery.postpone(*postponement(delivery, reason, self._log))
        key = self._unique_key(delivery)
        if not self._enter(job, key):
            return delivery.postpone(*_OVERLAP)
        try:
            result = await (self._run_wrapped_async if self._middleware else _start)(spec, job)
            if result is not None or TRACK_HEADER in headers:
                await self._finish_async(spec, delivery, await resolve_async(result))
        finally:
            self._leave(job, key)
        return None

    def _run_wrapped(self, spec: Spec, job: Job) -> object:
        with nested(it.run(job) for it in self._middleware):
            return resolve_blocking(spec.handler(job, **job.args))
        return _SUPPRESSED

    async def _run_wrapped_async(self, spec: Spec, job: AsyncJob) -> object:
        async with nested_async(it.run(job) for it in self._middleware):
            return await resolve_async(await _start(spec, job))
        return _SUPPRESSED

    async def _finish_async(self, spec: Spec, delivery: AsyncDelivery, result: object) -> None:
        if type(result) is Continuation:
            if not (delivery.cancel_cause or delivery._settled):
                await self._continuations.send(delivery, result)
        elif TRACK_HEADER in delivery.headers:
            self._keep_result(spec, delivery, result)

    def _keep_result(self, spec: Spec, delivery: Envelope, result: object) -> None:
        """The worker adds it to the ack."""
        if result is _SUPPRESSED:
            value: Value = "a middleware has suppressed the handler's error"
        elif isinstance(value := spec.return_type.encode(result, check=self._check_results), str):
            self._log.warning("%s completes without a result: %s", delivery, value)
        delivery._lease.result = value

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
        return Job(spec.name, args, delivery.attempt >= attempts, delivery, self._continuations)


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
