//! Why a message was dead-lettered, as stored in its content.
//!
//! The cause is a hidden attribute, so it follows the message into pages, snapshots and backups and
//! costs no memory.

use serde::{Deserialize, Serialize};

use crate::Content;

/// Why a message was dead-lettered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[repr(u8)]
pub enum DeadLetterReason {
    /// A consumer rejected the message.
    Rejected = 1,
    /// The TTL expired.
    Expired = 2,
    /// The queue was full.
    MaxLength = 3,
    /// The message was requeued more often than `x-delivery-limit` allows.
    DeliveryLimit = 4,
    /// A consumer reported a failure on the last attempt.
    MaxAttempts = 5,
    /// The lease of the last attempt expired.
    LeaseExpired = 6,
    /// The `on_failure` script chose to dead-letter the message.
    OnFailure = 7,
    /// The `on_enqueue` script failed on the message too often.
    Unclassified = 8,
}

/// The reason and the last error of a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetterCause {
    /// The reason.
    pub reason: DeadLetterReason,
    /// The consumer's or the script's error, of at most [`Self::ERROR_BYTES_MAX`].
    pub error: Option<String>,
    /// The source queue in `x-death`; `None` for a message that moved to its queue's own
    /// dead-letter queue.
    pub queue: Option<String>,
}

impl DeadLetterReason {
    /// Every reason.
    pub const ALL: [Self; 8] = [
        Self::Rejected,
        Self::Expired,
        Self::MaxLength,
        Self::DeliveryLimit,
        Self::MaxAttempts,
        Self::LeaseExpired,
        Self::OnFailure,
        Self::Unclassified,
    ];

    /// A stable machine-readable name; for the first four, the one in `x-death`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rejected => "rejected",
            Self::Expired => "expired",
            Self::MaxLength => "maxlen",
            Self::DeliveryLimit => "delivery_limit",
            Self::MaxAttempts => "max_attempts",
            Self::LeaseExpired => "lease_expired",
            Self::OnFailure => "on_failure",
            Self::Unclassified => "unclassified",
        }
    }
}

impl DeadLetterCause {
    /// A longer error is truncated.
    pub const ERROR_BYTES_MAX: usize = 1024;
    /// The attribute's name is not UTF-8, so no script can set it and no key can refer to it.
    pub const ATTRIBUTE: &[u8] = &[0xfd];

    /// The latest recorded cause in a whole content, with its attributes. A redriven message
    /// keeps it. `x-death` headers that a client wrote are ignored.
    #[must_use]
    pub fn of(content: Content<'_>) -> Option<Self> {
        let stored = content.attribute(Self::ATTRIBUTE);
        let stored = stored.and_then(<[u8]>::split_first);
        let header = |name: &str| {
            content.attribute(b"")?;
            let value = content.header(name.as_bytes())?;
            Some(String::from_utf8_lossy(&value).into_owned())
        };
        let mut reasons = DeadLetterReason::ALL.into_iter();
        let reason = if let Some((code, _)) = stored {
            reasons.find(|it| *it as u8 == *code)?
        } else {
            let name = header("x-last-death-reason")?;
            reasons.find(|it| it.name() == name)?
        };
        let is_routed = stored.is_none() || reason == DeadLetterReason::DeliveryLimit;
        let error = stored.map(|(_, error)| error).filter(|it| !it.is_empty());
        Some(Self {
            reason,
            error: error.map(|it| String::from_utf8_lossy(it).into_owned()),
            queue: is_routed.then(|| header("x-last-death-queue")).flatten(),
        })
    }

    /// The value of the attribute.
    pub fn encode(reason: DeadLetterReason, error: &[u8]) -> Vec<u8> {
        let error = error.get(..Self::ERROR_BYTES_MAX + 4).unwrap_or(error);
        let error = String::from_utf8_lossy(error);
        let kept = error.get(..error.floor_char_boundary(Self::ERROR_BYTES_MAX));
        [&[reason as u8], kept.unwrap_or_default().as_bytes()].concat()
    }
}
