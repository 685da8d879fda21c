//! The deduplication keys of a `Remembered` record, and how their messages left
//! ([ADR 42](../../../../docs/development/adr/0042-key-outcomes.md)).

use core::num::NonZeroU8;

use siphasher::sip::SipHasher13;
use tanda_model::{DepartureReason, MessageId, Millis, ReplayError};

use super::reader::Reader;

/// The last byte of a `Removed` record whose keys get an [`Outcome`]. Because the record decides
/// that, all replicas agree.
pub(crate) const KEEPS_OUTCOMES: u8 = 1;

/// Encodes `left: None`.
const NOT_LEFT: u64 = u64::MAX;
/// In any other time: an outcome follows.
const HAS_OUTCOME: u64 = 1 << 63;
/// The latest start of a window that can be encoded.
pub(crate) const LEFT_MAX: Millis = Millis(HAS_OUTCOME - 2);
/// In the code of an outcome. The other bits are the departure reason.
const FROM_DEAD_LETTER_QUEUE: u8 = 1 << 7;

/// A deduplication key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyImage {
    pub(crate) key: u128,
    /// The message that has the key.
    pub(crate) id: MessageId,
    /// When that message was removed; `None` if it is still queued.
    pub(crate) left: Option<Millis>,
    /// `None` if the message is queued, or left before format version 7.
    pub(crate) outcome: Option<Outcome>,
}

/// How the message of a key left, and whose it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    code: NonZeroU8,
    tenant_tag: [u8; 6],
}

impl KeyImage {
    /// The key of a queued message.
    pub(crate) const fn held(key: u128, id: MessageId) -> Self {
        Self {
            key,
            id,
            left: None,
            outcome: None,
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.key.to_be_bytes());
        out.extend_from_slice(&self.id.to_bytes());
        let Some(left) = self.left else {
            return out.extend_from_slice(&NOT_LEFT.to_be_bytes());
        };
        let flag = self.outcome.map_or(0, |_| HAS_OUTCOME);
        out.extend_from_slice(&(left.min(LEFT_MAX).0 | flag).to_be_bytes());
        if let Some(outcome) = self.outcome {
            out.push(outcome.code.get());
            out.extend_from_slice(&outcome.tenant_tag);
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let mut image = Self::held(reader.u128()?, MessageId(reader.u128()?));
        let left = reader.u64()?;
        if left != NOT_LEFT {
            image.left = Some(Millis(left & !HAS_OUTCOME));
            let outcome = (left & HAS_OUTCOME != 0).then(|| Outcome::decode(reader));
            image.outcome = outcome.transpose()?;
        }
        Ok(image)
    }

    /// Whether the message that has left had this fairness key; `None` without an outcome.
    pub(crate) fn belongs_to(&self, fairness_key: &str) -> Option<bool> {
        Some(self.outcome?.tenant_tag == tenant_tag(self.key, fairness_key))
    }
}

impl Outcome {
    pub(crate) fn new(key: u128, fairness_key: &str, reason: DepartureReason) -> Self {
        Self {
            // No reason has the number 0 or 128.
            code: NonZeroU8::new(reason as u8 & !FROM_DEAD_LETTER_QUEUE).unwrap_or(NonZeroU8::MAX),
            tenant_tag: tenant_tag(key, fairness_key),
        }
    }

    /// Marks the reason as that of the automatic dead-letter queue.
    pub(crate) fn in_dead_letter_queue(mut self) -> Self {
        self.code |= FROM_DEAD_LETTER_QUEUE;
        self
    }

    pub(crate) const fn reason(self) -> DepartureReason {
        DepartureReason::from_code(self.code.get() & !FROM_DEAD_LETTER_QUEUE)
    }

    pub(crate) const fn is_from_dead_letter_queue(self) -> bool {
        self.code.get() & FROM_DEAD_LETTER_QUEUE != 0
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let code = NonZeroU8::new(reader.u8()?);
        let mut tenant_tag = [0; 6];
        tenant_tag.copy_from_slice(reader.bytes(6)?);
        Ok(Self {
            code: code.ok_or_else(|| reader.problem("a key has the departure reason 0"))?,
            tenant_tag,
        })
    }
}

/// The hash is keyed, so two fairness keys that collide for one message do not for any other.
fn tenant_tag(key: u128, fairness_key: &str) -> [u8; 6] {
    let hash = SipHasher13::new_with_key(&key.to_be_bytes()).hash(fairness_key.as_bytes());
    let [tag @ .., _, _] = hash.to_be_bytes();
    tag
}
