//! Declarations of queues over AMQP and FireMQ: their arguments, and equivalence on redeclaration.

pub mod arguments;
pub mod delayed_retry;
pub mod equivalence;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The part of a [`crate::QueueConfig`] that only classic and quorum queues have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AmqpPolicy {
    /// The queue survives a restart. Never set together with `exclusive`.
    pub durable: bool,
    /// The queue belongs to the declaring connection and is deleted with it.
    pub exclusive: bool,
    /// The queue is deleted when its last consumer ends.
    pub auto_delete: bool,
    /// The declared arguments: an AMQP field table without its length prefix.
    pub args: Bytes,
    /// `x-queue-type`.
    pub kind: QueueKind,
    /// `x-message-ttl`. With 0, messages expire unless delivered immediately.
    pub message_ttl_ms: Option<u64>,
    /// `x-expires`: idle time after which the queue is deleted; at least 1.
    pub expires_ms: Option<u64>,
    /// `x-max-length`: maximum ready messages.
    pub max_messages: Option<u64>,
    /// `x-max-length-bytes`: maximum total body size of ready messages.
    pub max_bytes: Option<u64>,
    /// `x-max-length-per-key`: maximum messages of each fairness key, unacknowledged ones included.
    pub max_key_messages: Option<u64>,
    /// `x-overflow`: the behaviour at either length limit.
    pub overflow: AmqpOverflow,
    /// `x-dead-letter-exchange`.
    pub dead_letter_exchange: Option<String>,
    /// `x-dead-letter-routing-key`; only with an exchange.
    pub dead_letter_routing_key: Option<String>,
    /// `x-dead-letter-strategy` is `at-least-once`.
    pub dead_letters_at_least_once: bool,
    /// `x-max-priority`: higher priorities are clamped to this.
    pub max_priority: Option<u8>,
    /// `x-single-active-consumer`.
    pub single_active_consumer: bool,
    /// `x-delivery-limit`: requeues allowed before a message is dead-lettered.
    pub delivery_limit: Option<u32>,
    /// `x-consumer-timeout`: the acknowledgement timeout, overriding the protocol's default.
    pub consumer_timeout_ms: Option<u64>,
    /// `x-fairness-key`: the header that supplies the fairness key of messages without one.
    pub fairness_key: Option<String>,
}

/// `x-queue-type`. Both types share one implementation and differ in validation and defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueKind {
    /// `classic`, the default.
    #[default]
    Classic,
    /// `quorum`: durable, not exclusive, not auto-delete.
    Quorum,
}

/// `x-overflow`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AmqpOverflow {
    /// Drop the oldest messages, dead-lettering them if an exchange is configured.
    #[default]
    DropHead,
    /// Reject the new message.
    Reject,
    /// Reject and dead-letter the new message.
    RejectDeadLetter,
}
