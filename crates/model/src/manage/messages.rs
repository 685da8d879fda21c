//! Shows, cancels and releases single messages, and removes those that match a filter.

use core::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::browse::{BrowseError, Filter, MessageState, Peeked};
use crate::{
    ConnId, DeadLetterReason, DepartureReason, MessageId, Millis, PurgeQueueError, QueueId, VhostId,
};

family! {
    Messages:
    /// Finds one message and acts on it. The reply waits until a change is durable.
    OnMessage {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name. Its dead-letter queue is not searched.
        name: String,
        /// The message.
        selector: Selector,
        /// What to do.
        action: Action,
    } -> Result<MessageReport, MessageError>;
    /// Removes the next matching messages without dead-lettering them. The caller gets the queue
    /// and its end from [`super::browse::OpenRedrive`].
    RemovalStep {
        /// The queue.
        queue: QueueId,
        /// The positions that remain to be examined.
        positions: Range<u64>,
        /// Selects the messages.
        filter: Filter,
        /// The most messages to remove.
        count: u64,
        /// Only counts.
        dry_run: bool,
    } -> Result<RemovalProgress, BrowseError>;
    /// Also forgets the deduplication keys of the removed messages.
    ForgettingStep {
        /// The removal.
        step: RemovalStep,
    } -> Result<RemovalProgress, BrowseError>;
    /// Purges a queue, forgets the deduplication keys of the purged messages, and returns their
    /// number.
    ForgettingPurge {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    } -> Result<u64, PurgeQueueError>;
    /// Also removes leased messages, and ends their leases.
    ForcedStep {
        /// The removal.
        step: RemovalStep,
        /// Also forgets the deduplication keys of the removed messages.
        forgets_keys: bool,
    } -> Result<RemovalProgress, BrowseError>;
    /// Reads how the message of a remembered key left. An ID finds nothing.
    ShowOutcome {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The key.
        selector: Selector,
    } -> Option<KeyOutcome>;
    /// Forgets the history of a fairness key, and the deduplication keys of its messages that have
    /// left.
    ForgetTenant {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name. The queue also has the history and keys of its dead-letter queue.
        name: String,
        /// The tenant.
        fairness_key: String,
        /// Only counts.
        dry_run: bool,
    } -> Result<Forgotten, BrowseError>;
    /// Purges the messages that arrived before a position, and returns their number.
    BoundedPurge {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The queue that `end` belongs to. Another queue of that name counts as missing.
        queue: QueueId,
        /// [`super::browse::RedriveSource::end`]
        end: u64,
        /// Also forgets the deduplication keys of the purged messages.
        forgets_keys: bool,
    } -> Result<u64, PurgeQueueError>;
}

/// Identifies a message of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selector {
    /// The broker's ID.
    Id(MessageId),
    /// The key with which it was published.
    IdempotencyKey(String),
    /// For a queue whose `dedup-key` has both keys.
    Keys {
        /// The message's fairness key.
        fairness_key: String,
        /// The key with which it was published.
        idempotency_key: String,
    },
}

/// What [`OnMessage`] does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Changes nothing, and also succeeds for a message that has left.
    Show {
        /// A longer payload is truncated.
        payload_bytes_max: usize,
    },
    /// Removes the message without dead-lettering it.
    Cancel {
        /// Also ends a lease.
        force: bool,
    },
    /// Ends the message's delay or backoff.
    Release,
    /// Like `Cancel`, and forgets the deduplication key. If a key selects the message, this also
    /// succeeds after the message has left.
    CancelAndForget {
        /// Also ends a lease.
        force: bool,
    },
}

/// Why [`OnMessage`] changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageError {
    /// The queue cannot be searched.
    Queue(BrowseError),
    /// The queue has no such message, or remembers no such idempotency key.
    NotFound,
    /// The queue's `dedup-key` has other parts than the selector, so the queue has no such index.
    KeysNotIndexed,
    /// The action does not apply to a message in this state.
    State(MessageState),
}

/// The reply to [`OnMessage`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageReport {
    /// The message's ID.
    pub id: MessageId,
    /// The message before the action; `None` if it is not in the queue. Only [`Action::Show`]
    /// returns a payload.
    pub message: Option<Box<Peeked>>,
    /// Its history after the action.
    pub history: MessageHistory,
}

