//! The meta group's side of moving a queue to another group, for an operator or for balance.
//!
//! `Moving` is logged, the source freezes the queue, and its parts pass through here to the target.
//! Logging `Activating` then decides the move. Any failure before that activates the source again.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::call::{ExportCursor, Order, ReturnKind};
use tanda_model::group::QueuePlacement;
use tanda_model::ids::QueueIndex;

use super::balance::Balancer;
use super::calls::{CallPurpose, Calls};
use super::directory::{Directory, Placements};
use super::export::Export;
use super::grantor::Grantor;
use super::sharing::{Sharer, Sharing};
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::record::catalog::CatalogRecord;
use crate::{
    AdminReply, ClusterChangeError, GroupId, GroupReply, Millis, NodeId, QueueId, RemainingGraces,
    ReplyTo, VhostId,
};

/// How long a [`GroupRequest::Hold`] lasts.
const HOLD_MS: u64 = 60_000;

/// Orders that one pass sends.
const PASS_ORDERS: usize = 256;

/// The most messages of a queue that an operator moves. The queue is paused while they are copied.
const MESSAGES_MAX: u64 = 100_000;
/// The same for a move that only improves the balance.
const BALANCE_MESSAGES_MAX: u64 = 1_000;
const MOVES_MAX: usize = 16;
/// How long a move waits for a purge, a redrive or a script, and how often it looks.
const BUSY_MS: u64 = 2_000;
const BUSY_RETRY_MS: u64 = 2;
/// Balancing starts once the groups' leaders have stayed in place for this long.
const CALM_MS: u64 = 5_000;
/// How long the result of an operator's move is left alone.
const PINNED_MS: u64 = 60_000;

#[derive(Debug, Default)]
pub(crate) struct Moves {
    pub(super) running: BTreeMap<QueueId, RunningMove>,
    /// The number of moves that this engine has started.
    started: u64,
    /// `None` while balancing is off.
    pub(super) balance_at: Option<Millis>,
    pub(super) pinned_until: Millis,
    /// Where the search for a queue to move continues.
    pub(super) cursor: QueueIndex,
    /// Nothing moves between groups until then, because a backup is starting.
    pub(crate) held_until: Millis,
    /// The number of holds that have begun.
    holds: u64,
    /// The engine takes these after each call of the [`Mover`].
    pub(crate) local: VecDeque<LocalStep>,
}

#[derive(Debug)]
pub(super) struct RunningMove {
    pub(super) from: GroupId,
    pub(super) to: GroupId,
    /// The operator who waits, and the node that is to lead.
    requester: Option<(ReplyTo, NodeId)>,
    /// The next part; `None` once the last has been sent to the target.
    next: Option<ExportCursor>,
    retry_at: Option<Millis>,
    busy_until: Millis,
    is_decided: bool,
}

impl Moves {
    pub(crate) fn on_hints(&mut self, now: Millis, may_balance: bool, has_changed: bool) {
        if !may_balance {
            self.balance_at = None;
        } else if has_changed || self.balance_at.is_none() {
            self.balance_at = Some(now.after_ms(CALM_MS));
        }
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        let retries = self.running.values().filter_map(|it| it.retry_at);
        retries.chain(self.balance_at).min()
    }
}

/// Orders the steps of each move.
#[derive(derive_more::Constructor)]
pub(crate) struct Mover<'a> {
    store: &'a mut QueueStore,
    calls: &'a mut Calls,
    directory: &'a mut Directory,
    moves: &'a mut Moves,
    sharing: &'a mut Sharing,
    grantor: &'a Grantor,
}

