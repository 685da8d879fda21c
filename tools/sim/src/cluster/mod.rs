//! What a run has in addition when its broker is a cluster.

mod attachments;
mod faults;
mod lasting;
mod links;
mod moved_consumers;
mod operator;

use std::collections::BTreeMap;

use tanda_model::{ConnId, Event, GroupId, Millis};

use crate::failure::Check;
use crate::host::MemberSettings;
use crate::invariants::commit_first::Commits;
use crate::invariants::replicas_equal::Digests;

use attachments::Attachments;
pub(crate) use attachments::GRACE_MS;
pub(crate) use faults::{ClusterFault, ClusterPlan};
pub(crate) use lasting::LastingFault;
pub(crate) use links::Links;
use moved_consumers::MovedConsumers;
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
    /// Queues that the operator has moved to another leader.
    pub moves: u64,
    /// Chunks that removed messages from the partial copy of a moving queue.
    pub copied_removals: u64,
    /// Replicas of data groups that were deleted.
    pub discards: u64,
    /// Packets that passed through a third node.
    pub relayed_packets: u64,
    /// Steps in which a member counted a disk as slow.
    pub slow_disk_steps: u64,
}

/// The leader with the highest term that has started an engine. No other can commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    pub(crate) host: usize,
    pub(crate) term: u64,
}

/// What the checks know about one Raft group.
#[derive(Default)]
pub(crate) struct Group {
    pub(crate) leader: Option<Leader>,
    pub(crate) attachments: Attachments,
    pub(crate) commits: Commits,
    pub(crate) digests: Digests,
}

pub(crate) struct Cluster {
    pub(crate) settings: MemberSettings,
    pub(crate) links: Links,
    pub(crate) plan: ClusterPlan,
    pub(crate) operator: Operator,
    pub(crate) groups: BTreeMap<GroupId, Group>,
    pub(crate) moved_consumers: MovedConsumers,
    /// The leader that an operator has drained after the faults.
    pub(crate) drained: Option<Leader>,

    pub(crate) counts: ClusterCounts,
    /// How far the time of the run, which is the engine's, is ahead of the time that has passed.
    pub(crate) ahead_ms: i64,
}

impl Cluster {
    pub(crate) fn new(seed: u64, shards: Option<u8>) -> Self {
        let settings = MemberSettings::draw(seed, shards);
        Self {
            settings,
            links: Links::new(seed),
            plan: ClusterPlan::draw(seed, settings.shards > 0),
            operator: Operator::new(seed),
            groups: BTreeMap::new(),
            moved_consumers: MovedConsumers::default(),
            drained: None,

            counts: ClusterCounts::default(),
            ahead_ms: 0,
        }
    }

    pub(crate) fn group(&mut self, id: GroupId) -> &mut Group {
        self.groups.entry(id).or_default()
    }

    /// Checks and follows the events of a group's engine.
    pub(crate) fn on_committed(
        &mut self,
        now: Millis,
        group: GroupId,
        events: &[(ConnId, Event)],
    ) -> Check {
        self.moved_consumers.on_events(now, events);
        self.group(group).commits.on_committed(events)
    }

    /// The leader of the meta group.
    pub(crate) fn leader(&self) -> Option<Leader> {
        self.groups.get(&GroupId::META)?.leader
    }

    /// The time that has really passed, which no change of a clock affects.
    pub(crate) const fn elapsed_ms(&self, now: Millis) -> u64 {
        now.0.saturating_add_signed(-self.ahead_ms)
    }
}
