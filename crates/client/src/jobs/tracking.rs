//! Finds a job by its idempotency key.

use std::fmt;
use std::str::FromStr;

use ring::rand::{SystemRandom, generate};

use super::broker::Broker;
use super::message::{split_prefixed, split_scoped};
use super::{JobError, JobMessage};
use crate::Receipt;
use crate::management::{CancelOptions, MessageInfo, Selector, ShowOptions};

/// The result of [`Jobs::send_tracked`](super::Jobs::send_tracked).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tracked {
    /// The broker's confirmation.
    pub receipt: Receipt,
    /// Identifies the job for [`Jobs::status`](super::Jobs::status) and for cancelling it.
    pub handle: JobHandle,
}

/// Identifies a tracked job. Store it with `to_string` and restore it with `parse`; all SDKs use
/// the same text.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct JobHandle {
    queue: String,
    tenant: String,
    idempotency_key: String,
}

/// The state of a tracked job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobState {
    /// The job waits for a run, a delay or a retry.
    Waiting,
    /// A worker has the job.
    Running,
    /// The handler has succeeded.
    Completed,
    /// The job was dead-lettered or dropped, or has expired.
    Failed,
    /// The job was cancelled, purged or replaced.
    Cancelled,
    /// The queue has never had the job, or no longer remembers it.
    Unknown,
}

impl JobHandle {
    pub(super) fn of(message: &JobMessage) -> Self {
        Self {
            queue: message.queue.clone(),
            tenant: message.fairness_key.clone(),
            idempotency_key: message.idempotency_key.clone().unwrap_or_default(),
        }
    }

    pub(super) async fn state(&self, broker: &Broker) -> Result<JobState, JobError> {
        let show = async {
            let selector = &self.selector(broker).await?;
            let options = ShowOptions::default().outcome().payload_bytes(0);
            let info = broker.hosts.read(|host| async move {
                host.show_with(&self.queue, selector.clone(), options).await
            });
            info.await
        };
        let info = if_found(Box::pin(show).await)?;
        Ok(info.map_or(JobState::Unknown, |it| JobState::of(&it, &self.queue)))
    }

    pub(super) async fn cancel(
        &self,
        broker: &Broker,
        options: CancelOptions,
    ) -> Result<bool, JobError> {
        let cancel = async {
            let selector = &self.selector(broker).await?;
            let info = broker.hosts.change(|host| async move {
                host.cancel_with(&self.queue, selector.clone(), options)
                    .await
            });
            info.await
        };
        Ok(if_found(Box::pin(cancel).await)?.is_some())
    }

    async fn selector(&self, broker: &Broker) -> Result<Selector, JobError> {
        let settings = broker.queues.get(&self.queue, false).settings().await?;
        let idempotency_key = self.idempotency_key.clone();
        if !settings.0.lookup_needs_fairness_key {
            return Ok(Selector::IdempotencyKey(idempotency_key));
        }
        Ok(Selector::Keys {
            fairness_key: self.tenant.clone(),
            idempotency_key,
        })
    }
}

impl fmt::Display for JobHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}:{}:{}",
            self.queue.len(),
            self.queue,
            self.idempotency_key
        )
    }
}

impl FromStr for JobHandle {
    type Err = JobError;

    fn from_str(text: &str) -> Result<Self, JobError> {
        let parse = || {
            let (queue, key) = split_prefixed(text)?;
            let (_name, tenant, _key) = split_scoped(key)?;
            Some(Self {
                queue: queue.to_owned(),
                tenant: tenant.to_owned(),
                idempotency_key: key.to_owned(),
            })
        };
        parse().ok_or_else(|| {
            JobError::Invalid(format!(
                "{text:?} is not a job's handle; pass the unchanged text from a tracked send"
            ))
        })
    }
}

impl JobState {
    fn of(info: &MessageInfo, queue: &str) -> Self {
        match (&info.message, &info.outcome) {
            (Some(_), _) if info.queue != queue => Self::Failed,
            (Some(message), _) => Self::of_present(&message.state),
            (None, outcome) => match outcome.as_ref().map_or("", |it| &it.kind) {
                "completed" | "delivered" => Self::Completed,
                "dead_lettered" | "failed" | "expired" | "dropped" => Self::Failed,
                "purged" | "cancelled" | "replaced" => Self::Cancelled,
                _ => Self::Unknown,
            },
        }
    }

    /// The state of a job whose message is still in its queue.
    pub(super) fn of_present(state: &str) -> Self {
        match state {
            "dead_lettering" => Self::Failed,
            "leased" | "deciding" => Self::Running,
            _ => Self::Waiting,
        }
    }
}

/// Returns `None` if the message or its queue does not exist.
pub(super) fn if_found<T>(result: Result<T, JobError>) -> Result<Option<T>, JobError> {
    match result {
        Err(error) if error.has_code("message_not_found") || error.is_queue_not_found() => Ok(None),
        result => result.map(Some),
    }
}

pub(super) fn random_key() -> Result<String, JobError> {
    let Ok(bytes) = generate(&SystemRandom::new()) else {
        let problem = "the system's random number generator failed; set an idempotency key";
        return Err(JobError::Invalid(problem.to_owned()));
    };
    Ok(uuid::Builder::from_random_bytes(bytes.expose())
        .as_uuid()
        .to_string())
}
