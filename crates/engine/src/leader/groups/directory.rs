//! The meta group's list of where each queue is: chooses the group of a new queue, has it created
//! there, and tells nodes where queues are.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tanda_model::call::{Order, ReturnKind};
use tanda_model::group::QueuePlacement;
use tanda_model::ids::QueueIndex;

use super::Purpose;
use crate::leader::context::{Cx, give_up};
use crate::leader::engine::Engine;
use crate::record::catalog::CatalogRecord;
use crate::{
    AdminReply, GroupHint, GroupId, GroupReply, Located, Millis, NodeId, Outcome, Place, QueueId,
    QueueKey, QueuesByGroup, ReplyTo, VhostId,
};

/// How long a request waits for a queue to be created or moved.
const WAIT_MS: u64 = 5_000;
const RETRY_MS: u64 = 100;
/// Orders that one pass sends.
const PASS_ORDERS: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Directory {
    /// The number of queues by group.
    counts: BTreeMap<GroupId, u32>,
    /// Queues whose home is not final or whose check has failed, by the time of their next step.
    due: BTreeSet<(Millis, QueueId)>,
    /// Queues that their group is being asked about.
    checking: BTreeSet<QueueId>,
    /// By their deadline.
    waiting: VecDeque<(Millis, ReplyTo, Waiter)>,
    /// A queue has reached its home or is gone, so a waiter may be answered.
    has_changed: bool,
}

#[derive(Debug)]
enum Waiter {
    Locate(Vec<QueueKey>),
    /// The reply to a declaration of this queue.
    Reply(QueueId, Box<AdminReply>),
}

impl Directory {
    pub(super) fn on_added(&mut self, id: QueueId, home: QueuePlacement) {
        self.count(home);
        if !matches!(home, QueuePlacement::Here { .. } | QueuePlacement::In(_)) {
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

    pub(super) fn queues_in(&self, group: GroupId) -> u32 {
        self.counts.get(&group).copied().unwrap_or(0)
    }

    /// The number of queues in the data groups that a node leads.
    pub(super) fn led_by(&self, hints: &[GroupHint], node: Option<NodeId>) -> u32 {
        let led = hints.iter().filter(|it| it.leader == node);
        led.map(|it| self.queues_in(it.group)).sum()
    }

    /// The open group that should get the next queue: one of the node that leads the fewest.
    pub(super) fn emptiest(&self, hints: &[GroupHint], on: Option<NodeId>) -> Option<GroupHint> {
        let open = hints.iter().filter(|it| it.is_open);
        let wanted = open.filter(|it| on.is_none_or(|node| it.leader == Some(node)));
        let load = |it: &&GroupHint| {
            let led = self.led_by(hints, it.leader);
            (led, it.leader, self.queues_in(it.group))
        };
        wanted.min_by_key(load).copied()
    }

    pub(super) fn schedule(&mut self, at: Millis, id: QueueId) {
        self.due.insert((at, id));
    }

    fn end_check(&mut self, id: QueueId) {
        self.has_changed |= self.checking.remove(&id);
    }

    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        let due = self.due.first().map(|it| it.0);
        let times = due.into_iter().chain(self.waiting.front().map(|it| it.0));
        times.min()
    }
}

impl Engine {
    /// The home of a new durable queue.
    pub(crate) fn choose_home(&self) -> QueuePlacement {
        let group = self.groups.directory.emptiest(&self.groups.hints, None);
        group.map_or_else(QueuePlacement::default, |it| {
            QueuePlacement::Creating(it.group)
        })
    }

    /// Holds the reply to a declaration until the queue's group has the queue. Returns the reply if
    /// the queue is here.
    pub(crate) fn hold_until_created(
        &mut self,
        now: Millis,
        (to, reply): (ReplyTo, AdminReply),
        index: Option<QueueIndex>,
    ) -> Option<AdminReply> {
        let Some(index) = index.filter(|it| !self.placement(*it).is_here()) else {
            return Some(reply);
        };
        let waiter = Waiter::Reply(self.state.queues.at(index).identity().id, Box::new(reply));
        let waiting = &mut self.groups.directory.waiting;
        waiting.push_back((now.after_ms(WAIT_MS), to, waiter));
        None
    }

