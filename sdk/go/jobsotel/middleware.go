// Package jobsotel creates OpenTelemetry spans for named jobs.
package jobsotel

import (
	"cmp"
	"context"
	"maps"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/internal/spans"
	"tanda.invalid/tanda/jobs"
)

// Options configures the middleware. The zero value is ready to use.
type Options struct {
	// Baggage passes the sender's baggage to the handler. The broker stores it with the job.
	Baggage bool

	_ struct{}
}

// Middleware gives each send the span "send NAME", and each run its child "process NAME". The spans
// record errors and panics, with their texts. For the global provider, pass
// otel.GetTracerProvider(). opts may be nil.
func Middleware(provider trace.TracerProvider, opts *Options) jobs.Middleware {
	t := tracer{spans.NewTracer(provider), cmp.Or(opts, &Options{}).Baggage}
	return jobs.Middleware{Send: t.send, Run: t.run}
}

type tracer struct {
	spans   spans.Tracer
	baggage bool
}

func (t tracer) send(
	ctx context.Context, m fila.Message, next jobs.SendFunc,
) (receipt fila.Receipt, err error) {
	ctx, span, headers := t.spans.StartSend(ctx, m.Headers[jobs.NameHeader], m)
	defer func() {
		span.RecordError(err)
		spans.EndSend(span, receipt, err)
	}()
	maps.Copy(m.Headers, headers)
	if t.baggage {
		propagation.Baggage{}.Inject(ctx, propagation.MapCarrier(m.Headers))
	}
	return next(ctx, m)
}

func (t tracer) run(ctx context.Context, run *jobs.Run, next jobs.RunFunc) (result error) {
	if t.baggage {
		ctx = baggage.ContextWithoutBaggage(ctx)
		ctx = propagation.Baggage{}.Extract(ctx, propagation.MapCarrier(run.Delivery.Headers))
	}
	ctx, span := t.spans.StartProcess(ctx, run.Name, run.Delivery)
	defer func() {
		if value := recover(); value != nil {
			err := link.Recovered(value)
			span.RecordError(err, trace.WithStackTrace(true))
			spans.End(span, err)
			panic(value)
		}
		// The worker ignores the result of a cancelled handler.
		err := context.Cause(ctx)
		if err == nil && !fila.SettlementOf(result).IsPostponement() {
			err = result
		}
		span.RecordError(err)
		spans.End(span, err)
	}()
	return next(ctx, run)
}
