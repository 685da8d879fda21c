//! The middleware for OpenTelemetry.

use std::error::Error;
use std::future::poll_fn;
use std::pin::pin;

use opentelemetry::baggage::{BaggageExt, KeyValueMetadata};
use opentelemetry::global::BoxedTracer;
use opentelemetry::trace::{
    SpanBuilder, SpanKind, Status, TraceContextExt, Tracer, TracerProvider,
};
use opentelemetry::{Context, KeyValue};

use super::middleware::UNSENT;
use super::url::decode;
use super::{JobError, JobMessage, JobRun, Middleware, NextRun, NextSend};
use crate::trace::enabled::{MESSAGE_ID, builder, process_builder};
use crate::trace::propagation::{extract, inject};
use crate::{CancelCause, Delivery, HandlerError, Receipt};

const BAGGAGE: &str = "baggage";

/// Records a span `send NAME` for each job, and a child span `process NAME` that is current in its
/// handler. A failed span has the error's text as an exception event.
///
/// A `send` span is a child of the message's own `traceparent`, or else of the current context.
#[derive(Debug)]
#[must_use = "pass it to JobsBuilder::middleware"]
pub struct Tracing {
    tracer: BoxedTracer,
    has_baggage: bool,
}

impl Tracing {
    /// Creates the middleware.
    pub fn new<P>(provider: &P) -> Self
    where
        P: TracerProvider<Tracer: Send + Sync + 'static>,
        <P::Tracer as Tracer>::Span: Send + Sync,
    {
        Self {
            tracer: BoxedTracer::new(Box::new(provider.tracer("tanda"))),
            has_baggage: false,
        }
    }

    /// Also carries the sender's baggage to the handler. The broker stores it with the job.
    pub const fn baggage(mut self) -> Self {
        self.has_baggage = true;
        self
    }

    fn start(
        &self,
        mut span: SpanBuilder,
        operation: &str,
        name: &str,
        parent: &Context,
    ) -> Context {
        span.name = format!("{operation} {name}").into();
        let attribute = KeyValue::new("messaging.tanda.job", name.to_owned());
        span.attributes.get_or_insert_default().push(attribute);
        // The current context has the values of outer middleware.
        Context::current_with_span(span.start_with_context(&self.tracer, parent))
    }
}

impl Middleware for Tracing {
    async fn send(&self, mut message: JobMessage, next: NextSend<'_>) -> Result<Receipt, JobError> {
        let current = Context::current();
        if self.has_baggage && !current.baggage().is_empty() {
            let header = message.headers.entry(BAGGAGE.to_owned());
            header.or_insert_with(|| current.baggage().to_string());
        }
        let parent = extract(|name| message.headers.get(name).map(String::as_str));
        let span = builder("send", &message.queue, &message.fairness_key, Vec::new());
        let span = span.with_kind(SpanKind::Producer);
        let context = self.start(span, "send", message.name(), &parent.unwrap_or(current));
        inject(context.span().span_context(), |name, value| {
            message.headers.insert(name, value);
        });
        let result = in_scope(&context, next.send(message)).await;
        match &result {
            Ok(UNSENT) => {}
            Ok(receipt) => {
                let id = KeyValue::new(MESSAGE_ID, receipt.id.to_string());
                context.span().set_attribute(id);
            }
            Err(error) => fail(&context, "JobError", Some(error)),
        }
        context.span().end();
        result
    }

    async fn run(&self, job: &JobRun, next: NextRun<'_>) -> Result<(), HandlerError> {
        let delivery = job.delivery();
        let mut parent = extract(|name| delivery.header(name)).unwrap_or_default();
        let baggage = delivery.header(BAGGAGE).filter(|_| self.has_baggage);
        if let Some(header) = baggage {
            parent = with_baggage(&parent, header);
        }
        let mut context = self.start(process_builder(delivery), "process", job.name(), &parent);
        if let Some(header) = baggage {
            context = with_baggage(&context, header);
        }
        let mut run = Run {
            context,
            delivery,
            has_returned: false,
        };
        let result = in_scope(&run.context, next.run()).await;
        run.has_returned = true;
        result.inspect_err(|error| fail(&run.context, "HandlerError", Some(&**error)))
    }
}

/// Ends the span of a run when it is dropped, which includes a panic and a cancellation.
struct Run<'a> {
    context: Context,
    delivery: &'a Delivery,
    has_returned: bool,
}

impl Drop for Run<'_> {
    fn drop(&mut self) {
        if !self.has_returned {
            let cause = self.delivery.cancel_cause();
            fail(
                &self.context,
                cause.map_or("panic", CancelCause::name),
                None,
            );
        }
        self.context.span().end();
    }
}

async fn in_scope<F: Future>(context: &Context, future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| {
        let _guard = context.clone().attach();
        future.as_mut().poll(cx)
    })
    .await
}

fn fail(context: &Context, error_type: &'static str, error: Option<&dyn Error>) {
    let span = context.span();
    span.set_attribute(KeyValue::new("error.type", error_type));
    span.set_status(Status::error(error_type));
    if let Some(error) = error {
        span.record_error(error);
    }
}

/// Adds the entries of a header to the context's baggage.
fn with_baggage(context: &Context, header: &str) -> Context {
    let own = context.baggage().iter().map(|(key, (value, metadata))| {
        KeyValueMetadata::new(key.clone(), value.clone(), metadata.clone())
    });
    context.with_baggage(own.chain(header.split(',').filter_map(baggage_entry)))
}

/// Parses `KEY=VALUE[;PROPERTIES]` (W3C Baggage, section 3.3.1).
fn baggage_entry(entry: &str) -> Option<KeyValueMetadata> {
    let (pair, properties) = entry.split_once(';').unwrap_or((entry, ""));
    let (key, value) = pair.split_once('=')?;
    let value = decode(value.trim())?;
    Some(KeyValueMetadata::new(
        key.trim().to_owned(),
        value,
        properties,
    ))
}
