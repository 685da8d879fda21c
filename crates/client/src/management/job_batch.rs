//! Job batches, which count how their jobs end and can store a final job.

use std::collections::BTreeSet;

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use tanda_api::{
    job_batch::{CloseJobBatch, FinalJobSpec},
    message::Encoding,
};
use tanda_http::percent_encode;

use super::ManagementError;
use super::http::segment;
use crate::{Message, Producer, Receipt, RequestError};

/// Identifies a job batch.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct JobBatchId {
    pub(super) queue: String,
    name: String,
    fairness_key: String,
}

impl JobBatchId {
    /// Identifies a batch whose jobs have no fairness key.
    pub fn new(queue: impl Into<String>, name: impl Into<String>) -> Self {
        Self {
            queue: queue.into(),
            name: name.into(),
            fairness_key: String::new(),
        }
    }

    /// Sets the fairness key of the batch's jobs.
    pub fn fairness_key(mut self, key: impl Into<String>) -> Self {
        self.fairness_key = key.into();
        self
    }

    pub(super) fn route(&self, action: &str) -> Result<String, ManagementError> {
        let name = segment("batch", &self.name)?;
        let key = percent_encode(&self.fairness_key);
        Ok(format!("batches/{name}{action}?fairness_key={key}"))
    }

    /// Gives the messages the batch's header and fairness key.
    pub(super) fn jobs(
        &self,
        messages: Vec<Message>,
        header: Option<&str>,
    ) -> Result<Vec<Message>, ManagementError> {
        let Some(header) = header else {
            let problem = format!(
                "the queue {:?} has no batch-header; set one to use job batches",
                self.queue
            );
            return Err(ManagementError::conflict("no_batch_header", problem));
        };
        messages
            .into_iter()
            .map(|it| self.job(it, header))
            .collect()
    }

    fn job(&self, mut message: Message, header: &str) -> Result<Message, ManagementError> {
        let key = message.fairness_key.as_deref().filter(|it| !it.is_empty());
        let named = message.headers.iter().find(|(name, _)| name == header);
        for (what, found, wanted) in [
            ("queue", Some(message.queue()), &self.queue),
            ("fairness key", key, &self.fairness_key),
            ("batch header", named.map(|(_, it)| it.as_str()), &self.name),
        ] {
            if let Some(found) = found.filter(|it| it != wanted) {
                return Err(ManagementError::InvalidArgument(format!(
                    "a job's {what} is {found:?}; it must match the batch's {wanted:?}"
                )));
            }
        }
        if !self.fairness_key.is_empty() {
            message = message.fairness_key(self.fairness_key.as_str());
        }
        Ok(message.header(header, &self.name))
    }
}

/// The progress of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct JobBatch {
    /// The value of the jobs' batch header.
    pub name: String,
    /// Empty if the jobs have none.
    pub fairness_key: String,
    /// `open`, `closed`, `finished`, `failed` or `cancelled`.
    pub state: String,
    /// The sum of the other four counts.
    pub total: u64,
    /// The jobs that are waiting or running.
    pub pending: u64,
    /// The jobs that were acknowledged.
    pub completed: u64,
    /// The jobs that expired, or were dead-lettered or dropped.
    pub failed: u64,
    /// The jobs that were cancelled, removed, purged or replaced.
    pub removed: u64,
    /// The time of the batch's creation, in Unix milliseconds.
    pub created_at_ms: u64,
    /// Set if the batch was closed with a final job.
    pub final_job: Option<FinalJobStatus>,
    /// Whether this call has closed or cancelled the batch.
    #[serde(default)]
    pub changed: bool,
}

impl JobBatch {
    pub(crate) fn require_complete(&self, stored: u64) -> Result<(), ManagementError> {
        if self.total >= stored {
            return Ok(());
        }
        let problem = format!(
            "the batch has only {} of {stored} new jobs; if it was cancelled during this call, \
             cancel it again",
            self.total
        );
        Err(ManagementError::conflict("batch_incomplete", problem))
    }
}

/// The progress of a final job.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct FinalJobStatus {
    /// The job's queue.
    pub queue: String,
    /// `planned`, `waiting`, `stored` or `dropped`.
    pub state: String,
    /// Why the queue has refused a waiting job.
    pub error: Option<String>,
}

