//! Moves dead letters from their source queue to its dead-letter exchange.

use tanda_model::Ordering;
use tanda_model::dead_letter::relay::RouteVersion;
use tanda_model::ids::QueueIndex;

use super::departures::Departures;
use super::paired::PairedMove;
use super::receiver::{Offer, Origin, Receiver};
use super::refused::RefusedSender;
use super::router::LetterRouter;
use super::source::Source;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::delivery::trim::Trimmer;
use crate::leader::enqueue::Inbound;
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::queue::dead_letters::waiter::{LetterKind, Waiter};
use crate::leader::queue::dead_letters::waiting::Attempt;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::leader::store::atomic::AtomicBudget;
use crate::leader::store::messages::Messages;
use crate::leader::watch::Watches;
use crate::leader::x_death::death::Reason;
use crate::storage::fetches;

/// Work budget of one pass. One unit is one target queue, [`WORK_BYTES`] of content,
/// [`WORK_STEPS`] routing steps or [`WORK_OBSTACLES`] lists of waiting letters.
const PASS_WORK: usize = 256;
pub(super) const WORK_BYTES: usize = 32 << 10;
const WORK_STEPS: u64 = 1024;
const WORK_OBSTACLES: usize = 64;
/// Work and bytes of one queue's dead letters that a transaction may include.
const TRANSACTION_WORK: usize = 16 * 1024;
const TRANSACTION_BYTES: usize = 8 << 20;

/// Routing steps for the dead letters of a deleted queue: enough for about 200,000 with an ordinary
/// route.
const DELETE_STEPS: u64 = 4 << 20;

/// Sends the dead letters that are set aside in their queues.
#[derive(derive_more::Constructor)]
pub(crate) struct DeadLetterSender<'a> {
    pub(super) core: &'a mut LeaderCore,
    pub(super) inbound: &'a mut Inbound,
    pub(super) routes: &'a mut RouteScratch,
    pub(super) watches: &'a mut Watches,
    pub(super) departures: &'a mut Departures,
}

