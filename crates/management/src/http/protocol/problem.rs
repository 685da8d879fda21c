//! Error responses.

use axum::{
    http::{Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use tanda_api::{Error, ErrorResponse, RabbitError};
use tanda_model::Outcome;
use tanda_runtime::client::ClientError;

use super::body::{Json, bad};
use crate::{admin::NeedsFinalize, json_text::shortened};

/// An error response: `{"error": {"code", "message", "hint"}, "reason"}`, unless `dialect::adapt`
/// converts it.
#[derive(Clone, Debug)]
pub struct Problem {
    pub(crate) status: StatusCode,
    pub(crate) code: &'static str,
    message: String,
    hint: String,
    /// AMQP reports this error as `ACCESS_REFUSED`.
    pub(crate) is_access_refused: bool,
}

impl Problem {
    /// `code` is for programs, `message` says what was wrong, and `hint` what to do.
    pub fn new(
        status: StatusCode,
        code: &'static str,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        Self {
            status,
            code,
            message: shortened(message.into()),
            hint: hint.into(),
            is_access_refused: code == "forbidden",
        }
    }

    /// A 404 response for the object that `message` names.
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        let hint = "check the name, and percent-encode it in the path";
        Self::new(StatusCode::NOT_FOUND, "not_found", message, hint)
    }

    /// Names the part of a request that has failed.
    pub(crate) fn about(self, part: &str) -> Self {
        let message = format!("{part}: {}", self.message);
        Self { message, ..self }
    }

    pub(crate) fn into_rabbitmq(self, method: &Method) -> RabbitError {
        let Self {
            status,
            code,
            message,
            hint,
            is_access_refused,
        } = self;
        let is_write = method == Method::PUT || method == Method::POST;
        let (error, reason) = match status {
            // RabbitMQ's tools recognize a missing object only by these exact texts.
            StatusCode::NOT_FOUND if !is_write => ("Object Not Found", "Not Found".to_owned()),
            StatusCode::NOT_FOUND => ("not_found", message),
            // RabbitMQ spells a denial and a failed login differently.
            StatusCode::UNAUTHORIZED if is_access_refused => ("not_authorised", message),
            StatusCode::UNAUTHORIZED => ("not_authorized", format!("{message}; {hint}")),
            StatusCode::BAD_REQUEST => ("bad_request", message),
            _ => (code, format!("{message}; {hint}")),
        };
        RabbitError {
            error: error.to_owned(),
            reason,
        }
    }

    pub(crate) fn to_error(&self) -> Error {
        Error {
            code: self.code.to_owned(),
            message: self.message.clone(),
            hint: self.hint.clone(),
        }
    }

    pub(crate) fn queue_not_found(name: &str) -> Self {
        Self::new(
            StatusCode::NOT_FOUND,
            "queue_not_found",
            format!("there is no queue named {name:?}"),
            "GET /api/tanda/queues lists the queues",
        )
    }

    pub(crate) fn busy() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "busy",
            "the broker has too many requests waiting",
            "try again in a moment",
        )
    }

    /// A limit refused a request that may succeed later.
    pub(crate) fn limited(cause: &str) -> Self {
        Self::new(
            StatusCode::TOO_MANY_REQUESTS,
            "limit_reached",
            cause,
            "try again later, or raise the limit",
        )
    }

    pub(crate) fn stopped() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "stopped",
            "the broker is shutting down or does not respond",
            "try again; if the error persists, check the broker's log",
        )
    }

    pub(crate) fn unavailable(outcome: Outcome) -> Self {
        let (code, hint) = match outcome {
            Outcome::NotExecuted | Outcome::Elsewhere => (
                "no_leader",
                "try again; GET /api/tanda/cluster shows which nodes are missing",
            ),
            Outcome::Unknown | Outcome::Partial => (
                "outcome_unknown",
                "check whether the request took effect before you repeat it",
            ),
        };
        let status = StatusCode::SERVICE_UNAVAILABLE;
        Self::new(status, code, outcome.to_string(), hint)
    }

    /// Whether [`Self::unavailable`] created this error.
    pub(crate) fn is_unavailable(&self) -> bool {
        matches!(self.code, "no_leader" | "outcome_unknown")
    }

    /// For errors that do not carry their cause.
    pub(crate) fn storage_full() -> Self {
        Self::insufficient_storage("the broker is out of memory or storage".to_owned())
    }

    pub(crate) fn insufficient_storage(cause: String) -> Self {
        Self::new(
            StatusCode::INSUFFICIENT_STORAGE,
            "storage_full",
            cause,
            "GET /api/tanda/health names the resource; start consumers or raise its limit",
        )
    }

    pub(crate) fn storage_failed() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "storage_failed",
            "the broker's log failed, so nothing can be changed or confirmed",
            "GET /api/tanda/health names the cause; restart the broker once the disk is repaired",
        )
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}; {}", self.message, self.hint)
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Busy => Self::busy(),
            ClientError::Stopped => Self::stopped(),
            ClientError::StorageFailed => Self::storage_failed(),
            ClientError::Unavailable(outcome) => Self::unavailable(outcome),
        }
    }
}

impl From<NeedsFinalize> for Problem {
    fn from(NeedsFinalize(message): NeedsFinalize) -> Self {
        Self::new(
            StatusCode::CONFLICT,
            "needs_finalize",
            message,
            NeedsFinalize::HINT,
        )
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = ErrorResponse {
            reason: self.message.clone(),
            error: Some(self.to_error()),
        };
        let mut response = (self.status, Json(body)).into_response();
        response.extensions_mut().insert(self);
        response
    }
}

/// Converts the plain text with which `axum` rejects a path or a query to a [`Problem`].
pub(crate) async fn convert_rejection(response: Response) -> Response {
    const TEXT_BYTES_MAX: usize = 4096;
    let (status, kind) = (
        response.status(),
        response.headers().get(header::CONTENT_TYPE),
    );
    let is_text = kind.is_some_and(|it| it.as_bytes().starts_with(b"text/plain"));
    if !status.is_client_error() || !is_text {
        return response;
    }
    let text = axum::body::to_bytes(response.into_body(), TEXT_BYTES_MAX).await;
    let problem = bad(String::from_utf8_lossy(&text.unwrap_or_default()));
    Problem { status, ..problem }.into_response()
}

/// Does not repeat the ID, which may be a secret that was sent by mistake.
pub(crate) fn no_key() -> Problem {
    Problem::not_found("there is no API key with this ID")
}

pub(crate) fn no_user(name: &str) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "user_not_found",
        format!("there is no user named {name:?}"),
        "GET /api/users lists the users",
    )
}

pub(crate) fn no_vhost(name: &str) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "vhost_not_found",
        format!("there is no virtual host named {name:?}"),
        "GET /api/vhosts lists the virtual hosts",
    )
}
