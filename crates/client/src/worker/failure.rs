//! How a handler fails or is cancelled.

use std::any::Any;
use std::error::Error;
use std::fmt::Display;
use std::iter::successors;

/// An error type for handlers: `?` converts any error to it, and a [`PermanentError`] stays
/// permanent.
pub type HandlerError = Box<dyn Error + Send + Sync>;

/// A failure that no retry can fix. A [`Worker`](crate::Worker) dead-letters the message at once.
///
/// The handler must return this type, or a `Box<dyn Error>` such as [`HandlerError`] that has it as
/// the error or one of its sources. **The worker cannot look into other types**, such as
/// `anyhow::Error`; with those, call [`Delivery::reject`](crate::Delivery::reject).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PermanentError(String);

impl PermanentError {
    /// Creates the error from a text or another error.
    pub fn new(cause: impl Display) -> Self {
        Self(cause.to_string())
    }

    /// A handler's error need not implement `Error`, so only known types can be searched.
    pub(super) fn is_in(error: &dyn Any) -> bool {
        let boxed: &(dyn Error + 'static) = if let Some(it) = error.downcast_ref::<HandlerError>() {
            &**it
        } else if let Some(it) = error.downcast_ref::<Box<dyn Error + Send>>() {
            &**it
        } else if let Some(it) = error.downcast_ref::<Box<dyn Error>>() {
            &**it
        } else {
            return error.is::<Self>();
        };
        successors(Some(boxed), |&it| it.source()).any(|it| it.is::<Self>())
    }
}

/// Why a [`Worker`](crate::Worker) cancelled a handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum CancelCause {
    /// The handler exceeded its [time limit](crate::Worker::timeout).
    Timeout,
    /// The lease has expired, or the message was cancelled with force. Fila reports both alike.
    LeaseLost,
    /// The [shutdown timeout](crate::Worker::shutdown_timeout) has passed, or the worker's future
    /// was dropped.
    Shutdown,
}

impl CancelCause {
    /// Returns `timeout`, `lease_lost` or `shutdown`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Timeout => "timeout",
            Self::LeaseLost => "lease_lost",
            Self::Shutdown => "shutdown",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("outer")]
    struct Outer(#[source] PermanentError);

    #[test]
    fn a_permanent_error_is_found_in_boxes_and_sources_but_not_by_its_text() {
        let error = || PermanentError::new("x");
        let is_in = PermanentError::is_in;
        assert!(is_in(&error()));
        assert!(is_in(&HandlerError::from(Outer(error()))));
        assert!(is_in(&Box::<dyn Error>::from(error())));
        assert!(is_in(&(Box::new(error()) as Box<dyn Error + Send>)));
        assert!(!is_in(&HandlerError::from("tanda:reject:x")));
        assert!(!is_in(&error().to_string()));
    }
}
