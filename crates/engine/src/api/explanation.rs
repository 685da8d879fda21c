//! The results of an explain request.

use crate::{BucketStats, DeadLetterProblem, MessageId, Millis, QueueCounts, ThrottleSummary};

/// Why a queue is or is not delivering.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueExplanation {
    /// The queue's name.
    pub name: String,
    /// The queue's counters.
    pub counts: QueueCounts,
    /// Subscriptions with credit and space in their connection's outbound buffer.
    pub consumers_ready: u32,
    /// Live subscriptions without credit.
    pub consumers_without_credit: u32,
    /// Live subscriptions whose connection's outbound buffer is full.
    pub consumers_with_full_buffer: u32,
    /// When the next delayed message is due.
    pub next_due_at: Option<Millis>,
    /// When the next lease expires.
    pub next_lease_end_at: Option<Millis>,
    /// Ordering groups with a message in flight or delayed and others behind it.
    pub groups_held: u64,
    /// The most recent script error since startup.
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
}

/// Where a message is and what it waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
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
        reason: &'static str,
    },
    /// In the queue's dead-letter queue.
    DeadLettered {
        /// The dead-letter queue's name.
        queue: String,
    },
}
