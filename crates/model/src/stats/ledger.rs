//! The ledger of a queue: how many messages have arrived, and why each one has left
//! ([ADR 27](../../../../docs/development/adr/0027-ledger.md)).

use core::ops::AddAssign;

use serde::{Deserialize, Serialize};

use crate::DeadLetterReason;

macro_rules! reasons {
    ($($(#[$doc:meta])* $variant:ident = $code:literal, $name:literal;)*) => {
        /// Why a message left its queue. The numbers are stored and sent to other nodes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum DepartureReason {
            $($(#[$doc])* $variant = $code,)*
        }

        impl DepartureReason {
            /// Every reason.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// The name in the HTTP API and in metrics.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// The reason with this number.
            #[must_use]
            pub const fn from_code(code: u8) -> Self {
                match code {
                    $($code => Self::$variant,)*
                    _ => Self::Other,
                }
            }
        }
    };
}

reasons! {
    /// A consumer acknowledged the message.
    Acknowledged = 1, "acknowledged";
    /// The message went to a consumer that does not acknowledge.
    DeliveredNoAck = 2, "delivered_no_ack";
    /// A dead-letter target took a message that was rejected or had used up its attempts.
    DeadLetteredRejected = 3, "dead_lettered_rejected";
    /// A dead-letter target took an expired message.
    DeadLetteredExpired = 4, "dead_lettered_expired";
    /// A dead-letter target took a message of a full queue.
    DeadLetteredOverflow = 5, "dead_lettered_overflow";
    /// A dead-letter target took a message that was requeued, or failed `on_enqueue`, too often.
    DeadLetteredDeliveryLimit = 6, "dead_lettered_delivery_limit";
    /// The message was rejected or had used up its attempts, and the queue has no target for it.
    DroppedRejected = 7, "dropped_rejected";
    /// The message expired, and the queue has no target for it.
    DroppedExpired = 8, "dropped_expired";
    /// The queue was full, and has no target for the message.
    DroppedOverflow = 9, "dropped_overflow";
    /// The message was requeued too often, and the queue has no target for it.
    DroppedDeliveryLimit = 10, "dropped_delivery_limit";
    /// The queue has a dead-letter target, but no queue took the message.
    DeadLetterDropped = 11, "dead_letter_dropped";
    /// The queue was purged.
    Purged = 12, "purged";
    /// An operator cancelled the message, or removed it with a filter.
    Cancelled = 13, "cancelled";
    /// An operator moved the message to another queue.
    Redriven = 14, "redriven";
    /// `on_enqueue` gave a stored message the deduplication key of another one.
    LateDuplicate = 15, "late_duplicate";
    /// The message was transient at a restart or a backup, or a salvage could not read it.
    NotRecovered = 16, "not_recovered";
    /// The queue was deleted. Only the broker's totals have this reason.
    QueueDeleted = 17, "queue_deleted";
    /// The queue was unused for too long. Only the broker's totals have this reason.
    QueueExpired = 18, "queue_expired";
    /// A later message of its ordering group took its place, by `debounce`.
    Replaced = 19, "replaced";
    /// A reason that only a later release knows.
    Other = 255, "other";
}

impl DepartureReason {
    /// The reason for a dead letter that a target took.
    #[must_use]
    pub const fn dead_lettered(cause: DeadLetterReason) -> Self {
        use DeadLetterReason as Cause;
        match cause {
            Cause::Rejected | Cause::MaxAttempts | Cause::LeaseExpired | Cause::OnFailure => {
                Self::DeadLetteredRejected
            }
            Cause::Expired => Self::DeadLetteredExpired,
            Cause::MaxLength => Self::DeadLetteredOverflow,
            Cause::DeliveryLimit | Cause::Unclassified => Self::DeadLetteredDeliveryLimit,
        }
    }

    /// The reason for a message whose queue has no dead-letter target for it.
    #[must_use]
    pub const fn dropped(cause: DeadLetterReason) -> Self {
        use DeadLetterReason as Cause;
        match cause {
            Cause::Rejected | Cause::MaxAttempts | Cause::LeaseExpired | Cause::OnFailure => {
                Self::DroppedRejected
            }
            Cause::Expired => Self::DroppedExpired,
            Cause::MaxLength => Self::DroppedOverflow,
            Cause::DeliveryLimit | Cause::Unclassified => Self::DroppedDeliveryLimit,
        }
    }
}

/// Counts of messages. For a queue, `arrived` equals its length plus the departures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    /// Messages that the queue has stored, with those that it held when the ledger began.
    pub arrived: u64,
    /// Publishes that the queue refused.
    pub refused: u64,
    /// Publishes that the queue did not store because it knew their deduplication key.
    pub duplicates: u64,
    /// The reasons that have occurred, sorted by number. A new reason does not change the format.
    departures: Vec<Departures>,
}

/// The messages that have left for the reason with this code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Departures {
    code: u8,
    count: u64,
}

impl Ledger {
    /// The ledger of a queue in which nothing has happened.
    pub const EMPTY: Self = Self {
        arrived: 0,
        refused: 0,
        duplicates: 0,
        departures: Vec::new(),
    };

    /// The number of messages that left for this reason.
    #[must_use]
    pub fn departed(&self, reason: DepartureReason) -> u64 {
        let counts = self.departures().filter(|(own, _)| *own == reason);
        counts.fold(0, |sum, (_, count)| sum.saturating_add(count))
    }

    /// The number of messages that left for any reason.
    #[must_use]
    pub fn departed_total(&self) -> u64 {
        self.departures()
            .fold(0, |sum, (_, count)| sum.saturating_add(count))
    }

    /// The reasons that have occurred, with their counts.
    pub fn departures(&self) -> impl ExactSizeIterator<Item = (DepartureReason, u64)> {
        let entries = self.departures.iter();
        entries.map(|it| (DepartureReason::from_code(it.code), it.count))
    }

    /// Counts messages that have left.
    #[inline]
    pub fn add_departures(&mut self, reason: DepartureReason, count: u64) {
        let code = reason as u8;
        match self.departures.iter_mut().find(|it| it.code == code) {
            Some(known) => known.count = known.count.saturating_add(count),
            None => self.add_reason(code, count),
        }
    }

    #[cold]
    fn add_reason(&mut self, code: u8, count: u64) {
        if count > 0 {
            let at = self.departures.partition_point(|it| it.code < code);
            self.departures.reserve_exact(1);
            self.departures.insert(at, Departures { code, count });
        }
    }
}

impl AddAssign<&Self> for Ledger {
    fn add_assign(&mut self, other: &Self) {
        self.arrived = self.arrived.saturating_add(other.arrived);
        self.refused = self.refused.saturating_add(other.refused);
        self.duplicates = self.duplicates.saturating_add(other.duplicates);
        for (reason, count) in other.departures() {
            self.add_departures(reason, count);
        }
    }
}

/// A queue's ledger and length at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueLedger {
    /// The queue's messages in any state, including dead letters that wait for their target.
    pub length: u64,
    /// The counts.
    pub ledger: Ledger,
}
