//! A queue, as in RabbitMQ's management API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    attention::AttentionSummary,
    connection::Consumer,
    partial::MissingNode,
    rates::{MessageStats, SampledRate, Samples},
};

/// `GET /api/queues/{vhost}/{name}`, and an item of `GET /api/queues`.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum ListedQueue {
    Running(Box<Queue>),
    Down(Box<DownQueue>),
}

/// The `state` of a [`Queue`] that is paused as a whole.
pub const PAUSED: &str = "paused";
/// The `state` of a [`DownQueue`].
pub const DOWN: &str = "down";

/// A queue whose group has no leader or does not answer. Its counts are unknown, so it has none.
#[derive(Debug, Serialize, JsonSchema)]
pub struct DownQueue {
    pub name: String,
    pub vhost: String,
    /// Always `down`.
    pub state: String,
    /// Why the queue is unavailable.
    pub reason: String,
    pub durable: bool,
    pub exclusive: bool,
    /// The node that should lead the queue.
    pub node: String,
    pub members: Vec<String>,
    pub online: Vec<String>,
    #[serde(flatten)]
    pub settings: QueueSettings,
}

/// The fields of the same names of a running queue.
#[derive(Debug, Serialize, JsonSchema)]
pub struct QueueSettings {
    #[serde(rename = "type")]
    pub kind: String,
    pub auto_delete: bool,
    pub arguments: Value,
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    pub effective_policy_definition: Value,
}

/// A queue that its leader has described.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Queue {
    pub name: String,
    pub vhost: String,
    /// `classic` or `quorum`.
    #[serde(rename = "type")]
    pub kind: String,
    pub durable: bool,
    pub auto_delete: bool,
    pub exclusive: bool,
    pub arguments: Value,
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    /// The definitions of both policies, merged.
    pub effective_policy_definition: Value,
    /// Keys of the definition that cannot take effect yet.
    pub pending_policy_keys: Vec<String>,
    /// The effective `delivery-limit`. Only for a single queue that has one or is a quorum queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery_limit: Option<DeliveryLimit>,
    /// The node that leads the queue.
    pub node: String,
    /// In a cluster, the same as `node`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// In a cluster, the nodes that have a replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<String>>,
    /// In a cluster, the members that are up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub online: Option<Vec<String>>,
    /// `running` or `paused`.
    pub state: String,
    /// Present if the queue is in the attention list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attention: Option<AttentionSummary>,
    /// The queue `NAME.dlq`. Only in a list, with `fold_dead_letters`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letter_queue: Option<DeadLetterQueue>,
    /// Estimated bytes of memory.
    pub memory: u64,
    /// The time of the last activity, in RFC 3339; absent while the queue is active.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_since: Option<String>,
    /// All messages, including those that are neither ready nor unacknowledged.
    pub messages: u64,
    pub messages_details: SampledRate,
    pub messages_ready: u64,
    pub messages_ready_details: SampledRate,
    pub messages_unacknowledged: u64,
    pub messages_unacknowledged_details: SampledRate,
    /// Waiting for their due time, retries included.
    pub messages_delayed: u64,
    /// The part of `messages_delayed` that waits for a retry; absent if unknown. In a cluster, it
    /// is from the last sample of the queue's history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_retrying: Option<u64>,
    /// Waiting for capacity in a throttle's bucket.
    pub messages_throttled: u64,
    /// Waiting for an earlier message of their ordering group.
    pub messages_behind: u64,
    /// Parked by a failed `on_enqueue` script, or stopped behind such a message.
    pub messages_parked: u64,
    /// Only for a single queue, with `lengths_age`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_delayed_details: Option<Box<Samples>>,
    /// Only for a single queue, with `lengths_age`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_throttled_details: Option<Box<Samples>>,
    /// Only for a single queue, with `lengths_age`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_behind_details: Option<Box<Samples>>,
    /// Only for a single queue, with `lengths_age`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_parked_details: Option<Box<Samples>>,
    /// Ready messages that a pause or an in-flight limit holds back.
    pub messages_held: u64,
    pub paused_fairness_keys: u64,
    pub message_bytes: u64,
    pub message_bytes_ready: u64,
    pub message_bytes_unacknowledged: u64,
    /// The messages that survive a restart.
    pub messages_persistent: u64,
    pub message_bytes_persistent: u64,
    /// The transient messages that are only in memory.
    pub messages_ram: u64,
    pub message_bytes_ram: u64,
    /// The transient messages that were written to disk to save memory.
    pub messages_paged_out: u64,
    pub message_bytes_paged_out: u64,
    /// When the oldest ready message was enqueued, in Unix seconds.
    pub head_message_timestamp: Option<u64>,
    /// How long ago the oldest ready message was enqueued.
    pub oldest_message_age_ms: Option<u64>,
    pub consumers: u32,
    /// Only for a single queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer_details: Option<Vec<Consumer>>,
    /// The present end of the queue. As `before`, it keeps a purge, removal or redrive from the
    /// jobs that arrive later. Only for a single queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tail: Option<String>,
    /// The nodes that this answer does not cover; absent if it covers all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<MissingNode>,
    /// The share of recent time, 0 to 1, in which a consumer could take a message.
    pub consumer_utilisation: f64,
    /// The same as `consumer_utilisation`.
    pub consumer_capacity: f64,
    pub message_stats: MessageStats,
}

/// A number, or the text `unlimited`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryLimit {
    Unlimited,
    #[serde(untagged)]
    Limited(u32),
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeadLetterQueue {
    pub name: String,
    pub messages: u64,
}
