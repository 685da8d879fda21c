//! Groups: the sets of queues that have an engine, a log and a leader of their own
//! (docs/development/internals/groups.md).

use core::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::cluster::call::{Call, Return};
use crate::cluster::local_routes::RoutedTraffic;
use crate::ids::ExchangeId;
use crate::manage::messages::{ForcedStep, ForgettingStep};
use crate::manage::{self, browse, consumers, monitor};
use crate::{AdminRequest, ConnId, NodeId, QueueId, QueueRequest, Request, SubRequest, VhostId};

/// The number of a group. It is never reused.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct GroupId(pub u8);

impl GroupId {
    /// The group that holds the catalog, key-value data and temporary queues.
    pub const META: Self = Self(0);
    /// The number of groups, including the meta group.
    pub const COUNT_MAX: usize = 64;

    /// Whether this is the meta group.
    #[inline]
    pub const fn is_meta(self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Where the messages of a queue are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueuePlacement {
    /// This engine serves the queue.
    Here {
        /// The [stamp](Located::as_of) of the queue's last move.
        since: u64,
    },
    /// A data group holds the queue during a move, and neither serves nor changes it.
    Frozen,
    /// The meta group waits for this group to create the queue.
    Creating(GroupId),
    /// The meta group has only the queue's name and settings.
    In(GroupId),
    /// The queue is paused for a move. If the move fails, it returns to `from`.
    Moving {
        /// The source group.
        from: GroupId,
        /// The target group.
        to: GroupId,
    },
    /// This group has the whole queue, and has yet to serve it.
    Activating(GroupId),
    /// A data group has a partial copy of a queue that another group serves.
    Copying,
}

impl Default for QueuePlacement {
    fn default() -> Self {
        Self::Here { since: 0 }
    }
}

impl QueuePlacement {
    /// Whether this engine serves the queue.
    #[inline]
    pub const fn is_here(self) -> bool {
        matches!(self, Self::Here { .. })
    }

    /// Whether this engine holds messages that no schedule lists.
    #[inline]
    pub const fn is_frozen(self) -> bool {
        matches!(
            self,
            Self::Frozen
                | Self::Copying
                | Self::Moving {
                    from: GroupId::META,
                    ..
                }
        )
    }

    /// The group that has the queue, as seen by the engine of group `own`.
    pub const fn group(self, own: GroupId) -> GroupId {
        match self {
            Self::Here { .. } | Self::Frozen | Self::Copying => own,
            Self::Creating(group)
            | Self::In(group)
            | Self::Moving { from: group, .. }
            | Self::Activating(group) => group,
        }
    }
}

/// The connection to which an engine sends its [calls](GroupReply::Call), and from which it takes
/// their [results](GroupRequest::Return).
pub const CALLS: ConnId = ConnId(u64::MAX - 1);

/// A queue, by name or by id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum QueueKey {
    /// The virtual host and the name.
    Name(VhostId, Arc<str>),
    /// The id.
    Id(QueueId),
}

/// A request that exists only because there are several groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum GroupRequest {
    /// Asks the meta group where queues are. The reply waits for creations and moves. With each key
    /// comes the group that lacked the queue, if any.
    Locate(Vec<(QueueKey, Option<GroupId>)>),
    /// Asks the meta group for the queues of a virtual host.
    ListHomes(VhostId),
    /// Asks the meta group for the number of queues in each group, and the moves in progress.
    QueuesByGroup,
    /// Asks the meta group to have this node lead a queue. Reply:
    /// [`crate::AdminReply::ClusterChanged`].
    Move {
        /// The queue's virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The new leader.
        to: NodeId,
    },
    /// For a minute, or until the next such request with `false`, no queue moves and no message
    /// leaves a queue for another group. A backup can then read the groups one after another.
    Hold(bool),
    /// A call from another engine.
    Call(Call),
    /// The result of this engine's call; `None` if the outcome is unknown.
    Return(Option<Return>),
    /// These consumers are connected, but their node does not know where their queues are. A group
    /// that serves one of the queues renews its consumer's grace.
    RenewGraces(Vec<crate::AttachedConsumer>),
    /// From the engine's own node after a handover. It has no reply.
    ResumeGraces(crate::RemainingGraces),
    /// Adds the publishes that a node has routed to the meta leader's statistics.
    CountRouted(Vec<(ExchangeId, RoutedTraffic)>),
    /// The meta leader answers once every node routes with its present bindings.
    AwaitRoutes,
    /// Asks the meta group how far its moves are.
    MoveProgress,
    /// This group has deleted the queue. The meta leader answers once it has removed the queue's
    /// bindings, and no node routes with them.
    AwaitDeletion(QueueKey, GroupId),
    /// Every leader holds its events for clients, for the backup with this ID and a limited time.
    PauseEvents(u128),
    /// Ends that pause.
    ResumeEvents(u128),
}

