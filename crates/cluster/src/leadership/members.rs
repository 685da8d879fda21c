//! What a leader knows about the members of its group.

use tanda_model::{GroupHint, GroupView, Membership, Millis, NodeId, ReplicaView};
use tanda_wal::Disk;

use crate::fitness::Succession;
use crate::groups::GroupPlan;
use crate::membership::GroupMembership;
use crate::view::published::PublishedState;

/// What the leader's node knows about the members, including itself.
pub(crate) struct MemberStates<'a, D: Disk> {
    pub(crate) own: &'a GroupMembership<D>,
    pub(crate) published: &'a PublishedState,
    /// In a data group, its plan.
    pub(crate) plan: Option<&'a GroupPlan>,
}

impl<D: Disk> MemberStates<'_, D> {
    /// In the meta group, the data groups.
    pub(super) fn groups(&self) -> &[GroupView] {
        &self.published.view.groups
    }

    /// Whether full disks leave too few voters that can store entries.
    pub(super) fn are_followers_full(&self, now: Millis) -> bool {
        let is_full = |id| {
            self.own
                .peers
                .live_status(now, id)
                .map(|it| it.is_disk_full)
        };
        let followers = self
            .own
            .configuration
            .voters()
            .filter(|id| *id != self.own.id);
        let lacking = followers.filter(|id| is_full(*id) != Some(false)).count();
        self.own.peers.ids().any(|id| is_full(id) == Some(true))
            && 2 * lacking >= self.own.configuration.voters().count()
    }

    /// The member to which this node should hand over its leadership now.
    pub(super) fn due_successor(&self, members: &Succession<'_>) -> Option<NodeId> {
        let own = self.own;
        // A damaged node may fail to reopen its log, so it steps down only if the others have a
        // majority without it. A learner can lead if it was elected before it applied its demotion.
        let must_leave = own.is_leaving
            || self.published.damage.is_some() && members.has_intact_majority()
            || own.configuration.is_draining(own.id)
            || own.configuration.voters().all(|id| id != own.id);
        let successor = members.fitter_successor();
        // Wait for an uncommitted membership change, which may demote the successor.
        successor
            .or_else(|| must_leave.then(|| members.successor())?)
            .filter(|_| own.group().can_change_members())
    }

    /// Which groups may get queues.
    pub(super) fn hints(&self) -> Vec<GroupHint> {
        let configuration = &self.own.configuration;
        let hint = |it: &GroupView| GroupHint {
            group: it.id,
            leader: it.leader,
            // Until the plan records the founding, the group could be founded again and lose its
            // queues.
            is_open: (configuration.plans()).any(|(id, plan)| id == it.id && plan.is_founded)
                && has_majority_of_plan(it)
                && it.leader.is_some_and(|id| !configuration.is_draining(id)),
        };
        self.groups().iter().map(hint).collect()
    }
}

/// Whether most planned replicas are voters. A new group starts with one voter, and would confirm
/// messages without replicating them.
fn has_majority_of_plan(group: &GroupView) -> bool {
    let votes = |it: &&ReplicaView| it.membership == Membership::Voter;
    2 * group.replicas.iter().filter(votes).count() > group.planned.len()
}
