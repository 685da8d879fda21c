//! Importing the messages of another broker's queue, or of a backup.
//!
//! The body of a request to `import` is a sequence of messages, with big-endian lengths:
//!
//! ```text
//! u8 length, exchange | u8 length, routing key | u32 length, AMQP properties | u32 length, body
//! ```

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The response of `/api/tanda/vhosts/{vhost}/queues/{name}/import`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Imported {
    /// How many messages, from the first, were stored.
    pub stored: u64,
    /// Why the queue does not accept the next message.
    pub refusal: Option<ImportRefusal>,
    /// How many more messages the queue's `max-length` allows.
    pub room: Option<u64>,
    /// The option `limits.max_message`.
    pub max_message_bytes: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ImportRefusal {
    pub message: String,
    /// The queue or the broker is full, so consumers may end the refusal.
    pub is_full: bool,
}

/// The query of the `GET` request, which asks whether the queue has room for a message.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MessageSize {
    pub body_bytes: u64,
    /// The message's whole length in a request.
    pub total_bytes: u64,
}

/// The response of `/api/tanda/vhosts/{vhost}/queues/{name}/restore`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RestoredMessages {
    /// The queue's virtual host.
    pub vhost: String,
    /// How many messages were stored, or in a dry run would be.
    pub restored: u64,
    /// How many messages are still in the queue or its dead-letter queues.
    pub present: u64,
    /// How many messages have outlived their TTL.
    pub expired: u64,
    /// How many jobs were skipped because they have completed. Null if the broker restores those.
    #[serde(default)]
    pub completed: Option<u64>,
    /// How many jobs were skipped because another job has their deduplication key.
    #[serde(default)]
    pub sent_again: u64,
    /// Some restored jobs may have belonged to a job batch, which they do not join again.
    #[serde(default)]
    pub had_batches: bool,
    /// Why the queue does not accept the remaining messages.
    pub refusal: Option<ImportRefusal>,
}
