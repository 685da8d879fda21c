//! The errors of management requests.

use hyper::{Method, StatusCode};
use serde_json::Value;

use crate::shared_error;

const OUTCOME_UNKNOWN: &str = "outcome_unknown";

/// Why a management request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ManagementError {
    /// An argument or a setting is invalid; nothing was sent.
    #[error("{0}")]
    InvalidArgument(String),
    /// The server answered with an error.
    #[error("{message} (HTTP {status})")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// A stable code, such as `queue_not_found`. Empty if the answer is not a broker's, except
        /// that a proxy's 502 or 504 for a change has the code `outcome_unknown`.
        code: String,
        /// What was wrong, and what to do.
        message: String,
    },
    /// No complete response arrived.
    #[error(fmt = connection)]
    Connection {
        /// Whether the request is a change that may have been sent.
        outcome_unknown: bool,
        /// The cause.
        reason: String,
    },
    /// The response could not be decoded. The request may have taken effect.
    #[error(fmt = shared_error::invalid_reply)]
    InvalidReply {
        /// A description of the problem.
        reason: String,
    },
}

impl ManagementError {
    /// Returns the code of a rejection.
    #[must_use]
    pub fn code(&self) -> Option<&str> {
        let Self::Rejected { code, .. } = self else {
            return None;
        };
        Some(code)
    }

    /// Whether retrying the same request may succeed.
    #[must_use]
    pub const fn retryable(&self) -> bool {
        matches!(
            self,
            Self::Connection { .. }
                | Self::Rejected {
                    status: 429 | 502..=504,
                    ..
                }
        )
    }

    /// Whether the request may have taken effect although it failed.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        match self {
            Self::InvalidArgument(_) => false,
            Self::Rejected { code, .. } => code == OUTCOME_UNKNOWN,
            Self::Connection {
                outcome_unknown, ..
            } => *outcome_unknown,
            Self::InvalidReply { .. } => true,
        }
    }

    pub(crate) fn clear_outcome_unknown(&mut self) {
        match self {
            Self::Rejected { code, .. } if code == OUTCOME_UNKNOWN => code.clear(),
            Self::Connection {
                outcome_unknown, ..
            } => *outcome_unknown = false,
            Self::InvalidArgument(_) | Self::Rejected { .. } | Self::InvalidReply { .. } => {}
        }
    }

    /// Reads an error in Tanda's or RabbitMQ's format.
    pub(crate) fn of_response(method: &Method, status: StatusCode, body: &[u8]) -> Self {
        // Only a proxy sends these, and it may have passed the request on.
        if matches!(status.as_u16(), 502 | 504) {
            let code = if method == Method::GET {
                ""
            } else {
                OUTCOME_UNKNOWN
            };
            return Self::Rejected {
                status: status.as_u16(),
                code: code.to_owned(),
                message: "a proxy got no response from the broker".to_owned(),
            };
        }
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        let text = |pointers: [&str; 2]| pointers.iter().find_map(|it| body.pointer(it)?.as_str());
        let message = text(["/error/message", "/reason"])
            .unwrap_or("the response is not a broker's; check the management URL");
        let code = text(["/error/code", "/error"]).unwrap_or("");
        let hint = text(["/error/hint", "/hint"]).unwrap_or("");
        Self::rejected(status.as_u16(), code, message, hint)
    }

    pub(crate) fn rejected(status: u16, code: &str, message: &str, hint: &str) -> Self {
        Self::Rejected {
            status,
            code: code.to_owned(),
            message: match hint {
                "" => message.to_owned(),
                hint => format!("{message}; {hint}"),
            },
        }
    }

    pub(crate) fn conflict(code: impl Into<String>, message: String) -> Self {
        Self::Rejected {
            status: StatusCode::CONFLICT.as_u16(),
            code: code.into(),
            message,
        }
    }
}

fn connection(
    outcome_unknown: &bool,
    reason: &str,
    f: &mut std::fmt::Formatter<'_>,
) -> std::fmt::Result {
    let effect = if *outcome_unknown {
        "may have taken effect"
    } else {
        "had no effect"
    };
    write!(f, "{reason}; the request {effect}")
}
