//! A tracer provider that keeps its spans in memory. OpenTelemetry's SDK would be a dev-dependency,
//! which cannot be optional, so every test build of the workspace would compile it.

use std::borrow::Cow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use opentelemetry::trace::{
    Span, SpanBuilder, SpanContext, Status, TraceContextExt, Tracer, TracerProvider,
};
use opentelemetry::{Context, InstrumentationScope, KeyValue, SpanId, TraceFlags};
use serde_json::{Value, json};

#[derive(Clone, Default)]
pub(crate) struct Recorder(Arc<Mutex<Vec<Value>>>);

impl Recorder {
    pub(crate) fn spans(&self) -> Value {
        json!({ "spans": *self.ended() })
    }

    fn ended(&self) -> MutexGuard<'_, Vec<Value>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TracerProvider for Recorder {
    type Tracer = Self;

    fn tracer_with_scope(&self, _scope: InstrumentationScope) -> Self {
        self.clone()
    }
}

impl Tracer for Recorder {
    type Span = RecordedSpan;

    fn build_with_context(&self, data: SpanBuilder, parent: &Context) -> RecordedSpan {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let id = NEXT.fetch_add(1, Ordering::Relaxed);
        let parent = parent.span().span_context().clone();
        let trace_id = if parent.is_valid() {
            parent.trace_id()
        } else {
            u128::from(id).into()
        };
        let state = parent.trace_state().clone();
        RecordedSpan {
            recorder: self.clone(),
            context: SpanContext::new(trace_id, id.into(), TraceFlags::SAMPLED, false, state),
            parent_id: parent.is_valid().then(|| parent.span_id()),
            data,
            status: Status::Unset,
        }
    }
}

pub(crate) struct RecordedSpan {
    recorder: Recorder,
    context: SpanContext,
    parent_id: Option<SpanId>,
    data: SpanBuilder,
    status: Status,
}

impl Span for RecordedSpan {
    fn span_context(&self) -> &SpanContext {
        &self.context
    }

    fn is_recording(&self) -> bool {
        true
    }

    fn set_attribute(&mut self, attribute: KeyValue) {
        self.data.attributes.get_or_insert_default().push(attribute);
    }

    fn set_status(&mut self, status: Status) {
        self.status = status;
    }

    fn update_name<T: Into<Cow<'static, str>>>(&mut self, name: T) {
        self.data.name = name.into();
    }

    // The suite's format has no events or links.
    fn add_event_with_timestamp<T>(&mut self, _: T, _: SystemTime, _: Vec<KeyValue>) {}

    fn add_link(&mut self, _: SpanContext, _: Vec<KeyValue>) {}

    fn end_with_timestamp(&mut self, _: SystemTime) {
        let attributes = self.data.attributes.iter().flatten().map(|it| {
            if let opentelemetry::Value::I64(number) = it.value {
                (it.key.as_str(), json!(number))
            } else {
                (it.key.as_str(), json!(it.value.as_str()))
            }
        });
        self.recorder.ended().push(json!({
            "name": self.data.name,
            "kind": self.data.span_kind.as_ref().map(|it| format!("{it:?}").to_lowercase()),
            "trace_id": self.context.trace_id().to_string(),
            "span_id": self.context.span_id().to_string(),
            "parent_span_id": self.parent_id.map(|it| it.to_string()),
            "attributes": attributes.collect::<Value>(),
            "error": matches!(self.status, Status::Error { .. }),
        }));
    }
}
