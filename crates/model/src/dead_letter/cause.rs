//! Why a message was dead-lettered, as stored in its content.
//!
//! The cause is a hidden attribute, so it follows the message into pages, snapshots and backups and
//! costs no memory. It also outlasts the dead-lettering that it describes, so a second attribute,
//! the [`Stamp`], identifies that one.

use serde::{Deserialize, Serialize};

use crate::content::put_attributes;
use crate::{Content, Millis};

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

    /// The closest of RabbitMQ's four reasons, which are all that its clients expect in `x-death`.
    #[must_use]
    pub const fn in_x_death(self) -> Self {
        match self {
            Self::Rejected | Self::Expired | Self::MaxLength | Self::DeliveryLimit => self,
            Self::MaxAttempts | Self::LeaseExpired | Self::OnFailure => Self::Rejected,
            Self::Unclassified => Self::DeliveryLimit,
        }
    }
}

impl DeadLetterCause {
    /// A longer error is truncated.
    pub const ERROR_BYTES_MAX: usize = 1024;

    /// The latest recorded cause in a whole content, with its attributes. A redriven message
    /// keeps it. `x-death` headers that a client wrote are ignored.
    #[must_use]
    pub fn of(content: Content<'_>) -> Option<Self> {
        let header = |name: &str| {
            content.attribute(b"")?;
            let value = content.header(name.as_bytes())?;
            Some(String::from_utf8_lossy(&value).into_owned())
        };
        let stored = StoredCause::of(content);
        let reason = stored.map(|it| it.reason).or_else(|| {
            let name = header("x-last-death-reason")?;
            DeadLetterReason::ALL
                .into_iter()
                .find(|it| it.name() == name)
        })?;
        let is_routed = stored.is_none_or(StoredCause::is_routed);
        Some(Self {
            reason,
            error: stored.and_then(StoredCause::error).map(str::to_owned),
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

/// The attributes of a cause.
#[derive(Clone, Copy, Debug)]
pub struct StoredCause<'a> {
    /// The reason.
    pub reason: DeadLetterReason,
    /// As from [`DeadLetterCause::encode`].
    pub value: &'a [u8],
    /// `None` if release 0.1.1 stored the cause.
    pub stamp: Option<Stamp<'a>>,
}

/// The dead-lettering that a stored cause describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stamp<'a> {
    /// The one that sent this copy through an exchange, and is the newest in its `x-death`.
    Routed,
    /// The one that takes or took this message out of `queue`.
    Local {
        /// The source queue.
        queue: &'a str,
        /// The wall time.
        at: Millis,
        /// The message's redrives until then.
        redrives: u16,
    },
}

/// The names are not UTF-8, so no script can set them and no key can refer to them.
const CAUSE: &[u8] = &[0xfd];
const STAMP: &[u8] = &[0xfc];

impl<'a> StoredCause<'a> {
    /// The cause in a whole content, with its attributes.
    pub fn of(content: Content<'a>) -> Option<Self> {
        let mut attributes = content.attributes();
        let (_, value) = attributes.find(|(name, _)| *name == CAUSE)?;
        // Release 0.1.1 appends a new cause after the stamp of the one that it replaces.
        let stamp = attributes.next().filter(|(name, _)| *name == STAMP);
        let code = *value.first()?;
        Some(Self {
            reason: DeadLetterReason::ALL
                .into_iter()
                .find(|it| *it as u8 == code)?,
            value,
            stamp: stamp.and_then(|(_, bytes)| Stamp::decode(bytes)),
        })
    }

    /// The last error, if there was one.
    pub fn error(self) -> Option<&'a str> {
        str::from_utf8(self.value.get(1..)?)
            .ok()
            .filter(|it| !it.is_empty())
    }

    /// Whether the cause came through an exchange. Release 0.1.1 sends only the delivery limit
    /// that way, and stores it for no other purpose.
    pub fn is_routed(self) -> bool {
        let is_limit = self.reason == DeadLetterReason::DeliveryLimit;
        self.stamp.map_or(is_limit, |it| it == Stamp::Routed)
    }

    /// Whether the cause is from before the message's present stay in `source`.
    pub fn is_stale(self, source: &str, redrives_now: u16) -> bool {
        match self.stamp {
            Some(Stamp::Local {
                queue, redrives, ..
            }) => (queue, redrives) != (source, redrives_now),
            Some(Stamp::Routed) => true,
            // The message may have waited for its exchange since before an upgrade.
            None => self.reason != DeadLetterReason::DeliveryLimit,
        }
    }

    /// The attributes of a cause with this value that has passed an exchange.
    pub const fn routed(value: &'a [u8]) -> [(&'a [u8], &'a [u8]); 2] {
        [(CAUSE, value), (STAMP, &[])]
    }

    /// A copy of `content` in which `new`, a value with its stamp, replaces any earlier cause.
    pub fn replace(content: Content<'_>, new: Option<(&[u8], Stamp<'_>)>) -> Vec<u8> {
        let new = new.map(|(value, stamp)| (value, stamp.encode()));
        let others = content.attributes();
        let mut pairs: Vec<_> = others
            .filter(|(name, _)| ![CAUSE, STAMP].contains(name))
            .collect();
        if let Some((value, stamp)) = &new {
            pairs.extend([(CAUSE, *value), (STAMP, stamp)]);
        }
        let mut out = content.without_attributes().to_vec();
        put_attributes(&mut out, pairs.into_iter());
        out
    }
}

impl<'a> Stamp<'a> {
    fn decode(bytes: &'a [u8]) -> Option<Self> {
        if bytes.is_empty() {
            return Some(Self::Routed);
        }
        let (at, rest) = bytes.split_first_chunk()?;
        let (redrives, queue) = rest.split_first_chunk()?;
        Some(Self::Local {
            queue: str::from_utf8(queue).ok()?,
            at: Millis(u64::from_be_bytes(*at)),
            redrives: u16::from_be_bytes(*redrives),
        })
    }

    fn encode(self) -> Vec<u8> {
        match self {
            Self::Routed => Vec::new(),
            Self::Local {
                queue,
                at,
                redrives,
            } => [
                &at.0.to_be_bytes()[..],
                &redrives.to_be_bytes(),
                queue.as_bytes(),
            ]
            .concat(),
        }
    }
}
