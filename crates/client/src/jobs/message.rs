//! The format of a job's message.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::JobHandle;
use crate::Message;
pub(super) use crate::message::JOB_NAME_HEADER as NAME_HEADER;

pub(super) const PRIORITY_HEADER: &str = "tanda-priority";
pub(super) const TTL_HEADER: &str = "tanda-ttl-ms";
pub(super) const COST_HEADER: &str = "tanda-cost";
pub(super) const BATCH_HEADER: &str = "tanda-batch";
pub(super) const UNIQUE_HEADER: &str = "tanda-unique";
pub(super) const TRACK_HEADER: &str = "tanda-track";
pub(super) const ON_DEAD_LETTER_HEADER: &str = "tanda-on-dead-letter";
pub(super) const CONTINUED_HEADER: &str = "tanda-continued";

/// An encoded job, as middleware sees it and an outbox stores it.
///
/// Its options are in headers with the default names, such as `tanda-priority`.
/// [`Jobs::send_message`](super::Jobs::send_message) replaces those with the queue's names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobMessage {
    /// The target queue.
    pub queue: String,
    /// The arguments, as a JSON object.
    pub payload: String,
    /// The header `tanda-job` has the job's name.
    pub headers: BTreeMap<String, String>,
    /// The tenant; empty if the job has none. If a middleware changes it, the send also changes it
    /// in the prefixes of the idempotency key and the unique key.
    pub fairness_key: String,
    /// The sender's key, prefixed with the job's name and tenant.
    pub idempotency_key: Option<String>,
    /// The delay after the enqueue.
    pub delay_ms: Option<u64>,
}

impl JobMessage {
    /// The job's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.headers.get(NAME_HEADER).map_or("", String::as_str)
    }

    /// The handle of a [tracked](super::NewJob::track) job.
    #[must_use]
    pub fn handle(&self) -> Option<JobHandle> {
        self.is_tracked().then(|| JobHandle::of(self))
    }

    pub(super) fn is_tracked(&self) -> bool {
        self.headers.contains_key(TRACK_HEADER)
    }

    pub(super) fn is_unique(&self) -> bool {
        self.headers.contains_key(UNIQUE_HEADER)
    }

    /// Puts the current tenant into the keys' prefixes. A key without a prefix is a middleware's
    /// own, and stays. The report's key follows the idempotency key.
    pub(super) fn rescope_keys(&mut self) {
        let unique_key = self.headers.get_mut(UNIQUE_HEADER);
        for key in self.idempotency_key.iter_mut().chain(unique_key) {
            if let Some((name, tenant, own)) = split_scoped(key)
                && tenant != self.fairness_key
            {
                *key = scoped(name, &self.fairness_key, own);
            }
        }
        if let Some(key) = &self.idempotency_key
            && let Some(report_key) = self.headers.get_mut(TRACK_HEADER)
        {
            report_key.clone_from(key);
        }
    }

    pub(super) fn to_message(
        &self,
        headers: impl IntoIterator<Item = (String, String)>,
    ) -> Message {
        let mut message = Message::to(self.queue.as_str()).payload(self.payload.clone());
        for (name, value) in headers {
            message = message.header(name, value);
        }
        if !self.fairness_key.is_empty() {
            message = message.fairness_key(self.fairness_key.as_str());
        }
        if let Some(key) = &self.idempotency_key {
            message = message.idempotency_key(key.as_str());
        }
        if let Some(delay_ms) = self.delay_ms {
            message = message.delay(Duration::from_millis(delay_ms));
        }
        message
    }
}

/// Prefixes a key unambiguously, because all jobs of a queue share its keys.
pub(super) fn scoped(name: &str, tenant: &str, key: &str) -> String {
    format!("{}:{name}:{}:{tenant}:{key}", name.len(), tenant.len())
}

/// Returns the arguments of [`scoped`].
pub(super) fn split_scoped(text: &str) -> Option<(&str, &str, &str)> {
    let (name, rest) = split_prefixed(text)?;
    let (tenant, key) = split_prefixed(rest)?;
    Some((name, tenant, key))
}

/// Splits `LENGTH:TEXT:REST` into the text and the rest.
pub(super) fn split_prefixed(text: &str) -> Option<(&str, &str)> {
    let (length, rest) = text.split_once(':')?;
    let (first, rest) = rest.split_at_checked(length.parse().ok()?)?;
    Some((first, rest.strip_prefix(':')?))
}
