//! The queues that need an operator.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::controls::{Cooldown, Pause};
use crate::quota::SubjectKind;

/// `GET /api/tanda/attention`. It covers the queues that the caller may see.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Attention {
    pub status: AttentionStatus,
    pub counts: AttentionCounts,
    /// One for each queue, worst first.
    pub items: Vec<AttentionItem>,
    /// The quotas that keep refusing publishes before they reach a queue, and the virtual hosts
    /// that have filled their share of memory.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub quotas: Vec<AttentionQuota>,
    /// Items that `limit` left out.
    pub omitted: u64,
    /// Why the list may be incomplete or out of date.
    pub warnings: Vec<String>,
    /// When the last pass over all queues started.
    pub sampled_at_ms: Option<u64>,
    /// The option `attention.threshold`.
    pub threshold_ms: u64,
}

string_enum! {
    /// `unknown`: the list is empty, but has warnings.
    AttentionStatus { Ok, Attention, Unknown }
}

string_enum! { AttentionState { Unavailable, Stuck, Failing, Slow, Growing } }

/// The number of queues in each state.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AttentionCounts {
    pub unavailable: u64,
    pub stuck: u64,
    pub failing: u64,
    pub slow: u64,
    pub growing: u64,
}

impl AttentionCounts {
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.unavailable + self.stuck + self.failing + self.slow + self.growing
    }
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AttentionItem {
    pub vhost: String,
    pub queue: String,
    #[serde(flatten)]
    pub summary: AttentionSummary,
    /// The codes of the queue's further conditions, which `cause` and `advice` also describe.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub other_codes: Vec<String>,
    pub cause: String,
    /// Commands are between backticks.
    pub advice: String,
    /// All messages of the queue; 0 if it is unavailable.
    pub messages: u64,
    pub subject: AttentionSubject,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AttentionQuota {
    pub kind: SubjectKind,
    /// The name of the virtual host or user, or the ID of the API key.
    pub name: String,
    #[serde(flatten)]
    pub summary: AttentionSummary,
    pub cause: String,
    /// Commands are between backticks.
    pub advice: String,
}

/// What a list of queues shows of an item.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AttentionSummary {
    pub state: AttentionState,
    /// A stable, machine-readable code of the cause.
    pub code: String,
    /// The condition has held at least since this Unix time.
    pub since_ms: u64,
}

/// What a remedy acts on, as far as the broker knows it and the caller may see it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AttentionSubject {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fairness_key: Option<String>,
    /// The consumer's tag.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer: Option<String>,
    /// The `name` of the consumer's connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection: Option<String>,
    /// The `user_provided_name` of that connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause: Option<Pause>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letter_queue: Option<String>,
    /// The queue that a recent dead letter came from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttle: Option<String>,
    /// The cooldown of `fairness_key`, when the queue was sampled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cooldown: Option<Cooldown>,
    /// A schedule that has missed an occurrence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// A batch of `fairness_key` that is idle, or whose final job waits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch: Option<String>,
    /// The type of the jobs that fail, lose their worker or have no handler.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job_type: Option<String>,
    /// An argument of `job_type` that the workers do not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub argument: Option<String>,
    /// The start of the latest error. It needs the permission to consume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
