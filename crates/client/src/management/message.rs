//! Selecting a single message, and what the broker reports about it.

use serde::Deserialize;
use serde_json::{Map, Value};
use tanda_http::percent_encode;

use super::http::segment;
use super::{DeadLetter, History, ManagementError};
use crate::MessageId;

/// Identifies a message in a queue. A [`MessageId`] converts to it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Selector {
    /// The broker's ID, as text.
    Id(String),
    /// The publisher's idempotency key.
    IdempotencyKey(String),
    /// The property `message_id` of an AMQP or FireMQ message.
    AmqpMessageId(String),
    /// For a queue whose `dedup-key` has both keys.
    Keys {
        /// The message's fairness key.
        fairness_key: String,
        /// The publisher's idempotency key.
        idempotency_key: String,
    },
}

impl From<MessageId> for Selector {
    fn from(id: MessageId) -> Self {
        Self::Id(id.to_string())
    }
}

impl Selector {
    pub(super) fn route(&self, action: &str) -> Result<String, ManagementError> {
        let (by, value) = match self {
            Self::Id(it) => ("id", it),
            Self::IdempotencyKey(it)
            | Self::Keys {
                idempotency_key: it,
                ..
            } => ("idempotency_key", it),
            Self::AmqpMessageId(it) => ("message_id", it),
        };
        let mut route = format!("messages/{}{action}?by={by}", segment(by, value)?);
        if let Self::Keys { fairness_key, .. } = self {
            route += "&fairness_key=";
            route += &percent_encode(fairness_key);
        }
        Ok(route)
    }
}

/// A message and its history.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct MessageInfo {
    /// The broker's ID of the message.
    pub id: String,
    /// The queue that has the message, which may be the dead-letter queue.
    pub queue: String,
    /// `None` if only the history remains.
    pub message: Option<StoredMessage>,
    /// What has happened to the message.
    pub history: History,
    /// A cancellation with `forget_key` has found only the key.
    #[serde(default)]
    pub had_left: bool,
    /// Set if `show` has found the idempotency key of a job that has ended.
    pub outcome: Option<Outcome>,
}

/// How a job ended.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Outcome {
    /// Such as `completed`, `expired` or `cancelled`.
    pub kind: String,
    /// Why the message left, such as `acknowledged`.
    pub reason: Option<String>,
    /// If true, `reason` and `at_ms` say how the job left the dead-letter queue.
    pub from_dead_letter_queue: bool,
    /// The time, in Unix milliseconds.
    pub at_ms: u64,
    /// The outcome in words.
    pub summary: String,
}

/// A message in a queue.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct StoredMessage {
    /// Such as `ready`, `delayed` or `leased`.
    pub state: String,
    /// Empty if the message has none.
    pub fairness_key: String,
    /// Higher priorities are delivered first.
    pub priority: u8,
    /// The failed deliveries so far.
    pub attempts: u32,
    /// The enqueue time, in Unix milliseconds.
    pub enqueued_at_ms: u64,
    /// When a delayed message becomes ready, in Unix milliseconds.
    pub due_at_ms: Option<u64>,
    /// The headers.
    pub headers: Map<String, Value>,
    /// The properties of an AMQP or FireMQ message.
    pub properties: Map<String, Value>,
    /// The payload, or its start if `truncated`.
    pub payload: String,
    /// `string` or `base64`.
    pub payload_encoding: String,
    /// Whether `payload` is incomplete.
    pub truncated: bool,
    /// Set if the message is a dead letter.
    pub dead_letter: Option<DeadLetter>,
}
