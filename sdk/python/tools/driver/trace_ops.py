"""The `trace.*` commands."""

from typing import Any

from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import get_current_span

_exporters: dict[str, InMemorySpanExporter] = {}


def provider(client: str) -> TracerProvider:
    _exporters[client] = InMemorySpanExporter()
    created = TracerProvider()
    created.add_span_processor(SimpleSpanProcessor(_exporters[client]))
    return created


def current_span_id() -> str:
    return f"{get_current_span().get_span_context().span_id:016x}"


def spans(client: str) -> dict[str, Any]:
    return {"spans": [_span_json(it) for it in _exporters[client].get_finished_spans()]}


def _span_json(span: ReadableSpan) -> dict[str, Any]:
    assert span.context
    return {
        "name": span.name,
        "kind": span.kind.name.lower(),
        "trace_id": f"{span.context.trace_id:032x}",
        "span_id": f"{span.context.span_id:016x}",
        "parent_span_id": span.parent and f"{span.parent.span_id:016x}",
        "attributes": dict(span.attributes or {}),
        "error": not span.status.is_ok,
    }