/// The reply to a [`GroupRequest`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum GroupReply {
    /// The answer to `Locate`.
    Located(Located),
    /// The answer to `ListHomes`, by name.
    Homes(Vec<(Arc<str>, GroupId)>),
    /// The answer to `QueuesByGroup`.
    QueuesByGroup(QueuesByGroup),
    /// The queue of a `Move` cannot move alone, so the leadership of its group must.
    MoveGroup(GroupId, NodeId),
    /// The answer to `Hold`: a number that changes with each move, each new leader and each hold
    /// that is not a renewal. `None` while a queue or a message is moving.
    Held(Option<u64>),
    /// Not a reply: the engine calls this group. The event goes to [`CALLS`].
    Call(GroupId, Call),
    /// The answer to `Call`.
    Return(Return),
    /// The answer to `RenewGraces`: those of the queues that this group serves.
    Served(Vec<QueueId>),
    /// The answer to `CountRouted`.
    Counted,
    /// The answer to `AwaitRoutes` and `AwaitDeletion`.
    RoutesCurrent,
    /// The answer to `MoveProgress`.
    MoveProgress(Vec<crate::cluster::copy::MoveProgress>),
    /// The answer to `PauseEvents` and `ResumeEvents`: whether every group is paused, or was until
    /// now.
    EventsPaused(bool),
}

/// Where queues are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Located {
    /// One for each key; `None` if the queue does not exist.
    pub places: Vec<Option<Place>>,
    /// Grows with each move. A group refuses a publish that is older than its queue's last move,
    /// which could otherwise overtake one that it refused during the move.
    pub as_of: u64,
}

/// A queue and its group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The queue's id, which is the same in every group.
    pub id: QueueId,
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: Arc<str>,
    /// The group that serves the queue.
    pub group: GroupId,
}

/// The queues of all groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuesByGroup {
    /// The number of queues by group, without dead-letter queues.
    pub queues: Vec<u32>,
    /// The moves in progress.
    pub moves: Vec<QueueMove>,
}

/// A move in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueMove {
    /// The name of the queue's virtual host.
    pub vhost: Arc<str>,
    /// The queue's name.
    pub queue: Arc<str>,
    /// The group that the queue leaves.
    pub from: GroupId,
    /// The group that receives the queue.
    pub to: GroupId,
}

/// What the meta group's engine must know about a data group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupHint {
    /// The group.
    pub group: GroupId,
    /// The node that leads the group, if any.
    pub leader: Option<NodeId>,
    /// The group may receive queues: it has its replicas, and its leader is to stay.
    pub is_open: bool,
}

impl GroupRequest {
    /// Approximate memory usage.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Self::Locate(keys) => keys.len() * 128,
            Self::AwaitDeletion(..) => 128,
            Self::RenewGraces(all) => all.iter().map(|it| 256 + it.held.len() * 32).sum(),
            Self::ResumeGraces(it) => it.weight_bytes(),
            Self::CountRouted(all) => all
                .iter()
                .map(|(_, counts)| 128 + counts.unroutable_keys.len() * 320)
                .sum(),
            Self::Call(call) => call.weight_bytes(),
            Self::Return(result) => result.as_ref().map_or(0, Return::weight_bytes),
            Self::ListHomes(_)
            | Self::QueuesByGroup
            | Self::Move { .. }
            | Self::Hold(_)
            | Self::PauseEvents(_)
            | Self::ResumeEvents(_)
            | Self::AwaitRoutes
            | Self::MoveProgress => 0,
        }
    }
}

impl GroupReply {
    /// Approximate memory that the reply holds.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Self::Located(it) => it.places.len() * 128,
            Self::Homes(homes) => homes.len() * 64,
            Self::Served(queues) => size_of_val(queues.as_slice()),
            Self::Call(_, call) => call.weight_bytes(),
            Self::Return(result) => result.weight_bytes(),
            Self::QueuesByGroup(_)
            | Self::MoveGroup(..)
            | Self::Held(_)
            | Self::EventsPaused(_)
            | Self::Counted
            | Self::RoutesCurrent
            | Self::MoveProgress(_) => 0,
        }
    }
}

impl From<GroupRequest> for AdminRequest {
    fn from(request: GroupRequest) -> Self {
        Self::Group(Box::new(request))
    }
}

impl From<GroupReply> for crate::AdminReply {
    fn from(reply: GroupReply) -> Self {
        Self::Group(Box::new(reply))
    }
}

impl crate::AdminCall for GroupRequest {
    type Reply = GroupReply;

    fn into_request(self) -> AdminRequest {
        self.into()
    }

    fn from_reply(reply: crate::AdminReply) -> Option<GroupReply> {
        let crate::AdminReply::Group(reply) = reply else {
            return None;
        };
        Some(*reply)
    }
}

