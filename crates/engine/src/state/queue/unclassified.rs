//! What is known about a message that its script has not classified.

use crate::record::classified::UnclassifiedFields;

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

impl Unclassified {
    /// As it is recorded.
    pub(crate) fn fields(&self) -> UnclassifiedFields<'_> {
        UnclassifiedFields {
            tries: self.tries,
            timeouts: self.timeouts,
            version: self.version,
            dedup: self.dedup,
            idempotency_key: &self.idempotency_key,
        }
    }

    /// As it was recorded.
    pub(crate) fn of(fields: UnclassifiedFields<'_>) -> Self {
        Self {
            tries: fields.tries,
            timeouts: fields.timeouts,
            version: fields.version,
            dedup: fields.dedup,
            idempotency_key: fields.idempotency_key.into(),
        }
    }
}
