// Package filaotel creates OpenTelemetry spans for a Fila client. No other package of this module
// imports OpenTelemetry.
package filaotel

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"tanda.invalid/tanda/fila"
)

const messageID = attribute.Key("messaging.message.id")

// All clients must agree on the headers, so the global propagator is not used.
var propagator propagation.TraceContext

// NewTracer returns a value for [fila.Options.Tracer]. Each message gets the span "send QUEUE", and
// each run of a handler its child "process QUEUE". The headers traceparent and tracestate connect
// them. For the global provider, pass otel.GetTracerProvider().
func NewTracer(provider trace.TracerProvider) fila.Tracer { return &tracer{provider.Tracer("tanda")} }

type tracer struct{ spans trace.Tracer }

func (t *tracer) StartSend(ctx context.Context, m fila.Message) (map[string]string, func(fila.Receipt, error)) {
	ctx = propagator.Extract(ctx, propagation.MapCarrier(m.Headers))
	ctx, span := t.spans.Start(ctx, "send "+m.Queue,
		trace.WithSpanKind(trace.SpanKindProducer), attributes("send", m.Queue, m.FairnessKey))
	headers := propagation.MapCarrier{}
	if m.Headers["traceparent"] == "" {
		propagator.Inject(ctx, headers)
	}
	return headers, func(receipt fila.Receipt, err error) {
		if err == nil {
			span.SetAttributes(messageID.String(receipt.ID.String()))
		}
		end(span, err)
	}
}

func (t *tracer) StartProcess(ctx context.Context, d *fila.Delivery) (context.Context, func(error)) {
	// The span that was current at the worker's start must not become the parent of its jobs.
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{})
	ctx = propagator.Extract(ctx, propagation.MapCarrier(d.Headers))
	ctx, span := t.spans.Start(ctx, "process "+d.Queue,
		trace.WithSpanKind(trace.SpanKindConsumer), attributes("process", d.Queue, d.FairnessKey),
		trace.WithAttributes(messageID.String(d.ID.String()), attribute.Int64("messaging.tanda.attempt", int64(d.Attempt))))
	return ctx, func(err error) { end(span, err) }
}

func attributes(operation, queue, fairnessKey string) trace.SpanStartOption {
	list := []attribute.KeyValue{
		attribute.String("messaging.system", "tanda"),
		attribute.String("messaging.destination.name", queue),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
	}
	if fairnessKey != "" {
		list = append(list, attribute.String("messaging.tanda.fairness_key", fairnessKey))
	}
	return trace.WithAttributes(list...)
}

// end omits the text of err, which may quote a payload.
func end(span trace.Span, err error) {
	if err != nil {
		span.SetAttributes(attribute.String("error.type", errorType(err)))
		span.SetStatus(codes.Error, "")
	}
	span.End()
}

func errorType(err error) string {
	switch {
	case errors.Is(err, fila.ErrTimeout):
		return "timeout"
	case errors.Is(err, fila.ErrLeaseLost):
		return "lease_lost"
	case errors.Is(err, fila.ErrShutdown):
		return "shutdown"
	}
	return fmt.Sprintf("%T", err)
}
