//! A message as it enters and leaves a queue.

use bytes::Bytes;

use crate::state::queue::entries::{Entry, Flags};
use crate::{Lsn, MessageId, Millis};

/// A message about to be stored.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewMessage<'a> {
    pub(crate) id: MessageId,
    pub(crate) at: Lsn,
    pub(crate) len: u32,
    pub(crate) key: &'a str,
    pub(crate) priority: u8,
    pub(crate) weight: u32,
    /// Whether the message says what its key weighs from now on.
    pub(crate) weighs: Weighs,
    pub(crate) redrives: u16,
    pub(crate) flags: Flags,
}

/// Whether a message says what its fairness key weighs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Weighs {
    /// It is newly enqueued: its weight is the key's from now on.
    Key,
    /// It came from another queue: its weight counts only when the key has no other message.
    NewKey,
}

/// What is kept of an unclassified message besides its entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unclassified {
    /// Tries that failed.
    pub(crate) tries: u32,
    /// The last so many of them did not end in time.
    pub(crate) timeouts: u32,
    /// The version of the queue's script that failed last.
    pub(crate) version: u64,
    /// The deduplication key's hash by the producer's values, while the key is not known.
    pub(crate) dedup: Option<u128>,
    /// The producer's idempotency key, if the deduplication key needs it later.
    pub(crate) idempotency_key: Box<[u8]>,
}

/// A message that left, with what outlives it.
#[derive(Debug)]
pub(crate) struct Removed {
    pub(crate) entry: Entry,
    /// Its fairness key; only when asked for.
    pub(crate) key: Option<Box<str>>,
    pub(crate) priority: u8,
    /// Its ordering group's key.
    pub(crate) group_key: Option<u128>,
    /// The body of a transient one; only when asked for.
    pub(crate) body: Option<Bytes>,
    /// The not-before time of a message that was parked.
    pub(crate) due: Option<Millis>,
    pub(crate) unclassified: Option<Unclassified>,
}

/// Whether a removed message's fairness key and body are wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeepKey {
    /// It moves on to another queue.
    Yes,
    /// It is gone.
    No,
}
