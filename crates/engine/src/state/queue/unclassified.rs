//! What is known about a message that its script has not classified.

use super::QueueState;
use super::entries::Slot;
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

/// The idempotency key of a message that is not a publisher's repeat. It is not UTF-8.
const EXEMPT: &[u8] = &[0xff];

impl Unclassified {
    /// The state of a message that its script's result must not turn into a duplicate.
    pub(crate) fn exempt() -> Self {
        Self {
            idempotency_key: EXEMPT.into(),
            ..Self::default()
        }
    }

    pub(crate) fn is_exempt(&self) -> bool {
        *self.idempotency_key == *EXEMPT
    }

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

/// A dead letter stays unclassified, but has no further state until it is redriven.
pub(crate) fn forget_tries(queue: &mut QueueState, slot: Slot) {
    if let Some(all) = queue.unclassified.allocated_mut() {
        all.remove(&slot);
    }
}
