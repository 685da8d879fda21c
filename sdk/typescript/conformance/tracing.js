// Records spans with OpenTelemetry's SDK. The driver loads this module only for a traced client.

import { SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from "@opentelemetry/sdk-trace-node";
import { openTelemetry } from "tanda-client/opentelemetry";

// This installs the context manager.
new NodeTracerProvider().register({ propagator: null });

export function record() {
  const exporter = new InMemorySpanExporter();
  const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
  return {
    tracer: openTelemetry(provider),
    activeSpanId: () => trace.getActiveSpan()?.spanContext().spanId,
    spans: () => exporter.getFinishedSpans().map(present),
  };
}

const present = (span) => ({
  name: span.name,
  kind: SpanKind[span.kind].toLowerCase(),
  trace_id: span.spanContext().traceId,
  span_id: span.spanContext().spanId,
  parent_span_id: span.parentSpanContext?.spanId ?? null,
  attributes: span.attributes,
  error: span.status.code === SpanStatusCode.ERROR,
});
