// Package filaotel creates OpenTelemetry spans for a Fila client. Only programs that import it or
// [tanda.invalid/tanda/jobsotel] depend on OpenTelemetry.
package filaotel

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/spans"
)

// NewTracer returns a value for [fila.Options.Tracer]. Each message gets the span "send QUEUE", and
// each run of a handler its child "process QUEUE". The headers traceparent and tracestate connect
// them. For the global provider, pass otel.GetTracerProvider().
func NewTracer(provider trace.TracerProvider) fila.Tracer {
	return &tracer{spans.NewTracer(provider)}
}

type tracer struct{ spans spans.Tracer }

func (t *tracer) StartSend(
	ctx context.Context, m fila.Message,
) (map[string]string, func(fila.Receipt, error)) {
	_, span, headers := t.spans.StartSend(ctx, m.Queue, m)
	return headers, func(receipt fila.Receipt, err error) { spans.EndSend(span, receipt, err) }
}

func (t *tracer) StartProcess(
	ctx context.Context, d *fila.Delivery,
) (context.Context, func(error)) {
	ctx, span := t.spans.StartProcess(ctx, d.Queue, d)
	return ctx, func(err error) { spans.End(span, err) }
}
