//! What a run has in addition when its broker is a cluster.

mod attachments;
mod faults;
mod links;
mod operator;

use tanda_engine::Millis;

use crate::host::MemberSettings;
use crate::invariants::commit_first::Commits;
use crate::invariants::replicas_equal::Digests;

use attachments::Attachments;
pub(crate) use faults::{ClusterFault, ClusterPlan};
use links::Links;
pub(crate) use operator::Operator;

/// Counters of a cluster, used to check that the run exercised it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterCounts {
    /// Leaders that started an engine.
    pub leaders: u64,
    /// Those that replaced another before the faults ended.
    pub leader_changes: u64,
    /// Snapshots that members received.
    pub snapshots: u64,
    /// Crashes right after a packet of a snapshot.
    pub interrupted_transfers: u64,
    /// Disks that were wiped, with or without a removal.
    pub wipes: u64,
    /// Nodes that were removed.
    pub removals: u64,
    /// Nodes that found damage in their data, and joined again.
    pub rebuilds: u64,
    /// Changes of the number of voters.
    pub resizes: u64,
    /// Clusters founded on the directory of a single node.
    pub conversions: u64,
    /// Connections that followed a `NotLeader` error.
    pub redirects: u64,
    /// Connections that were cut off from the leader for longer than its grace.
    pub expired_connections: u64,
    /// Comparisons of two replicas.
    pub comparisons: u64,
}

/// The leader with the highest term that has started an engine. No other can commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    pub(crate) host: usize,
    pub(crate) term: u64,
}

pub(crate) struct Cluster {
    pub(crate) settings: MemberSettings,
    pub(crate) links: Links,
    pub(crate) plan: ClusterPlan,
    pub(crate) operator: Operator,
    pub(crate) leader: Option<Leader>,
    /// The leader that an operator has drained after the faults.
    pub(crate) drained: Option<Leader>,
    pub(crate) attachments: Attachments,
    pub(crate) commits: Commits,
    pub(crate) digests: Digests,
    pub(crate) counts: ClusterCounts,
    /// How far the time of the run, which is the engine's, is ahead of the time that has passed.
    pub(crate) ahead_ms: i64,
}

impl Cluster {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            settings: MemberSettings::draw(seed),
            links: Links::new(seed),
            plan: ClusterPlan::draw(seed),
            operator: Operator::new(seed),
            leader: None,
            drained: None,
            attachments: Attachments::default(),
            commits: Commits::default(),
            digests: Digests::default(),
            counts: ClusterCounts::default(),
            ahead_ms: 0,
        }
    }

    /// The time that has really passed, which no change of a clock affects.
    pub(crate) const fn elapsed_ms(&self, now: Millis) -> u64 {
        now.0.saturating_add_signed(-self.ahead_ms)
    }
}