impl Request {
    /// The queue whose group must answer this request, unless it is a batch or names no queue.
    pub fn queue(&self) -> Option<QueueKey> {
        let (vhost, name) = if let Self::Queue(_, QueueRequest::Get(it)) = self {
            (it.vhost, &it.queue)
        } else if let Self::Sub(_, SubRequest::Subscribe(it) | SubRequest::Resume(it, _)) = self {
            (it.vhost, &it.queue)
        } else if let Self::Admin { request, .. } = self {
            return request.queue();
        } else {
            return None;
        };
        Some(QueueKey::Name(vhost, name.as_str().into()))
    }
}

impl AdminRequest {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the meta group answers all other requests"
    )]
    fn queue(&self) -> Option<QueueKey> {
        use manage::Request::{
            Browse, ChangeSettings, Consumers, Controls, Import, Messages, Monitor, Settings, Work,
        };
        let (vhost, name) = match self {
            Self::UpdateQueue { vhost, name, .. }
            | Self::DeleteQueue { vhost, name }
            | Self::PurgeQueue { vhost, name }
            | Self::QueueStats { vhost, name }
            | Self::InspectQueue { vhost, name }
            | Self::Redrive { vhost, name, .. }
            | Self::Explain { vhost, name, .. }
            | Self::RemoveQueue { vhost, name, .. }
            | Self::RemoveIdleQueue { vhost, name }
            | Self::Purge { vhost, name } => (*vhost, name),
            Self::DeclareQueue(it) => (it.vhost, &it.name),
            Self::Manage(request) => match &**request {
                Browse(browse::Request::Peek(it)) => (it.vhost, &it.name),
                Browse(browse::Request::OpenRedrive(it)) => (it.vhost, &it.name),
                Browse(browse::Request::RedriveStep(it)) => return Some(QueueKey::Id(it.queue)),
                Consumers(consumers::Request::ConsumersOfQueue(it)) => (it.vhost, &it.queue),
                Settings(manage::settings::Request::ShowSettings(it)) => (it.vhost, &it.name),
                Settings(manage::settings::Request::ShowCreator(it)) => (it.vhost, &it.name),
                Controls(manage::controls::Request::SetControl(it)) => (it.vhost, &it.name),
                Controls(manage::controls::Request::ShowControls(it)) => (it.vhost, &it.name),
                Messages(manage::messages::Request::OnMessage(it)) => (it.vhost, &it.name),
                Messages(
                    manage::messages::Request::RemovalStep(step)
                    | manage::messages::Request::ForgettingStep(ForgettingStep { step })
                    | manage::messages::Request::ForcedStep(ForcedStep { step, .. }),
                ) => return Some(QueueKey::Id(step.queue)),
                Messages(manage::messages::Request::ForgettingPurge(it)) => (it.vhost, &it.name),
                Messages(manage::messages::Request::BoundedPurge(it)) => (it.vhost, &it.name),
                Messages(manage::messages::Request::ShowOutcome(it)) => (it.vhost, &it.name),
                Messages(manage::messages::Request::ForgetTenant(it)) => (it.vhost, &it.name),
                manage::Request::Schedules(it) => it.queue(),
                manage::Request::JobBatches(it) => it.queue(),
                manage::Request::Reports(it) => it.queue().map(|it| (it.vhost, &it.name))?,
                Work(manage::work::Request::ShowWork(it)) => (it.vhost, &it.name),
                Work(manage::work::Request::ShowJobs(it)) => (it.vhost, &it.name),
                Work(manage::work::Request::ShowTimes(it)) => (it.vhost, &it.name),
                Work(manage::work::Request::ShowShares(it)) => (it.vhost, &it.name),
                Work(manage::work::Request::SelectLanes(it)) => (it.vhost, &it.name),
                Work(manage::work::Request::ShowStarvation(it)) => (it.vhost, &it.name),
                Work(manage::work::Request::ShowFailures(it)) => (it.vhost, &it.name),
                Import(manage::import::Request::ImportMessages(it)) => (it.batch.vhost, &it.name),
                Import(manage::import::Request::CheckImport(it)) => (it.vhost, &it.name),
                Import(manage::import::Request::RestoreMessages(it)) => (it.vhost, &it.name),
                Import(manage::import::Request::FindMessages(it)) => (it.vhost, &it.name),
                Import(manage::import::Request::FindKnownJobs(it)) => (it.vhost, &it.name),
                ChangeSettings(it) => (it.vhost, &it.name),
                Monitor(monitor::Request::SampleQueue(it)) => (it.vhost, &it.name),
                Monitor(monitor::Request::ReadLedger(it)) => (it.vhost, &it.name),
                _ => return None,
            },
            _ => return None,
        };
        Some(QueueKey::Name(vhost, name.as_str().into()))
    }
}
