//! The meta group's side of moving a queue to another group, for an operator or for balance.
//!
//! Chunks pass through here from the source to the target. Once the target has caught up, `Moving`
//! is logged, and the source freezes the queue and sends the rest. Logging `Activating` then
//! decides the move. After any failure before that, the source keeps the queue.

use tanda_model::cluster::call::{Order, ReturnKind};
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_model::{AdminReply, GroupId, GroupReply, Millis, NodeId, QueueId, ReplyTo, VhostId};

use super::balance::Balancer;
use super::copy::pace::NextStep;
use super::copy::window::WINDOW_MAX;
use super::running_move::{MoveRequest, Phase, RunningMove, failed, refused};
use super::table::{LocalStep, Moves};
use crate::leader::context::Cx;
use crate::leader::groups::calls::{CallPurpose, Calls};
use crate::leader::groups::catalog_sync::sharing::{Sharer, Sharing};
use crate::leader::groups::placement::directory::{Directory, Placements, has_home};
use crate::leader::store::{QueueStore, messages::Messages};
use crate::record::catalog::CatalogRecord;
use crate::throttle::registry::Throttles;

/// How long a `GroupRequest::Hold` lasts.
const HOLD_MS: u64 = 60_000;

/// Orders that one pass sends.
const PASS_ORDERS: usize = 256;

const MOVES_MAX: usize = 16;
/// The requests that may wait for one move.
const REQUESTERS_MAX: usize = 1024;
/// The interval of chunks while a backup or a busy source delays the pause.
const HELD_RETRY_MS: u64 = 20;
/// The window under `EngineConfig::copy_interval_ms`, whose copies must stay slow.
const PACED_WINDOW_MAX: u64 = 2;
/// How long a move waits for a purge, a redrive or a script, and how often it looks.
const BUSY_MS: u64 = 2_000;
const BUSY_RETRY_MS: u64 = 2;
/// How long the result of an operator's move is left alone.
const PINNED_MS: u64 = 60_000;

