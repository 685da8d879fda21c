//! The meta group's side of moving a queue to another group, for an operator or for balance.
//!
//! `Moving` is logged, the source freezes the queue, and its parts pass through here to the target.
//! Logging `Activating` then decides the move. Any failure before that activates the source again.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::call::{ExportCursor, Order, ReturnKind};
use tanda_model::group::QueuePlacement;
use tanda_model::ids::QueueIndex;

use super::Purpose;
use crate::leader::context::Cx;
use crate::leader::engine::Engine;
use crate::{
    AdminReply, ClusterChangeError, GroupId, GroupReply, Millis, NodeId, QueueId, QueueMove,
    ReplyTo, VhostId,
};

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
const BALANCE_EVERY_MS: u64 = 20;
const IDLE_MS: u64 = 1_000;
/// The queues that one search for a queue to move visits.
const SEARCH_QUEUES: u32 = 4096;

#[derive(Debug, Default)]
pub(super) struct Moves {
    running: BTreeMap<QueueId, Move>,
    /// The number of moves that this engine has started.
    started: u64,
    /// `None` while balancing is off.
    balance_at: Option<Millis>,
    pinned_until: Millis,
    /// Where the search for a queue to move continues.
    cursor: QueueIndex,
}

#[derive(Debug)]
struct Move {
    from: GroupId,
    to: GroupId,
    /// The operator who waits, and the node that is to lead.
    requester: Option<(ReplyTo, NodeId)>,
    /// The next part; `None` once the last has been sent to the target.
    next: Option<ExportCursor>,
    retry_at: Option<Millis>,
    busy_until: Millis,
    is_decided: bool,
}

impl Moves {
    pub(super) fn on_hints(&mut self, now: Millis, may_balance: bool, has_changed: bool) {
        if !may_balance {
            self.balance_at = None;
        } else if has_changed || self.balance_at.is_none() {
            self.balance_at = Some(now.after_ms(CALM_MS));
        }
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        let retries = self.running.values().filter_map(|it| it.retry_at);
        retries.chain(self.balance_at).min()
    }
}

impl Engine {
    pub(super) fn on_move(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (vhost, name): (VhostId, &str),
        node: NodeId,
    ) {
        let found = self.state.queues.find_in(vhost, name);
        let Some(index) = found.map(|it| self.state.queues.dedup_owner(it)) else {
            return self.answer(cx, reply, refused(format!("queue '{name}' does not exist")));
        };
        self.groups.moves.pinned_until = cx.now.after_ms(PINNED_MS);
        let (hints, from) = (
            &self.groups.hints,
            self.placement(index).group(GroupId::META),
        );
        let is_there = hints
            .iter()
            .any(|it| (it.group, it.leader) == (from, Some(node)));
        let to = self.groups.directory.emptiest(hints, Some(node));
        let answer = match to.filter(|_| !self.state.queues.at(index).is_transient()) {
            _ if !self.is_settled(index) || self.groups.moves.running.len() >= MOVES_MAX => {
                refused(format!(
                    "queue '{name}' or too many others are moving; try again"
                ))
            }
            _ if is_there => AdminReply::ClusterChanged(Ok(())),
            Some(_) if cx.now < self.groups.held_until => {
                refused("a backup is starting; try again".to_owned())
            }
            Some(to) => return self.begin_move(cx, index, to.group, Some((reply, node))),
            None => GroupReply::MoveGroup(from, node).into(),
        };
        self.answer(cx, reply, answer);
    }

    fn begin_move(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        to: GroupId,
        requester: Option<(ReplyTo, NodeId)>,
    ) {
        let (id, from) = (
            self.source_id(index),
            self.placement(index).group(GroupId::META),
        );
        let moves = &mut self.groups.moves;
        moves.started += 1;
        let it = Move {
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
            self.set_home(cx, index, QueuePlacement::Moving { from, to });
        }
        self.share_with(cx, to);
        self.request_part(cx, id);
    }

