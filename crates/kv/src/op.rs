//! Key-value commands and their replies.

use serde::{Deserialize, Serialize};
use tanda_base::{Millis, VhostId};

use crate::datum::{Datum, KeyType};
use crate::typed::{self, Document, Object, Right};

/// A key-value request. `F` is the [`KeyFilter`] of a scan.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KvRequest<F> {
    /// The virtual host.
    pub vhost: VhostId,
    /// Maximum bytes of payloads and names in the reply.
    pub answer_bytes_max: usize,
    /// The command.
    pub op: KvOp<F>,
}

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ListSide {
    /// Before the first item.
    Front,
    /// After the last item.
    Back,
}

/// An inclusive index range of a list or ranking. Indices start at 0; negative ones count from the
/// end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexRange {
    /// The first index.
    pub start: i64,
    /// The last index.
    pub stop: i64,
}

impl IndexRange {
    /// Resolves to a half-open range within `len`.
    pub(crate) fn within(self, len: usize) -> (usize, usize) {
        let len = i64::try_from(len).unwrap_or(i64::MAX);
        let from_end = |at: i64| if at < 0 { at.saturating_add(len) } else { at };
        let start = from_end(self.start).clamp(0, len);
        let end = from_end(self.stop).saturating_add(1).clamp(start, len);
        let index = |at: i64| usize::try_from(at).unwrap_or_default();
        (index(start), index(end))
    }
}

/// Selects members of a ranking.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum RankingSpan {
    /// By rank; counted from the highest score if reversed.
    Ranks(IndexRange),
    /// By score, inclusive.
    Scores {
        /// The lowest score.
        min: f64,
        /// The highest score.
        max: f64,
    },
}

/// Preconditions of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The key must not exist.
    pub if_absent: bool,
    /// The value must have this version; 0 = it must not exist.
    pub if_version: Option<u64>,
}

/// A key-value command. Key names have at most 65,535 bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum KvOp<F> {
    /// Reads a key.
    Read {
        /// The key.
        key: Box<str>,
        /// The read operation.
        read: KvRead,
    },
    /// Changes a key.
    Write {
        /// The key.
        key: Box<str>,
        /// The write operation.
        write: KvWrite,
    },
    /// Reads several values. Reply: `Values`.
    GetMany {
        /// The keys.
        keys: Vec<Box<str>>,
    },
    /// Lists keys. Reply: `Scanned`.
    Scan(KeyScan<F>),
    /// Pops an item from a list. Reply: `Taken`.
    Pop {
        /// The list.
        key: Box<str>,
        /// The end to pop from.
        side: ListSide,
        /// How long to wait for an item.
        wait_ms: u64,
    },
    /// Acquires a lock. Reply: `Locked`.
    Acquire {
        /// The lock.
        key: Box<str>,
        /// The lock's TTL, above zero.
        ttl_ms: u64,
        /// How long to wait for the lock.
        wait_ms: u64,
    },
    /// A command of the published dialect.
    Typed(Box<typed::Command<F>>),
}

/// A read of one key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum KvRead {
    /// Whether the key exists. Reply: `Bool`.
    Exists,
    /// The key's type. Reply: `Kind`.
    Kind,
    /// The remaining TTL. Reply: `TtlMs`.
    Ttl,
    /// A value. Reply: `Value`.
    Value,
    /// A counter. Reply: `Integer`.
    Counter,
    /// A field of a map. Reply: `Datum`.
    Field(Box<str>),
    /// All fields of a map. Reply: `Fields`.
    Fields,
    /// Items of a list. Reply: `Items`.
    Items(IndexRange),
    /// Whether a set has a member. Reply: `Bool`.
    Contains(Box<str>),
    /// All members of a set. Reply: `Members`.
    Members,
    /// The score of a ranking member. Reply: `Score`.
    Score(Box<str>),
    /// The rank of a ranking member. Reply: `Count`.
    Rank {
        /// The member.
        member: Box<str>,
        /// Counted from the highest score.
        reverse: bool,
    },
    /// Members of a ranking. Reply: `Ranked`.
    Range(RankingPart),
    /// The length of a collection of this type. Reply: `Count`.
    Length(KeyType),
}

