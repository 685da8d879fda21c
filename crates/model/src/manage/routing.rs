//! Exchanges and routes.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::ids::{ExchangeId, QueueIndex};
use crate::topology::binding::Binding;
use crate::{Destination, ExchangeInfo, Millis, PublishBatch, PublishError, Reading, VhostId};

family! { Routing:
    /// Reads the next exchanges.
    SampleExchanges {
        /// `None` means all virtual hosts.
        vhost: Option<VhostId>,
        /// 0, or the previous slice's `next`.
        from: u64,
    } -> Slice<ExchangeSample, u64>;
    /// Reads one exchange.
    SampleExchange {
        /// The virtual host.
        vhost: VhostId,
        /// Empty for the default exchange.
        name: String,
    } -> Option<Box<ExchangeSample>>;
    /// Reads the next bindings, including those of the default exchange. The reply is `None` if
    /// the filter names a queue or an exchange that does not exist.
    ReadBindings {
        /// The bindings to return.
        filter: BindingFilter,
        /// The default, or the previous slice's `next`.
        cursor: BindingCursor,
    } -> Option<Slice<BindingRow, BindingCursor>>;
    /// Routes a message without storing or counting it.
    TestRoute {
        /// One message.
        batch: PublishBatch,
    } -> Result<RouteTrace, PublishError>;
    /// Names the exchanges that pub/sub has created implicitly.
    ListImplicitExchanges {
        /// The virtual host.
        vhost: VhostId,
    } -> Vec<String>;
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match self {
            Self::SampleExchanges(slice) => size_of_val(slice.items.as_slice()),
            Self::ReadBindings(Some(slice)) => size_of_val(slice.items.as_slice()),
            Self::TestRoute(Ok(trace)) => size_of_val(trace.queues.as_slice()),
            Self::ListImplicitExchanges(names) => names.iter().map(String::len).sum(),
            Self::SampleExchange(_) | Self::ReadBindings(None) | Self::TestRoute(Err(_)) => 0,
        }
    }
}

/// A part of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slice<T, C> {
    /// May be empty even if more follow.
    pub items: Vec<T>,
    /// Where the list continues; `None` at its end.
    pub next: Option<C>,
}

/// An exchange with its statistics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExchangeSample {
    /// The virtual host.
    pub vhost: VhostId,
    /// The declaration.
    pub info: ExchangeInfo,
    /// Its policy.
    pub policy: Option<Box<crate::AppliedPolicy>>,
    /// The counters with their rates.
    pub rates: ExchangeCounts<Reading>,
    /// The routing keys of the last unroutable messages, most recent first.
    pub recent_keys: Vec<RecentKey>,
}

/// Selects bindings; `None` matches everything.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BindingFilter {
    /// Must be set if `source` or `destination` is.
    pub vhost: Option<VhostId>,
    /// The source exchange.
    pub source: Option<String>,
    /// The destination.
    pub destination: Option<Destination>,
}

/// A position in the list of bindings. It stays valid when bindings change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindingCursor(pub BindingPosition);

/// The contents of a [`BindingCursor`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BindingPosition {
    /// The default exchange's bindings, from this queue on.
    Queues(QueueIndex),
    /// From this exchange on, after this binding.
    Exchanges(ExchangeId, Option<Binding>),
}

impl Default for BindingCursor {
    fn default() -> Self {
        Self(BindingPosition::Queues(0))
    }
}

/// An entry of a list of bindings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindingRow {
    /// The virtual host.
    pub vhost: VhostId,
    /// The source exchange; empty for the default one.
    pub source: Arc<str>,
    /// The destination's name.
    pub destination: Arc<str>,
    /// The destination is an exchange, not a queue.
    pub is_to_exchange: bool,
    /// The binding key.
    pub key: Arc<str>,
    /// An AMQP field table without its length prefix.
    pub args: Bytes,
}

/// Where a message would go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteTrace {
    /// The queues that would receive it.
    pub queues: Vec<Arc<str>>,
    /// The exchanges that it would pass, in order, without the default exchange.
    pub exchanges: Vec<Arc<str>>,
    /// The number of matching watches.
    pub watches: usize,
}

/// Messages that clients have published to an exchange since startup. A message counts only at the
/// exchange that it names, not at those that it passes afterwards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExchangeCounts<T = u64> {
    /// Messages received.
    pub publish_in: T,
    /// Copies routed to queues and watches.
    pub publish_out: T,
    /// Unroutable messages that were discarded.
    pub dropped: T,
    /// Unroutable messages that were returned to the publisher.
    pub returned: T,
}

impl<T> ExchangeCounts<T> {
    /// Converts each count.
    pub fn map<U>(&self, convert: impl Fn(&T) -> U) -> ExchangeCounts<U> {
        ExchangeCounts {
            publish_in: convert(&self.publish_in),
            publish_out: convert(&self.publish_out),
            dropped: convert(&self.dropped),
            returned: convert(&self.returned),
        }
    }
}

/// The routing key of recent unroutable messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentKey {
    /// The routing key.
    pub key: String,
    /// Messages since the key became one of the recent ones.
    pub count: u64,
    /// When the last of them was published.
    pub last_at: Millis,
}

impl RecentKey {
    /// The number of distinct keys that an exchange keeps.
    pub const KEPT_MAX: usize = 5;

    /// Counts messages with this key, and moves it to the front of `keys`.
    pub fn record(keys: &mut Vec<Self>, key: &str, count: u64, now: Millis) {
        let found = keys.iter().position(|it| it.key == key);
        if found.is_none() && keys.len() < Self::KEPT_MAX {
            keys.push(Self::default());
        }
        // A new key takes the place, and the buffer, of the least recent one.
        let at = found.unwrap_or(keys.len() - 1);
        if let Some(newer) = keys.get_mut(..=at) {
            newer.rotate_right(1);
        }
        if let Some(recent) = keys.first_mut() {
            if found.is_none() {
                key.clone_into(&mut recent.key);
                recent.count = 0;
            }
            recent.count = recent.count.saturating_add(count);
            recent.last_at = now;
        }
    }
}

/// An exchange that has had unroutable messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnroutableAt {
    /// The name; empty for the default exchange.
    pub exchange: String,
    /// The exchange's counters.
    pub counts: ExchangeCounts,
    /// Most recent first; never empty.
    pub recent_keys: Vec<RecentKey>,
}
