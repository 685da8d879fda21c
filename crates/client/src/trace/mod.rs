//! The spans of producers and workers. Both implementations have the same methods.

#[cfg(not(feature = "opentelemetry"))]
mod disabled;
#[cfg(feature = "opentelemetry")]
pub(crate) mod enabled;
#[cfg(feature = "opentelemetry")]
pub(crate) mod propagation;

#[cfg(not(feature = "opentelemetry"))]
pub(crate) use disabled::{Span, Tracer};
#[cfg(feature = "opentelemetry")]
pub(crate) use enabled::{Span, Tracer};
