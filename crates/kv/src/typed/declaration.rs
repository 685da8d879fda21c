//! What a key of the published dialect stores beside its body. The encoding is part of the log's
//! format (`docs/development/formats/records.md`), so variants and fields may only be appended.

use serde::{Deserialize, Serialize};
use tanda_base::encode::put_long;
use tanda_base::{Millis, Reader, ReplayError};

use super::{DataType, Precondition, invalid};
use crate::datum::Datum;
use crate::op::{KvError, ListSide};

/// The type of a key, and what that type stores beside the body.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Declaration {
    /// The type that clients see.
    pub data_type: DataType,
    /// The rest of the declaration.
    pub state: State,
}

/// The part of a declaration that depends on its type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum State {
    /// The type needs only the body.
    None,
    /// An array whose items all have this type.
    Typed(DataType),
    /// A list that drops its oldest items beyond this number.
    Capacity(usize),
    /// A blocking queue that takes no more items.
    Closed,
    /// The last sequence number that an element received.
    Sequence(u64),
    /// A stream.
    Stream {
        /// The ID of the last entry.
        last: (u64, u64),
        /// The number of entries.
        length: u64,
    },
    /// The name of a consumer group.
    Name(Box<str>),
    /// A lock or a lease.
    Lease(Lease),
    /// A barrier.
    Barrier {
        /// The number of participants that it waits for.
        target: usize,
    },
    /// A semaphore.
    Semaphore {
        /// The number of permits.
        limit: u64,
        /// The permits that are taken.
        in_use: u64,
    },
    /// A rate limiter.
    Bucket(Bucket),
    /// The marker of the object with this ID, or with 0 of one that is being created.
    Marker {
        /// The ID of the queue or exchange.
        object: u64,
        /// The last sequence number that a message received.
        sequence: u64,
    },
    /// An upload that is not committed.
    Upload(Box<Upload>),
    /// The chunks of a committed blob.
    Chunks,
}

/// The holder of a lock or a lease.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Lease {
    /// The holder's name.
    pub owner: Box<str>,
    /// The token that renews or releases the lease.
    pub token: Box<str>,
    /// Zero if the lease is new or released.
    pub until: Millis,
    /// The holder used `lock.acquire`, and has only the fencing token.
    pub is_fenced: bool,
}

/// A token bucket.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Bucket {
    /// The most tokens that the bucket holds.
    pub capacity: f64,
    /// The tokens that the bucket gains each second.
    pub refill_per_second: f64,
    /// The tokens at `at`.
    pub tokens: f64,
    /// The time of the last refill.
    pub at: Millis,
}

/// A value that arrives in chunks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Upload {
    /// The key that the commit writes.
    pub key: Box<str>,
    /// The announced size.
    pub total_bytes: u64,
    /// The size of the chunks so far.
    pub received_bytes: u64,
    /// When the key will expire.
    pub expires_at: Option<Millis>,
    /// The conditions of the commit.
    pub precondition: Precondition,
    /// The only connection that may continue the upload.
    pub connection: Option<u128>,
}

/// Keys in different namespaces may have the same name. Clients see only `Keys`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Namespace {
    Keys,
    Markers,
    Uploads,
    Chunks,
}

impl Declaration {
    /// Appends the declaration with its length.
    pub fn encode(&self, out: &mut Vec<u8>) {
        // Writing to a vector cannot fail.
        put_long(out, &postcard::to_vec(self).unwrap_or_default());
    }

    /// Reads what [`Self::encode`] wrote.
    ///
    /// # Errors
    /// The declaration is truncated or malformed.
    pub fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let decoded = postcard::from_bytes(reader.long_bytes()?);
        decoded.map_err(|error| reader.problem(&format!("an invalid declaration ({error})")))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let texts = if let State::Upload(upload) = &self.state {
            size_of::<Upload>() + upload.key.len()
        } else if let State::Name(name) = &self.state {
            name.len()
        } else {
            let lease = self.state.lease();
            lease.map_or(0, |it| it.owner.len() + it.token.len())
        };
        size_of::<Self>() + texts
    }
}

impl State {
    pub(crate) const fn namespace(&self) -> Namespace {
        if matches!(self, Self::Marker { .. }) {
            Namespace::Markers
        } else if matches!(self, Self::Upload(_)) {
            Namespace::Uploads
        } else if matches!(self, Self::Chunks) {
            Namespace::Chunks
        } else {
            Namespace::Keys
        }
    }

    pub(crate) const fn lease(&self) -> Option<&Lease> {
        let Self::Lease(lease) = self else {
            return None;
        };
        Some(lease)
    }

    pub(crate) const fn object_id(&self) -> Option<u64> {
        let Self::Marker { object, .. } = self else {
            return None;
        };
        Some(*object)
    }

    /// Checks that a list may take these items.
    pub(crate) fn check_items(&self, items: &[Datum], side: ListSide) -> Result<(), KvError> {
        if let Self::Typed(wanted) = self
            && let Some(item) = items.iter().find(|it| it.data_type() != *wanted)
        {
            let (wanted, found) = (wanted.name(), item.data_type().name());
            return invalid(format!(
                "the value must have the type {wanted}, not {found}"
            ));
        }
        match (self, side) {
            (Self::Closed, _) => invalid(CLOSED),
            (Self::Capacity(_), ListSide::Front) => {
                invalid("a ring buffer takes items only at its back")
            }
            _ => Ok(()),
        }
    }
}

pub(super) const CLOSED: &str = "the queue is closed";

impl Lease {
    /// The lease of a holder that used `lock.acquire`.
    pub fn fenced(until: Millis) -> Self {
        Self {
            until,
            is_fenced: true,
            ..Self::default()
        }
    }

    pub(crate) fn is_held(&self, now: Millis) -> bool {
        now < self.until && (self.is_fenced || !self.token.is_empty())
    }
}
