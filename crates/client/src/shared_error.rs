//! The messages and methods that the errors of the Fila, FireMQ and Amaquet clients share.
//!
//! The enums stay separate public types, because each has variants of its own protocol.

use std::{fmt, io};

use crate::tls;

/// Whether another attempt to connect can succeed.
pub(crate) fn is_retryable(error: &io::Error) -> bool {
    !is_denied(error) && tls::problem(error).is_none()
}

/// Whether a [`Dial`](crate::Dial) was refused. The system's own `PermissionDenied` comes from a
/// firewall and may pass.
pub(crate) fn is_denied(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied && error.get_ref().is_some()
}

pub(crate) fn connection_lost(
    outcome_unknown: &bool,
    reason: &str,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    if *outcome_unknown {
        write!(
            f,
            "connection lost, the request may have taken effect: {reason}"
        )
    } else {
        write!(f, "no connection, the request was not sent: {reason}")
    }
}

pub(crate) fn invalid_reply(reason: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(
        f,
        "unreadable answer, the request may have taken effect: {reason}"
    )
}

pub(crate) fn io(error: &io::Error, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match tls::problem(error) {
        Some(problem) => write!(f, "no TLS connection: {problem}"),
        None => write!(f, "cannot connect: {error}"),
    }
}

pub(crate) fn timed_out(timeout_ms: &u64, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(f, "no connection within {timeout_ms} ms")
}

/// Implements the methods for the variants that every client has. `$foreign` is the variant for a
/// peer that uses another protocol, and `$refusal` that for an error from the broker.
macro_rules! impl_shared {
    ($request:ident, $connect:ident::$foreign:ident, $refusal:ident) => {
        impl $crate::driver::LossError for $request {
            fn lost(outcome_unknown: bool, reason: &Arc<str>) -> Self {
                Self::ConnectionLost {
                    outcome_unknown,
                    reason: Arc::clone(reason),
                }
            }
        }

        impl $request {
            pub(crate) fn invalid_reply(reason: impl fmt::Display) -> Self {
                Self::InvalidReply {
                    reason: Arc::from(reason.to_string()),
                }
            }
        }

        impl $connect {
            /// Returns the TLS problem, if the TLS handshake failed.
            #[must_use]
            pub fn tls_problem(&self) -> Option<$crate::TlsProblem> {
                let Self::Io(error) = self else {
                    return None;
                };
                $crate::tls::problem(error).map($crate::TlsProblem::of)
            }
        }

        impl $crate::driver::OpenError for $connect {
            fn timed_out(timeout_ms: u64) -> Self {
                Self::TimedOut { timeout_ms }
            }

            fn foreign(reason: String) -> Self {
                Self::$foreign { reason }
            }

            fn is_retryable(&self) -> bool {
                self.retryable()
            }

            fn is_refusal(&self) -> bool {
                matches!(self, Self::$refusal(_))
            }

            fn is_login_refused(&self) -> bool {
                self.is_refused_by_server()
                    || matches!(self, Self::Io(it) if $crate::shared_error::is_denied(it))
            }
        }
    };
}
pub(crate) use impl_shared;