    fn request_part(&mut self, cx: &mut Cx<'_>, queue: QueueId) {
        let Some(it) = self.groups.moves.running.get(&queue) else {
            return;
        };
        let (group, to, from) = (it.from, it.to, it.next.unwrap_or_default());
        let messages_max = it.requester.map_or(BALANCE_MESSAGES_MAX, |_| MESSAGES_MAX);
        if group.is_meta() {
            let home = QueuePlacement::Moving { from: group, to };
            let result = self.export(cx, queue, from, (messages_max, home));
            return self.on_exported(cx, queue, Some(result));
        }
        let order = Order::Export {
            queue,
            from,
            messages_max,
        };
        self.order(cx, group, order, Purpose::Export(queue));
    }

    pub(super) fn on_exported(&mut self, cx: &mut Cx<'_>, id: QueueId, result: Option<ReturnKind>) {
        let Some(it) = self.groups.moves.running.get_mut(&id) else {
            return;
        };
        let from = it.from;
        match result {
            Some(ReturnKind::Exported(part)) => {
                it.next = part.next;
                let to = it.to;
                self.order(cx, to, Order::Import(part), Purpose::Import(id));
            }
            Some(ReturnKind::ExportedWithGraces(part, graces)) => {
                let to = it.to;
                self.on_exported(cx, id, Some(ReturnKind::Exported(part)));
                self.order(cx, to, Order::KeepGraces(graces), Purpose::Notice);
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

    pub(super) fn on_imported(&mut self, cx: &mut Cx<'_>, id: QueueId, result: Option<ReturnKind>) {
        let Some(it) = self.groups.moves.running.get_mut(&id) else {
            return;
        };
        let (from, to) = (it.from, it.to);
        match (result, self.state.queues.index_of(id)) {
            (Some(ReturnKind::Done), Some(_)) if it.next.is_some() => self.request_part(cx, id),
            (Some(ReturnKind::Done), Some(index)) => {
                it.is_decided = true;
                self.decide_move(cx, index, (to, from));
            }
            _ => self.abort_move(cx, id, failed(to)),
        }
    }

    fn abort_move(&mut self, cx: &mut Cx<'_>, id: QueueId, answer: AdminReply) {
        let Some(it) = self.groups.moves.running.remove(&id) else {
            return;
        };
        if let Some(index) = self
            .state
            .queues
            .index_of(id)
            .filter(|it| !self.placement(*it).is_here())
        {
            self.decide_move(cx, index, (it.from, it.to));
        }
        if let Some((reply, _)) = it.requester {
            self.answer(cx, reply, answer);
        }
    }

    /// Ends a move that an earlier leader began.
    pub(super) fn resolve_orphaned_move(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        (from, to): (GroupId, GroupId),
    ) {
        if !self
            .groups
            .moves
            .running
            .contains_key(&self.source_id(index))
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
        let id = self.source_id(index);
        if winner.is_meta() {
            self.activate(cx, index, self.stamp(cx));
        } else {
            // The home is logged first, so that no crash leaves the queue here without its
            // messages.
            self.set_home(cx, index, QueuePlacement::Activating(winner));
            self.groups.directory.schedule(cx.now, id);
        }
        if loser.is_meta() {
            self.discard_messages(cx, index);
        } else {
            self.order(cx, loser, Order::Drop(id), Purpose::Notice);
        }
    }

    pub(super) fn run_moves(&mut self, cx: &mut Cx<'_>) {
        let ids: Vec<_> = self.groups.moves.running.keys().copied().collect();
        for id in ids {
            let index = self.state.queues.index_of(id);
            let is_settled = index.is_none_or(|it| self.is_settled(it));
            let Some(it) = self.groups.moves.running.get_mut(&id) else {
                continue;
            };
            if it.retry_at.take_if(|at| *at <= cx.now).is_some() {
                self.request_part(cx, id);
            } else if it.is_decided && is_settled {
                let requester = it.requester;
                self.groups.moves.running.remove(&id);
                if let Some((reply, _)) = requester {
                    self.answer(cx, reply, AdminReply::ClusterChanged(Ok(())));
                }
            }
        }
        if self.groups.moves.balance_at.is_some_and(|at| at <= cx.now) {
            let pause_ms = if self.balance(cx) {
                BALANCE_EVERY_MS
            } else {
                IDLE_MS
            };
            self.groups.moves.balance_at = Some(cx.now.after_ms(pause_ms));
        }
    }

    /// Moves one queue out of the meta group, or away from a node that leads over 10 % more than
    /// another. Returns whether a move is in progress.
    fn balance(&mut self, cx: &mut Cx<'_>) -> bool {
        let groups = &self.groups;
        if !groups.moves.running.is_empty() {
            return true;
        }
        let is_paused = cx.now < groups.held_until.max(groups.moves.pinned_until);
        let (directory, hints) = (&groups.directory, &groups.hints);
        let Some(to) = directory.emptiest(hints, None).filter(|_| !is_paused) else {
            return false;
        };
        let is_above = |count: u32, fewest: u32| count > fewest + (fewest / 10).max(1);
        let is_crowded = |group: GroupId| {
            let hint = hints.iter().find(|it| it.group == group && it.is_open);
            hint.is_some_and(|it| match it.leader == to.leader {
                true => is_above(directory.queues_in(group), directory.queues_in(to.group)),
                false => is_above(
                    directory.led_by(hints, it.leader),
                    directory.led_by(hints, to.leader),
                ),
            })
        };
        let crowded: Vec<_> = hints
            .iter()
            .map(|it| it.group)
            .filter(|it| is_crowded(*it))
            .collect();
        if crowded.is_empty() && directory.queues_in(GroupId::META) == 0 {
            return false;
        }
        let (queues, start) = (&self.state.queues, groups.moves.cursor);
        let end = queues.end().min(start.saturating_add(SEARCH_QUEUES));
        let found = (start..end).find(|index| {
            let queue = queues.get(*index).filter(|it| !it.is_dead_letter());
            queue.is_some_and(|it| match it.placement() {
                QueuePlacement::In(group) => crowded.contains(&group) && self.is_settled(*index),
                home @ (QueuePlacement::Here { .. }
                | QueuePlacement::Frozen
                | QueuePlacement::Creating(_)
                | QueuePlacement::Moving { .. }
                | QueuePlacement::Activating(_)) => home.is_here() && !it.is_transient(),
            })
        });
        let next = found.map_or(end, |index| index + 1);
        let has_wrapped = next >= queues.end();
        self.groups.moves.cursor = if has_wrapped { 0 } else { next };
        if let Some(index) = found {
            self.begin_move(cx, index, to.group, None);
        }
        // The pause after each round limits the attempts to move queues that are too long.
        !has_wrapped
    }

    /// See [`GroupReply::Held`].
    pub(super) fn move_stamp(&self) -> Option<u64> {
        let (moves, directory) = (&self.groups.moves, &self.groups.directory);
        let is_activating = |it: &(GroupId, Purpose)| matches!(it.1, Purpose::Activate(_));
        let is_moving = !moves.running.is_empty()
            || self.groups.calls.values().any(is_activating)
            || !self.groups.relays.is_idle()
            || directory.has_due();
        (!is_moving)
            .then_some((self.groups.epoch << 20).wrapping_add(moves.started + self.groups.holds))
    }

    pub(super) fn describe_moves(&self) -> Vec<QueueMove> {
        let describe = |(id, it): (&QueueId, &Move)| {
            let identity = self
                .state
                .queues
                .at(self.state.queues.index_of(*id)?)
                .identity();
            Some(QueueMove {
                vhost: self.vhost_text(identity.vhost),
                queue: Arc::clone(&identity.name),
                from: it.from,
                to: it.to,
            })
        };
        self.groups
            .moves
            .running
            .iter()
            .filter_map(describe)
            .collect()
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
