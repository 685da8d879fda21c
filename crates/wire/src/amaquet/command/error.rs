//! Errors from parsing a request.

use core::fmt;

use super::spec::ValueType;
use crate::amaquet::ErrorCode;
use crate::amaquet::json::{JsonError, JsonKind};
use crate::amaquet::payload::PayloadError;

/// A malformed request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The payload is not valid JSON.
    #[error("the payload is not valid JSON: {error}", error = .0)]
    Json(JsonError),
    /// The payload is not an object.
    #[error("the payload is {}, not an object", .found.described())]
    NotAnObject {
        /// The actual JSON type.
        found: JsonKind,
    },
    /// No command has this name.
    #[error("there is no command \"{name}\"; server.commands lists them all")]
    UnknownCommand {
        /// The name, truncated.
        name: String,
    },
    /// A field is invalid.
    #[error("{path} {problem}")]
    Field {
        /// The field's path, such as `messages[3].payload`.
        path: String,
        /// The problem.
        problem: FieldProblem,
    },
}

/// The reason a field is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FieldProblem {
    /// The field is missing.
    Missing {
        /// The expected type.
        wanted: ValueType,
    },
    /// The field has the wrong type.
    Mistyped {
        /// The expected type.
        wanted: ValueType,
        /// The actual JSON type.
        found: JsonKind,
        /// The value, truncated, if it is a number.
        value: String,
    },
    /// The value is outside the allowed range.
    OutOfLimits {
        /// The value, or its size.
        found: String,
        /// The allowed values.
        limits: String,
    },
    /// The value is not a valid payload.
    Payload(PayloadError),
}

impl RequestError {
    /// An error in the current field. Callers prepend the path as it propagates.
    pub(super) const fn here(problem: FieldProblem) -> Self {
        Self::Field {
            path: String::new(),
            problem,
        }
    }

    pub(super) fn out_of_limits(found: impl Into<String>, limits: impl Into<String>) -> Self {
        Self::here(FieldProblem::OutOfLimits {
            found: found.into(),
            limits: limits.into(),
        })
    }

    /// Prepends a field name to the error's path.
    pub(super) fn within(self, field: &str) -> Self {
        let Self::Field { path, problem } = self else {
            return self;
        };
        let dot = if path.is_empty() || path.starts_with('[') {
            ""
        } else {
            "."
        };
        Self::Field {
            path: format!("{field}{dot}{path}"),
            problem,
        }
    }

    /// Prepends an array index to the error's path.
    pub(super) fn within_item(self, index: usize) -> Self {
        self.within(&format!("[{index}]"))
    }

    /// The error code for the response.
    #[must_use]
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::UnknownCommand { .. } => ErrorCode::UnknownCommand,
            Self::Json(_) | Self::NotAnObject { .. } | Self::Field { .. } => ErrorCode::BadRequest,
        }
    }
}

impl fmt::Display for FieldProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing { wanted } => {
                write!(f, "is missing; it must be {}", wanted.described())
            }
            Self::Mistyped {
                wanted,
                found,
                value,
            } => {
                write!(f, "is {}", found.described())?;
                if !value.is_empty() {
                    write!(f, ", {value}")?;
                }
                write!(f, "; it must be {}", wanted.described())
            }
            Self::OutOfLimits { found, limits } => write!(f, "is {found}; it must be {limits}"),
            Self::Payload(error) => write!(f, "is not a valid payload: {error}"),
        }
    }
}

/// Truncates text for error messages.
pub(super) fn shortened(text: &str) -> String {
    const CHARACTERS: usize = 64;
    match text.char_indices().nth(CHARACTERS) {
        Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}
