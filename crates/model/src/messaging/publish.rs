//! Publish requests and their results.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{ConnId, Form, Limit, MessageId, QueueId, Span, VhostId};

/// Messages that arrived together and share one reply. All spans point into `data`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PublishBatch {
    /// The virtual host of the queue and exchange names.
    pub vhost: VhostId,
    /// The received bytes.
    pub data: Bytes,
    /// The messages, in the order they are to be stored.
    pub items: Vec<PublishItem>,
    /// Targets of items that go to several queues ([`PublishTarget::Queues`]).
    pub routes: Vec<QueueId>,
    /// Additional routing keys (CC and BCC).
    pub extra_keys: Vec<Span>,
    /// Whether the reply must wait until the messages are durable.
    pub confirm: bool,
    /// The sender, if its protocol can pause it with [`crate::Event::Blocked`].
    pub blockable: Option<ConnId>,
    /// Set if the node has looked up the groups of the targets; see [`crate::Located::as_of`]. An
    /// item whose queue is not in this group then fails with [`PublishError::QueueNotFound`].
    pub as_of: Option<u64>,
}

impl Default for PublishBatch {
    fn default() -> Self {
        Self {
            vhost: VhostId::DEFAULT,
            data: Bytes::new(),
            items: Vec::new(),
            routes: Vec::new(),
            extra_keys: Vec::new(),
            confirm: true,
            blockable: None,
            as_of: None,
        }
    }
}

impl PublishBatch {
    /// An item's additional routing keys.
    #[inline]
    pub fn extra_keys_of(&self, item: &PublishItem) -> &[Span] {
        let (start, len) = (item.extra_keys.start as usize, item.extra_keys.len as usize);
        let keys = self.extra_keys.get(start..start.saturating_add(len));
        keys.unwrap_or_default()
    }

    /// Approximate memory usage.
    pub fn weight_bytes(&self) -> usize {
        self.data.len()
            + size_of_val(self.items.as_slice())
            + size_of_val(self.routes.as_slice())
            + size_of_val(self.extra_keys.as_slice())
    }
}

/// A message's destination.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PublishTarget {
    /// One queue, by name.
    Name(Span),
    /// Several queues: `len` ids in [`PublishBatch::routes`] from `start`. One body, one confirm.
    Queues(Span),
    /// Route by the exchange and routing key in the content's envelope.
    #[default]
    Route,
    /// Like `Route`, but the exchange must be a topic exchange. A missing one is created as
    /// durable, except in a [`crate::QueueRequest::Transaction`]. The result is
    /// [`PublishResult::Sent`].
    Topic,
    /// Already rejected by the session; kept so that results stay in request order.
    Refused(PublishError),
}

/// One message.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct PublishItem {
    /// The destination.
    pub target: PublishTarget,
    /// Headers and payload in the layout of [`crate::Content`].
    pub content: Span,
    /// The content layout.
    pub form: Form,
    /// Range of additional routing keys in [`PublishBatch::extra_keys`]. The message keeps them
    /// for its dead letter, so they matter even after it has been routed.
    pub extra_keys: Span,
    /// The fairness key; length 0 = the unkeyed group.
    pub fairness_key: Span,
    /// The key's weight; 0 means 1.
    pub weight: u32,
    /// Not deliverable before `enqueued_at` plus this.
    pub delay_ms: u64,
    /// The producer's idempotency key.
    pub idempotency_key: Option<Span>,
    /// Strict priority, higher first.
    pub priority: u8,
    /// Not written to disk: lost at restart.
    pub transient: bool,
    /// The session returns the message if it is unroutable. Affects only statistics.
    pub mandatory: bool,
    /// The sender learns nothing about queues. [`PublishResult::Sent`] counts none, and none
    /// refuses the message for a [`JobOption`].
    pub ignores_queues: bool,
    /// Time to live, counted from `enqueued_at`.
    pub ttl_ms: Option<u64>,
}

/// The result for one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PublishResult {
    /// Stored under this id.
    Stored(MessageId),
    /// Not stored: this earlier message has the same deduplication key.
    Duplicate(MessageId),
    /// Not stored: the exchange routes it to no queue or watch.
    Unroutable,
    /// For [`PublishTarget::Topic`], stored in all target queues. Otherwise, routed only to
    /// watches.
    Sent {
        /// Watches that received the message, plus queues that stored it or passed it to a script.
        receivers: u32,
    },
    /// Rejected.
    Refused(PublishError),
}

/// The texts for the rejected messages of a batch, where a [`PublishError`] does not say enough.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reasons {
    /// The errors of `on_enqueue`, by item.
    scripts: Vec<(u32, String)>,
    limits: Vec<(Limit, String)>,
}

impl Reasons {
    /// The most texts of each kind.
    const COUNT_MAX: usize = 16;

    /// `text`, followed by the script's error for the item at index `item`, if it is known.
    #[must_use]
    pub fn append_to(&self, text: &str, item: usize) -> String {
        let found = self.scripts.iter().find(|(at, _)| *at as usize == item);
        found.map_or_else(|| text.to_owned(), |(_, error)| format!("{text}: {error}"))
    }

