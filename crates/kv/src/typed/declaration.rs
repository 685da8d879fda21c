//! What a key of the published dialect stores beside its body. The encoding is part of the log's
//! format (`docs/formats/records.md`), so variants and fields may only be appended.

use serde::{Deserialize, Serialize};
use tanda_base::encode::put_long;
use tanda_base::{Millis, Reader, ReplayError};

use super::{DataType, Precondition, invalid};
use crate::datum::Datum;
use crate::op::{KvError, ListSide};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Declaration {
    pub(crate) data_type: DataType,
    pub(crate) state: State,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum State {
    None,
    /// An array whose items all have this type.
    Typed(DataType),
    /// A list that drops its oldest items beyond this number.
    Capacity(usize),
    /// A blocking queue that takes no more items.
    Closed,
    /// The last sequence number that an element received.
    Sequence(u64),
    Stream {
        last: (u64, u64),
        length: u64,
    },
    /// The name of a consumer group.
    Name(Box<str>),
    Lease(Lease),
    Barrier {
        target: usize,
    },
    Semaphore {
        limit: u64,
        in_use: u64,
    },
    Bucket(Bucket),
    /// The marker of the object with this ID, or with 0 of one that is being created.
    Marker {
        object: u64,
        sequence: u64,
    },
    Upload(Box<Upload>),
    /// The chunks of a committed blob.
    Chunks,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) owner: Box<str>,
    pub(crate) token: Box<str>,
    /// Zero if the lease is new or released.
    pub(crate) until: Millis,
    /// The holder used `lock.acquire`, and has only the fencing token.
    pub(crate) is_fenced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Bucket {
    pub(crate) capacity: f64,
    pub(crate) refill_per_second: f64,
    /// The tokens at `at`.
    pub(crate) tokens: f64,
    pub(crate) at: Millis,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Upload {
    pub(crate) key: Box<str>,
    pub(crate) total_bytes: u64,
    pub(crate) received_bytes: u64,
    /// When the key will expire.
    pub(crate) expires_at: Option<Millis>,
    pub(crate) precondition: Precondition,
    /// The only connection that may continue the upload.
    pub(crate) connection: Option<u128>,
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
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        // Writing to a vector cannot fail.
        put_long(out, &postcard::to_stdvec(self).unwrap_or_default());
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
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
    pub(crate) fn fenced(until: Millis) -> Self {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declarations_are_these_bytes() {
        let upload = Upload {
            key: "k".into(),
            total_bytes: 2,
            received_bytes: 1,
            expires_at: Some(Millis(3)),
            precondition: Precondition::default(),
            connection: Some(4),
        };
        let bucket = Bucket {
            capacity: 0.0,
            refill_per_second: 0.0,
            tokens: 2.0,
            at: Millis(5),
        };
        let (last, object) = ((1, 2), 6);
        let bucket_bytes = [&[10][..], &[0; 23], &[0x40, 5]].concat();
        for (state, bytes) in [
            (State::None, &[0][..]),
            (State::Typed(DataType::Integer), &[1, 3]),
            (State::Capacity(300), &[2, 0xac, 2]),
            (State::Closed, &[3]),
            (State::Chunks, &[13]),
            (State::Sequence(7), &[4, 7]),
            (State::Stream { last, length: 3 }, &[5, 1, 2, 3]),
            (State::Name("g".into()), &[6, 1, b'g']),
            (State::Lease(Lease::fenced(Millis(9))), &[7, 0, 0, 9, 1]),
            (State::Barrier { target: 2 }, &[8, 2]),
            (
                State::Semaphore {
                    limit: 2,
                    in_use: 1,
                },
                &[9, 2, 1],
            ),
            (State::Bucket(bucket), &bucket_bytes),
            (
                State::Marker {
                    object,
                    sequence: 1,
                },
                &[11, 6, 1],
            ),
            (
                State::Upload(Box::new(upload)),
                &[12, 1, b'k', 2, 1, 1, 3, 0, 0, 0, 1, 4],
            ),
        ] {
            let (data_type, mut out) = (DataType::List, Vec::new());
            let declaration = Declaration { data_type, state };
            declaration.encode(&mut out);
            assert_eq!(out[4..], [&[15], bytes].concat());
            assert_eq!(Declaration::decode(&mut Reader::new(&out)), Ok(declaration));
        }
    }
}
