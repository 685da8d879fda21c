//! Data groups (docs/development/internals/groups.md). Each is a Raft group of its own, with a
//! [`Member`] on every node that has a replica. The configuration of the meta group says which
//! nodes those should be.
//!
//! [`Member`]: crate::Member

mod hosting;
mod meta_link;
mod plan;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tanda_forward::{CallOrigin, Downstream, Upstream};
use tanda_model::{Call, GroupId, NodeId, ReplicaView, Return};

pub(crate) use self::hosting::Hosting;
pub(crate) use self::meta_link::MetaLink;
pub(crate) use self::plan::{GroupPlan, Host, Planner};
use crate::fitness::{Grades, Observation};
use crate::member::peer_end::PeerEnd;
use crate::view::published::PublishedState;
use crate::{MemberConfig, PeerAlarms};

/// A message between two members of one node. None may be lost or reordered while both run.
#[derive(Debug)]
pub struct Handoff {
    /// The group of the recipient.
    pub to: GroupId,
    pub(crate) body: HandoffBody,
}

#[derive(Debug)]
pub(crate) enum HandoffBody {
    Upstream(Upstream),
    Return(CallOrigin, Option<Return>),
    Assign(Arc<Assignment>),
    Downstream(GroupId, Downstream),
    Call(CallOrigin, GroupId, Call),
    Report(GroupId, Box<ReplicaReport>),
    Observed(Observation),
    PeerEnded(PeerEnd),
}

/// An instruction to the caller to start or discard a replica of a data group.
#[derive(Clone, Debug)]
pub enum ReplicaCommand {
    /// Open the group's directory, or create it, and run a member on it.
    Start(ReplicaSpec),
    /// Stop the member if it runs, and delete the directory.
    Discard(GroupId),
}

/// How to start the member of a data group.
#[derive(Clone, Debug)]
pub struct ReplicaSpec {
    /// The group.
    pub group: GroupId,
    host: NodeId,
    founds: bool,
    join: Vec<String>,
    version: u16,
}

impl ReplicaSpec {
    /// The settings of the replica, from those of the node. The caller then sets the ID of its log
    /// and new seeds.
    pub fn configure(&self, node: &MemberConfig) -> MemberConfig {
        let mut config = node.clone();
        (config.init, config.has_belonged) = (self.founds, false);
        config.join.clone_from(&self.join);
        config.info.host = self.host;
        config.node.engine.group = self.group;
        config.implied_version = Some(self.version);
        config
    }
}

/// The settings that the meta group's member sends to a data group's member on the same node.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) cluster_id: u128,
    /// The cluster version.
    pub(crate) version: u16,
    /// See [`MemberConfig::meta_offset_ms`].
    pub(crate) meta_offset_ms: Option<i64>,
    /// The address of every node, since any may forward requests.
    pub(crate) addresses: BTreeMap<NodeId, Arc<str>>,
    /// `None` while this node's copy of the plan may be out of date.
    pub(crate) plan: Option<GroupPlan>,
    /// One of the node's members finds the disk full or stalled.
    pub(crate) is_disk_impaired: bool,
    pub(crate) grades: Grades,
}

impl Assignment {
    pub(crate) fn apply(&self, config: &mut MemberConfig, published: &mut PublishedState) {
        config.implied_version = Some(self.version);
        config.meta_offset_ms = self.meta_offset_ms;
        published.is_disk_impaired = self.is_disk_impaired;
        published.grades.clone_from(&self.grades);
    }
}

/// The state that a data group's member reports to the meta group's member on the same node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplicaReport {
    pub(crate) led: Option<LedGroup>,
    /// The member leads, and has lacked a policy lease for some seconds.
    pub(crate) is_suspended: bool,
    /// A leader has recently confirmed that the replica has caught up.
    pub(crate) is_current: bool,
    pub(crate) alarms: PeerAlarms,
    /// Why the member has stopped, and whether its data may be discarded.
    pub(crate) stopped: Option<(String, bool)>,
}

impl ReplicaReport {
    /// The report of a replica that could not be opened.
    pub(crate) fn failed(problem: String, is_useless: bool) -> Self {
        Self {
            stopped: Some((problem, is_useless)),
            ..Self::default()
        }
    }
}

/// The state of a data group, which its leader's node includes in its status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LedGroup {
    pub(crate) group: GroupId,
    pub(crate) term: u32,
    pub(crate) replicas: Vec<ReplicaView>,
}
