//! The log record format (docs/development/formats/records.md).
//!
//! Every record has a 26-byte header; the rest depends on its kind. All integers are big-endian.
//! Writers append to a reused buffer; readers borrow and never panic.

pub(crate) mod api_keys;
pub(crate) mod atomic;
pub(crate) mod catalog;
pub(crate) mod classified;
pub(crate) mod clients;
pub(crate) mod control;
pub(crate) mod declared_throttles;
pub(crate) mod dedup_key;
pub(crate) mod definition;
pub(crate) mod image;
pub(crate) mod job_batch;
pub(crate) mod lease;
pub(crate) mod ledger;
pub(crate) mod lifetime;
pub(crate) mod orphan;
pub(crate) mod page;
pub(crate) mod parameter;
pub(crate) mod queue;
pub(crate) mod reader;
pub(crate) mod relay;
pub(crate) mod report;
mod runtime_config;
pub(crate) mod saved;
pub(crate) mod schedule;
pub(crate) mod stored;
pub(crate) mod summary;
pub(crate) mod topology;
pub(crate) mod users;

use tanda_base::encode::begin_record;
pub(crate) use tanda_base::encode::{
    POSITIONS_MAX, VERSION, put_len, put_long, put_positions, put_short, put_varint,
};

use self::reader::{Header, Reader};
use crate::Journal;
use tanda_model::{Millis, QueueId};

/// Defines [`Kind`] and its decoding from one table.
macro_rules! kinds {
    ($($(#[$doc:meta])* $name:ident = $byte:expr,)*) => {
        /// The type of a record.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub(crate) enum Kind {
            $($(#[$doc])* $name = $byte,)*
        }

        impl Kind {
            pub(crate) const fn from_byte(byte: u8) -> Option<Self> {
                match byte {
                    $(_ if byte == $byte => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

kinds! {
    /// A queue and its policies; written at creation, on updates and in snapshots.
    Queue = 1,
    /// A queue and its dead-letter queue were deleted.
    QueueDeleted = 2,
    /// Messages were enqueued.
    Stored = 3,
    /// Messages were leased.
    Leased = 4,
    /// Leased messages are pending again, the attempt not counted.
    Returned = 5,
    /// Leased messages failed and are pending again, each with a not-before time.
    Failed = 6,
    /// Leases were extended.
    Extended = 7,
    /// Messages were acknowledged, purged or dropped.
    Removed = 8,
    /// Messages moved to another queue: dead-lettered or redriven.
    Moved = 9,
    /// A runtime configuration entry of `fila.vhost` was set.
    Config = 10,
    /// Shard-wide counters and settings.
    Shard = 11,
    /// Leased messages were requeued; counts as a delivery but not as a failure.
    Requeued = 12,
    /// Messages with their complete state; in snapshots and backups.
    Image = 13,
    /// Pages of one lane: in snapshots.
    Pages = 14,
    /// A page was loaded into memory.
    PageLoaded = 15,
    /// Deduplication keys: in snapshots and backups.
    Remembered = 16,
    /// A snapshot was published, so the log before its position may be truncated.
    Snapshot = 17,
    /// Throttle charges, their outcomes, and bucket state.
    Throttle = 18,
    /// Script results, or failures, for messages that were stored unclassified.
    Classified = 19,
    /// An API key was created or revoked, or the state that outlives revoked keys.
    ApiKey = 20,
    /// An API key's permissions.
    Acl = 21,
    /// A virtual host was created or deleted, or the state that outlives deleted ones.
    Vhost = 22,
    /// An exchange was declared, or exchanges were deleted.
    Exchange = 23,
    /// A binding was created or removed.
    Binding = 24,
    /// A user was created, changed or deleted, or the state that outlives deleted users.
    User = 25,
    /// A user's permissions.
    Permission = 26,
    /// Nested records that apply together or not at all.
    Atomic = 27,
    /// Changes to a virtual host's key-value store.
    Keys = tanda_kv::RECORD_KIND,
    /// A policy or another parameter was set or cleared.
    Parameter = 29,
    /// Messages were moved to a page.
    PageWritten = 30,
    /// Mixed pages: in snapshots.
    MixedPages = 31,
    /// The weights of a queue's fairness keys: in snapshots and backups.
    Weights = 32,
    /// A waiting dead letter outlives its queue.
    Orphan = 34,
    /// Such dead letters were stored in their targets, or dropped.
    OrphansRemoved = 35,
    /// Like `Requeued`, with a not-before time for each message.
    Postponed = 36,
    /// The pause and the overrides of a queue or a fairness key.
    Control = 37,
    /// An API key that is bound to a virtual host was created.
    BoundApiKey = 39,
    /// A runtime configuration entry of any virtual host was set or removed.
    VhostConfig = 40,
    /// Receipts for the letters of other queues, and unfinished redrives.
    Relay = 41,
    /// All counts of a queue's ledger.
    Ledger = 45,
    /// A schedule was set, paused, resumed or deleted.
    Schedule = 46,
    /// Schedules have stored or missed an occurrence.
    ScheduleFired = 47,
    /// Like `Postponed`, but the delay ends if the message moves to another queue.
    ConsumerDelay = 52,
    /// The state of a job batch was set, or batches were forgotten.
    JobBatch = 53,
    /// Reports were set, released or forgotten.
    Report = 54,
}

/// Why messages moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum MoveReason {
    /// To the dead-letter queue: counters are kept until it is redriven.
    DeadLetter = 1,
    /// Back to the source queue: attempts are reset and `redrives` is incremented.
    Redrive = 2,
    /// To the dead-letter queue, without counting a failure.
    Undelivered = 3,
}

/// Set in the byte of a [`MoveReason`] if a departure reason follows it.
pub(crate) const MOVE_HAS_DEPARTURE: u8 = 0x80;

/// Starts a record in `out`.
pub(crate) fn begin(out: &mut Vec<u8>, kind: Kind, queue: QueueId, now: Millis) {
    begin_record(out, kind as u8, queue.0, now);
}

/// Encodes the record that publishes snapshot `sequence`.
#[must_use]
pub fn snapshot_record(now: Millis, sequence: u64) -> Vec<u8> {
    let mut record = Vec::new();
    begin(&mut record, Kind::Snapshot, QueueId(0), now);
    record.extend_from_slice(&sequence.to_be_bytes());
    record
}

/// The sequence number in a snapshot record; `None` for other records.
#[must_use]
pub fn named_snapshot(record: &[u8]) -> Option<u64> {
    let mut reader = Reader::new(record);
    let header = Header::decode(&mut reader).ok()?;
    (header.kind == Kind::Snapshot).then(|| reader.u64().ok())?
}

/// Whether a record may contain message contents. Other records are read only by recovery.
#[must_use]
pub fn may_hold_contents(record: &[u8]) -> bool {
    matches!(
        record.first().copied().and_then(Kind::from_byte),
        Some(Kind::Stored | Kind::Classified | Kind::Atomic | Kind::Image | Kind::Report)
    )
}

#[cfg(test)]
mod tests;

/// What is needed to append records.
pub(crate) struct RecordWriter<'a> {
    pub(crate) now: Millis,
    pub(crate) journal: &'a mut dyn Journal,
    /// A reusable buffer for the record being written.
    pub(crate) record: &'a mut Vec<u8>,
}

/// A `Failed` record that is due by this time marks a dead letter that waits for its exchange.
pub(crate) const DEAD_LETTER_MARKER_MAX: Millis = Millis(4);