/// A write to one key. `ttl_ms` is above zero and, unless stated otherwise, applies only if the
/// write creates the key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum KvWrite {
    /// Deletes the key. Reply: `Bool`.
    Delete,
    /// Sets the key's TTL. Reply: `ExpiresAt`.
    Expire {
        /// The new TTL.
        ttl_ms: u64,
    },
    /// Removes the key's TTL. Reply: `Bool`, whether it had one.
    Persist,
    /// Renames the key. Reply: `Bool`.
    Rename {
        /// The new name.
        to: Box<str>,
    },
    /// Sets a value and replaces its TTL. Reply: `Version`.
    SetValue {
        /// The value.
        value: Datum,
        /// The TTL.
        ttl_ms: Option<u64>,
        /// The precondition.
        condition: Condition,
    },
    /// Deletes a value. Reply: `Bool`.
    DeleteValue {
        /// The required version.
        if_version: Option<u64>,
    },
    /// Sets a value and returns the previous one. Reply: `Swapped`.
    SwapValue {
        /// The value.
        value: Datum,
        /// The TTL.
        ttl_ms: Option<u64>,
    },
    /// Adds to a counter. Reply: `Integer`.
    AddCounter {
        /// The increment.
        by: i64,
        /// The TTL.
        ttl_ms: Option<u64>,
    },
    /// Sets a counter. Reply: `Integer`.
    SetCounter {
        /// The new value.
        value: i64,
        /// The TTL.
        ttl_ms: Option<u64>,
    },
    /// Renews a lock. Reply: `ExpiresAt`.
    RenewLock {
        /// The holder's token.
        token: u64,
        /// The new TTL.
        ttl_ms: u64,
    },
    /// Releases a lock. Reply: `Bool`.
    ReleaseLock {
        /// The holder's token.
        token: u64,
    },
    /// Adds to a collection.
    Add {
        /// The elements to add.
        part: AddedPart,
        /// The collection's TTL.
        ttl_ms: Option<u64>,
    },
    /// Removes from a collection.
    Remove(RemovedPart),
}

/// Elements to add to a collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum AddedPart {
    /// Sets a map field. Reply: `Bool`, whether it is new.
    Field {
        /// The field.
        field: Box<str>,
        /// The value.
        value: Datum,
    },
    /// Adds to an integer map field. Reply: `Integer`.
    ToField {
        /// The field.
        field: Box<str>,
        /// The increment.
        by: i64,
    },
    /// Pushes list items. Reply: `Count`.
    Items {
        /// The items.
        values: Vec<Datum>,
        /// The end to push to.
        side: ListSide,
    },
    /// Adds set members. Reply: `Count`.
    Members(Vec<Box<str>>),
    /// Adds a ranking member or updates its score. Reply: `Bool`, whether it is new.
    Score {
        /// The member.
        member: Box<str>,
        /// The score; must be finite.
        score: f64,
    },
}

/// Elements to remove from a collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RemovedPart {
    /// A map field. Reply: `Bool`.
    Field(Box<str>),
    /// All list items outside this range. Reply: `Count`.
    ItemsBut(IndexRange),
    /// Set members. Reply: `Count`.
    Members(Vec<Box<str>>),
    /// A ranking member. Reply: `Bool`.
    Score(Box<str>),
}

/// A range query on a ranking.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct RankingPart {
    /// The members to return.
    pub span: RankingSpan,
    /// From the highest score down.
    pub reverse: bool,
    /// Maximum number of members.
    pub limit: Option<u64>,
}

/// A scan of keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyScan<F> {
    /// Only keys that this [`KeyFilter`] allows are returned.
    pub caller: F,
    /// Only names that match this pattern are returned.
    pub glob: Option<Box<str>>,
    /// The cursor from the previous reply.
    pub cursor: Option<Box<str>>,
    /// Maximum names in the reply.
    pub limit: usize,
}

/// Decides which keys a caller may use, where the request does not name them.
pub trait KeyFilter {
    /// Whether the caller may see the key `name`.
    fn allows(&self, name: &str) -> bool;

