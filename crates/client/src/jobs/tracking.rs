//! The handle of a tracked job.

use std::fmt;
use std::str::FromStr;

use ring::rand::{SystemRandom, generate};

use super::message::{split_prefixed, split_scoped};
use super::{JobError, JobMessage};
use crate::Receipt;

/// The result of [`Jobs::send_tracked`](super::Jobs::send_tracked).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tracked {
    /// The broker's confirmation.
    pub receipt: Receipt,
    /// Identifies the job for [`Jobs::inspect`](super::Jobs::inspect) and the related calls.
    pub handle: JobHandle,
}

/// Identifies a tracked job. Store it with `to_string` and restore it with `parse`; all SDKs use
/// the same text.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct JobHandle {
    pub(super) queue: String,
    pub(super) tenant: String,
    pub(super) idempotency_key: String,
}

impl JobHandle {
    pub(super) fn of(message: &JobMessage) -> Self {
        Self {
            queue: message.queue.clone(),
            tenant: message.fairness_key.clone(),
            idempotency_key: message.idempotency_key.clone().unwrap_or_default(),
        }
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

pub(super) fn random_key() -> Result<String, JobError> {
    let Ok(bytes) = generate(&SystemRandom::new()) else {
        let problem = "the system's random number generator failed; set an idempotency key";
        return Err(JobError::Invalid(problem.to_owned()));
    };
    Ok(uuid::Builder::from_random_bytes(bytes.expose())
        .as_uuid()
        .to_string())
}
