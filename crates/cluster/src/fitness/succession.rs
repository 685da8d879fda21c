//! Decides whether a leader gives way, and which members may take its place.

use core::cmp::Reverse;

use tanda_consensus::Group;
use tanda_model::{Millis, NodeId, NodeRole};
use tanda_node::Entries;
use tanda_wal::Disk;

use super::{Grade, Grades};
use crate::membership::GroupMembership;
use crate::membership::configuration::ClusterConfiguration;
use crate::network::peers::{Peers, Status};
use crate::view::published::PublishedState;

/// A member may become a voter or the leader only if its log lags by at most this much.
const LAG_BYTES_MAX: u64 = 64 << 20;

/// The members of a group, as its leader judges them.
#[derive(Clone, Copy)]
pub(crate) struct Succession<'a> {
    pub(crate) own_grade: Grade,
    /// This node's disk is short of space or stalled.
    pub(crate) has_bad_disk: bool,
    /// This node is not stopping, and its disk is neither damaged, full nor stalled.
    is_intact: bool,
    is_leaving: bool,
    now: Millis,
    own_id: NodeId,
    grades: &'a Grades,
    configuration: &'a ClusterConfiguration,
    peers: &'a Peers,
    group: &'a Group,
    entries: &'a Entries,
}

impl<'a> Succession<'a> {
    pub(crate) fn new<D: Disk>(
        now: Millis,
        own: &'a GroupMembership<D>,
        published: &'a PublishedState,
        entries: &'a Entries,
    ) -> Self {
        Self {
            own_grade: published.grades.of_member(&own.configuration, own.id),
            has_bad_disk: published.is_disk_impaired,
            is_intact: !own.is_leaving && !published.has_unusable_disk(),
            is_leaving: own.is_leaving,
            now,
            own_id: own.id,
            grades: &published.grades,
            configuration: &own.configuration,
            peers: &own.peers,
            group: own.group(),
            entries,
        }
    }

    /// The voter that should lead if this node must leave.
    pub(crate) fn successor(&self) -> Option<NodeId> {
        // A worse node would hand the leadership back.
        let is_fit = |id| self.is_leaving || self.grade(id) <= self.own_grade.max(Grade::TOLERABLE);
        self.best(|id| is_fit(id) && !self.configuration.is_draining(id))
    }

    /// The voter to which this node should give way because of its own faults.
    pub(crate) fn fitter_successor(&self) -> Option<NodeId> {
        // A measured fault of this node may be what keeps a member from catching up.
        if self.is_outranked(|id| self.can_lead(id))
            || self.own_grade > Grade::Stuck && self.can_others_elect()
        {
            let is_welcome = |id| self.is_up(id) && !self.configuration.is_draining(id);
            let is_urgent = self.own_grade > Grade::TOLERABLE;
            return self
                .best(|id| self.grade(id) < self.own_grade && (is_urgent || is_welcome(id)));
        }
        // This node's links may hide the other voters, but a fit voter reaches a majority.
        if self.own_grade > Grade::Stuck && !self.has_bad_disk {
            return self.best(|id| self.grade(id) <= Grade::TOLERABLE);
        }
        let wants_space = self.has_bad_disk && self.has_intact_majority();
        wants_space.then(|| self.successor().filter(|id| self.is_up(*id)))?
    }

    pub(crate) fn has_intact_majority(&self) -> bool {
        self.configuration.has_majority(|id| self.is_intact(id))
    }

    pub(crate) fn is_intact(&self, id: NodeId) -> bool {
        id == self.own_id && self.is_intact || self.can_lead(id)
    }

    /// Whether a node would keep the leadership if it got it. A node that is short of disk space
    /// hands it over again unless all others are short too.
    pub(crate) fn would_keep_leading(&self, id: NodeId) -> bool {
        self.is_up(id)
            || self.can_lead(id) && self.has_bad_disk && self.fitter_successor().is_none()
    }

    pub(crate) fn grade(&self, id: NodeId) -> Grade {
        self.grades.of_member(self.configuration, id)
    }

    pub(crate) fn is_up(&self, id: NodeId) -> bool {
        // A voter that cannot store entries would raise the quorum without counting toward it.
        let has_space = |it: &Status| !it.is_disk_full && !it.alarms.disk;
        id == self.own_id || self.can_lead(id) && self.peers.status(id).is_some_and(has_space)
    }

    pub(crate) fn is_caught_up(&self, id: NodeId) -> bool {
        let status = self.peers.live_status(self.now, id);
        let matched = self.group.matched(id.0);
        status.is_some_and(|it| it.role == NodeRole::Follower)
            && matched >= self.entries.base().1
            && self.entries.bytes_from(matched + 1) <= LAG_BYTES_MAX
    }

    /// Whether fitter members could serve by themselves, even without this leader's last entries.
    pub(super) fn can_others_elect(&self) -> bool {
        // A member that needs a snapshot explains missing commits, unless this node has a fault.
        let is_current =
            |it: &Status| it.role == NodeRole::Follower || self.own_grade > Grade::Stuck;
        self.is_outranked(|id| {
            let status = self.peers.live_status(self.now, id);
            status.is_some_and(|it| is_current(it) && !it.is_disk_full && is_staying(it))
        })
    }

    fn is_outranked(&self, is_available: impl Fn(NodeId) -> bool) -> bool {
        let grade = |id| is_available(id).then(|| self.grade(id));
        self.own_grade != Grade::Fit
            && self
                .own_grade
                .is_outranked(self.configuration.voters().map(grade))
    }

    fn best(&self, is_eligible: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let able = self.configuration.voters().filter(|id| self.can_lead(*id));
        able.filter(|id| is_eligible(*id)).min_by_key(|id| {
            (
                self.configuration.is_draining(*id),
                self.peers.status(*id).is_none_or(|it| it.alarms.disk),
                self.grade(*id),
                Reverse(self.group.matched(id.0)),
                *id,
            )
        })
    }

    fn can_lead(&self, id: NodeId) -> bool {
        self.is_caught_up(id)
            && self.peers.status(id).is_some_and(is_staying)
            && self.grade(id) <= self.own_grade.max(Grade::Stuck)
    }
}

const fn is_staying(status: &Status) -> bool {
    !status.is_leaving && !status.is_damaged
}
