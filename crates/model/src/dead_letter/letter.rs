//! A message on its way from one queue to another.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{DeadLetterReason, Form, MessageId, QueueId, VhostId};

/// A message that leaves its queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Letter {
    /// The virtual host of the source queue.
    pub vhost: VhostId,
    /// The message.
    pub message: Message,
    /// Its destination.
    pub address: Address,
}

/// The destination of a [`Letter`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Address {
    /// A dead letter. Its content is as the source queue has it.
    Exchange {
        /// Why the message left its queue.
        reason: DeadLetterReason,
        /// The name of that queue.
        source: String,
        /// The dead-letter exchange.
        exchange: String,
        /// Replaces the message's routing key.
        routing_key: Option<String>,
        /// The source keeps the message until its target queues have stored it.
        at_least_once: bool,
    },
    /// A redriven message. A dry run only checks that the queue exists.
    Queue {
        /// The target queue.
        name: String,
        /// Whether to skip storing the message.
        is_dry_run: bool,
    },
}

/// A message in transit between groups.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Message {
    /// The id in `source`. A target detects duplicates by these two fields.
    pub id: MessageId,
    /// The queue that the message leaves.
    pub source: QueueId,
    /// The encoding of `content`.
    pub form: Form,
    /// The stored content.
    pub content: Bytes,
    /// The encoded attributes.
    pub attributes: Bytes,
    /// The fairness key.
    pub key: String,
    /// The weight of the fairness key.
    pub weight: u32,
    /// The priority.
    pub priority: u8,
    /// The time until the message is ready.
    pub delay_ms: u64,
    /// The message's own time to live.
    pub ttl_ms: Option<u64>,
}

/// A message for some queues of one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Arrival {
    /// The message.
    pub message: Message,
    /// Each queue, and whether the message has been in it before.
    pub queues: Vec<(QueueId, bool)>,
    /// The message is redriven, not dead-lettered.
    pub is_redrive: bool,
}
