//! The scale on which nodes are compared as leaders.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tanda_model::{NodeFault, NodeId};

use crate::membership::configuration::ClusterConfiguration;

/// How badly a node would lead. The best grade is the lowest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Grade {
    #[default]
    Fit,
    Recovering,
    Slow,
    Flapping,
    /// The node could not serve as a leader. The cause may lie elsewhere, so a measured fault of
    /// another node weighs more.
    Stuck,
    Lossy,
    Failing,
}

impl Grade {
    /// A node of at most this grade is a better leader than a drained one.
    pub(crate) const TOLERABLE: Self = Self::Slow;

    pub(super) const fn of(fault: NodeFault) -> Self {
        match fault {
            NodeFault::SlowDisk => Self::Slow,
            NodeFault::Flapping => Self::Flapping,
            NodeFault::CannotCommit | NodeFault::NoPolicyLease => Self::Stuck,
            NodeFault::Loss => Self::Lossy,
            NodeFault::StalledDisk | NodeFault::LargePackets => Self::Failing,
        }
    }

    /// Whether some of the `voters` can replace a leader of this grade. A voter without a grade is
    /// unavailable. A stuck node is no better as a leader, but it counts as a follower.
    pub(crate) fn is_outranked(self, voters: impl Iterator<Item = Option<Self>>) -> bool {
        let voters: Vec<_> = voters.collect();
        let available = || voters.iter().flatten().copied();
        let followers = available().filter(|it| *it < self || *it == Self::Stuck);
        2 * followers.count() > voters.len() && available().any(|it| it < self)
    }

    /// Continues a sentence whose subject is the node.
    pub(crate) const fn describe(self) -> &'static str {
        match self {
            Self::Fit => "is healthy",
            Self::Recovering => "is recovering from a fault",
            Self::Slow => "has a slow disk",
            Self::Flapping => "repeatedly loses contact with the other nodes",
            Self::Stuck => "has just failed to serve as a leader",
            Self::Lossy => "loses packets",
            Self::Failing => "is unreachable, loses large packets, or has a stalled disk",
        }
    }
}

/// The grades of the nodes that are not fit, by their IDs in the meta group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Grades(pub(crate) BTreeMap<NodeId, Grade>);

impl Grades {
    pub(crate) fn of_node(&self, id: NodeId) -> Grade {
        self.0.get(&id).copied().unwrap_or_default()
    }

    /// `id` is the member's ID in the group that has this configuration.
    pub(crate) fn of_member(&self, configuration: &ClusterConfiguration, id: NodeId) -> Grade {
        self.of_node(configuration.host_of(id))
    }
}
