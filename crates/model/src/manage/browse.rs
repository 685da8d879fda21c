//! Peeking at messages, and redrive.
//!
//! Both visit a queue's messages by *position*: the order in which they entered it. A position is
//! never reused, so it is a stable cursor. Each request does a bounded part of the work and returns
//! the position to continue at; the engine keeps nothing between requests.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Form, MessageId, Millis, QueueId, Reclassify, VhostId, error_pattern};

family! { Browse:
    /// Reads messages and changes nothing.
    Peek {
        /// The queue's virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The first position to examine.
        from: u64,
        /// The most messages to return.
        limit: usize,
        /// Selects the messages.
        filter: Filter,
        /// Longer payloads are truncated.
        payload_bytes_max: usize,
    } -> Result<Page, BrowseError>;
    /// Describes the messages that a redrive starts with.
    OpenRedrive {
        /// The queue's virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    } -> Result<RedriveSource, BrowseError>;
    /// Moves the next messages of a redrive, each atomically.
    RedriveStep {
        /// [`RedriveSource::queue`]
        queue: QueueId,
        /// The positions that remain to be examined.
        positions: Range<u64>,
        /// Selects the messages.
        filter: Filter,
        /// The destination; `None` = the queue that each message was dead-lettered from.
        to: Option<String>,
        /// The most messages to move.
        count: u64,
        /// Whether the caller may write to a destination. The step ends at one that is not listed.
        permitted: BTreeMap<String, bool>,
        /// Applies to dead letters that return to their Fila queue.
        reclassify: Reclassify,
        /// For a dry run, what its earlier steps would have moved.
        dry_run: Option<BTreeMap<String, Load>>,
    } -> Result<RedriveProgress, BrowseError>;
}

/// Selects the messages that match every field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// The message's state.
    pub state: Option<MessageState>,
    /// The message's fairness key.
    pub fairness_key: Option<String>,
    /// Names and values as in [`crate::Content::header`].
    pub headers: Vec<(String, String)>,
    /// Text in the payload.
    pub contains: Option<String>,
    /// [`DeadLetter::reason`], which may be followed by [`Self::ERROR_SEPARATOR`] and a pattern.
    pub reason: Option<String>,
}

impl Filter {
    /// The error shares a field with the reason in the encoding between nodes.
    pub const ERROR_SEPARATOR: char = '\0';

    /// A pseudo-header that selects dead letters, but not those that have returned to a queue as
    /// live messages. Its value is the queue that they left, or empty for any. It keeps the
    /// encoding of a filter unchanged.
    pub const ORIGIN: &str = ":origin";

    /// Also requires the [`error_pattern`] of `error`.
    #[must_use]
    pub fn with_error(self, error: &str) -> Self {
        let reason = self.reason_and_error().0.unwrap_or_default();
        let reason = Some(format!(
            "{reason}{}{}",
            Self::ERROR_SEPARATOR,
            error_pattern(error)
        ));
        Self { reason, ..self }
    }

    /// The required reason and error pattern.
    #[must_use]
    pub fn reason_and_error(&self) -> (Option<&str>, Option<&str>) {
        let field = self.reason.as_deref();
        match field.and_then(|it| it.split_once(Self::ERROR_SEPARATOR)) {
            Some((reason, error)) => (Some(reason).filter(|it| !it.is_empty()), Some(error)),
            None => (field, None),
        }
    }

    /// Whether a dead letter has the required reason and error.
    #[must_use]
    pub fn matches_cause(&self, cause: &DeadLetter) -> bool {
        let (reason, error) = self.reason_and_error();
        reason.is_none_or(|it| it == cause.reason)
            && error
                .is_none_or(|it| it == error_pattern(cause.error.as_deref().unwrap_or_default()))
    }
}

/// What a message waits for; see [`crate::MessageStatus`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants are those of `MessageStatus`")]
pub enum MessageState {
    Ready,
    Delayed,
    Throttled,
    Behind,
    Leased,
    Parked,
    Stopped,
    Deciding,
    DeadLettering,
    Redriving,
}

/// Why a queue's messages cannot be examined or moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BrowseError {
    /// The queue does not exist.
    NotFound,
    /// The queue is exclusive to another connection.
    Exclusive,
    /// A page of the queue cannot be read.
    Unreadable,
    /// The disk is full.
    Storage,
    /// The group of a destination did not answer, or is short of space.
    Unavailable,
}

/// The reply to [`Peek`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// In position order.
    pub messages: Vec<Peeked>,
    /// The position to continue at; `None` at the end of the queue.
    pub next: Option<u64>,
}