/// Orders the steps of each move.
#[derive(derive_more::Constructor)]
pub(crate) struct Mover<'a> {
    store: &'a mut QueueStore,
    throttles: &'a Throttles,
    calls: &'a mut Calls,
    directory: &'a mut Directory,
    moves: &'a mut Moves,
    sharing: &'a mut Sharing,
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
        let Some(index) = found.map(|it| self.store.queues().dedup_owner(it)) else {
            return cx.answer(reply, refused(format!("queue '{name}' does not exist")));
        };
        self.moves.pinned_until = cx.now.after_ms(PINNED_MS);
        let id = self.store.lookup().source_id(index);
        // A client whose request has timed out may repeat it.
        if let Some(it) = self.moves.running.get_mut(&id)
            && it.node == Some(node)
            && it.requesters.len() < REQUESTERS_MAX
        {
            return it.requesters.push(reply);
        }
        let (hints, from) = (
            &self.directory.hints,
            self.store.placement(index).group(GroupId::META),
        );
        let is_there = hints
            .iter()
            .any(|it| (it.group, it.leader) == (from, Some(node)));
        let running = self.moves.running.get_mut(&id);
        if let Some(it) = running.filter(|it| is_there && !it.is_paused()) {
            it.is_cancelled = true;
            return cx.answer(reply, AdminReply::ClusterChanged(Ok(())));
        }
        let to = self.directory.emptiest(hints, Some(node));
        let answer = match to.filter(|_| !self.store.queue(index).is_transient()) {
            // A check of the queue, which any lookup can start, delays only the pause.
            _ if !has_home(self.store.placement(index))
                || self.moves.running.contains_key(&id)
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
            Some(to) => {
                return self.begin_move(cx, index, to.group, Some(MoveRequest { reply, node }));
            }
            None => GroupReply::MoveGroup(from, node).into(),
        };
        cx.answer(reply, answer);
    }

    fn begin_move(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        to: GroupId,
        request: Option<MoveRequest>,
    ) {
        let (id, from) = (
            self.store.lookup().source_id(index),
            self.store.placement(index).group(GroupId::META),
        );
        let it = RunningMove::new(self.store.config(), (from, to), request);
        self.moves.running.insert(id, it);
        self.sharer().share_with(cx, to);
        self.directory.copying.insert(id, to);
        self.request_chunk(cx, id);
    }

    /// From now on lookups wait, and a request for a chunk freezes the queue.
    fn pause(&mut self, cx: &mut Cx<'_>, index: QueueIndex, id: QueueId) {
        let Some(it) = self.moves.running.get_mut(&id) else {
            return;
        };
        it.phase = Phase::Paused(cx.now.after_ms(BUSY_MS));
        let (from, to) = (it.from, it.to);
        self.moves.pauses += 1;
        // A queue of the meta group logs its home when it is frozen.
        if !from.is_meta() {
            Placements::new(self.store, self.directory).set_placement(
                cx,
                index,
                QueuePlacement::Moving { from, to },
            );
        }
        self.sharer().share_with(cx, to);
    }

    pub(crate) fn on_exported(&mut self, cx: &mut Cx<'_>, id: QueueId, result: Option<ReturnKind>) {
        let Some(it) = self.moves.running.get_mut(&id) else {
            return;
        };
        let to = it.to;
        // The requests that follow the last chunk find no copy.
        if it.pace.is_complete {
            return;
        }
        let may_retry = matches!(it.phase, Phase::Paused(until) if cx.now < until);
        // A first chunk would replace a new queue that has the name of a deleted one.
        match self
            .store
            .index_of(id)
            .map_or(Some(ReturnKind::Missing), |_| result)
        {
            Some(ReturnKind::Copied(chunk)) => {
                it.pace.on_chunk(&chunk);
                it.unconfirmed += 1;
                self.calls
                    .order(cx, to, Order::StoreCopy(chunk), CallPurpose::Import(id));
            }
            Some(ReturnKind::Busy) if may_retry && !it.pace.is_frozen => {
                it.window.on_refused();
                it.retry_at = Some(cx.now.after_ms(BUSY_RETRY_MS));
            }
            result => {
                let answer = it.source_failure(result.as_ref());
                self.abort_move(cx, id, &answer);
            }
        }
    }

    pub(crate) fn on_imported(&mut self, cx: &mut Cx<'_>, id: QueueId, result: Option<ReturnKind>) {
        let Some(it) = self.moves.running.get_mut(&id) else {
            return;
        };
        let (from, to) = (it.from, it.to);
        let Some(index) = self.store.index_of(id) else {
            let answer = it.source_failure(Some(&ReturnKind::Missing));
            return self.abort_move(cx, id, &answer);
        };
        let Some(ReturnKind::Done) = result else {
            return self.abort_move(cx, id, &failed(to, result.as_ref()));
        };
        it.window.on_stored(cx.now);
        it.unconfirmed -= 1;
        if it.pace.is_complete {
            if it.unconfirmed > 0 {
                return;
            }
            (it.phase, it.retry_at) = (Phase::Decided, None);
            return self.decide_move(cx, index, (to, from));
        }
        let step = it.next_step();
        let is_held =
            step == NextStep::Wait || step == NextStep::Pause && cx.now < self.moves.held_until;
        let is_paced = it.node.is_some() && !it.is_paused();
        let interval_ms = self.store.config().copy_interval_ms * u64::from(is_paced);
        match interval_ms.max(HELD_RETRY_MS * u64::from(is_held)) {
            0 => self.advance(cx, id),
            ms => it.retry_at = Some(cx.now.after_ms(ms)),
        }
    }

    /// Fills the window. Once it is empty, pauses the queue first if the target has caught up.
    fn advance(&mut self, cx: &mut Cx<'_>, id: QueueId) {
        if let Some(it) = self.moves.running.get(&id)
            && it.window.is_empty()
        {
            if let Some(answer) = it.copy_failure() {
                return self.abort_move(cx, id, &answer);
            }
            let is_copying = it.next_step() == NextStep::Copy;
            if it.next_step() == NextStep::Pause
                && self.moves.held_until <= cx.now
                && let Some(index) = self.store.index_of(id)
                && self.directory.is_settled(self.store, index)
            {
                self.pause(cx, index, id);
            }
            self.request_chunk(cx, id);
            if !is_copying {
                return;
            }
        }
        let window_max = self.window_max();
        while (self.moves.running.get(&id)).is_some_and(|it| it.may_extend(window_max)) {
            self.request_chunk(cx, id);
        }
    }

    /// Each move's part of the chunks that may be in flight.
    fn window_max(&self) -> u64 {
        if self.store.config().copy_interval_ms > 0 {
            PACED_WINDOW_MAX
        } else {
            WINDOW_MAX / self.moves.running.len().max(1) as u64
        }
    }

    fn abort_move(&mut self, cx: &mut Cx<'_>, id: QueueId, answer: &AdminReply) {
        let Some(it) = self.moves.running.get(&id) else {
            return;
        };
        let (from, to) = (it.from, it.to);
        let is_paused =
            |it: &QueueIndex| matches!(self.store.placement(*it), QueuePlacement::Moving { .. });
        match self.store.index_of(id).filter(is_paused) {
            Some(index) => self.decide_move(cx, index, (from, to)),
            None => self
                .calls
                .order(cx, to, Order::Drop(id), CallPurpose::Notice),
        }
        if from.is_meta() {
            let local = &mut self.moves.local;
            local.retain(|it| !matches!(it, LocalStep::Read(request, _) if request.queue == id));
            local.push_back(LocalStep::EndCopy(id));
        } else {
            self.calls
                .order(cx, from, Order::EndCopy(id), CallPurpose::Notice);
        }
        self.end_move(cx, id, answer);
    }

    fn end_move(&mut self, cx: &mut Cx<'_>, id: QueueId, answer: &AdminReply) {
        self.directory.copying.remove(&id);
        self.calls.ignore_chunks_of(id);
        for reply in self
            .moves
            .running
            .remove(&id)
            .into_iter()
            .flat_map(|it| it.requesters)
        {
            self.moves.pinned_until = cx.now.after_ms(PINNED_MS);
            cx.answer(reply, answer.clone());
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
            let graces = Placements::new(self.store, self.directory).place_here(cx, index, since);
            self.moves.local.push_back(LocalStep::Thaw(index, graces));
        } else {
            // The home is logged first, so that no crash leaves the queue here without its
            // messages.
            Placements::new(self.store, self.directory).set_placement(
                cx,
                index,
                QueuePlacement::Activating(winner),
            );
            self.directory.schedule(cx.now, id);
        }
        if loser.is_meta() {
            Messages::new(self.store).discard_later(index);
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
                self.advance(cx, id);
            } else if it.phase == Phase::Decided && is_settled {
                self.end_move(cx, id, &AdminReply::ClusterChanged(Ok(())));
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
        let is_activating =
            |(_, purpose): &(_, CallPurpose)| matches!(purpose, CallPurpose::Activate(_));
        let is_moving = moves.running.values().any(RunningMove::is_paused)
            || !self.store.agenda().discards.is_empty()
            || self.calls.open.values().any(is_activating)
            || directory.has_due();
        (!is_moving)
            .then_some((self.calls.epoch << 20).wrapping_add(moves.pauses + self.moves.holds))
    }

    fn request_chunk(&mut self, cx: &mut Cx<'_>, queue: QueueId) {
        let Some(it) = self.moves.running.get_mut(&queue) else {
            return;
        };
        let (from, to, request) = (it.from, it.to, it.next_request(cx.now, queue));
        if from.is_meta() {
            let frozen = QueuePlacement::Moving { from, to };
            return self.moves.local.push_back(LocalStep::Read(request, frozen));
        }
        self.calls.order(
            cx,
            from,
            Order::ReadCopy(request),
            CallPurpose::Export(queue),
        );
    }

    /// Sends the orders that are due.
    pub(crate) fn place_due(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..PASS_ORDERS {
            let due = &mut self.directory.due;
            let Some((at, id)) = due.first().copied().filter(|(at, _)| *at <= cx.now) else {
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
                let record = CatalogRecord::Queue(Box::new(self.store.queues().record(index)));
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
            // The check has failed, and the queue's bindings must be gone before the reply.
            QueuePlacement::In(group) if self.directory.awaits_deletion(id) => {
                self.calls
                    .order(cx, group, Order::Check(id), CallPurpose::Check(id));
            }
            QueuePlacement::In(_) => self.directory.end_check(id),
            QueuePlacement::Here { .. } | QueuePlacement::Frozen | QueuePlacement::Copying => {}
        }
    }

    /// Starts or ends a hold. Returns the stamp if nothing is moving.
    pub(crate) fn hold_moves(&mut self, now: Millis, is_held: bool) -> Option<u64> {
        self.moves.holds += u64::from(self.moves.held_until <= now);
        self.moves.held_until = now.after_ms(HOLD_MS * u64::from(is_held));
        self.move_stamp()
    }

    fn sharer(&mut self) -> Sharer<'_> {
        Sharer::new(
            self.store,
            self.throttles,
            self.calls,
            self.directory,
            self.sharing,
        )
    }
}
