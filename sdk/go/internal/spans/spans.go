// Package spans creates the OpenTelemetry spans of packages filaotel and jobsotel.
package spans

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

// Tracer starts spans.
type Tracer struct{ spans trace.Tracer }

// NewTracer names the instrumentation scope.
func NewTracer(provider trace.TracerProvider) Tracer { return Tracer{provider.Tracer("tanda")} }

// StartSend starts the span "send NAME", and returns the headers to add to m.
func (t Tracer) StartSend(
	ctx context.Context, name string, m fila.Message,
) (context.Context, trace.Span, map[string]string) {
	ctx = propagator.Extract(ctx, propagation.MapCarrier(m.Headers))
	ctx, span := t.spans.Start(ctx, "send "+name,
		trace.WithSpanKind(trace.SpanKindProducer), attributes("send", m.Queue, m.FairnessKey))
	headers := propagation.MapCarrier{}
	if m.Headers["traceparent"] == "" {
		propagator.Inject(ctx, headers)
	}
	return ctx, span, headers
}

// StartProcess starts the span "process NAME".
func (t Tracer) StartProcess(
	ctx context.Context, name string, d *fila.Delivery,
) (context.Context, trace.Span) {
	// The span that was current at the worker's start must not become the parent of its jobs.
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{})
	ctx = propagator.Extract(ctx, propagation.MapCarrier(d.Headers))
	attempt := attribute.Int64("messaging.tanda.attempt", int64(d.Attempt))
	return t.spans.Start(ctx, "process "+name,
		trace.WithSpanKind(trace.SpanKindConsumer), attributes("process", d.Queue, d.FairnessKey),
		trace.WithAttributes(messageID.String(d.ID.String()), attempt))
}

// EndSend is End, but adds the message's ID if there is one.
func EndSend(span trace.Span, receipt fila.Receipt, err error) {
	if err == nil && receipt.ID != (fila.ID{}) {
		span.SetAttributes(messageID.String(receipt.ID.String()))
	}
	End(span, err)
}

// End omits the text of err, which may quote a payload.
func End(span trace.Span, err error) {
	if err != nil {
		span.SetAttributes(attribute.String("error.type", errorType(err)))
		span.SetStatus(codes.Error, "")
	}
	span.End()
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
