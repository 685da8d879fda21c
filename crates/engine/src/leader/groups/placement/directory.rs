//! The meta group's list of where each queue is: chooses the group of a new queue, has it created
//! there, and tells nodes where queues are.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_model::{
    AdminReply, GroupHint, GroupId, Millis, NodeId, QueueId, QueueKey, RemainingGraces, ReplyTo,
};

use crate::leader::context::Cx;
use crate::leader::groups::moves::frozen::graces;
use crate::leader::store::QueueStore;

/// How long a request waits for a queue to be created or moved.
const WAIT_MS: u64 = 5_000;
/// How long a declaration waits while the group of its queue has a leader.
const DECLARATION_WAIT_MS: u64 = 60_000;

#[derive(Debug, Default)]
pub(crate) struct Directory {
    /// The number of queues by group.
    pub(in crate::leader::groups) counts: BTreeMap<GroupId, u32>,
    /// Queues whose home is not final or whose check has failed, by the time of their next step.
    pub(in crate::leader::groups) due: BTreeSet<(Millis, QueueId)>,
    /// Queues that their group is being asked about.
    pub(super) checking: BTreeSet<QueueId>,
    /// The target of each running copy, which must not be dropped there.
    pub(in crate::leader::groups) copying: BTreeMap<QueueId, GroupId>,
    /// By their deadline.
    pub(super) waiting: VecDeque<WaitingRequest>,
    /// A queue has reached its home or is gone, so a waiter may be answered.
    pub(super) has_changed: bool,
    pub(crate) hints: Vec<GroupHint>,
}

#[derive(Debug)]
pub(super) enum HeldRequest {
    Locate(Vec<QueueKey>),
    /// The reply to a declaration of this queue, and when it stops waiting for a slow group.
    Reply(QueueId, Box<AdminReply>, Millis),
    /// A node waits until the entry of this deleted queue is gone.
    Deletion(QueueId),
}

#[derive(Debug)]
pub(super) struct WaitingRequest {
    pub(super) deadline: Millis,
    pub(super) to: ReplyTo,
    pub(super) request: HeldRequest,
}

impl Directory {
    pub(super) fn hold(&mut self, now: Millis, to: ReplyTo, request: HeldRequest) {
        self.waiting.push_back(WaitingRequest {
            deadline: now.after_ms(WAIT_MS),
            to,
            request,
        });
    }

    pub(super) fn on_added(&mut self, id: QueueId, home: QueuePlacement) {
        self.count(home);
        if !has_home(home) {
            self.due.insert((Millis(0), id));
        }
    }

    pub(super) fn on_removed(&mut self, id: QueueId, home: QueuePlacement) {
        self.uncount(home);
        self.checking.remove(&id);
    }

    pub(super) fn count(&mut self, home: QueuePlacement) {
        *self.counts.entry(home.group(GroupId::META)).or_default() += 1;
    }

    pub(super) fn uncount(&mut self, home: QueuePlacement) {
        let count = self.counts.entry(home.group(GroupId::META)).or_default();
        *count = count.saturating_sub(1);
        self.has_changed = true;
    }

    pub(in crate::leader::groups) fn queues_in(&self, group: GroupId) -> u32 {
        self.counts.get(&group).copied().unwrap_or(0)
    }

    /// The data groups, with repetitions. A new leader knows their queues before it has hints.
    pub(crate) fn data_groups(&self) -> impl Iterator<Item = GroupId> + Clone {
        let occupied = self
            .counts
            .iter()
            .filter(|(group, count)| !group.is_meta() && **count > 0);
        let hinted = self.hints.iter().map(|it| it.group);
        hinted.chain(occupied.map(|(group, _)| *group))
    }

    /// The number of queues in the data groups that a node leads.
    pub(in crate::leader::groups) fn led_by(
        &self,
        hints: &[GroupHint],
        node: Option<NodeId>,
    ) -> u32 {
        let led = hints.iter().filter(|it| it.leader == node);
        led.map(|it| self.queues_in(it.group)).sum()
    }

