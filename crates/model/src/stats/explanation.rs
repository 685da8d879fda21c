//! The results of an explain request.

use core::cell::Cell;

use serde::{Deserialize, Deserializer, Serialize, de};

use crate::manage::consumers::ConsumerInfo;
use crate::manage::routing::UnroutableAt;
use crate::{
    AppliedPolicy, BucketStats, DeadLetterCause, DeadLetterProblem, DeadLetterReason, KeyPart,
    MessageId, Millis, Overflow, QueueCounts, QueueMemory, Restriction, ThrottleSummary,
};

/// Why a queue is or is not delivering.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueExplanation {
    /// The queue's name.
    pub name: String,
    /// The queue's counters.
    pub counts: QueueCounts,
    /// Subscriptions that can take a message.
    pub consumers_ready: u32,
    /// Live subscriptions at a prefetch limit, or at their share of unacknowledged messages.
    pub consumers_without_credit: u32,
    /// Live subscriptions that wait for an outbound buffer to drain.
    pub consumers_with_full_buffer: u32,
    /// When the next delayed message is due.
    pub next_due_at: Option<Millis>,
    /// When the next lease expires.
    pub next_lease_end_at: Option<Millis>,
    /// Ordering groups with a message in flight or delayed and others behind it.
    pub groups_held: u64,
    /// The most recent script error since the script was set or the broker started.
    pub last_script_error: Option<String>,
    /// Why the first waiting dead letter could not be sent.
    pub dead_letter_problem: Option<DeadLetterProblem>,
    /// Messages found so far to exceed every consumer's frame size.
    pub oversized: u64,
    /// The first ready oversized message, if it is in memory.
    pub first_oversized: Option<MessageId>,
    /// Throttles that apply to the queue.
    pub throttles: Vec<ThrottleSummary>,
    /// The status of the requested message, if one was given.
    pub message: Option<MessageStatus>,
    /// The objects that are responsible.
    pub details: Box<ExplanationDetails>,
}

/// Where a message is and what it waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageStatus {
    /// Not in this queue: never published, acknowledged, expired or moved elsewhere.
    Unknown,
    /// Deliverable now: waits for its turn and a consumer.
    Ready {
        /// The message's fairness key.
        fairness_key: String,
        /// Messages ahead of it with the same fairness key (the count is capped).
        ahead_in_key: u64,
        /// Fairness keys in the same ring.
        keys_in_ring: u64,
        /// The message exceeds every consumer's frame size.
        is_oversized: bool,
        /// Deliveries so far.
        attempts: u32,
    },
    /// Waits for its not-before time.
    Delayed {
        /// When it is due.
        due_at: Millis,
        /// Deliveries so far; above 0 = a retry delay.
        attempts: u32,
    },
    /// Waits for capacity in a throttle bucket.
    Throttled {
        /// The throttle's name.
        throttle: String,
        /// Of the exhausted buckets, the last to regain capacity.
        bucket: Box<BucketStats>,
        /// Deliveries so far.
        attempts: u32,
    },
    /// Waits for the message at the head of its ordering group.
    Behind {
        /// The head's id.
        head: MessageId,
        /// The head's status.
        #[serde(deserialize_with = "nested")]
        head_place: Box<Self>,
    },
    /// Delivered and not yet settled.
    Leased {
        /// When the lease expires; `None` = when its connection closes.
        expires_at: Option<Millis>,
        /// Deliveries so far, this one included.
        attempts: u32,
        /// The consumer's number; `None` if it has ended or predates a restart.
        consumer: Option<u64>,
    },
    /// Waits for a script to classify it.
    Parked {
        /// When it was enqueued.
        enqueued_at: Millis,
        /// Failed classification attempts.
        tries: u32,
        /// The last error; `None` if it predates a restart.
        error: Option<String>,
        /// When classification is retried; `None` = when the script changes.
        next_try_at: Option<Millis>,
    },
    /// Classified, but on an ordered queue with an unclassified message before it.
    Stopped {
        /// The first unclassified message.
        first_unclassified: MessageId,
        /// That message's status.
        #[serde(deserialize_with = "nested")]
        place: Box<Self>,
    },
    /// The delivery failed and `on_failure` is deciding what happens next.
    Deciding {
        /// Deliveries so far.
        attempts: u32,
    },
    /// A dead letter held by a redrive in progress.
    Redriving,
    /// Being sent to the queue's dead-letter exchange.
    DeadLettering {
        /// The reason, as written to `x-death`.
        reason: String,
    },
    /// In the queue's dead-letter queue.
    DeadLettered {
        /// The dead-letter queue's name.
        queue: String,
    },
}

