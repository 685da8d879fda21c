//! The queue settings on which the options of a job depend.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use tanda_api::settings::JobSettings;

use super::message::{
    BATCH_HEADER, COST_HEADER, NAME_HEADER, ON_DEAD_LETTER_HEADER, PRIORITY_HEADER, TTL_HEADER,
    UNIQUE_HEADER,
};
use super::{JobError, JobMessage};

const UNIQUE_SETTINGS: &str = "the settings `ordering-key: [\"header:tanda-unique\"]`, \
    `missing-ordering-key: unordered` and `debounce: 0`";

/// The broker's `job-settings` of a queue.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Settings(pub(super) JobSettings);

impl Settings {
    /// Whether a definition's attempts exceed a default `max-attempts`, and so replace it.
    pub(super) fn yields_to(&self, attempts: Option<u32>) -> bool {
        let mut limits = attempts.into_iter().zip(self.0.max_attempts);
        self.0.has_default_attempts && limits.any(|(own, default)| own > default)
    }

    /// The settings of a new queue. Its retries last about a day.
    pub(super) fn of_new_queue(is_unique: bool) -> Value {
        let mut settings = json!({
            "max-attempts": 35,
            "retry-backoff": "exponential",
            "retry-initial-ms": 1000,
            "retry-max-ms": 3_600_000,
            "retry-jitter": 20,
            "fairness": "time",
            "priority-header": PRIORITY_HEADER,
            "ttl-header": TTL_HEADER,
            "batch-header": BATCH_HEADER,
            "cost-header": COST_HEADER,
            "type-header": NAME_HEADER,
        });
        if let Some(settings) = settings.as_object_mut().filter(|_| is_unique) {
            let key = json!([format!("header:{UNIQUE_HEADER}")]);
            settings.insert("ordering-key".to_owned(), key);
            settings.insert("missing-ordering-key".to_owned(), "unordered".into());
            settings.insert("debounce".to_owned(), 0.into());
        }
        settings
    }

    /// Fails if the queue would delete the job after a failure, or ignore one of its options.
    pub(super) fn check(&self, message: &JobMessage) -> Result<(), JobError> {
        if self.0.loses_failed_jobs {
            let queue = &message.queue;
            return Err(JobError::Invalid(format!(
                "the queue {queue:?} has no dead-letter target, so it would delete a failed job; \
                 run `tanda queue update {queue} --dead-letter-queue true`, or set expect-drops"
            )));
        }
        if message.headers.contains_key(ON_DEAD_LETTER_HEADER) {
            self.require_reports("on_dead_letter")?;
        }
        let mut options = message.headers.keys().filter_map(|it| self.option(it));
        let setting = match options.find(|(name, _)| name.is_none()) {
            Some((_, setting)) => setting,
            None if message.idempotency_key.is_none() || self.0.has_idempotency_keys => {
                return Ok(());
            }
            None => "a dedup-key with the idempotency key",
        };
        let remedy = if setting == UNIQUE_SETTINGS {
            "which take effect only once the queue and its dead-letter queue are empty, or give \
             the job a new queue"
        } else {
            "or use another queue"
        };
        Err(JobError::Invalid(format!(
            "the queue {:?} would ignore an option of this job; give it {setting}, {remedy}",
            message.queue
        )))
    }

    /// Fails if the broker would ignore `feature`, which came with reports.
    pub(super) fn require_reports(&self, feature: &str) -> Result<(), JobError> {
        if self.0.has_reports {
            return Ok(());
        }
        Err(JobError::Invalid(format!(
            "the broker does not support {feature} yet; upgrade it, and run `tanda cluster \
             finalize` on a cluster"
        )))
    }

    /// Checks the message, and returns its headers under the queue's names.
    pub(super) fn headers(
        &self,
        message: &JobMessage,
    ) -> Result<BTreeMap<String, String>, JobError> {
        self.check(message)?;
        Ok(self.renamed(message).collect())
    }

    /// The headers of a checked message. Of two with one name, the later one counts.
    pub(super) fn renamed(&self, message: &JobMessage) -> impl Iterator<Item = (String, String)> {
        message.headers.iter().map(|(header, value)| {
            let name = self.option(header).and_then(|(name, _)| name);
            (name.unwrap_or(header).clone(), value.clone())
        })
    }

    /// For the default header of an option: the queue's header, and the setting that names it.
    fn option(&self, header: &str) -> Option<(Option<&String>, &'static str)> {
        let (name, setting) = match header {
            PRIORITY_HEADER => (&self.0.priority_header, "a priority-header"),
            TTL_HEADER => (&self.0.ttl_header, "a ttl-header"),
            COST_HEADER => (&self.0.cost_header, "a cost-header"),
            BATCH_HEADER => (&self.0.batch_header, "a batch-header"),
            UNIQUE_HEADER => (&self.0.unique_header, UNIQUE_SETTINGS),
            _ => return None,
        };
        Some((name.as_ref(), setting))
    }
}
