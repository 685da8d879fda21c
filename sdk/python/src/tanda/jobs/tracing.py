"""OpenTelemetry spans for jobs. This module needs the extra `otel`."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from opentelemetry import context
from opentelemetry.baggage.propagation import W3CBaggagePropagator
from opentelemetry.trace import Span, SpanKind, StatusCode, TracerProvider, get_tracer
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from .. import __version__
from ._job import Job
from ._middleware import Middleware, Send

__all__ = ["Tracing"]

# The global propagator could use headers that the other SDKs do not read.
_TRACE = TraceContextTextMapPropagator()
_BAGGAGE = W3CBaggagePropagator()


class Tracing(Middleware):
    """Creates the spans `send NAME` and `process NAME`, which record exceptions.

    Args:
        provider: By default, the global tracer provider.
        baggage: Whether the sender's baggage is stored with the job, and reaches its handler.
    """

    def __init__(self, provider: TracerProvider | None = None, *, baggage: bool = False) -> None:
        self._tracer = get_tracer("tanda", __version__, provider)
        self._baggage = baggage

    @contextmanager
    def send(self, send: Send) -> Iterator[None]:
        # A message from an outbox keeps the trace in which it was created.
        parent = _TRACE.extract(send.headers) if "traceparent" in send.headers else None
        if self._baggage and "baggage" not in send.headers:
            _BAGGAGE.inject(send.headers)
        with self._span("send", send, send.queue, parent) as span:
            if parent is None:
                _TRACE.inject(send.headers)
            yield
            if send.tenant:  # An inner middleware may have set it.
                span.set_attribute("messaging.tanda.fairness_key", send.tenant)
            if send.id:
                span.set_attribute("messaging.message.id", str(send.id))

    @contextmanager
    def run(self, job: Job[Any]) -> Iterator[None]:
        delivery = job.delivery
        parent = _TRACE.extract(delivery.headers, context.Context())
        if self._baggage:
            parent = _BAGGAGE.extract(delivery.headers, parent)
        token = context.attach(parent)
        try:
            with self._span("process", job, delivery.queue, parent) as span:
                span.set_attribute("messaging.message.id", str(job.id))
                span.set_attribute("messaging.tanda.attempt", job.attempt)
                try:
                    yield
                finally:
                    if delivery.cancel_cause:
                        span.set_status(StatusCode.ERROR)
                        span.set_attribute("error.type", delivery.cancel_cause)
        finally:
            context.detach(token)

    @contextmanager
    def _span(
        self, operation: str, job: Send | Job[Any], queue: str, parent: context.Context | None
    ) -> Iterator[Span]:
        attributes = {
            "messaging.system": "tanda",
            "messaging.destination.name": queue,
            "messaging.operation.name": operation,
            "messaging.operation.type": operation,
            "messaging.tanda.job": job.name,
        }
        if job.tenant:
            attributes["messaging.tanda.fairness_key"] = job.tenant
        name = f"{operation} {job.name}"
        kind = SpanKind.PRODUCER if isinstance(job, Send) else SpanKind.CONSUMER
        with self._tracer.start_as_current_span(name, parent, kind, attributes) as span:
            try:
                yield span
            except Exception as error:
                span.set_attribute("error.type", type(error).__name__)
                raise
