// Package jobsoteltest is in this module, so that the SDK's does not require OpenTelemetry's SDK.
package jobsoteltest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/jobsotel"
)

// runJob sends a job with baggage, runs it, and returns the two spans and the handler's panic.
func runJob(
	t *testing.T, opts *jobsotel.Options, handler func(context.Context) error,
) (send, process tracetest.SpanStub, panicked any) {
	exporter := tracetest.NewInMemoryExporter()
	provider := trace.NewTracerProvider(trace.WithSyncer(exporter))
	fake := jobs.NewFake(jobsotel.Middleware(provider, opts))
	resize, worker := jobs.Define[struct{}]("resize"), jobs.NewWorker(fake.Client, nil)
	resize.Handle(worker, func(ctx context.Context, _ *jobs.Job[struct{}]) error {
		return handler(ctx)
	})
	bag, _ := baggage.Parse("user=ada")
	resize.Send(baggage.ContextWithBaggage(t.Context(), bag), fake.Client, struct{}{})
	func() {
		defer func() { panicked = recover() }()
		fake.Drain(t.Context(), worker)
	}()
	spans := exporter.GetSpans()
	return spans[0], spans[1], panicked
}

func TestSpansHaveTheNameAndBaggageIsAnOption(t *testing.T) {
	for want, opts := range map[string]*jobsotel.Options{"": nil, "user=ada": {Baggage: true}} {
		send, process, _ := runJob(t, opts, func(ctx context.Context) error {
			if got := baggage.FromContext(ctx).String(); got != want {
				t.Errorf("the baggage is %q, want %q", got, want)
			}
			return fila.Postpone(time.Second, nil)
		})
		if send.Name != "send resize" || process.Name != "process resize" ||
			process.Parent.SpanID() != send.SpanContext.SpanID() ||
			process.Status.Code == codes.Error {
			t.Errorf("%+v\n%+v", send, process)
		}
	}
}

func TestErrorsAndPanicsAreRecorded(t *testing.T) {
	for want, handler := range map[string]func(context.Context) error{
		"no disk":         func(context.Context) error { return errors.New("no disk") },
		"middleware_test": func(context.Context) error { panic("no") }, // The stack has this file.
	} {
		_, span, panicked := runJob(t, nil, handler)
		if span.Status.Code != codes.Error || !strings.Contains(fmt.Sprint(span.Events), want) ||
			(panicked == nil) != (want == "no disk") {
			t.Errorf("%+v, panic %v", span, panicked)
		}
	}
}

// OpenTelemetry for Python sets the flag for a random trace ID, which W3C Trace Context 2 added.
func TestAHandlerContinuesATraceWithTheRandomFlag(t *testing.T) {
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	exporter := tracetest.NewInMemoryExporter()
	tracing := jobsotel.Middleware(trace.NewTracerProvider(trace.WithSyncer(exporter)), nil)
	fake := jobs.NewFake(jobs.Middleware{Run: tracing.Run})
	resize, worker := jobs.Define[struct{}]("resize"), jobs.NewWorker(fake.Client, nil)
	resize.Handle(worker, func(context.Context, *jobs.Job[struct{}]) error { return nil })
	m, _ := resize.Message(t.Context(), struct{}{})
	m.Headers["traceparent"] = "00-" + traceID + "-00f067aa0ba902b7-03"
	if _, err := fake.Client.SendMessage(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	fake.Drain(t.Context(), worker)
	if got := exporter.GetSpans()[0].Parent.TraceID().String(); got != traceID {
		t.Errorf("the handler ran in the trace %s", got)
	}
}