    /// Total length of the patterns that [`allows`](Self::allows) matches against a name. A scan
    /// uses it to bound its work.
    fn pattern_bytes(&self) -> usize;

    /// What the caller may do with the key `name`.
    fn rights(&self, name: &str) -> typed::Rights;
}

/// A value with its version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionedDatum {
    /// The value.
    pub value: Datum,
    /// The version.
    pub version: u64,
}

/// The result of a successful command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum KvReply {
    /// Whether the key or element exists, or was deleted, persisted, renamed, created or released.
    Bool(bool),
    /// A key's type.
    Kind(KeyType),
    /// When a key or lock expires.
    ExpiresAt(Millis),
    /// The remaining TTL; `None` = no expiry.
    TtlMs(Option<u64>),
    /// Names of keys.
    Scanned {
        /// The names.
        keys: Vec<Box<str>>,
        /// The cursor for the next call; `None` when the scan is complete.
        cursor: Option<Box<str>>,
    },
    /// The version of a value that was set.
    Version(u64),
    /// A value.
    Value(VersionedDatum),
    /// Values in the order of their keys.
    Values(Vec<Option<VersionedDatum>>),
    /// A value was swapped.
    Swapped {
        /// The previous value.
        previous: Option<Datum>,
        /// The new version.
        version: u64,
    },
    /// The value of a counter or integer field.
    Integer(i64),
    /// A field.
    Datum(Datum),
    /// Fields, sorted bytewise.
    Fields(Vec<(Box<str>, Datum)>),
    /// A length, a rank, or the number of elements added or removed.
    Count(u64),
    /// A popped list item.
    Taken {
        /// The item.
        item: Datum,
        /// Where to restore the item if the reply is not delivered.
        origin: Box<TakenFrom>,
    },
    /// Items of a list.
    Items(Vec<Datum>),
    /// Set members, sorted bytewise.
    Members(Vec<Box<str>>),
    /// The score of a member.
    Score(f64),
    /// Members of a ranking in order.
    Ranked(Vec<(Box<str>, f64)>),
    /// A lock was acquired.
    Locked {
        /// The lock.
        key: Box<str>,
        /// The fencing token.
        token: u64,
        /// When the lock expires.
        expires_at: Millis,
        /// The client waited for the lock, which is released if the reply is not delivered.
        waited: bool,
    },
    /// The result of a command of the published dialect.
    Document(Document),
    /// A permit of the semaphore with this id was acquired.
    Permit(u64),
    /// The command continues in one of the broker's queues or exchanges.
    Object(Box<Object>),
    /// Keys were deleted.
    Deleted {
        /// How many existed.
        count: u64,
        /// The names that belong to queues or exchanges, which the caller must delete.
        objects: Vec<(Box<str>, typed::DataType)>,
    },
}

/// The origin of a popped item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenFrom {
    /// The list.
    pub key: Box<str>,
    /// The end it was popped from.
    pub side: ListSide,
    pub(crate) id: u64,
    pub(crate) position: i64,
    pub(crate) bounds: (i64, i64),
    pub(crate) expires_at: u64,
    pub(crate) is_declared: bool,
}

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KvError {
    /// The key, field or member does not exist.
    NotFound,
    /// The key has another type, is a lock and cannot be renamed, or the field is not an integer.
    WrongType {
        /// The key's actual type.
        found: KeyType,
    },
    /// The key already exists.
    Exists,
    /// The value has another version.
    VersionConflict {
        /// The current version; 0 = the value does not exist.
        found: u64,
    },
    /// The sum overflows 64 bits.
    Overflow {
        /// The current value.
        value: i64,
    },
    /// The lock is already held.
    Held {
        /// When the lock expires.
        until: Millis,
    },
    /// The token is not the current holder's.
    StaleToken,
    /// The wait timed out.
    TimedOut,
    /// The command was cancelled.
    Cancelled,
    /// The reply would be too large.
    AnswerTooLarge {
        /// The limit.
        bytes_max: usize,
    },
    /// The cursor is invalid.
    BadCursor,
    /// The virtual host does not exist.
    VhostNotFound,
    /// `limits.keys_max` is reached.
    TooManyKeys {
        /// The limit.
        max: u32,
    },
    /// The virtual host uses too much memory; only commands that free space are accepted.
    LowMemory {
        /// Its use, and the limit.
        problem: String,
    },
    /// Disk or memory is full; only commands that free space are accepted.
    Storage,
    /// The key's type does not allow the command or one of its arguments, for this reason.
    Invalid(String),
    /// The caller lacks this right on the key.
    Forbidden(Right, Box<str>),
}

