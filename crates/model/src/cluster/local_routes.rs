//! What the meta leader and a node exchange so that the node can route publishes (ADR 19).

use serde::{Deserialize, Serialize};

use crate::VhostId;
use crate::ids::ExchangeId;
use crate::manage::routing::{ExchangeCounts, RecentKey};

/// A longer list of [`LeaderRoutes`] is replaced with "all", so that it fits in a small packet.
const LISTED_MAX: usize = 4096;

/// The routes that depend on state which only the meta leader has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderRoutes {
    /// Sorted; `None` stands for all topic exchanges.
    watched: Option<Vec<ExchangeId>>,
    /// Sorted; `None` stands for all virtual hosts.
    policy_alternates: Option<Vec<VhostId>>,
}

impl LeaderRoutes {
    /// Both arguments must be sorted.
    pub fn new(
        watched: impl Iterator<Item = ExchangeId>,
        policy_alternates: impl Iterator<Item = VhostId>,
    ) -> Self {
        Self {
            watched: listed(watched),
            policy_alternates: listed(policy_alternates),
        }
    }

    /// Whether a topic exchange may have watches.
    pub fn is_watched(&self, exchange: ExchangeId) -> bool {
        self.watched
            .as_ref()
            .is_none_or(|it| it.binary_search(&exchange).is_ok())
    }

    /// Whether a policy of the virtual host may set an alternate exchange.
    pub fn has_policy_alternates(&self, vhost: VhostId) -> bool {
        self.policy_alternates
            .as_ref()
            .is_none_or(|it| it.binary_search(&vhost).is_ok())
    }
}

fn listed<T>(all: impl Iterator<Item = T>) -> Option<Vec<T>> {
    Some(all.take(LISTED_MAX + 1).collect::<Vec<_>>()).filter(|it| it.len() <= LISTED_MAX)
}

/// The messages that a node has routed through one exchange since its last report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutedTraffic {
    /// The counts of all those messages.
    pub counts: ExchangeCounts,
    /// The unroutable messages that the node has confirmed.
    pub confirmed_unroutable: u64,
    /// Most recent first. The meta leader sets their times.
    pub unroutable_keys: Vec<RecentKey>,
}