    pub(super) fn locate(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        keys: Vec<(QueueKey, Option<GroupId>)>,
    ) {
        // A group deletes a queue before the meta group learns of it.
        for (key, suspect) in &keys {
            if let Some(index) = self.find_by_key(key)
                && let QueuePlacement::In(group) = self.placement(index)
                && *suspect == Some(group)
            {
                self.check_queue(cx, self.source_id(index), group);
            }
        }
        let keys: Vec<_> = keys.into_iter().map(|(key, _)| key).collect();
        match self.located(cx, &keys) {
            Some(reply) => self.answer(cx, to, reply),
            None => {
                let waiter = (cx.now.after_ms(WAIT_MS), to, Waiter::Locate(keys));
                self.groups.directory.waiting.push_back(waiter);
            }
        }
    }

    /// The id of a queue, or of the queue whose dead letters it holds.
    pub(super) fn source_id(&self, index: QueueIndex) -> QueueId {
        let queues = &self.state.queues;
        queues.at(queues.dedup_owner(index)).identity().id
    }

    /// `None` while the home of one of the queues is not final.
    fn located(&self, cx: &Cx<'_>, keys: &[QueueKey]) -> Option<AdminReply> {
        let place = |key| {
            let Some(index) = self.find_by_key(key) else {
                return Some(None);
            };
            let identity = self.state.queues.at(index).identity();
            self.is_settled(index).then(|| {
                Some(Place {
                    id: identity.id,
                    vhost: identity.vhost,
                    name: Arc::clone(&identity.name),
                    group: self.placement(index).group(GroupId::META),
                })
            })
        };
        let places = keys.iter().map(place).collect::<Option<_>>()?;
        let as_of = self.stamp(cx);
        Some(GroupReply::Located(Located { places, as_of }).into())
    }

    /// See [`Located::as_of`].
    pub(super) fn stamp(&self, cx: &Cx<'_>) -> u64 {
        cx.journal.order().0.max(self.groups.epoch)
    }

    pub(super) fn is_settled(&self, index: QueueIndex) -> bool {
        matches!(
            self.placement(index),
            QueuePlacement::Here { .. } | QueuePlacement::In(_)
        ) && !(self.groups.directory.checking).contains(&self.source_id(index))
    }

    /// Asks a group whether it still has a queue.
    pub(super) fn check_queue(&mut self, cx: &mut Cx<'_>, id: QueueId, group: GroupId) {
        if self.groups.directory.checking.insert(id) {
            self.order(cx, group, Order::Check(id), Purpose::Check(id));
        }
    }

    pub(super) fn on_queue_checked(
        &mut self,
        cx: &mut Cx<'_>,
        id: QueueId,
        group: GroupId,
        result: Option<ReturnKind>,
    ) {
        let directory = &mut self.groups.directory;
        // The requester may reach the group although this node cannot, and would ask again at once.
        if result.is_none() {
            return directory.schedule(cx.now.after_ms(RETRY_MS), id);
        }
        directory.end_check(id);
        let index = self.state.queues.index_of(id);
        if result == Some(ReturnKind::Missing)
            && index.is_some_and(|it| self.placement(it) == QueuePlacement::In(group))
        {
            self.forget_queue(cx, id);
        }
    }

    /// Deletes the entry and the bindings of a queue that its group has deleted.
    pub(super) fn forget_queue(&mut self, cx: &mut Cx<'_>, id: QueueId) {
        if let Some(index) = self.state.queues.index_of(id)
            && !self.placement(index).is_here()
            && !self.placement(index).is_frozen()
            && !self.state.queues.at(index).is_dead_letter()
        {
            self.delete_queue(cx, index);
        }
    }

