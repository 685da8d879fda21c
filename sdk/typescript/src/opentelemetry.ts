/**
 * OpenTelemetry spans for jobs and the Fila client. Only this entry point needs
 * `@opentelemetry/api`.
 * @module
 */

import { unescape as decode } from "node:querystring";
import {
  type Attributes,
  type Context,
  context,
  createTraceState,
  isSpanContextValid,
  propagation,
  ROOT_CONTEXT,
  type Span,
  type Tracer as SpanFactory,
  SpanKind,
  SpanStatusCode,
  type TracerProvider,
  trace,
} from "@opentelemetry/api";
import { errorText } from "./core/error-text.js";
import { checkOptions } from "./core/unknown-options.js";
import type { Delivery } from "./fila/delivery.js";
import { JOB_HEADER } from "./fila/message.js";
import type { Message, Sent } from "./fila/model.js";
import type { Tracer } from "./fila/tracer.js";
import type { JobMessage, Middleware } from "./jobs/model.js";

// W3C Trace Context, section 3.2. The official propagator is part of the SDK, not of the API.
const TRACEPARENT = /^(?!ff)([\da-f]{2})-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(-.*)?$/;
// W3C Baggage, section 3.3.2.
const BAGGAGE_LENGTH_MAX = 8192;

/** The options of `tracing`. */
export interface TracingOptions {
  /** Default: the global provider. */
  provider?: TracerProvider;
  /** Stores the sender's baggage in the job, and restores it for the handler. Default: `false`. */
  baggage?: boolean;
}

/**
 * Returns a middleware for `Jobs`. Each job gets the span `send NAME`, and each run its child
 * `process NAME`. Both record their exceptions.
 */
export function tracing(options: TracingOptions = {}): Middleware {
  checkOptions("tracing", options, { provider: true, baggage: true });
  const { provider, baggage = false } = options;
  const tracer = (provider ?? trace.getTracerProvider()).getTracer("tanda");
  return {
    send(message, next) {
      const name = message.headers[JOB_HEADER] ?? message.queue;
      return traceSend(tracer, name, baggage ? injectBaggage(message) : message, (it, span) =>
        recording(span, name, () => next(it)),
      );
    },
    run({ name, delivery }, next) {
      const run = (span: Span) => recording(span, name, next);
      // The active span may be that of the code which has started the worker.
      const outer = trace.deleteSpan(context.active());
      return traceProcess(tracer, name, delivery, outer, (span) =>
        baggage ? context.with(extractBaggage(delivery), () => run(span)) : run(span),
      );
    },
  };
}

/**
 * Returns the `tracer` option of `connect`. Each message gets the span `send QUEUE`, and each run of
 * a handler its child `process QUEUE`. The headers `traceparent` and `tracestate` connect them.
 */
export function openTelemetry(provider: TracerProvider = trace.getTracerProvider()): Tracer {
  const tracer = provider.getTracer("tanda");
  return {
    send: (message, next) => traceSend(tracer, message.queue, message, (it) => next(it)),
    process: (delivery, next) =>
      traceProcess(tracer, delivery.queue, delivery, ROOT_CONTEXT, () => next()),
  };
}

function traceSend<M extends Message>(
  tracer: SpanFactory,
  name: string,
  message: M,
  next: (message: M, span: Span) => Promise<Sent>,
): Promise<Sent> {
  const options = { kind: SpanKind.PRODUCER, attributes: attributesOf("send", message) };
  const span = tracer.startSpan(`send ${name}`, options, extract(message, context.active()));
  return endAfter(span, async () => {
    const sent = await next(inject(message, span), span);
    if (sent.id) span.setAttribute("messaging.message.id", sent.id);
    return sent;
  });
}

function traceProcess(
  tracer: SpanFactory,
  name: string,
  delivery: Delivery,
  outer: Context,
  next: (span: Span) => Promise<void>,
): Promise<void> {
  const attributes = {
    ...attributesOf("process", delivery),
    "messaging.message.id": delivery.id,
    "messaging.tanda.attempt": delivery.attempt,
  };
  return tracer.startActiveSpan(
    `process ${name}`,
    { kind: SpanKind.CONSUMER, attributes },
    extract(delivery, outer),
    (span) => endAfter(span, () => next(span), delivery),
  );
}

async function recording<T>(span: Span, job: string, work: () => Promise<T>): Promise<T> {
  span.setAttribute("messaging.tanda.job", job);
  try {
    return await work();
  } catch (error) {
    span.recordException(error instanceof Error ? error : errorText(error));
    throw error;
  }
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
    // The status omits the error's message, which may quote a payload.
    const name = error instanceof Error ? error.name : "_OTHER";
    span.setAttribute("error.type", delivery?.cancelCause ?? name);
    span.setStatus({ code: SpanStatusCode.ERROR });
    throw error;
  } finally {
    span.end();
  }
}

/** Returns `outer`, with the span that the message names, if it names one. */
function extract({ headers = {} }: Message, outer: Context): Context {
  const [, version, traceId = "", spanId = "", flags = "", rest] =
    TRACEPARENT.exec(headers.traceparent ?? "") ?? [];
  const parent = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  if (!isSpanContextValid(parent) || (version === "00" && rest)) return outer;
  const traceState = createTraceState(headers.tracestate);
  return trace.setSpanContext(outer, { ...parent, traceState });
}

function inject<M extends Message>(message: M, span: Span): M {
  if (message.headers?.traceparent || !isSpanContextValid(span.spanContext())) return message;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`;
  const tracestate = traceState?.serialize();
  const headers = { ...message.headers, traceparent, ...(tracestate && { tracestate }) };
  return { ...message, headers };
}

function injectBaggage(message: JobMessage): JobMessage {
  let baggage = "";
  for (const [name, { value }] of propagation.getBaggage(context.active())?.getAllEntries() ?? []) {
    const member = `${baggage && ","}${encodeURIComponent(name)}=${encodeURIComponent(value)}`;
    if (baggage.length + member.length <= BAGGAGE_LENGTH_MAX) baggage += member;
  }
  return baggage ? { ...message, headers: { baggage, ...message.headers } } : message;
}

function extractBaggage({ headers }: Delivery): Context {
  let baggage = propagation.getBaggage(context.active()) ?? propagation.createBaggage();
  for (const member of headers.baggage?.split(",") ?? []) {
    const [, name, value = ""] = /^([^=;]+)=([^;]*)/.exec(member) ?? [];
    // Unlike `decodeURIComponent`, this function accepts an invalid escape.
    if (name) baggage = baggage.setEntry(decode(name.trim()), { value: decode(value.trim()) });
  }
  return propagation.setBaggage(context.active(), baggage);
}
