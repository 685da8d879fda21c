//! What is known about a message that its script has not classified.

use crate::record::classified::UnclassifiedFields;

/// Extra state of an unclassified message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unclassified {
    /// Failed classification attempts.
    pub(crate) tries: u32,
    /// How many of the most recent attempts timed out.
    pub(crate) timeouts: u32,
    /// The script version that failed last.
    pub(crate) version: u64,
    /// The provisional deduplication key hash, from the producer's values.
    pub(crate) dedup: Option<u128>,
    /// The producer's idempotency key, if the deduplication key needs it later.
    pub(crate) idempotency_key: Box<[u8]>,
}

impl Unclassified {
    /// Converts to the record form.
    pub(crate) fn fields(&self) -> UnclassifiedFields<'_> {
        UnclassifiedFields {
            tries: self.tries,
            timeouts: self.timeouts,
            version: self.version,
            dedup: self.dedup,
            idempotency_key: &self.idempotency_key,
        }
    }

    /// Converts from the record form.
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