impl DeadLetterSender<'_> {
    /// Sends dead letters up to the budget of one pass.
    pub(crate) fn run_dead_letters(&mut self, cx: &mut Cx<'_>) {
        let mut work = 0;
        // Reserve half of the budget for stored messages.
        while work < PASS_WORK / 2
            && let Some(refused) = self.inbound.refused.pop_front()
        {
            work += RefusedSender(self).send(cx, &refused);
        }
        work = work.min(PASS_WORK / 2);
        while work < PASS_WORK
            && let Some(index) = self.core.agenda().dead_letters.front().copied()
        {
            // A target may still have a limit that the new policies remove.
            let vhost = self.core.queues().get(index).map(|it| it.identity().vhost);
            if vhost.is_some_and(|it| self.core.agenda().policies.is_walking_in(it)) {
                self.core.agenda_mut().dead_letters.rotate_left(1);
                work += 1;
                continue;
            }
            let done = self.retry_next(cx, index);
            match done.or_else(|| self.send_fetched(cx, index)) {
                Some(done) => work += done,
                None => {
                    self.core.agenda_mut().dead_letters.pop_front();
                    if let Some(queue) = self.core.try_queue_mut(index) {
                        queue.pending_dead_letters.on_unlisted();
                    }
                }
            }
        }
        self.core.agenda_mut().are_dead_letters_costly = work > 2 * PASS_WORK;
        // Let another queue go first in the next pass.
        let queues = &mut self.core.agenda_mut().dead_letters;
        queues.rotate_left(queues.len().min(1));
    }

    /// Sends a transaction's dead letters as part of it. Those that exceed the record's budget are
    /// sent later.
    pub(crate) fn send_dead_letters_in_transaction(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        room: &mut AtomicBudget,
    ) {
        let (mut bytes, mut work) = (0, 0);
        while bytes < TRANSACTION_BYTES
            && work < TRANSACTION_WORK
            && let Some(queue) = self.core.try_queue_mut(index)
            && let Some((slot, _)) = queue.pending_dead_letters.line().front()
        {
            bytes += queue.entries.at(*slot).len as usize;
            if next_letter_holds_overflow(queue) {
                self.core.scan_later(index);
            }
            work += self.send_next(cx, index, room).unwrap_or(1);
        }
    }

    /// Sends a queue's pending dead letters before it is deleted, within a routing budget. The
    /// rest are left to `OrphanKeeper::on_source_deleted`.
    pub(crate) fn flush_dead_letters(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let steps_end = self.routes.steps + DELETE_STEPS;
        if !self.core.config().has_groups {
            // The waiting letters are deleted with the queue, so no letter may wait for them.
            let version = self.core.route_changes().version();
            if let Some(queue) = self.core.try_queue_mut(index) {
                queue.pending_dead_letters.waiting.sweep.skip_to(version);
            }
        }
        while self.routes.steps < steps_end
            && self
                .send_next(cx, index, &mut self.core.atomic_budget())
                .is_some()
        {}
    }

    /// Like [`Self::send_and_trim`], but also returns `None` instead of blocking.
    fn send_fetched(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<usize> {
        let queue = self.core.queues().get(index)?;
        let (slot, _) = *queue.pending_dead_letters.line().front()?;
        if self.is_fetching(index)
            || !self.leaves_in_batch(index)
                && !Messages::new(self.core).fetch_letter(cx, index, slot)
        {
            return None;
        }
        self.send_and_trim(cx, index)
    }

    fn is_fetching(&self, index: QueueIndex) -> bool {
        let waiter = fetches::Waiter::DeadLetters(index);
        self.core.storage().fetches.is_waiting(waiter)
    }

    /// Whether the next new dead letter is only logged now, and read when its batch leaves.
    fn leaves_in_batch(&self, index: QueueIndex) -> bool {
        let queue = self.core.queue(index);
        let is_behind = queue.pending_dead_letters.waiting.has_untried();
        self.core.config().has_groups && (is_behind || !queue.settings().moves_dead_letters())
    }

    /// [`Self::send_next`], followed by the overflow that has waited for that letter.
    fn send_and_trim(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<usize> {
        let must_trim = next_letter_holds_overflow(self.core.queues().get(index)?);
        let work = self.send_next(cx, index, &mut self.core.atomic_budget());
        if must_trim {
            Trimmer::new(&mut self.core.changing(index)).drop_overflow(cx, index);
        }
        work
    }

    /// Tries the next new dead letter of a queue. Returns the work done; `None` when there is none.
    fn send_next(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        room: &mut AtomicBudget,
    ) -> Option<usize> {
        let queue = self.core.try_queue_mut(index)?;
        let (slot, reason) = queue.pending_dead_letters.pop()?;
        let waiter = Waiter::new(queue, slot, LetterKind::DeadLetter(reason));
        if queue.pending_dead_letters.waiting.sweep.is_running() || self.leaves_in_batch(index) {
            self.defer(cx, index, waiter);
            return Some(1);
        }
        let work = self.send(cx, index, waiter, None, room);
        if work.is_none() {
            self.defer(cx, index, waiter);
        }
        work.or(Some(1))
    }

    pub(super) fn defer(&mut self, cx: &mut Cx<'_>, index: QueueIndex, waiter: Waiter) {
        let mut source = Source::new(self.core, index);
        source.defer(cx, waiter);
        source.finish(cx);
        Messages::new(self.core).retry_dead_letters(index, cx.now);
        if self.core.config().has_groups {
            self.departures.list(self.core.queue(index).identity().id);
        }
    }

    /// Tries the next waiting letter of a queue. Returns the work done; `None` if none is due, or
    /// if they wait for a read or leave in batches.
    fn retry_next(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<usize> {
        let is_fetching = self.is_fetching(index);
        let (has_groups, version) = (
            self.core.config().has_groups,
            self.core.route_changes().version().changes,
        );
        let queue = self.core.try_queue_mut(index)?;
        if is_fetching || !queue.pending_dead_letters.waiting.is_sending() {
            return None;
        }
        if has_groups {
            self.departures.list(queue.identity().id);
            return None;
        }
        let waiting = &mut self.core.queue_mut(index).pending_dead_letters.waiting;
        let mut work = 1;
        if let Some(attempt) = waiting.next_attempt(cx.now, 1, Some(version)) {
            let waiter = *waiting.at(*attempt.positions.first()?)?;
            if !Messages::new(self.core).fetch_letter(cx, index, waiter.slot) {
                self.core
                    .queue_mut(index)
                    .pending_dead_letters
                    .waiting
                    .postpone(&attempt);
                return None;
            }
            let sent = self.send(
                cx,
                index,
                waiter,
                Some(&attempt),
                &mut self.core.atomic_budget(),
            );
            if let Some(done) = sent {
                work = done;
                let waiting = &mut self.core.queue_mut(index).pending_dead_letters.waiting;
                waiting.on_answered(&attempt, cx.now, work);
            }
        }
        Some(work)
    }

    /// Offers a letter to its targets and applies the outcome, atomically. Returns the work done;
    /// `None` if the waiting letters must first be offered to a new target.
    fn send(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        waiter: Waiter,
        attempt: Option<&Attempt>,
        room: &mut AtomicBudget,
    ) -> Option<usize> {
        self.receiver().writer().finish_store(cx);
        let queue = self.core.queue(index);
        let blocked = queue.pending_dead_letters.waiting.obstacles(attempt);
        let read_work = queue.entries.at(waiter.slot).len as usize / WORK_BYTES
            + blocked.len() / WORK_OBSTACLES;
        if let Some(paired) = PairedMove::of(self.core, index, waiter) {
            paired.run(cx, &blocked);
            return Some(read_work.max(1));
        }
        let finish = |store: &mut QueueStore, cx: &mut Cx<'_>, outcome| {
            Source::new(store, index).finish_one(cx, waiter, &outcome)
        };
        let (queue, steps) = (self.core.queue(index), self.routes.steps);
        let options = Outgoing(queue).options(waiter);
        let is_transient = queue.is_transient_message(waiter.slot);
        let is_queue_transient = queue.is_transient();
        let known = queue.pending_dead_letters.waiting.known_routes();
        let routed = match Outgoing(queue).letter(cx, waiter) {
            Ok(letter) => self.router(known).route(cx, letter, options),
            Err(outcome) => {
                finish(self.core, cx, outcome);
                return Some(read_work.max(1));
            }
        };
        let version = self.core.route_changes().version();
        let sweep = &mut self
            .core
            .queue_mut(index)
            .pending_dead_letters
            .waiting
            .sweep;
        if routed.has_new_route {
            sweep.on_routes_changed(version);
            return None;
        } else if known.is_none() {
            sweep.skip_to(version);
        }
        // A transient queue may hold persistent messages.
        let is_persistent = routed
            .persistent
            .unwrap_or(!is_transient || is_queue_transient);
        let stays_on_disk = options.waits_for_room && !is_transient;
        let offer = &Offer {
            arrival: &routed.arrival,
            options,
            origin: Origin::Local(index),
            is_transient: !is_persistent && !stays_on_disk,
        };
        let mut plan = self.receiver().plan(cx, offer, &blocked, room);
        plan.outcome.merge(routed.outcome);
        self.receiver().commit(cx, offer, plan, finish);
        Some(read_work + self.routing_work(steps, offer))
    }

    pub(super) fn routing_work(&self, steps_before: u64, offer: &Offer<'_>) -> usize {
        let searched = usize::try_from((self.routes.steps - steps_before) / WORK_STEPS);
        searched.unwrap_or(0) + offer.arrival.queues.len().max(1)
    }

    pub(super) fn receiver(&mut self) -> Receiver<'_> {
        Receiver::new(self.core, self.inbound)
    }

    pub(super) fn router(&mut self, known: Option<RouteVersion>) -> LetterRouter<'_> {
        LetterRouter::new(
            &self.core.store,
            &mut self.core.consumers,
            self.routes,
            self.watches,
            known,
        )
    }
}

/// An ordered queue may wait for this letter before it drops its next oldest message.
fn next_letter_holds_overflow(queue: &Queue) -> bool {
    matches!(
        queue.pending_dead_letters.line().front(),
        Some((_, Reason::MaxLength))
    ) && queue.settings().ordering != Ordering::None
}
