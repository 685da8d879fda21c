//! Without the feature `opentelemetry`, spans are empty values that record nothing.

use crate::{Delivery, Message, Receipt, RequestError};

#[derive(Debug, Clone, Default)]
pub(crate) struct Tracer(());

impl Tracer {
    pub(crate) const fn send(&self, _message: &mut Message) -> Span {
        Span(())
    }

    pub(crate) const fn process(&self, _delivery: &Delivery) -> Span {
        Span(())
    }
}

#[derive(Debug)]
pub(crate) struct Span(());

impl Span {
    pub(crate) fn in_scope<T>(&self, run: impl FnOnce() -> T) -> T {
        run()
    }

    pub(crate) const fn on_sent(&self, _result: Result<&Receipt, &RequestError>) {}

    pub(crate) const fn end(&self, _error_type: Option<&'static str>) {}
}
