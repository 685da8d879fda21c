"""Finds the handler of each delivery of a queue, and applies its definition's retry rules."""

import random
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any

from .._errors import TandaError
from .._log import Log
from ..fila import AsyncDelivery, Delivery, PermanentError
from ..fila._failure import describe, is_permanent
from ..fila._handler import run_async, run_blocking
from ._format import NAME_HEADER
from ._job import D, Job, current_tenant
from ._middleware import Middleware, nested, nested_async
from ._queues import QueueSettings
from ._spec import Spec

_UNKNOWN_DELAY = 8, 12


class Dispatcher:
    """Its handlers raise each failure, which the Fila worker logs and, if need be, settles."""

    def __init__(self, queue: str, specs: Iterable[Spec], middleware: Sequence[Middleware]) -> None:
        self.queue = queue
        self._specs = {name: spec for spec in specs for name in spec.names}
        self._middleware = middleware
        self._ceiling = inf
        self._log = Log()

    def configure(self, settings: QueueSettings | None) -> None:
        ceiling = (settings.max_attempts if settings else None) or inf
        if ceiling == self._ceiling:
            return
        self._ceiling = ceiling
        for spec in dict.fromkeys(self._specs.values()):
            if (spec.attempts or 0) > ceiling:
                text = "the job %s has %s attempts, but max-attempts of the queue %s is %s"
                self._log.warning(text, spec.name, spec.attempts, self.queue, ceiling)

    def handle(self, delivery: Delivery) -> None:
        if (spec := self._specs.get(delivery.headers.get(NAME_HEADER, ""))) is None:
            delivery.postpone(*self._postponement(delivery))
            return
        try:
            job = self._begin(spec, delivery)
            if self._middleware:
                with nested(it.run(job) for it in self._middleware):
                    run_blocking(partial(spec.handler, **job.args), job)
            else:
                run_blocking(partial(spec.handler, **job.args), job)
        except Exception as error:
            with suppress(TandaError):  # The job returns when its lease ends.
                if _is_ours_to_settle(delivery._inner, error):
                    _fail(spec, delivery, error)
            raise

    async def handle_async(self, delivery: AsyncDelivery) -> None:
        if (spec := self._specs.get(delivery.headers.get(NAME_HEADER, ""))) is None:
            await delivery.postpone(*self._postponement(delivery))
            return
        try:
            job = self._begin(spec, delivery)
            if self._middleware:
                async with nested_async(it.run(job) for it in self._middleware):
                    await run_async(partial(spec.handler, **job.args), job)
            else:
                await run_async(partial(spec.handler, **job.args), job)
        except Exception as error:
            with suppress(TandaError):
                if _is_ours_to_settle(delivery, error):
                    await _fail(spec, delivery, error)
            raise

    def _begin(self, spec: Spec, delivery: D) -> Job[D]:
        attempts = spec.attempts or inf
        if delivery.attempt > attempts:
            raise PermanentError(
                f"the job {spec.name!r} has used its {attempts} attempts; "
                "the last one timed out, or its worker ended"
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


def _is_ours_to_settle(delivery: AsyncDelivery, error: Exception) -> bool:
    return not (delivery._settled or delivery.cancel_cause or is_permanent(error))


def _fail(spec: Spec, delivery: Delivery | AsyncDelivery, error: Exception) -> Any:
    """Return the result of the delivery's method, which an asyncio caller awaits."""
    if delivery.attempt >= (spec.attempts or inf):
        return delivery.reject(describe(error))
    delay = None
    if spec.backoff:
        first, longest = spec.backoff
        delay = min(longest, first * 2 ** min(delivery.attempt - 1, 64)) * random.uniform(0.5, 1)
    return delivery.nack(describe(error), retry_after=delay)
