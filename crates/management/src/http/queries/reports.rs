//! Reads the reports of one queue.

use axum::http::StatusCode;
use serde_json::value::RawValue;
use tanda_model::{
    Outcome, VhostId,
    manage::reports::{QueueName, Report, ReportError, ShowReports, ValueKind},
    report::ReportKey,
};
use tanda_runtime::client::LocalClient;

use crate::http::protocol::{Problem, bad};

pub(crate) fn queue_name(vhost: VhostId, name: &str) -> QueueName {
    let name = name.to_owned();
    QueueName { vhost, name }
}

/// The reply covers at least the first key. A missing queue has no reports.
pub(crate) async fn read_some(
    client: &LocalClient,
    queue: &QueueName,
    keys: Vec<ReportKey>,
) -> Result<Vec<Option<Report>>, Problem> {
    let count = keys.len();
    let request = ShowReports {
        queue: queue.clone(),
        keys,
    };
    match client.ask(request).await? {
        Err(ReportError::QueueNotFound) => Ok(vec![None; count]),
        reply => reply.map_err(|error| problem(&queue.name, error)),
    }
}

pub(crate) async fn read(
    client: &LocalClient,
    queue: &QueueName,
    key: ReportKey,
) -> Result<Option<Report>, Problem> {
    Ok(read_some(client, queue, vec![key]).await?.pop().flatten())
}

/// The result of a completed job, or why it has none.
pub(crate) fn result_of(report: &Report) -> Result<Box<RawValue>, String> {
    match &report.value {
        Some((ValueKind::Result, it)) => json(it).ok_or_else(|| "the result is no JSON".to_owned()),
        Some((ValueKind::NoResult, it)) => Err(String::from_utf8_lossy(it).into_owned()),
        Some((ValueKind::Error, _)) | None => {
            Err("the job was acknowledged without a result".to_owned())
        }
    }
}

/// A worker's JSON on one line. A line break in valid JSON is only white space.
pub(crate) fn json(bytes: &[u8]) -> Option<Box<RawValue>> {
    let value: Box<RawValue> = serde_json::from_slice(bytes).ok()?;
    match value.get().contains(['\n', '\r']) {
        true => RawValue::from_string(value.get().replace(['\n', '\r'], " ")).ok(),
        false => Some(value),
    }
}

pub(crate) fn problem(queue: &str, error: ReportError) -> Problem {
    match error {
        ReportError::QueueNotFound => Problem::queue_not_found(queue),
        // The queue's group learns of `cluster finalize` a moment after this node.
        ReportError::NeedsFinalize => Problem::unavailable(Outcome::NotExecuted),
        ReportError::LeaseLost => Problem::new(
            StatusCode::CONFLICT,
            "lease_lost",
            format!("the queue {queue:?} has no running job with this ID and attempt"),
            "the job was cancelled, or its lease has ended; stop working on it",
        ),
        ReportError::Unreadable => Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "unreadable",
            format!("a report of the queue {queue:?} cannot be read from the disk"),
            "GET /api/tanda/health names the cause; try again once the disk works",
        ),
        ReportError::Invalid(text) => bad(text),
        ReportError::NoRoom(text) => Problem::limited(&text),
    }
}