    /// The text for [`PublishError::Limited`].
    #[must_use]
    pub fn of_limit(&self, limit: Limit) -> &str {
        let found = self.limits.iter().find(|(it, _)| *it == limit);
        found.map_or("a limit is reached: try again later", |(_, text)| text)
    }

    /// Adds the text of a limit, unless it is known.
    pub fn add_limit(&mut self, limit: Limit, text: impl FnOnce() -> String) {
        if self.limits.len() < Self::COUNT_MAX && self.limits.iter().all(|(it, _)| *it != limit) {
            self.limits.push((limit, text()));
        }
    }

    /// Adds the texts of a part of the batch. `items` has the batch's index of each of its items.
    pub fn add_part(&mut self, mut part: Self, items: &[u32]) {
        for (at, error) in core::mem::take(&mut part.scripts) {
            if let Some(item) = items.get(at as usize) {
                self.add_script_error(*item, error);
            }
        }
        self.add_limits_of(part);
    }

    /// Adds the limits of another part of the same batch.
    pub fn add_limits_of(&mut self, other: Self) {
        for (limit, text) in other.limits {
            self.add_limit(limit, || text);
        }
    }

    /// Approximate memory usage.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let scripts = self.scripts.iter().map(|(_, text)| text.len());
        let limits = self.limits.iter().map(|(_, text)| text.len());
        scripts.chain(limits).sum()
    }

    /// Whether there is no text.
    #[must_use]
    #[inline]
    pub const fn is_empty(&self) -> bool {
        self.scripts.is_empty() && self.limits.is_empty()
    }

    /// Records why a script refused an item, unless the list is full.
    pub fn add_script_error(&mut self, item: u32, error: String) {
        if self.scripts.len() < Self::COUNT_MAX {
            self.scripts.push((item, error));
        }
    }
}

/// Why a message was not stored. Affects only that message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PublishError {
    /// The queue does not exist.
    QueueNotFound,
    /// An automatic dead-letter queue takes publishes only through its bindings.
    ReservedQueueName,
    /// The client lacks permission.
    Forbidden,
    /// No value for the queue's ordering key, and the queue rejects such messages.
    OrderingKeyMissing,
    /// The body exceeds `limits.max_message`, or an atomic step exceeds the record size limit.
    TooLarge,
    /// The queue is at its maximum length and rejects overflow.
    QueueFull,
    /// The `on_enqueue` script failed, and the queue rejects such messages.
    ScriptFailed,
    /// The `on_enqueue` script timed out, and the queue rejects such messages.
    ScriptTimedOut,
    /// The backlog of the queue's script is full, or that of the virtual host's publishes on a
    /// cluster's leader. Applies to the entire batch, of which nothing was stored.
    Overloaded,
    /// The exchange does not exist.
    ExchangeNotFound,
    /// The exchange is internal.
    ExchangeInternal,
    /// The exchange is not a topic exchange ([`PublishTarget::Topic`]).
    ExchangeNotTopic,
    /// The topic exchange does not exist and `limits.exchanges_max` is reached.
    TooManyExchanges,
    /// Matching the message, or its transaction, against the bindings takes too many steps.
    RouteTooCostly,
    /// A limit is reached: try again later. [`Reasons::of_limit`] has the text.
    Limited(Limit),
    /// The disk is full or the log failed: try again later.
    Storage,
    /// The header that the queue reads as the priority, the TTL or the job batch is invalid.
    InvalidHeader,
    /// The queue would ignore an option of the message.
    Ignored(JobOption),
}

/// An option of a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobOption {
    /// The header `tanda-priority` of a Fila message.
    Priority,
    /// The header `tanda-ttl-ms` of a Fila message.
    Ttl,
    /// The idempotency key.
    IdempotencyKey,
    /// The value of the queue's `due-header`.
    DueTime,
}

impl JobOption {
    /// The text for [`PublishError::Ignored`].
    pub const fn refusal(self) -> &'static str {
        match self {
            Self::Priority => {
                "the queue would ignore the job's priority; give the queue a max-priority above 0 \
                 and the priority-header tanda-priority"
            }
            Self::Ttl => {
                "the queue would ignore the job's TTL; give the queue the ttl-header tanda-ttl-ms"
            }
            Self::IdempotencyKey => {
                "the queue's dedup-key would override the job's idempotency key; send no such key, \
                 or unset dedup-key"
            }
            Self::DueTime => {
                "the job has no valid time in the queue's due-header; send ISO 8601, or Unix \
                 seconds or milliseconds"
            }
        }
    }
}

impl PublishError {
    /// The text for [`Self::InvalidHeader`].
    pub const INVALID_HEADER: &str = "the queue's priority-header needs an integer of 0 to 255, \
        its ttl-header an integer of milliseconds, and its batch-header 1 to 255 bytes of text \
        other than . and ..; correct the message's header";
}