    /// The open group that should get the next queue: one of the node that leads the fewest.
    pub(in crate::leader::groups) fn emptiest(
        &self,
        hints: &[GroupHint],
        on: Option<NodeId>,
    ) -> Option<GroupHint> {
        let open = hints.iter().filter(|it| it.is_open);
        let wanted = open.filter(|it| on.is_none_or(|node| it.leader == Some(node)));
        let load = |it: &&GroupHint| {
            let led = self.led_by(hints, it.leader);
            (led, it.leader, self.queues_in(it.group))
        };
        wanted.min_by_key(load).copied()
    }

    pub(in crate::leader::groups) fn schedule(&mut self, at: Millis, id: QueueId) {
        self.due.insert((at, id));
    }

    pub(in crate::leader::groups) fn end_check(&mut self, id: QueueId) {
        self.has_changed |= self.checking.remove(&id);
    }

    pub(in crate::leader::groups) fn awaits_deletion(&self, id: QueueId) -> bool {
        let mut requests = self.waiting.iter().map(|waiter| &waiter.request);
        requests.any(|request| matches!(request, HeldRequest::Deletion(queue) if *queue == id))
    }

    pub(in crate::leader::groups) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    pub(crate) fn lacks_leader(&self, group: GroupId) -> bool {
        self.hints
            .iter()
            .any(|it| it.group == group && it.leader.is_none())
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        let due = self.due.first().map(|(at, _)| *at);
        let deadline = self.waiting.front().map(|it| it.deadline);
        due.into_iter().chain(deadline).min()
    }

    /// The home of a new durable queue.
    pub(crate) fn choose_placement(&self) -> QueuePlacement {
        let group = self.emptiest(&self.hints, None);
        group.map_or_else(QueuePlacement::default, |it| {
            QueuePlacement::Creating(it.group)
        })
    }

    pub(in crate::leader::groups) fn is_settled(
        &self,
        store: &QueueStore,
        index: QueueIndex,
    ) -> bool {
        has_home(store.placement(index))
            && !(self.checking).contains(&store.lookup().source_id(index))
    }
}

/// Whether the queue is neither being created nor being moved.
pub(in crate::leader::groups) const fn has_home(placement: QueuePlacement) -> bool {
    matches!(
        placement,
        QueuePlacement::Here { .. } | QueuePlacement::In(_)
    )
}

/// Changes a queue's placement in the log and in the directory.
#[derive(derive_more::Constructor)]
pub(crate) struct Placements<'a> {
    store: &'a mut QueueStore,
    directory: &'a mut Directory,
}

impl Placements<'_> {
    /// Call at startup for each queue, and when one is created.
    pub(crate) fn on_queue_added(&mut self, index: QueueIndex) {
        let queue = self.store.queue(index);
        if self.store.config().has_groups && !self.store.is_data_group() && !queue.is_dead_letter()
        {
            (self.directory).on_added(queue.identity().id, queue.placement());
        }
    }

    /// Logs a queue's new home.
    pub(in crate::leader::groups) fn set_placement(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        home: QueuePlacement,
    ) {
        let mut record = self.store.queues().record(index);
        let mut clients = record.clients.as_deref().cloned().unwrap_or_default();
        clients.home = home;
        record.clients = clients.boxed();
        self.directory.uncount(self.store.placement(index));
        self.directory.count(home);
        self.store.write_queue(cx, record);
    }

    /// Logs that this group serves a frozen queue. Returns the graces with which to thaw it.
    #[must_use]
    pub(crate) fn place_here(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        since: u64,
    ) -> RemainingGraces {
        let graces = graces(self.store, index, cx.now);
        self.set_placement(cx, index, QueuePlacement::Here { since });
        graces
    }

    /// Holds the reply to a declaration until the queue's group has the queue. Returns the reply if
    /// the queue is here.
    pub(crate) fn hold_until_created(
        &mut self,
        now: Millis,
        (to, reply): (ReplyTo, AdminReply),
        index: Option<QueueIndex>,
    ) -> Option<AdminReply> {
        let Some(index) = index.filter(|it| !self.store.placement(*it).is_here()) else {
            return Some(reply);
        };
        let id = self.store.queue(index).identity().id;
        let waiter = HeldRequest::Reply(id, Box::new(reply), now.after_ms(DECLARATION_WAIT_MS));
        self.directory.hold(now, to, waiter);
        None
    }
}
