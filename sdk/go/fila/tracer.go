package fila

import (
	"context"
	"log/slog"

	"tanda.invalid/tanda/internal/link"
)

// Tracer observes each enqueue and each run of a handler. It must be safe for concurrent use.
// Its panics are logged, and change no job.
// Package [tanda.invalid/tanda/filaotel] implements it with OpenTelemetry.
type Tracer interface {
	// StartSend returns headers to add to m, and a function that receives the result.
	StartSend(ctx context.Context, m Message) (headers map[string]string, end func(Receipt, error))
	// StartProcess returns the handler's context, which must derive from ctx, and a function that
	// receives the handler's error or the cause of its cancellation. A postponement is no error.
	StartProcess(ctx context.Context, d *Delivery) (_ context.Context, end func(error))
}

type noTracer struct{}

func (noTracer) StartSend(context.Context, Message) (map[string]string, func(Receipt, error)) {
	return nil, func(Receipt, error) {}
}

func (noTracer) StartProcess(ctx context.Context, _ *Delivery) (context.Context, func(error)) {
	return ctx, func(error) {}
}

// guardedTracer logs the panics of the application's tracer, and continues without their spans.
type guardedTracer struct {
	tracer Tracer
	log    *slog.Logger
}

func guardTracer(tracer Tracer, log *slog.Logger) Tracer {
	if tracer == nil {
		return noTracer{}
	}
	return guardedTracer{tracer, log}
}

func (g guardedTracer) StartSend(
	ctx context.Context, m Message,
) (map[string]string, func(Receipt, error)) {
	headers, end := noTracer{}.StartSend(ctx, m)
	g.call(func() { headers, end = g.tracer.StartSend(ctx, m) })
	return headers, func(r Receipt, err error) { g.call(func() { end(r, err) }) }
}

func (g guardedTracer) StartProcess(
	ctx context.Context, d *Delivery,
) (context.Context, func(error)) {
	traced, end := noTracer{}.StartProcess(ctx, d)
	g.call(func() { traced, end = g.tracer.StartProcess(ctx, d) })
	return traced, func(err error) { g.call(func() { end(err) }) }
}

// call runs for each job, so unlike [link.Contain], it starts no goroutine.
func (g guardedTracer) call(f func()) {
	defer func() {
		if value := recover(); value != nil {
			link.LogCallbackFailure(g.log, "Tracer", link.Recovered(value))
		}
	}()
	f()
}
