//! Spans that follow OpenTelemetry's conventions for messaging.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use opentelemetry::global::BoxedTracer;
use opentelemetry::trace::{SpanBuilder, SpanKind, Status, TraceContextExt};
use opentelemetry::{Context, KeyValue};

use super::propagation::{TRACEPARENT, extract, inject};
use crate::{Delivery, ErrorCode, Message, Receipt, RequestError};

pub(crate) const MESSAGE_ID: &str = "messaging.message.id";

/// `None` if the client has no tracer provider. The feature must not take `UnwindSafe` from the
/// public types.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tracer(Option<Arc<AssertUnwindSafe<BoxedTracer>>>);

impl Tracer {
    pub(crate) fn new(tracer: BoxedTracer) -> Self {
        Self(Some(Arc::new(AssertUnwindSafe(tracer))))
    }

    pub(crate) fn send(&self, message: &mut Message) -> Span {
        let Some(tracer) = &self.0 else {
            return Span(None);
        };
        let header = |name: &str| {
            let found = message.headers.iter().find(|it| it.0 == name);
            found.map(|it| it.1.as_str())
        };
        let has_context = header(TRACEPARENT).is_some();
        let parent = extract(header).unwrap_or_else(Context::current);
        let key = message.fairness_key.as_deref().unwrap_or_default();
        let span = builder("send", message.queue(), key, Vec::new())
            .with_kind(SpanKind::Producer)
            .start_with_context(&tracer.0, &parent);
        let context = parent.with_span(span);
        if !has_context {
            inject(context.span().span_context(), |name, value| {
                message.set_header(name, value)
            });
        }
        Span(Some(context))
    }

    pub(crate) fn process(&self, delivery: &Delivery) -> Span {
        let Some(tracer) = &self.0 else {
            return Span(None);
        };
        let parent = extract(|name| delivery.header(name)).unwrap_or_default();
        let span = process_builder(delivery).start_with_context(&tracer.0, &parent);
        Span(Some(parent.with_span(span)))
    }
}

pub(crate) fn process_builder(delivery: &Delivery) -> SpanBuilder {
    let attributes = vec![
        KeyValue::new(MESSAGE_ID, delivery.id().to_string()),
        KeyValue::new("messaging.tanda.attempt", i64::from(delivery.attempt())),
    ];
    let key = delivery.fairness_key();
    builder("process", delivery.queue(), key, attributes).with_kind(SpanKind::Consumer)
}

pub(crate) fn builder(
    operation: &'static str,
    queue: &str,
    fairness_key: &str,
    mut attributes: Vec<KeyValue>,
) -> SpanBuilder {
    attributes.extend([
        KeyValue::new("messaging.system", "tanda"),
        KeyValue::new("messaging.destination.name", queue.to_owned()),
        KeyValue::new("messaging.operation.name", operation),
        KeyValue::new("messaging.operation.type", operation),
    ]);
    if !fairness_key.is_empty() {
        let key = fairness_key.to_owned();
        attributes.push(KeyValue::new("messaging.tanda.fairness_key", key));
    }
    SpanBuilder::from_name(format!("{operation} {queue}")).with_attributes(attributes)
}

#[derive(Debug)]
pub(crate) struct Span(Option<Context>);

impl Span {
    /// Calls `run` with this span as the current one.
    pub(crate) fn in_scope<T>(&self, run: impl FnOnce() -> T) -> T {
        let _guard = self.0.clone().map(Context::attach);
        run()
    }

    pub(crate) fn on_sent(&self, result: Result<&Receipt, &RequestError>) {
        if let (Some(context), Ok(receipt)) = (&self.0, result) {
            let id = KeyValue::new(MESSAGE_ID, receipt.id.to_string());
            context.span().set_attribute(id);
        }
        let code = result.err().map(RequestError::code);
        self.end(code.map(|it| it.map_or("RequestError", ErrorCode::name)));
    }

    /// Records only an error's type, because its text may quote the payload.
    pub(crate) fn end(&self, error_type: Option<&'static str>) {
        let Some(span) = self.0.as_ref().map(Context::span) else {
            return;
        };
        if let Some(error_type) = error_type {
            span.set_attribute(KeyValue::new("error.type", error_type));
            span.set_status(Status::error(error_type));
        }
        span.end();
    }
}