/// The objects behind a queue's counters. Each list is a bounded sample.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExplanationDetails {
    /// Whether this is the dead-letter queue of a Fila queue.
    pub is_dead_letter_queue: bool,
    /// The first consumers, and the holder of every lease that the explanation names.
    pub consumers: Vec<ConsumerInfo>,
    /// A former single active consumer still holds leases, so no other is active yet.
    pub awaits_handover: bool,
    /// The queue holds its share of the memory for unacknowledged messages.
    pub is_at_unacked_share: bool,
    /// The message that has been leased the longest.
    pub oldest_lease: Option<OldestLease>,
    /// Ordering groups with a failed head and then the fullest, or the requested message's group.
    pub groups: Vec<HeldGroup>,
    /// Throttles, and their buckets that hold back the most messages of this queue.
    pub buckets: Vec<(String, BucketStats)>,
    /// The length limit, if the queue has reached it.
    pub reached_limit: Option<ReachedLimit>,
    /// What uses the queue's memory.
    pub memory: QueueMemory,
    /// The memory restriction on the queue or its virtual host.
    pub restriction: Option<Restriction>,
    /// The quotas on stored bytes that have no room for another message.
    pub exhausted_quotas: Vec<crate::QuotaExceeded>,
    /// The fairness key that was last refused, if it is still at its limit.
    pub full_key: Option<FullKey>,
    /// New messages that wait for `on_enqueue`.
    pub script_backlog: u64,
    /// A page of the backlog cannot be read, and is tried again at this time.
    pub unreadable_page_retry_at: Option<Millis>,
    /// The dead-letter queue of a Fila queue, and its number of messages.
    pub dead_letter_queue: Option<(String, u64)>,
    /// The dead-letter exchange of any other queue.
    pub dead_letter_exchange: Option<String>,
    /// The requested message if it has a cause; otherwise a recent dead letter in this queue or in
    /// its dead-letter queue.
    pub dead_letter: Option<(MessageId, DeadLetterCause)>,
    /// The reason of the last message sent to the dead-letter exchange since startup.
    pub last_dead_letter_reason: Option<DeadLetterReason>,
    /// Why the last dropped dead letter was dropped.
    pub last_dead_letter_drop: Option<DeadLetterProblem>,
    /// The queue's policies, with their pending keys.
    pub policy: AppliedPolicy,
    /// Exchanges that are bound to the queue and have had unroutable messages.
    pub unroutable: Vec<UnroutableAt>,
}

/// A fairness key at the queue's `max-length-per-key`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FullKey {
    /// The key, or the start of a long one.
    pub key: String,
    /// Its messages in the queue.
    pub messages: u64,
    /// The limit.
    pub max: u64,
}

/// The oldest lease of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldestLease {
    /// The message.
    pub id: MessageId,
    /// When it was delivered.
    pub since: Millis,
    /// Always [`MessageStatus::Leased`].
    pub status: MessageStatus,
}

/// An ordering group with messages behind its head.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldGroup {
    /// The parts of the key, with the head's values; `None` if the head cannot be read now. Empty
    /// in a queue that is ordered as a whole.
    pub key: Vec<(KeyPart, Option<String>)>,
    /// Messages behind the head.
    pub waiting: u64,
    /// The first message.
    pub head: MessageId,
    /// What the head waits for.
    pub head_status: MessageStatus,
}

/// A length limit that a queue has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachedLimit {
    /// The limit.
    pub max: u64,
    /// Whether `max` counts bytes instead of messages.
    pub is_bytes: bool,
    /// What happens to the next message.
    pub overflow: Overflow,
}

/// Limits the nesting of statuses, with which a short input could overflow the stack.
fn nested<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<MessageStatus>, D::Error> {
    const DEPTH_MAX: u8 = 8;
    thread_local!(static DEPTH: Cell<u8> = const { Cell::new(0) });
    let depth = DEPTH.get();
    if depth == DEPTH_MAX {
        return Err(de::Error::custom("a message's status is nested too deeply"));
    }
    DEPTH.set(depth + 1);
    let status = Box::deserialize(deserializer);
    DEPTH.set(depth);
    status
}