impl Mover<'_> {
    pub(crate) fn on_move(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (vhost, name): (VhostId, &str),
        node: NodeId,
    ) {
        let found = self.store.find_in(vhost, name);
        let Some(index) = found.map(|it| self.store.state.queues.dedup_owner(it)) else {
            return cx.answer(reply, refused(format!("queue '{name}' does not exist")));
        };
        self.moves.pinned_until = cx.now.after_ms(PINNED_MS);
        let (hints, from) = (
            &self.directory.hints,
            self.store.placement(index).group(GroupId::META),
        );
        let is_there = hints
            .iter()
            .any(|it| (it.group, it.leader) == (from, Some(node)));
        let to = self.directory.emptiest(hints, Some(node));
        let answer = match to.filter(|_| !self.store.queue(index).is_transient()) {
            _ if !self.directory.is_settled(self.store, index)
                || self.moves.running.len() >= MOVES_MAX =>
            {
                refused(format!(
                    "queue '{name}' or too many others are moving; try again"
                ))
            }
            _ if is_there => AdminReply::ClusterChanged(Ok(())),
            Some(_) if cx.now < self.moves.held_until => {
                refused("a backup is starting; try again".to_owned())
            }
            Some(to) => return self.begin_move(cx, index, to.group, Some((reply, node))),
            None => GroupReply::MoveGroup(from, node).into(),
        };
        cx.answer(reply, answer);
    }

    fn begin_move(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        to: GroupId,
        requester: Option<(ReplyTo, NodeId)>,
    ) {
        let (id, from) = (
            self.store.lookup().source_id(index),
            self.store.placement(index).group(GroupId::META),
        );
        let moves = &mut self.moves;
        moves.started += 1;
        let it = RunningMove {
            from,
            to,
            requester,
            next: Some(ExportCursor::default()),
            retry_at: None,
            busy_until: cx.now.after_ms(BUSY_MS),
            is_decided: false,
        };
        moves.running.insert(id, it);
        // A queue of the meta group logs its home when it is frozen.
        if !from.is_meta() {
            self.placements()
                .set_placement(cx, index, QueuePlacement::Moving { from, to });
        }
        self.sharer().share_with(cx, to);
        self.request_chunk(cx, id);
    }

    pub(crate) fn on_exported(&mut self, cx: &mut Cx<'_>, id: QueueId, result: Option<ReturnKind>) {
        let Some(it) = self.moves.running.get_mut(&id) else {
            return;
        };
        let from = it.from;
        match result {
            Some(ReturnKind::Exported(chunk)) => {
                it.next = chunk.next;
                let to = it.to;
                self.calls
                    .order(cx, to, Order::Import(chunk), CallPurpose::Import(id));
            }
            Some(ReturnKind::ExportedWithGraces(chunk, graces)) => {
                let to = it.to;
                self.on_exported(cx, id, Some(ReturnKind::Exported(chunk)));
                self.calls
                    .order(cx, to, Order::KeepGraces(graces), CallPurpose::Notice);
            }
            Some(ReturnKind::Busy) if cx.now < it.busy_until => {
                it.retry_at = Some(cx.now.after_ms(BUSY_RETRY_MS));
            }
            Some(ReturnKind::TooLarge) => {
                let node = it.requester.map(|(_, node)| node).unwrap_or_default();
                self.abort_move(cx, id, GroupReply::MoveGroup(from, node).into());
            }
            Some(ReturnKind::Busy) => {
                let problem = "the queue is busy with a purge, a redrive or a script, or cannot \
                               be read; try again";
                self.abort_move(cx, id, refused(problem.to_owned()));
            }
            _ => self.abort_move(cx, id, failed(from)),
        }
    }

    pub(crate) fn on_imported(&mut self, cx: &mut Cx<'_>, id: QueueId, result: Option<ReturnKind>) {
        let Some(it) = self.moves.running.get_mut(&id) else {
            return;
        };
        let (from, to) = (it.from, it.to);
        match (result, self.store.index_of(id)) {
            (Some(ReturnKind::Done), Some(_)) if it.next.is_some() => self.request_chunk(cx, id),
            (Some(ReturnKind::Done), Some(index)) => {
                it.is_decided = true;
                self.decide_move(cx, index, (to, from));
            }
            _ => self.abort_move(cx, id, failed(to)),
        }
    }

    fn abort_move(&mut self, cx: &mut Cx<'_>, id: QueueId, answer: AdminReply) {
        let Some(it) = self.moves.running.remove(&id) else {
            return;
        };
        if let Some(index) = self
            .store
            .index_of(id)
            .filter(|it| !self.store.placement(*it).is_here())
        {
            self.decide_move(cx, index, (it.from, it.to));
        }
        if let Some((reply, _)) = it.requester {
            cx.answer(reply, answer);
        }
    }

    /// Ends a move that an earlier leader began.
    fn resolve_orphaned_move(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        (from, to): (GroupId, GroupId),
    ) {
        if !self
            .moves
            .running
            .contains_key(&self.store.lookup().source_id(index))
        {
            self.decide_move(cx, index, (from, to));
        }
    }

    /// Gives a frozen queue to the group `winner`, and deletes the copy in the other.
    fn decide_move(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        (winner, loser): (GroupId, GroupId),
    ) {
        let id = self.store.lookup().source_id(index);
        if winner.is_meta() {
            let since = self.calls.stamp(cx);
            let graces = self.placements().place_here(cx, index, since);
            self.moves.local.push_back(LocalStep::Thaw(index, graces));
        } else {
            // The home is logged first, so that no crash leaves the queue here without its
            // messages.
            self.placements()
                .set_placement(cx, index, QueuePlacement::Activating(winner));
            self.directory.schedule(cx.now, id);
        }
        if loser.is_meta() {
            self.store.messages().discard_messages(cx, index);
        } else {
            self.calls
                .order(cx, loser, Order::Drop(id), CallPurpose::Notice);
        }
    }

    pub(crate) fn run_moves(&mut self, cx: &mut Cx<'_>) {
        let ids: Vec<_> = self.moves.running.keys().copied().collect();
        for id in ids {
            let index = self.store.index_of(id);
            let is_settled = index.is_none_or(|it| self.directory.is_settled(self.store, it));
            let Some(it) = self.moves.running.get_mut(&id) else {
                continue;
            };
            if it.retry_at.take_if(|at| *at <= cx.now).is_some() {
                self.request_chunk(cx, id);
            } else if it.is_decided && is_settled {
                let requester = it.requester;
                self.moves.running.remove(&id);
                if let Some((reply, _)) = requester {
                    cx.answer(reply, AdminReply::ClusterChanged(Ok(())));
                }
            }
        }
        if let Some((index, to)) =
            Balancer::new(self.store, self.directory, self.moves).next_move(cx.now)
        {
            self.begin_move(cx, index, to, None);
        }
    }

    /// See [`GroupReply::Held`].
    fn move_stamp(&self) -> Option<u64> {
        let (moves, directory) = (&self.moves, &self.directory);
        let is_activating = |it: &(GroupId, CallPurpose)| matches!(it.1, CallPurpose::Activate(_));
        let is_moving = !moves.running.is_empty()
            || self.calls.open.values().any(is_activating)
            || directory.has_due();
        (!is_moving)
            .then_some((self.calls.epoch << 20).wrapping_add(moves.started + self.moves.holds))
    }

    fn request_chunk(&mut self, cx: &mut Cx<'_>, queue: QueueId) {
        let Some(it) = self.moves.running.get(&queue) else {
            return;
        };
        let (group, to, from) = (it.from, it.to, it.next.unwrap_or_default());
        let messages_max = it.requester.map_or(BALANCE_MESSAGES_MAX, |_| MESSAGES_MAX);
        if group.is_meta() {
            let frozen = QueuePlacement::Moving { from: group, to };
            let export = Export {
                queue,
                from,
                messages_max,
                frozen,
            };
            return self.moves.local.push_back(LocalStep::Export(export));
        }
        let order = Order::Export {
            queue,
            from,
            messages_max,
        };
        self.calls
            .order(cx, group, order, CallPurpose::Export(queue));
    }

    /// Sends the orders that are due.
    pub(crate) fn place_due(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..PASS_ORDERS {
            let due = &mut self.directory.due;
            let Some((at, id)) = due.first().copied().filter(|it| it.0 <= cx.now) else {
                break;
            };
            due.remove(&(at, id));
            if let Some(index) = self.store.index_of(id) {
                self.place(cx, index, id);
            }
        }
    }

    /// Sends the order that takes a queue toward its final home.
    fn place(&mut self, cx: &mut Cx<'_>, index: QueueIndex, id: QueueId) {
        match self.store.placement(index) {
            QueuePlacement::Creating(group) => {
                // The queue needs its virtual host and its policies.
                self.sharer().share_with(cx, group);
                let record = CatalogRecord::Queue(Box::new(self.store.state.queues.record(index)));
                let order = Order::Create(record.to_bytes(cx.now).into());
                self.calls.order(cx, group, order, CallPurpose::Create(id));
            }
            QueuePlacement::Activating(group) => {
                let (queue, since) = (id, self.calls.stamp(cx));
                let order = Order::Activate { queue, since };
                self.calls
                    .order(cx, group, order, CallPurpose::Activate(id));
            }
            QueuePlacement::Moving { from, to } => {
                self.resolve_orphaned_move(cx, index, (from, to))
            }
            QueuePlacement::In(_) => self.directory.end_check(id),
            QueuePlacement::Here { .. } | QueuePlacement::Frozen => {}
        }
    }

    /// Starts or ends a hold. Returns the stamp if nothing is moving.
    pub(crate) fn hold_moves(&mut self, now: Millis, is_held: bool) -> Option<u64> {
        self.moves.holds += u64::from(self.moves.held_until <= now);
        self.moves.held_until = now.after_ms(HOLD_MS * u64::from(is_held));
        self.move_stamp()
    }

    fn placements(&mut self) -> Placements<'_> {
        Placements::new(self.store, self.directory)
    }

    fn sharer(&mut self) -> Sharer<'_> {
        Sharer::new(
            self.store,
            self.calls,
            self.directory,
            self.sharing,
            self.grantor,
        )
    }
}

const fn refused(problem: String) -> AdminReply {
    AdminReply::ClusterChanged(Err(ClusterChangeError::Refused(problem)))
}

fn failed(group: GroupId) -> AdminReply {
    refused(format!(
        "group {group} did not answer or is short of space, so the queue stays where it was; see \
         `tanda cluster status`"
    ))
}

/// A step of a move that the meta group must take itself, because it holds the queue.
#[derive(Debug)]
pub(crate) enum LocalStep {
    Export(Export),
    Thaw(QueueIndex, RemainingGraces),
}