/// A copy of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peeked {
    /// The message's position.
    pub position: u64,
    /// The message's id.
    pub id: MessageId,
    /// The message's state.
    pub state: MessageState,
    /// The message's fairness key.
    pub fairness_key: String,
    /// The message's weight.
    pub weight: u32,
    /// The priority within the queue.
    pub priority: u8,
    /// Deliveries so far.
    pub deliveries: u32,
    /// Failed deliveries so far.
    pub failures: u32,
    /// Returns from a Fila dead-letter queue so far.
    pub redrives: u32,
    /// When a delayed message is due.
    pub due_at: Option<Millis>,
    /// When the lease of a leased message ends, unless it lasts as long as a connection.
    pub leased_until: Option<Millis>,
    /// Converts the message's times for the client. The client's node sets it.
    #[serde(skip)]
    pub wall_offset: crate::WallOffset,
    /// Whether the message is only in memory.
    pub is_transient: bool,
    /// The layout of `content`.
    pub form: Form,
    /// The content with a truncated payload and without attributes; `None` if it is unreadable.
    pub content: Option<Bytes>,
    /// The size of the whole payload.
    pub payload_bytes: u64,
    /// Set if the message has been dead-lettered.
    pub dead_letter: Option<DeadLetter>,
}

/// A message's latest dead-lettering.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    /// A [`crate::DeadLetterReason::name`], the reason in a client's `x-death`, or `unknown`.
    pub reason: String,
    /// The consumer's or the script's last error.
    pub error: Option<String>,
    /// The queue that the message left.
    pub queue: String,
}

/// The reply to [`OpenRedrive`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedriveSource {
    /// The queue.
    pub queue: QueueId,
    /// Messages that arrive later have this position or a higher one.
    pub end: u64,
    /// The messages in the queue.
    pub messages: u64,
}

/// A number of messages and their payload bytes, where those count against a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are enough")]
pub struct Load {
    pub messages: u64,
    pub bytes: u64,
}

/// What one [`RedriveStep`] did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedriveProgress {
    /// The position to continue at.
    pub next: u64,
    /// Messages compared with the filter.
    pub examined: u64,
    /// Moved messages by destination.
    pub moved: BTreeMap<String, Load>,
    /// Matching messages that stay, by reason and destination.
    pub skipped: BTreeMap<(Skip, Option<String>), u64>,
    /// The destination that ended the step because it is not in [`RedriveStep::permitted`].
    pub unchecked: Option<String>,
    /// Why the redrive cannot continue.
    pub failure: Option<BrowseError>,
}

/// Why a redrive leaves a matching message in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Skip {
    /// The message has no `x-death`, and the request names no destination.
    NoDestination,
    /// The destination does not exist.
    Missing,
    /// The caller may not write to the destination.
    Forbidden,
    /// The destination is at its length limit, whatever its overflow behaviour, or at a quota.
    Full,
    /// The destination does not accept this message.
    Refused,
    /// The message is leased, or waits for a script, a throttle or a dead-letter exchange.
    InUse,
    /// The message cannot be read.
    Unreadable,
    /// The message is unclassified, and reclassification is off.
    Unclassified,
    /// The destination's `on_enqueue` script failed on the message.
    ScriptFailed,
    /// The message failed in a job batch that has been cancelled.
    CancelledBatch,
    /// The message has moved, unlike the others, but perhaps not back into its job batch.
    OutsideBatch,
}

impl Load {
    /// Adds `other` to this load.
    pub const fn add(&mut self, other: Self) {
        self.messages += other.messages;
        self.bytes += other.bytes;
    }
}

impl Peeked {
    /// When the message was enqueued, in wall time.
    #[must_use]
    pub const fn enqueued_at(&self) -> Millis {
        self.wall_offset.to_wall(self.id.enqueued_at())
    }

    /// Approximate memory usage.
    pub fn weight_bytes(&self) -> usize {
        size_of::<Self>() + self.fairness_key.len() + self.content.as_ref().map_or(0, Bytes::len)
    }
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        const ENTRY_BYTES: usize = 128;
        match self {
            Self::Peek(Ok(page)) => page.messages.iter().map(Peeked::weight_bytes).sum(),
            Self::RedriveStep(Ok(it)) => (1 + it.moved.len() + it.skipped.len()) * ENTRY_BYTES,
            Self::Peek(Err(_)) | Self::OpenRedrive(_) | Self::RedriveStep(Err(_)) => ENTRY_BYTES,
        }
    }
}
