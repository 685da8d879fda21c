//! Records: the engine's decisions as bytes in the log (docs/formats/records.md).
//!
//! Every record starts with the same 26 bytes; the rest depends on its kind. All integers are
//! big-endian. Writers append to a reused buffer; readers borrow and never panic.

pub(crate) mod atomic;
pub(crate) mod catalog;
pub(crate) mod classified;
pub(crate) mod image;
pub(crate) mod policy;
pub(crate) mod queue;
pub(crate) mod reader;
pub(crate) mod stored;

use self::reader::Reader;
use crate::{Journal, Millis, QueueId};

/// The version of every record layout; a newer one is refused.
pub(crate) const VERSION: u8 = 1;

/// What a record says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Kind {
    /// A queue with its policies; written again when its old record's segment is to be freed.
    Queue = 1,
    /// A queue and its dead-letter queue are gone.
    QueueDeleted = 2,
    /// Messages came in.
    Stored = 3,
    /// Messages were leased.
    Leased = 4,
    /// Leased messages are pending again, the attempt not counted.
    Returned = 5,
    /// Leased messages failed and are pending again, each with a not-before time.
    Failed = 6,
    /// Leases end at other times.
    Extended = 7,
    /// Messages left: acked, purged, dropped.
    Removed = 8,
    /// Messages moved to another queue: dead-lettered or redriven.
    Moved = 9,
    /// A runtime configuration entry.
    Config = 10,
    /// Counters and switches of the whole shard.
    Shard = 11,
    /// Leased messages went back to their place; the delivery counts, no failure does.
    Requeued = 12,
    /// Messages with their whole state: in snapshots and backups.
    Image = 13,
    /// Pages of one lane: in snapshots.
    Pages = 14,
    /// The messages of a page are in memory from here on.
    PageLoaded = 15,
    /// Deduplication keys: in snapshots and backups.
    Remembered = 16,
    /// A snapshot counts from here on: the log may have lost what lies before its position.
    Snapshot = 17,
    /// Charges of throttles, what became of them, and the state of buckets.
    Throttle = 18,
    /// What a script said of messages that were stored without it, or failed to say.
    Classified = 19,
    /// An API key was made or revoked, or what is remembered of those that are gone.
    ApiKey = 20,
    /// What an API key may do.
    Acl = 21,
    /// A virtual host was made or deleted, or what is remembered of those that are gone.
    Vhost = 22,
    /// An exchange was declared, or exchanges are gone.
    Exchange = 23,
    /// A binding was made or removed.
    Binding = 24,
    /// A user was made, changed or deleted, or what is remembered of those that are gone.
    User = 25,
    /// What a user may do.
    Permission = 26,
    /// Records that happened together: all of them count, or none.
    Atomic = 27,
    /// What became of keys of a virtual host.
    Keys = 28,
}

impl Kind {
    pub(crate) const fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Queue,
            2 => Self::QueueDeleted,
            3 => Self::Stored,
            4 => Self::Leased,
            5 => Self::Returned,
            6 => Self::Failed,
            7 => Self::Extended,
            8 => Self::Removed,
            9 => Self::Moved,
            10 => Self::Config,
            11 => Self::Shard,
            12 => Self::Requeued,
            13 => Self::Image,
            14 => Self::Pages,
            15 => Self::PageLoaded,
            16 => Self::Remembered,
            17 => Self::Snapshot,
            18 => Self::Throttle,
            19 => Self::Classified,
            20 => Self::ApiKey,
            21 => Self::Acl,
            22 => Self::Vhost,
            23 => Self::Exchange,
            24 => Self::Binding,
            25 => Self::User,
            26 => Self::Permission,
            27 => Self::Atomic,
            28 => Self::Keys,
            _ => return None,
        })
    }
}

/// Why messages moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum MoveReason {
    /// To the dead-letter queue: counters are kept until it is redriven.
    DeadLetter = 1,
    /// Back from it: attempts start again, `redrives` grows.
    Redrive = 2,
    /// To the dead-letter queue, as no script could classify it: it was never delivered.
    Unclassified = 3,
}

/// Begins a record in `out`. `term` and `index` are for a replicated log and 0 here.
pub(crate) fn begin(out: &mut Vec<u8>, kind: Kind, queue: QueueId, now: Millis) {
    out.clear();
    out.push(kind as u8);
    out.push(VERSION);
    out.extend_from_slice(&queue.0.to_be_bytes());
    out.extend_from_slice(&0_u32.to_be_bytes());
    out.extend_from_slice(&0_u64.to_be_bytes());
    out.extend_from_slice(&now.0.to_be_bytes());
}

/// The record that says that snapshot `sequence` counts.
#[must_use]
pub fn snapshot_record(now: Millis, sequence: u64) -> Vec<u8> {
    let mut record = Vec::new();
    begin(&mut record, Kind::Snapshot, QueueId(0), now);
    record.extend_from_slice(&sequence.to_be_bytes());
    record
}

/// The number of the snapshot that a record says counts; `None` for all other records.
#[must_use]
pub fn named_snapshot(record: &[u8]) -> Option<u64> {
    let mut reader = Reader::new(record);
    let header = reader.header().ok()?;
    (header.kind == Kind::Snapshot).then(|| reader.u64().ok())?
}

/// Whether contents of messages may lie in a record. All others are read by recovery only.
#[must_use]
pub fn may_hold_contents(record: &[u8]) -> bool {
    matches!(
        record.first().copied().and_then(Kind::from_byte),
        Some(Kind::Stored | Kind::Classified | Kind::Atomic | Kind::Image)
    )
}

/// Appends a u32 length. Contents and counts are bounded far below 4 GiB before they come here.
pub(crate) fn put_len(out: &mut Vec<u8>, len: usize) {
    let len = u32::try_from(len).unwrap_or(u32::MAX);
    out.extend_from_slice(&len.to_be_bytes());
}

/// Appends bytes of at most 65,535 with their u16 length.
pub(crate) fn put_short(out: &mut Vec<u8>, bytes: &[u8]) {
    let len = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    out.extend_from_slice(&len.to_be_bytes());
    out.extend_from_slice(bytes.get(..usize::from(len)).unwrap_or_default());
}

/// Appends bytes with their u32 length.
pub(crate) fn put_long(out: &mut Vec<u8>, bytes: &[u8]) {
    put_len(out, bytes.len());
    out.extend_from_slice(bytes);
}

/// Appends a number in 7-bit groups, least significant first.
pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    #[expect(clippy::cast_possible_truncation, reason = "below 0x80")]
    out.push(value as u8);
}

/// Most positions in one record: writers split before, readers refuse more.
pub(crate) const POSITIONS_MAX: usize = 1 << 20;

/// Appends positions in the order given, as runs of consecutive ones: the count, then per run the
/// distance of its start from the end of the run before (zigzag) and its length.
pub(crate) fn put_positions(out: &mut Vec<u8>, positions: &[u64]) {
    put_len(out, positions.len());
    let mut end = 0_u64;
    let mut rest = positions;
    while let Some(start) = rest.first().copied() {
        let run = (start..=u64::MAX).zip(rest);
        let expected = run.take_while(|(a, b)| a == *b).count();
        let distance = start.wrapping_sub(end).cast_signed();
        put_varint(out, ((distance << 1) ^ (distance >> 63)).cast_unsigned());
        put_varint(out, expected as u64);
        end = start.wrapping_add(expected as u64);
        rest = rest.get(expected..).unwrap_or_default();
    }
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