/// The job that the broker stores once all jobs have completed. It has the batch's tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[must_use]
pub struct FinalJob(pub(crate) FinalJobSpec);

impl FinalJob {
    /// Creates an empty job for `queue`.
    pub fn to(queue: impl Into<String>) -> Self {
        Self(FinalJobSpec {
            queue: queue.into(),
            payload_encoding: Some(Encoding::Base64),
            only_if_completed: true,
            ..FinalJobSpec::default()
        })
    }

    /// Stores the job even if others have failed or were removed.
    pub const fn always(mut self) -> Self {
        self.0.only_if_completed = false;
        self
    }

    /// Sets the payload.
    pub fn payload(mut self, payload: impl AsRef<[u8]>) -> Self {
        self.0.payload = BASE64.encode(payload.as_ref());
        self
    }

    /// Sets a header.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.headers.insert(name.into(), value.into());
        self
    }

    /// Sets the MIME type of the payload.
    pub fn content_type(mut self, content_type: impl Into<String>) -> Self {
        self.0.content_type = Some(content_type.into());
        self
    }
}

/// The options of [`Management::close_job_batch`](super::Management::close_job_batch).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[must_use]
pub struct CloseJobBatchOptions(CloseJobBatch);

impl CloseJobBatchOptions {
    /// Sets the final job.
    pub fn then(mut self, job: FinalJob) -> Self {
        self.0.then = Some(job.0);
        self
    }

    /// Lets an unknown batch finish at once, without jobs.
    pub const fn allow_empty(mut self) -> Self {
        self.0.allow_empty = true;
        self
    }

    /// Takes the receipt and the idempotency key of each job. The broker checks the originals of
    /// the duplicates. Returns the number of the other jobs.
    pub(crate) fn note_sends(&mut self, sends: Vec<(Receipt, String)>) -> u64 {
        // With jobs, an unknown batch means that they are elsewhere, so no final job may run.
        self.0.allow_empty = sends.is_empty();
        let own = sends.iter().filter(|it| !it.0.duplicate);
        let own: BTreeSet<_> = own.map(|it| it.0.id).collect();
        let others = sends.into_iter().filter(|it| !own.contains(&it.0.id));
        self.0.duplicates = others.map(|(it, key)| (it.id.to_string(), key)).collect();
        own.len() as u64
    }
}

/// Selects the batches that match every condition. The default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct JobBatchFilter {
    pub(super) fairness_key: Option<String>,
    pub(super) state: Option<String>,
}

impl JobBatchFilter {
    /// Selects one fairness key. `""` is the key of jobs without one.
    pub fn fairness_key(mut self, key: impl Into<String>) -> Self {
        self.fairness_key = Some(key.into());
        self
    }

    /// Selects one [state](JobBatch::state).
    pub fn state(mut self, state: impl Into<String>) -> Self {
        self.state = Some(state.into());
        self
    }
}

/// Why [`Management::send_job_batch`](super::Management::send_job_batch) failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SendJobBatchError {
    /// A check failed, and no job was sent.
    #[error(transparent)]
    Check(#[from] ManagementError),
    /// The send of a job failed. Other jobs may be stored.
    #[error("a job is unconfirmed, so this call has not closed the batch: {0}")]
    Send(RequestError),
    /// All jobs were stored, but closing their batch failed.
    #[error("the jobs were stored, but closing their batch failed: {0}")]
    Close(ManagementError),
}

/// Submits the jobs separately, because a single request could exceed the broker's size limit.
/// Returns their receipts and idempotency keys.
pub(super) async fn send(
    producer: &Producer,
    jobs: Vec<Message>,
) -> Result<Vec<(Receipt, String)>, RequestError> {
    let mut confirms = Vec::with_capacity(jobs.len());
    let mut result = Ok(());
    for job in jobs {
        let key = job
            .idempotency_key
            .as_deref()
            .unwrap_or_default()
            .to_owned();
        result = producer
            .submit(job)
            .await
            .map(|it| confirms.push((it, key)));
        if result.is_err() {
            break;
        }
    }
    let mut sends = Vec::with_capacity(confirms.len());
    // A job that is still in transit would start a new batch after the caller's cancellation.
    for (confirm, key) in confirms {
        result = result.and(confirm.await.map(|it| sends.push((it, key))));
    }
    result.map(|()| sends)
}
