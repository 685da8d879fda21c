//! Removing messages by filter.

use std::time::Duration;

use hyper::Method;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use tanda_api::{message::State, removal::StartRemoval};
use tokio::time::sleep;

use super::ManagementError;
use super::http::{Http, segment};

/// What [`Management::remove`](super::Management::remove) removes. A message must meet all
/// conditions, and at least one is required.
#[derive(Debug, Clone, Default, Serialize)]
#[must_use]
pub struct Remove(StartRemoval);

impl Remove {
    /// Selects the messages in a state, such as `ready` or `delayed`.
    pub fn state(mut self, state: impl Into<String>) -> Self {
        self.0.filter.state = Some(State::Other(state.into()));
        self
    }

    /// Selects the messages of a fairness key.
    pub fn fairness_key(mut self, key: impl Into<String>) -> Self {
        self.0.filter.fairness_key = Some(key.into());
        self
    }

    /// Selects the messages with a header, given as `NAME:VALUE`. Each call adds a condition.
    pub fn header(mut self, header: impl Into<String>) -> Self {
        self.0.filter.header.push(header.into());
        self
    }

    /// Selects the messages whose payload contains a text.
    pub fn contains(mut self, text: impl Into<String>) -> Self {
        self.0.filter.contains = Some(text.into());
        self
    }

    /// Selects the dead letters with a reason, such as `rejected`.
    pub fn reason(mut self, reason: impl Into<String>) -> Self {
        self.0.filter.reason = Some(reason.into());
        self
    }

    /// Selects the dead letters with this last error, apart from its IDs and numbers.
    pub fn error(mut self, text: impl Into<String>) -> Self {
        self.0.filter.error = Some(text.into());
        self
    }

    /// Selects only dead letters.
    pub const fn dead_letters(mut self) -> Self {
        self.0.filter.dead_letters = true;
        self
    }

    /// Selects the dead letters that left this queue last.
    pub fn origin(mut self, queue: impl Into<String>) -> Self {
        self.0.filter.origin = Some(queue.into());
        self
    }

    /// Selects one message by the broker's ID.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.0.filter.id = Some(id.into());
        self
    }

    /// Also removes leased messages. Their workers cancel the handlers at the next renewal.
    pub const fn force(mut self) -> Self {
        self.0.force = true;
        self
    }

    /// Frees the deduplication keys, so that the jobs can be sent again.
    pub const fn forget_key(mut self) -> Self {
        self.0.forget_key = true;
        self
    }

    /// Leaves the messages that arrived after this [`tail`](RemovalStatus::tail).
    pub fn before(mut self, tail: impl Into<String>) -> Self {
        self.0.before = Some(tail.into());
        self
    }

    /// Removes at most this many messages.
    pub const fn count(mut self, messages: u64) -> Self {
        self.0.count = Some(messages);
        self
    }

    /// Removes at most this many messages per second.
    pub const fn rate(mut self, messages: u32) -> Self {
        self.0.rate = Some(messages);
        self
    }

    /// Counts the messages, and removes none.
    pub const fn dry_run(mut self) -> Self {
        self.0.dry_run = true;
        self
    }

    pub(super) async fn run(self, http: &Http, path: &str) -> Result<Removal, ManagementError> {
        let mut job: RemovalStatus = http.call(Method::POST, path, Some(json!(self))).await?;
        let path = format!("{path}/{}", segment("removal", &job.id)?);
        let mut delay = Duration::from_millis(20);
        while job.state == "running" {
            sleep(delay).await;
            delay = (delay * 2).min(Duration::from_secs(1));
            // The removal has started, so a failed poll must not read as "no effect".
            job = http.get(&path).await.map_err(|error| job.lost(error))?;
        }
        if job.state == "done" {
            return Ok(job.counts);
        }
        let message = format!(
            "the removal ended after {} messages: {}; run it again to remove the rest",
            job.counts.removed,
            job.error.as_ref().unwrap_or(&job.state)
        );
        Err(ManagementError::conflict(
            format!("removal_{}", job.state),
            message,
        ))
    }
}

/// The result of a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Removal {
    /// The messages that met the conditions.
    pub matched: u64,
    /// The messages that were removed, or that a dry run would remove.
    pub removed: u64,
    /// The matching messages that stay, such as leased ones.
    pub skipped: u64,
}

/// The running and recently ended removals of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct RemovalList {
    /// Oldest first.
    pub removals: Vec<RemovalStatus>,
    /// A node did not answer, so its removals are missing.
    #[serde(default, rename = "missing_nodes", deserialize_with = "has_items")]
    pub partial: bool,
}

fn has_items<'de, D: Deserializer<'de>>(list: D) -> Result<bool, D::Error> {
    Vec::<IgnoredAny>::deserialize(list).map(|it| !it.is_empty())
}

/// The progress of a removal.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct RemovalStatus {
    /// The ID for [`Management::cancel_removal`](super::Management::cancel_removal).
    pub id: String,
    /// `running`, `done`, `cancelled` or `failed`.
    pub state: String,
    /// The fairness key of its filter.
    pub fairness_key: Option<String>,
    /// Whether the removal only counts.
    #[serde(default)]
    pub dry_run: bool,
    /// The messages in the queue at its start.
    #[serde(default)]
    pub total: u64,
    /// For a dry run, the end of the queue at its start.
    pub tail: Option<String>,
    /// The messages that it has compared with the filter.
    #[serde(default)]
    pub examined: u64,
    /// Why it failed.
    pub error: Option<String>,
    /// Its result so far.
    #[serde(flatten)]
    pub counts: Removal,
}

impl RemovalStatus {
    fn lost(&self, error: ManagementError) -> ManagementError {
        let cause = if let ManagementError::Connection { reason, .. } = error {
            reason
        } else {
            error.to_string()
        };
        ManagementError::Connection {
            outcome_unknown: true,
            reason: format!("cannot read the progress of removal {}: {cause}", self.id),
        }
    }
}
