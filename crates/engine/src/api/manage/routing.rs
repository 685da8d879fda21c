//! Exchanges and routes.

use core::ops::Add;

use crate::Millis;

family! { Routing:
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match *self {}
    }
}

/// Messages that clients have published to an exchange since startup. A message counts only at the
/// exchange that it names, not at those that it passes afterwards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExchangeCounts {
    /// Messages received.
    pub publish_in: u64,
    /// Copies routed to queues and watches.
    pub publish_out: u64,
    /// Unroutable messages that were discarded.
    pub dropped: u64,
    /// Unroutable messages that were returned to the publisher.
    pub returned: u64,
}

impl Add for ExchangeCounts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            publish_in: self.publish_in + other.publish_in,
            publish_out: self.publish_out + other.publish_out,
            dropped: self.dropped + other.dropped,
            returned: self.returned + other.returned,
        }
    }
}

/// The routing key of recent unroutable messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentKey {
    /// The routing key.
    pub key: String,
    /// Messages since the key became one of the recent ones.
    pub count: u64,
    /// When the last of them was published.
    pub last_at: Millis,
}

/// An exchange that has had unroutable messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnroutableAt {
    /// The name; empty for the default exchange.
    pub exchange: String,
    /// The exchange's counters.
    pub counts: ExchangeCounts,
    /// Most recent first; never empty.
    pub recent_keys: Vec<RecentKey>,
}
