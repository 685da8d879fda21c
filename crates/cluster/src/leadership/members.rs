//! What a leader knows about the members of its group.

use tanda_consensus::Group;
use tanda_model::{GroupHint, GroupView, Membership, Millis, NodeId, ReplicaView};
use tanda_wal::Disk;

use crate::changes::LeaderView;
use crate::groups::GroupPlan;
use crate::membership::GroupMembership;
use crate::membership::configuration::ClusterConfiguration;
use crate::network::peers::Peers;
use crate::view::published::PublishedState;

/// What the leader's node knows about the members, including itself.
pub(crate) struct MemberStates<'a> {
    pub(crate) own_id: NodeId,
    pub(crate) configuration: &'a ClusterConfiguration,
    pub(crate) peers: &'a Peers,
    pub(crate) group: &'a Group,
    pub(crate) is_leaving: bool,
    pub(crate) is_damaged: bool,
    /// This member's flush makes no progress.
    pub(crate) is_flush_stalled: bool,
    /// The disk is full or stalled for any member of this node.
    pub(crate) is_disk_impaired: bool,
    /// The nodes whose disks are slow, by their IDs in the meta group.
    pub(crate) slow_disks: &'a [NodeId],
    /// In the meta group, the data groups.
    pub(crate) groups: &'a [GroupView],
    /// In a data group, its plan.
    pub(crate) plan: Option<&'a GroupPlan>,
}

impl<'a> MemberStates<'a> {
    pub(crate) fn new<D: Disk>(
        own: &'a GroupMembership<D>,
        published: &'a PublishedState,
        plan: Option<&'a GroupPlan>,
    ) -> Self {
        Self {
            own_id: own.id,
            configuration: &own.configuration,
            peers: &own.peers,
            group: own.group(),
            is_leaving: own.is_leaving,
            is_damaged: published.damage.is_some(),
            is_flush_stalled: own.disk.is_stalled(),
            is_disk_impaired: published.is_disk_impaired,
            slow_disks: &published.slow_disks,
            groups: &published.view.groups,
            plan,
        }
    }

    /// Whether full disks leave too few voters that can store entries.
    pub(super) fn are_followers_full(&self, now: Millis) -> bool {
        let is_full = |id| self.peers.live_status(now, id).map(|it| it.is_disk_full);
        let followers = self.configuration.voters().filter(|id| *id != self.own_id);
        let lacking = followers.filter(|id| is_full(*id) != Some(false)).count();
        self.peers.ids().any(|id| is_full(id) == Some(true))
            && 2 * lacking >= self.configuration.voters().count()
    }

    /// Whether this node should hand over its leadership now.
    pub(super) fn must_leave(&self, cluster: &LeaderView<'_>) -> bool {
        let (configuration, own_id) = (self.configuration, self.own_id);
        // A damaged node may fail to reopen its log, so it steps down only if the others have a
        // majority without it. A learner can lead if it was elected before it applied its demotion.
        let is_unfit = self.is_leaving
            || self.is_damaged && cluster.has_intact_majority()
            || cluster.has_healthier_successor()
            || cluster.has_faster_successor()
            || configuration.is_draining(own_id)
            || configuration.voters().all(|id| id != own_id);
        // Wait for an uncommitted membership change, which may demote the successor.
        is_unfit && cluster.group.can_change_members()
    }

    /// Which groups may get queues.
    pub(super) fn hints(&self) -> Vec<GroupHint> {
        let configuration = self.configuration;
        let hint = |it: &GroupView| GroupHint {
            group: it.id,
            leader: it.leader,
            // Until the plan records the founding, the group could be founded again and lose its
            // queues.
            is_open: (configuration.plans()).any(|(id, plan)| id == it.id && plan.is_founded)
                && has_majority_of_plan(it)
                && it.leader.is_some_and(|id| !configuration.is_draining(id)),
        };
        self.groups.iter().map(hint).collect()
    }
}

/// Whether most planned replicas are voters. A new group starts with one voter, and would confirm
/// messages without replicating them.
fn has_majority_of_plan(group: &GroupView) -> bool {
    let votes = |it: &&ReplicaView| it.membership == Membership::Voter;
    2 * group.replicas.iter().filter(votes).count() > group.planned.len()
}