/// The reply to [`ShowOutcome`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyOutcome {
    /// The message's ID.
    pub id: MessageId,
    /// When it left.
    pub at: Millis,
    /// The number of [`Self::reason`], so that a new reason does not change the format.
    pub reason_code: Option<u8>,
    /// It was dead-lettered first. The time and the reason are those of the dead-letter queue.
    pub from_dead_letter_queue: bool,
}

impl KeyOutcome {
    /// `None` if the message left before format version 7.
    #[must_use]
    pub fn reason(&self) -> Option<DepartureReason> {
        self.reason_code.map(DepartureReason::from_code)
    }
}

/// The reply to [`ForgetTenant`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forgotten {
    /// The tenant's messages that had a history.
    pub histories: u64,
    /// The tenant's deduplication keys.
    pub keys: u64,
    /// Keys of any tenant that stay, because their messages left before format version 7.
    pub unattributed_keys: u64,
    /// The tenant's finished and cancelled job batches.
    pub job_batches: u64,
}

/// What the leader remembers of a message. A queue shares this with its automatic dead-letter
/// queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageHistory {
    /// Earlier events may be missing; `None` if the queue keeps no history.
    pub since: Option<Millis>,
    /// Events that made room for later ones of this message.
    pub omitted: u32,
    /// Oldest first.
    pub events: Vec<HistoryEvent>,
}

/// Something that happened to a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryEvent {
    /// When it happened.
    pub at: Millis,
    /// What happened.
    pub kind: EventKind,
    /// The message's deliveries until then.
    pub attempt: u32,
    /// The consumer that held the message.
    pub consumer: Option<EventConsumer>,
    /// The start of the consumer's error.
    pub error: Option<Box<str>>,
}

/// The consumer of a [`HistoryEvent`], with the fields of [`super::consumers::ConsumerInfo`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventConsumer {
    /// The broker's number for it.
    pub number: u64,
    /// Its tag, if its client gave it one.
    pub tag: Option<Arc<str>>,
    /// Its connection, unless that had closed.
    pub conn: Option<ConnId>,
}

/// The kind of a [`HistoryEvent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// The queue stored the message.
    Published,
    /// A consumer got the message.
    Delivered,
    /// A consumer acknowledged it.
    Acked,
    /// A consumer reported a failure that allows a retry.
    Nacked,
    /// A consumer reported a failure that allows no retry.
    Rejected,
    /// A consumer gave the message back, or ended while it held the message.
    Returned,
    /// Its lease or its consumer's acknowledgement timeout ran out.
    LeaseExpired,
    /// It left for the dead-letter queue or exchange.
    DeadLettered(DeadLetterReason),
    /// It was discarded, because the queue has no dead-letter target for this reason.
    Dropped(DeadLetterReason),
    /// A redrive moved it.
    Redriven,
    /// A request ended its delay.
    Released,
    /// A cancellation or a removal took it out of the queue.
    Cancelled,
    /// A consumer asked for a delay that uses no attempt.
    Postponed,
    /// A later message of its ordering group took its place, by `debounce`.
    Replaced,
}

impl EventKind {
    /// A stable machine-readable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Published => "published",
            Self::Delivered => "delivered",
            Self::Acked => "acked",
            Self::Nacked => "nacked",
            Self::Rejected => "rejected",
            Self::Returned => "returned",
            Self::LeaseExpired => "lease_expired",
            Self::DeadLettered(_) => "dead_lettered",
            Self::Dropped(_) => "dropped",
            Self::Redriven => "redriven",
            Self::Released => "released",
            Self::Cancelled => "cancelled",
            Self::Postponed => "postponed",
            Self::Replaced => "replaced",
        }
    }
}

/// What one [`RemovalStep`] did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovalProgress {
    /// The position to continue at.
    pub next: u64,
    /// Messages compared with the filter.
    pub examined: u64,
    /// Messages removed.
    pub removed: u64,
    /// Matching messages that stay, because a consumer, a script or another request has them.
    pub in_use: u64,
    /// Messages that stay because they cannot be read.
    pub unreadable: u64,
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        const EVENT_BYTES: usize = 512;
        match self {
            Self::OnMessage(Ok(it)) => {
                it.message.as_deref().map_or(0, Peeked::weight_bytes)
                    + it.history.events.len() * EVENT_BYTES
            }
            Self::OnMessage(Err(_))
            | Self::ShowOutcome(_)
            | Self::ForgetTenant(_)
            | Self::RemovalStep(_)
            | Self::ForgettingStep(_)
            | Self::ForgettingPurge(_)
            | Self::BoundedPurge(_)
            | Self::ForcedStep(_) => 0,
        }
    }
}
