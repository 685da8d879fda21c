//! Error responses.

use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::{Error, ErrorResponse};

use super::body::Json;
use crate::admin_handle::AdminError;

/// An error response: `{"error": {"code", "message", "hint"}}`.
#[derive(Debug)]
pub(super) struct Problem {
    status: StatusCode,
    error: Error,
}

impl Problem {
    pub(super) fn new(
        status: StatusCode,
        code: &'static str,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        Self {
            status,
            error: Error {
                code: code.to_owned(),
                message: message.into(),
                hint: hint.into(),
            },
        }
    }

    pub(super) fn queue_not_found(name: &str) -> Self {
        Self::new(
            StatusCode::NOT_FOUND,
            "queue_not_found",
            format!("there is no queue named {name:?}"),
            "GET /api/tanda/queues lists the queues",
        )
    }

    pub(super) fn busy() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "busy",
            "the broker has too many requests waiting",
            "try again in a moment",
        )
    }

    pub(super) fn stopped() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "stopped",
            "the broker is shutting down or does not respond",
            "try again; if the error persists, check the broker's log",
        )
    }

    /// For errors that do not carry their cause.
    pub(super) fn storage_full() -> Self {
        Self::insufficient_storage("the broker is out of memory or storage".to_owned())
    }

    pub(super) fn insufficient_storage(cause: String) -> Self {
        Self::new(
            StatusCode::INSUFFICIENT_STORAGE,
            "storage_full",
            cause,
            "GET /api/tanda/health names the resource; consume or purge messages to free it",
        )
    }

    pub(super) fn storage_failed() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "storage_failed",
            "the broker's log failed, so nothing can be changed or confirmed",
            "GET /api/tanda/health names the cause; restart the broker once the disk is repaired",
        )
    }
}

impl From<AdminError> for Problem {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::Busy => Self::busy(),
            AdminError::Stopped => Self::stopped(),
            AdminError::StorageFailed => Self::storage_failed(),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let error = Some(self.error);
        (self.status, Json(ErrorResponse { error })).into_response()
    }
}
