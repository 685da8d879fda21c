//! The times from which a message's expiry follows, if its enqueue time is not enough.

use tanda_model::{Millis, ReplayError};

use super::definition::put_u64;
use super::reader::Reader;

/// Takes the place of a fixed time if both times follow.
const HAS_BOTH: u64 = 0;

/// The times that decide when a message expires. They do not include the queue's TTL, so that a
/// change of that TTL applies to stored messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lifetime {
    /// When the message expires whatever the queue's TTL, or `NEVER`.
    pub(crate) ends_at: Millis,
    /// When the queue's TTL starts to count, or `NEVER`.
    pub(crate) ttl_from: Millis,
}

impl Lifetime {
    pub(crate) const fn fixed(ends_at: Millis) -> Self {
        Self {
            ends_at,
            ttl_from: Millis::NEVER,
        }
    }

    /// The expiry time in a queue with this TTL.
    pub(crate) fn end(self, ttl_ms: Option<u64>) -> Option<Millis> {
        let by_queue = ttl_ms.map_or(Millis::NEVER, |ms| self.ttl_from.after_ms(ms));
        Some(self.ends_at.min(by_queue)).filter(|at| *at != Millis::NEVER)
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        if self.ttl_from != Millis::NEVER || self.ends_at.0 == HAS_BOTH {
            put_u64(out, HAS_BOTH);
            put_u64(out, self.ttl_from.0);
        }
        put_u64(out, self.ends_at.0);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        Ok(match reader.u64()? {
            HAS_BOTH => Self {
                ttl_from: reader.millis()?,
                ends_at: reader.millis()?,
            },
            ends_at => Self::fixed(Millis(ends_at)),
        })
    }
}
