//! The client's errors in the suite's format.

use std::fmt::Display;

use serde_json::{Value, json};
use tanda_client::jobs::JobError;
use tanda_client::management::{ManagementError, SendJobBatchError};
use tanda_client::{ConnectError, RequestError, SubscriptionError, WorkerError, fire};

pub(crate) type Reply = Result<Value, Failure>;

pub(crate) struct Failure(pub(crate) Value);

impl Failure {
    pub(crate) fn new(kind: &str, message: impl Display) -> Self {
        Self(json!({ "kind": kind, "message": message.to_string() }))
    }

    pub(crate) fn other(message: impl Display) -> Self {
        Self::new("other", message)
    }

    pub(crate) fn unsupported(op: &str) -> Self {
        Self::new("unsupported", op)
    }

    pub(crate) fn set(mut self, name: &str, value: impl Into<Value>) -> Self {
        if let Some(fields) = self.0.as_object_mut() {
            fields.insert(name.to_owned(), value.into());
        }
        self
    }

    fn of_request(error: &impl Display, code: Option<u16>, is_lost: bool) -> Self {
        match code {
            Some(code) => Self::new("server", error).set("code", code),
            None if is_lost => Self::new("closed", error),
            None => Self::other(error),
        }
    }
}

pub(crate) fn done<T>(_: T) -> Value {
    json!({})
}

/// The result of a command that has an outcome per item.
pub(crate) fn results(items: impl IntoIterator<Item = Reply>) -> Value {
    let items = items.into_iter().map(|item| match item {
        Ok(result) => json!({ "ok": result }),
        Err(Failure(error)) => json!({ "error": error }),
    });
    json!({ "results": items.collect::<Value>() })
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        let code = error.code().map(|code| code.to_wire().into());
        let is_lost = matches!(error, RequestError::ConnectionLost { .. });
        Self::of_request(&error, code, is_lost)
            .set("retryable", error.retryable())
            .set("outcome_unknown", error.outcome_unknown())
            .set("metadata", json!(error.metadata()))
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        let retryable = error.retryable();
        let failure = if let ConnectError::Rejected(rejection) = error {
            RequestError::Rejected(rejection).into()
        } else if matches!(error, ConnectError::InvalidOption(_)) {
            Self::other(error)
        } else {
            Self::new("closed", error)
        };
        failure.set("retryable", retryable)
    }
}

impl From<SubscriptionError> for Failure {
    fn from(error: SubscriptionError) -> Self {
        if let SubscriptionError::Rejected(rejection) = error {
            return RequestError::Rejected(rejection).into();
        }
        let is_lost = matches!(error, SubscriptionError::ConnectionLost { .. });
        Self::of_request(&error, None, is_lost)
    }
}

impl From<ManagementError> for Failure {
    fn from(error: ManagementError) -> Self {
        let failure = if let ManagementError::Rejected { status, .. } = error {
            Self::new("http", &error)
                .set("status", status)
                .set("code", error.code())
        } else {
            let is_lost = matches!(error, ManagementError::Connection { .. });
            Self::of_request(&error, None, is_lost)
        };
        failure
            .set("retryable", error.retryable())
            .set("outcome_unknown", error.outcome_unknown())
    }
}

impl From<SendJobBatchError> for Failure {
    fn from(error: SendJobBatchError) -> Self {
        match error {
            SendJobBatchError::Send(error) => error.into(),
            SendJobBatchError::Check(error) | SendJobBatchError::Close(error) => error.into(),
        }
    }
}

impl From<JobError> for Failure {
    fn from(error: JobError) -> Self {
        if let JobError::Request(error) = error {
            return error.into();
        }
        if let JobError::Management(error) = error {
            return error.into();
        }
        let kinds = [
            (
                "closed",
                matches!(error, JobError::Connect(_) | JobError::Closed),
            ),
            ("job_failed", matches!(error, JobError::Failed(_))),
            ("job_cancelled", matches!(error, JobError::Cancelled)),
            ("no_result", matches!(error, JobError::NoResult(_))),
            (
                "batch_cancelled",
                matches!(error, JobError::BatchCancelled(_)),
            ),
        ];
        let kind = kinds.into_iter().find(|it| it.1).map_or("other", |it| it.0);
        Self::new(kind, &error).set("retryable", error.retryable())
    }
}

impl From<WorkerError> for Failure {
    fn from(error: WorkerError) -> Self {
        Self::other(error)
    }
}

impl From<fire::RequestError> for Failure {
    fn from(error: fire::RequestError) -> Self {
        let code = error.code().map(fire::ReplyCode::to_wire);
        let is_lost = matches!(error, fire::RequestError::ConnectionLost { .. });
        Self::of_request(&error, code, is_lost)
            .set("retryable", error.retryable())
            .set("outcome_unknown", error.outcome_unknown())
    }
}

impl From<fire::ConnectError> for Failure {
    fn from(error: fire::ConnectError) -> Self {
        let retryable = error.retryable();
        let failure = if let fire::ConnectError::Refused(rejection) = error {
            fire::RequestError::Refused(rejection).into()
        } else if matches!(error, fire::ConnectError::InvalidOption(_)) {
            Self::other(error)
        } else {
            Self::new("closed", error)
        };
        failure.set("retryable", retryable)
    }
}

impl From<fire::SubscriptionError> for Failure {
    fn from(error: fire::SubscriptionError) -> Self {
        if let fire::SubscriptionError::Cancelled(rejection) = error {
            return fire::RequestError::Refused(rejection).into();
        }
        let is_lost = matches!(error, fire::SubscriptionError::ConnectionLost { .. });
        Self::of_request(&error, None, is_lost)
    }
}