impl KvReply {
    /// Whether the command must be undone if this reply is not delivered.
    #[must_use]
    #[inline]
    pub const fn is_taken(&self) -> bool {
        matches!(
            self,
            Self::Taken { .. } | Self::Locked { waited: true, .. } | Self::Permit(_)
        )
    }

    /// Approximate heap usage, including data shared with the store.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let datum = |datum: &Datum| datum.memory_bytes();
        match self {
            Self::Scanned { keys: texts, .. } | Self::Members(texts) => texts_bytes(texts),
            Self::Value(it) => datum(&it.value),
            Self::Values(values) => {
                let values = values.iter().flatten();
                values.map(|it| datum(&it.value)).sum()
            }
            Self::Swapped { previous, .. } => previous.as_ref().map_or(0, datum),
            Self::Datum(it) | Self::Taken { item: it, .. } => datum(it),
            Self::Fields(fields) => fields.iter().map(|(name, it)| name.len() + datum(it)).sum(),
            Self::Items(items) => items.iter().map(datum).sum(),
            Self::Ranked(members) => {
                const SCORED: usize = size_of::<(Box<str>, f64)>();
                members.iter().map(|(name, _)| SCORED + name.len()).sum()
            }
            Self::Document(it) => it.memory_bytes(),
            Self::Deleted { objects, .. } => objects.iter().map(|it| it.0.len()).sum(),
            Self::Bool(_)
            | Self::Permit(_)
            | Self::Object(_)
            | Self::Kind(_)
            | Self::ExpiresAt(_)
            | Self::TtlMs(_)
            | Self::Version(_)
            | Self::Integer(_)
            | Self::Count(_)
            | Self::Score(_)
            | Self::Locked { .. } => 0,
        }
    }
}

impl<F> KvRequest<F> {
    /// Approximate memory usage.
    #[must_use]
    pub fn weight_bytes(&self) -> usize {
        let payload = match &self.op {
            KvOp::GetMany { keys } => texts_bytes(keys),
            KvOp::Write { write, .. } => write.weight_bytes(),
            KvOp::Typed(command) => command.weight_bytes(),
            KvOp::Read { .. } | KvOp::Scan(_) | KvOp::Pop { .. } | KvOp::Acquire { .. } => 0,
        };
        size_of::<Self>() + payload
    }
}

impl KvWrite {
    fn weight_bytes(&self) -> usize {
        match self {
            Self::SetValue { value, .. } | Self::SwapValue { value, .. } => value.memory_bytes(),
            Self::Add { part, .. } => match part {
                AddedPart::Field { value, .. } => value.memory_bytes(),
                AddedPart::Items { values, .. } => values.iter().map(Datum::memory_bytes).sum(),
                AddedPart::Members(members) => texts_bytes(members),
                AddedPart::ToField { .. } | AddedPart::Score { .. } => 0,
            },
            Self::Remove(RemovedPart::Members(members)) => texts_bytes(members),
            Self::Remove(_)
            | Self::Delete
            | Self::Expire { .. }
            | Self::Persist
            | Self::Rename { .. }
            | Self::DeleteValue { .. }
            | Self::AddCounter { .. }
            | Self::SetCounter { .. }
            | Self::RenewLock { .. }
            | Self::ReleaseLock { .. } => 0,
        }
    }
}

pub(crate) fn texts_bytes(texts: &[Box<str>]) -> usize {
    let bytes = texts.iter().map(|text| size_of::<Box<str>>() + text.len());
    bytes.sum()
}