    /// Takes the result of a `Create` or an `Activate`.
    pub(super) fn on_placed(&mut self, cx: &mut Cx<'_>, id: QueueId, result: Option<ReturnKind>) {
        let Some(index) = self.state.queues.index_of(id) else {
            return;
        };
        match (result, self.placement(index)) {
            (
                Some(ReturnKind::Done),
                QueuePlacement::Creating(group) | QueuePlacement::Activating(group),
            ) => {
                self.set_home(cx, index, QueuePlacement::In(group));
            }
            (Some(ReturnKind::Missing), QueuePlacement::Activating(_)) => self.forget_queue(cx, id),
            _ => (self.groups.directory).schedule(cx.now.after_ms(RETRY_MS), id),
        }
    }

    pub(super) fn run_directory(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..PASS_ORDERS {
            let due = &mut self.groups.directory.due;
            let Some((at, id)) = due.first().copied().filter(|it| it.0 <= cx.now) else {
                break;
            };
            due.remove(&(at, id));
            if let Some(index) = self.state.queues.index_of(id) {
                self.place(cx, index, id);
            }
        }
        let waiting = &mut self.groups.directory.waiting;
        while let Some((_, to, waiter)) = waiting.pop_front_if(|it| it.0 <= cx.now) {
            match waiter {
                Waiter::Locate(_) => give_up(cx, to, Outcome::NotExecuted),
                Waiter::Reply(..) => give_up(cx, to, Outcome::Unknown),
            }
        }
        if core::mem::take(&mut self.groups.directory.has_changed) {
            let mut waiting = core::mem::take(&mut self.groups.directory.waiting);
            waiting.retain(|(_, to, waiter)| {
                let reply = self.reply_for(cx, waiter);
                reply.map(|it| self.answer_now(cx, *to, it)).is_none()
            });
            self.groups.directory.waiting = waiting;
        }
    }

    fn reply_for(&self, cx: &Cx<'_>, waiter: &Waiter) -> Option<AdminReply> {
        match waiter {
            Waiter::Locate(keys) => self.located(cx, keys),
            Waiter::Reply(id, reply) => {
                let index = self.state.queues.index_of(*id);
                (index.is_none_or(|it| self.is_settled(it))).then(|| AdminReply::clone(reply))
            }
        }
    }

    /// Sends the order that takes a queue toward its final home.
    fn place(&mut self, cx: &mut Cx<'_>, index: QueueIndex, id: QueueId) {
        match self.placement(index) {
            QueuePlacement::Creating(group) => {
                // The queue needs its virtual host and its policies.
                self.share_with(cx, group);
                let record = CatalogRecord::Queue(Box::new(self.state.queues.record(index)));
                let order = Order::Create(record.to_bytes(cx.now).into());
                self.order(cx, group, order, Purpose::Create(id));
            }
            QueuePlacement::Activating(group) => {
                let (queue, since) = (id, self.stamp(cx));
                let order = Order::Activate { queue, since };
                self.order(cx, group, order, Purpose::Activate(id));
            }
            QueuePlacement::Moving { from, to } => {
                self.resolve_orphaned_move(cx, index, (from, to))
            }
            QueuePlacement::In(_) => self.groups.directory.end_check(id),
            QueuePlacement::Here { .. } | QueuePlacement::Frozen => {}
        }
    }

    pub(super) fn homes(&self, vhost: VhostId) -> Vec<(Arc<str>, GroupId)> {
        let queues = self.state.queues.iter().map(|(_, queue)| queue);
        let own = queues.filter(|it| it.identity().vhost == vhost);
        let mut homes: Vec<_> = own
            .map(|it| {
                (
                    Arc::clone(&it.identity().name),
                    it.placement().group(GroupId::META),
                )
            })
            .collect();
        homes.sort_unstable();
        homes
    }

    pub(crate) fn census(&self) -> QueuesByGroup {
        if !self.config.has_groups {
            let count = u32::try_from(self.state.queues.sources().total()).unwrap_or(u32::MAX);
            let (queues, moves) = (vec![count], Vec::new());
            return QueuesByGroup { queues, moves };
        }
        let counts = &self.groups.directory.counts;
        let last = counts.last_key_value().map_or(0, |(group, _)| group.0);
        let queues = (0..=last).map(|it| self.groups.directory.queues_in(GroupId(it)));
        QueuesByGroup {
            queues: queues.collect(),
            moves: self.describe_moves(),
        }
    }
}
