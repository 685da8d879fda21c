//! The reasons that `x-death` and the records of waiting dead letters distinguish.

use tanda_model::{DeadLetterReason, Millis};

/// Why a message was dead-lettered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// A consumer rejected the message.
    Rejected,
    /// The TTL expired.
    Expired,
    /// The queue was full.
    MaxLength,
    /// The message was requeued too often.
    DeliveryLimit,
}

impl Reason {
    /// The inverse of [`Self::public`].
    pub(crate) fn of_public(reason: DeadLetterReason) -> Self {
        let mut all = [Self::Expired, Self::MaxLength, Self::DeliveryLimit].into_iter();
        all.find(|it| it.public() == reason)
            .unwrap_or(Self::Rejected)
    }

    /// The value used in headers.
    pub(crate) const fn name(self) -> &'static str {
        self.public().name()
    }

    pub(crate) const fn public(self) -> DeadLetterReason {
        match self {
            Self::Rejected => DeadLetterReason::Rejected,
            Self::Expired => DeadLetterReason::Expired,
            Self::MaxLength => DeadLetterReason::MaxLength,
            Self::DeliveryLimit => DeadLetterReason::DeliveryLimit,
        }
    }

    /// The sentinel not-before time that encodes this reason in a record. No real time is this
    /// early.
    pub(crate) const fn marker(self) -> Millis {
        Millis(match self {
            Self::Rejected => 1,
            Self::Expired => 2,
            Self::MaxLength => 3,
            Self::DeliveryLimit => 4,
        })
    }

    /// Decodes a sentinel not-before time.
    pub(crate) fn of_marker(marker: Millis) -> Option<Self> {
        let all = [
            Self::Rejected,
            Self::Expired,
            Self::MaxLength,
            Self::DeliveryLimit,
        ];
        all.into_iter().find(|reason| reason.marker() == marker)
    }
}
