package main

import (
	"context"
	"sync"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/filaotel"
)

var exporters sync.Map // By the client's name.

func tracer(a object) fila.Tracer {
	if !a.bool("tracing") {
		return nil
	}
	exporter := tracetest.NewInMemoryExporter()
	exporters.Store(a["client"], exporter)
	return filaotel.NewTracer(trace.NewTracerProvider(trace.WithSyncer(exporter)))
}

func spans(_ context.Context, a object) (object, error) {
	exporter, _ := exporters.Load(a["client"])
	return object{"spans": each(exporter.(*tracetest.InMemoryExporter).GetSpans(), span)}, nil
}

func span(s tracetest.SpanStub) object {
	attributes := object{}
	for _, pair := range s.Attributes {
		attributes[string(pair.Key)] = pair.Value.AsInterface()
	}
	var parent any
	if s.Parent.IsValid() {
		parent = s.Parent.SpanID()
	}
	return object{
		"name": s.Name, "kind": s.SpanKind.String(), "trace_id": s.SpanContext.TraceID(),
		"span_id": s.SpanContext.SpanID(), "parent_span_id": parent, "attributes": attributes,
		"error": s.Status.Code == codes.Error,
	}
}
