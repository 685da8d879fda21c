/**
 * OpenTelemetry spans for the Fila client. Only this entry point needs `@opentelemetry/api`.
 * @module
 */

import {
  type Attributes,
  type Context,
  context,
  createTraceState,
  isSpanContextValid,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  type TracerProvider,
  trace,
} from "@opentelemetry/api";
import type { Delivery } from "./fila/delivery.js";
import type { Message } from "./fila/model.js";
import type { Tracer } from "./fila/tracer.js";

// W3C Trace Context, section 3.2. The official propagator is part of the SDK, not of the API.
const TRACEPARENT = /^(?!ff)([\da-f]{2})-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(-.*)?$/;

/**
 * Returns the `tracer` option of `connect`. Each message gets the span `send QUEUE`, and each run of
 * a handler its child `process QUEUE`. The headers `traceparent` and `tracestate` connect them.
 */
export function openTelemetry(provider: TracerProvider = trace.getTracerProvider()): Tracer {
  const tracer = provider.getTracer("tanda");
  return {
    send(message, next) {
      const options = { kind: SpanKind.PRODUCER, attributes: attributesOf("send", message) };
      const parent = extract(message) ?? context.active();
      const span = tracer.startSpan(`send ${message.queue}`, options, parent);
      return endAfter(span, async () => {
        const sent = await next(inject(message, span));
        span.setAttribute("messaging.message.id", sent.id);
        return sent;
      });
    },
    process(delivery, next) {
      const attributes = {
        ...attributesOf("process", delivery),
        "messaging.message.id": delivery.id,
        "messaging.tanda.attempt": delivery.attempt,
      };
      return tracer.startActiveSpan(
        `process ${delivery.queue}`,
        { kind: SpanKind.CONSUMER, attributes },
        extract(delivery) ?? ROOT_CONTEXT,
        (span) => endAfter(span, next, delivery),
      );
    },
  };
}

function attributesOf(operation: string, { queue, fairnessKey }: Message): Attributes {
  return {
    "messaging.system": "tanda",
    "messaging.destination.name": queue,
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    ...(fairnessKey && { "messaging.tanda.fairness_key": fairnessKey }),
  };
}

async function endAfter<T>(span: Span, work: () => Promise<T>, delivery?: Delivery): Promise<T> {
  try {
    return await work();
  } catch (error) {
    // The span omits the error's message, which may quote a payload.
    const name = error instanceof Error ? error.name : "_OTHER";
    span.setAttribute("error.type", delivery?.cancelCause ?? name);
    span.setStatus({ code: SpanStatusCode.ERROR });
    throw error;
  } finally {
    span.end();
  }
}

function extract({ headers = {} }: Message): Context | undefined {
  const [, version, traceId = "", spanId = "", flags = "", rest] =
    TRACEPARENT.exec(headers.traceparent ?? "") ?? [];
  const parent = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  if (!isSpanContextValid(parent) || (version === "00" && rest)) return undefined;
  const traceState = createTraceState(headers.tracestate);
  return trace.setSpanContext(ROOT_CONTEXT, { ...parent, traceState });
}

function inject(message: Message, span: Span): Message {
  if (message.headers?.traceparent || !isSpanContextValid(span.spanContext())) return message;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`;
  const tracestate = traceState?.serialize();
  const headers = { ...message.headers, traceparent, ...(tracestate && { tracestate }) };
  return { ...message, headers };
}
