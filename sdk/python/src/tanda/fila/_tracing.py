"""OpenTelemetry spans. Only a client with a tracer provider imports this module."""

import asyncio
from contextlib import AbstractContextManager
from dataclasses import replace
from typing import Self

from opentelemetry.context import Context
from opentelemetry.trace import (
    Span,
    SpanKind,
    StatusCode,
    TracerProvider,
    set_span_in_context,
    use_span,
)
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from .. import __version__
from .._arguments import to_key
from .._future import AnyFuture, Future
from ._delivery import Envelope
from ._message import Message
from ._producer import Receipt

# The global propagator could use headers that the other SDKs do not read.
_PROPAGATOR = TraceContextTextMapPropagator()


class Tracing:
    def __init__(self, provider: TracerProvider) -> None:
        self._tracer = provider.get_tracer("tanda", __version__)

    def send(self, message: Message) -> SendSpan:
        headers = dict(message.headers or {})
        parent = _PROPAGATOR.extract(headers) if "traceparent" in headers else None
        span = self._start("send", SpanKind.PRODUCER, message, parent)
        if parent is None:
            _PROPAGATOR.inject(headers, set_span_in_context(span))
        return SendSpan(span, replace(message, headers=headers))

    def process(self, delivery: Envelope) -> ProcessSpan:
        parent = _PROPAGATOR.extract(delivery.headers, Context())
        span = self._start("process", SpanKind.CONSUMER, delivery, parent)
        span.set_attribute("messaging.message.id", str(delivery.id))
        span.set_attribute("messaging.tanda.attempt", delivery.attempt)
        return ProcessSpan(span)

    def _start(
        self, operation: str, kind: SpanKind, message: Message | Envelope, parent: Context | None
    ) -> Span:
        attributes = {
            "messaging.system": "tanda",
            "messaging.destination.name": message.queue,
            "messaging.operation.name": operation,
            "messaging.operation.type": operation,
        }
        if message.fairness_key not in (None, ""):
            attributes["messaging.tanda.fairness_key"] = to_key(
                "fairness_key", message.fairness_key
            )
        return self._tracer.start_span(f"{operation} {message.queue}", parent, kind, attributes)


class SendSpan:
    """Ends with the message's future, or when its `with` block raises."""

    def __init__(self, span: Span, message: Message) -> None:
        self._span = span
        self.message = message

    def end_with[F: AnyFuture[Receipt]](self, future: F) -> F:
        if isinstance(future, Future):  # The span ends before the send returns.
            future._on_done(self._on_done)
        else:
            future.add_done_callback(self._on_done)
        return future

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind:
            _end(self._span, kind.__name__)

    def _on_done(self, future: AnyFuture[Receipt]) -> None:
        if isinstance(future, asyncio.Future) and future.cancelled():
            _end(self._span, "CancelledError")
        elif error := future.exception():
            _end(self._span, type(error).__name__)
        else:
            self._span.set_attribute("messaging.message.id", str(future.result().id))
            self._span.end()


class ProcessSpan:
    def __init__(self, span: Span) -> None:
        self._span = span

    def current(self) -> AbstractContextManager[Span]:
        """Make this the current span, on any thread."""
        # An exception's text may quote the payload.
        return use_span(self._span, record_exception=False, set_status_on_exception=False)

    def end(self, cause: str | None, error: BaseException | None) -> None:
        _end(self._span, cause or (None if error is None else type(error).__name__))


def _end(span: Span, failure: str | None) -> None:
    if failure:
        span.set_attribute("error.type", failure)
        span.set_status(StatusCode.ERROR)
    span.end()
