//! How a handler fails or is cancelled.

use std::any::Any;
use std::error::Error;
use std::fmt::Display;
use std::iter::successors;

/// Ends a cycle of sources.
const SOURCES_MAX: usize = 64;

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

    pub(super) fn is_in(error: &dyn Any) -> bool {
        error.is::<Self>() || chain(error).any(|it| it.is::<Self>())
    }
}

/// The text of a handler's error, followed by each source that it does not quote yet.
pub(crate) fn describe<E: Display + 'static>(error: &E) -> String {
    // Types such as `anyhow::Error` list their sources in the alternate format.
    let mut text = format!("{error:#}");
    for source in chain(error).skip(1).map(ToString::to_string) {
        if !text.contains(&source) {
            text = format!("{text}: {source}");
        }
    }
    text
}

/// A boxed error and its sources. A handler's error need not implement `Error`, so only known types
/// can be searched.
fn chain(error: &dyn Any) -> impl Iterator<Item = &(dyn Error + 'static)> {
    let boxed: Option<&(dyn Error + 'static)> =
        if let Some(it) = error.downcast_ref::<HandlerError>() {
            Some(&**it)
        } else if let Some(it) = error.downcast_ref::<Box<dyn Error + Send>>() {
            Some(&**it)
        } else {
            error.downcast_ref::<Box<dyn Error>>().map(|it| &**it)
        };
    successors(boxed, |&it| it.source()).take(SOURCES_MAX)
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

    #[derive(Debug, thiserror::Error)]
    #[error("quoting {0}")]
    struct Quoting(#[source] Outer);

    #[test]
    fn the_text_has_each_source_once() {
        let outer = || Outer(PermanentError::new("refused"));
        assert_eq!(describe(&HandlerError::from(outer())), "outer: refused");
        let quoting = HandlerError::from(Quoting(outer()));
        assert_eq!(describe(&quoting), "quoting outer: refused");
        assert_eq!(describe(&"plain"), "plain");
    }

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
