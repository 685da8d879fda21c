//! Moves dead letters from their source queue to its dead-letter exchange.

use std::collections::BTreeSet;

use tanda_model::call::Message;
use tanda_model::ids::QueueIndex;
use tanda_model::relay::{LetterOptions, Outcome};

use super::departures::{Departures, REFUSED_WAITING_MAX, refused_image};
use super::paired::PairedMove;
use super::receiver::{Offer, Origin, Receiver};
use super::router::LetterRouter;
use super::source::Source;
use crate::leader::classify::Classifier;
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::enqueue::{Inbound, RefusedMessage};
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::queue::dead_letters::waiter::{LetterKind, Waiter};
use crate::leader::queue::dead_letters::waiting::Attempt;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::leader::store::atomic::AtomicBudget;
use crate::leader::watch::Watches;
use crate::record::Kind;
use crate::record::image::{begin_counted, finish_counted};
use crate::throttle::registry::Throttles;
use crate::{Content, DeadLetterFate, DeadLetterProblem, DepartureReason};

/// Work budget of one pass. One unit is one target queue, [`WORK_BYTES`] of content or
/// [`WORK_STEPS`] routing steps.
const PASS_WORK: usize = 256;
const WORK_BYTES: usize = 32 << 10;
const WORK_STEPS: u64 = 1024;
/// Work and bytes of one queue's dead letters that a transaction may include.
const TRANSACTION_WORK: usize = 16 * 1024;
const TRANSACTION_BYTES: usize = 8 << 20;

/// Routing steps for the dead letters of a deleted queue: enough for about 200,000 with an ordinary
/// route.
const DELETE_STEPS: u64 = 4 << 20;

/// Sends the dead letters that are set aside in their queues.
pub(crate) struct DeadLetterSender<'a> {
    pub(crate) store: &'a mut QueueStore,
    pub(crate) consumers: &'a mut Consumers,
    pub(crate) throttles: &'a mut Throttles,
    pub(crate) inbound: &'a mut Inbound,
    pub(crate) routes: &'a mut RouteScratch,
    pub(crate) watches: &'a mut Watches,
    pub(crate) departures: &'a mut Departures,
}

impl DeadLetterSender<'_> {
    /// Sends dead letters up to the budget of one pass.
    pub(crate) fn run_dead_letters(&mut self, cx: &mut Cx<'_>) {
        let mut work = 0;
        // Reserve half of the budget for stored messages.
        while work < PASS_WORK / 2
            && let Some(refused) = self.inbound.refused.pop_front()
        {
            work += self.send_refused(cx, &refused);
        }
        work = work.min(PASS_WORK / 2);
        while work < PASS_WORK
            && let Some(index) = self.store.agenda.dead_letters.front().copied()
        {
            // A target may still have a limit that the new policies remove.
            let vhost = self
                .store
                .state
                .queues
                .get(index)
                .map(|it| it.identity().vhost);
            if vhost.is_some_and(|it| self.store.agenda.policies.is_walking_in(it)) {
                self.store.agenda.dead_letters.rotate_left(1);
                work += 1;
                continue;
            }
            let done = self.retry_next(cx, index);
            match done.or_else(|| self.send_next(cx, index, &mut self.store.atomic_budget())) {
                Some(done) => work += done,
                None => {
                    self.store.agenda.dead_letters.pop_front();
                    if let Some(queue) = self.store.state.queues.get_mut(index) {
                        queue.pending_dead_letters.listed = false;
                    }
                }
            }
        }
        self.store.agenda.are_dead_letters_costly = work > 2 * PASS_WORK;
        // Let another queue go first in the next pass.
        let queues = &mut self.store.agenda.dead_letters;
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
            && let Some(queue) = self.store.state.queues.get(index)
            && let Some((slot, _)) = queue.pending_dead_letters.line.front()
        {
            bytes += queue.entries.at(*slot).len as usize;
            work += self.send_next(cx, index, room).unwrap_or(1);
        }
    }

    /// Sends a queue's pending dead letters before it is deleted, within a routing budget. The
    /// rest are left to `OrphanKeeper::on_source_deleted`.
    pub(crate) fn flush_dead_letters(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let steps_end = self.routes.steps + DELETE_STEPS;
        while self.routes.steps < steps_end
            && self
                .send_next(cx, index, &mut self.store.atomic_budget())
                .is_some()
        {}
    }

    /// Tries the next new dead letter of a queue. Returns the work done; `None` when there is none.
    fn send_next(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        room: &mut AtomicBudget,
    ) -> Option<usize> {
        let queue = self.store.state.queues.get_mut(index)?;
        let (slot, reason) = queue.pending_dead_letters.line.pop_front()?;
        let waiter = queue.waiter(slot, LetterKind::DeadLetter(reason));
        let is_relayed = self.store.config.has_groups && !queue.settings().moves_dead_letters();
        if is_relayed || queue.pending_dead_letters.waiting.has_untried() {
            self.defer(cx, index, waiter);
            return Some(1);
        }
        Some(self.send(cx, index, waiter, None, room))
    }

    fn defer(&mut self, cx: &mut Cx<'_>, index: QueueIndex, waiter: Waiter) {
        let mut source = Source::new(self.store, index);
        source.defer(cx, waiter);
        source.finish(cx);
        self.store.messages().retry_dead_letters(index, cx.now);
        if self.store.config.has_groups {
            self.departures.list(self.store.queue(index).identity().id);
        }
    }

    /// Tries the next waiting letter of a queue. Returns the work done; `None` if none is due, or
    /// if they leave in batches.
    fn retry_next(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<usize> {
        let queue = self.store.state.queues.get_mut(index)?;
        if !queue.pending_dead_letters.waiting.is_sending() {
            return None;
        }
        if self.store.config.has_groups {
            self.departures.list(queue.identity().id);
            return None;
        }
        let (waiting, mut work) = (&mut queue.pending_dead_letters.waiting, 1);
        if let Some(attempt) = waiting.next_attempt(cx.now, 1, Some(self.store.topology_version)) {
            let waiter = *waiting.at(*attempt.positions.first()?)?;
            work = self.send(
                cx,
                index,
                waiter,
                Some(&attempt),
                &mut self.store.atomic_budget(),
            );
            let waiting = &mut self.store.queue_mut(index).pending_dead_letters.waiting;
            waiting.on_answered(&attempt, cx.now, work);
        }
        self.store.touch(index);
        Some(work)
    }

    /// Offers a letter to its targets and applies the outcome, atomically. Returns the work done.
    fn send(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        waiter: Waiter,
        attempt: Option<&Attempt>,
        room: &mut AtomicBudget,
    ) -> usize {
        self.receiver().writer().finish_store(cx);
        let queue = self.store.queue(index);
        let blocked = queue.pending_dead_letters.waiting.obstacles(attempt);
        let read_work = queue.entries.at(waiter.slot).len as usize / WORK_BYTES;
        if let Some(paired) = PairedMove::of(self.store, index, waiter) {
            paired.run(cx, &blocked);
            return read_work.max(1);
        }
        let finish = |store: &mut QueueStore, cx: &mut Cx<'_>, outcome| {
            Source::new(store, index).finish_one(cx, waiter, &outcome)
        };
        let (queue, steps) = (self.store.queue(index), self.routes.steps);
        let options = Outgoing(queue).options(waiter);
        let (is_transient, is_queue_transient) = (
            queue.is_transient_message(waiter.slot),
            queue.is_transient(),
        );
        let routed = match Outgoing(queue).letter(cx, waiter) {
            Ok(letter) => self.router().route(cx, letter, options),
            Err(outcome) => {
                finish(self.store, cx, outcome);
                return read_work.max(1);
            }
        };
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
        read_work + self.routing_work(steps, offer)
    }

    fn routing_work(&self, steps_before: u64, offer: &Offer<'_>) -> usize {
        let searched = usize::try_from((self.routes.steps - steps_before) / WORK_STEPS);
        searched.unwrap_or(0) + offer.arrival.queues.len().max(1)
    }

    /// Dead-letters a rejected publish. It was never confirmed, so it is dropped if it has no
    /// route or space. Returns the work done.
    fn send_refused(&mut self, cx: &mut Cx<'_>, refused: &RefusedMessage) -> usize {
        self.receiver().writer().finish_store(cx);
        let Some(index) = self.store.index_of(refused.queue) else {
            return 1;
        };
        let is_paired = self.store.queue(index).settings().moves_dead_letters();
        let mut work = refused.content.len() / WORK_BYTES;
        let sent = match self.store.config.has_groups || is_paired {
            true => self.depart_refused(cx, index, refused),
            false => self.route_refused(cx, index, refused, &mut work),
        };
        if let Err(problem) = sent {
            self.store
                .messages()
                .report(index, problem, DeadLetterFate::Dropped, 1);
        }
        work.max(1)
    }

    fn route_refused(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        refused: &RefusedMessage,
        work: &mut usize,
    ) -> Result<(), DeadLetterProblem> {
        let outgoing = Outgoing(self.store.queue(index));
        let content = Content::new(refused.form, &refused.content);
        let claimed = outgoing.with_claims(content, (&refused.key, refused.weight));
        let message = Message {
            id: self.inbound.ids.next(cx.now),
            source: refused.queue,
            form: refused.form,
            content: claimed.map_or_else(|| refused.content.clone(), Into::into),
            priority: refused.priority,
            ..Message::default()
        };
        let letter = outgoing
            .to_exchange(message, LetterKind::RejectedPublish)
            .ok_or(DeadLetterProblem::NoRoute)?;
        let (options, steps) = (LetterOptions::default(), self.routes.steps);
        let routed = self.router().route(cx, letter, options);
        let offer = &Offer {
            arrival: &routed.arrival,
            options,
            origin: Origin::Unstored,
            is_transient: routed.persistent.map_or(refused.transient, |it| !it),
        };
        *work += self.routing_work(steps, offer);
        let room = &mut self.store.atomic_budget();
        let plan = self.receiver().plan(cx, offer, &BTreeSet::new(), room);
        let Outcome {
            failure,
            waits,
            is_stored,
        } = plan.outcome.clone();
        self.receiver().commit(cx, offer, plan, |_, _, _| {});
        self.store.queue_mut(index).pending_dead_letters.sent += u64::from(waits.is_empty());
        let problem = waits
            .first()
            .map(|it| it.problem)
            .or(routed.outcome.failure)
            .or(failure);
        let reason = match problem.is_some() && !is_stored {
            true => DepartureReason::DeadLetterDropped,
            false => DepartureReason::DeadLetteredOverflow,
        };
        self.store.ledgers().on_passed_through(index, reason);
        problem.map_or(Ok(()), Err)
    }

    /// Logs a publish that a queue has rejected as one of its waiting dead letters.
    fn depart_refused(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        refused: &RefusedMessage,
    ) -> Result<(), DeadLetterProblem> {
        let (form, content) = (refused.form, &refused.content[..]);
        // A redrive needs the keys.
        let keys = Classifier::new(self.store).late_keys(
            index,
            &refused.key,
            &[],
            Content::new(form, content),
            &[],
        );
        let queue = self.store.state.queues.at_mut(index);
        let waiting = &queue.pending_dead_letters.waiting;
        // Unconfirmed messages must not pile up behind a full dead-letter queue.
        if let Some(problem) = (waiting.problem()).filter(|it| *it != DeadLetterProblem::Storage)
            && queue.settings().moves_dead_letters()
        {
            return Err(problem);
        }
        if waiting.len() >= REFUSED_WAITING_MAX
            || self.store.space.is_full
            || !cx.journal.has_room_for(content.len())
            || (self
                .store
                .quotas
                .check_bytes(queue, content.len() as u64, None))
            .is_err()
        {
            return Err(DeadLetterProblem::Storage);
        }
        let (id, mut record) = (queue.identity().id, Vec::new());
        let image = refused_image(
            queue,
            self.inbound.ids.next(cx.now),
            refused,
            keys.ok().and_then(|it| it.group),
        );
        begin_counted(&mut record, Kind::Image, id, cx.now);
        finish_counted(&mut record, 1);
        for slot in self
            .store
            .messages()
            .store_images(cx, index, &[image], record)
        {
            let queue = self.store.queue_mut(index);
            queue.set_dead_lettering(slot);
            let waiter = Waiter {
                is_recorded: true,
                ..queue.waiter(slot, LetterKind::RejectedPublish)
            };
            self.defer(cx, index, waiter);
        }
        Ok(())
    }

    fn receiver(&mut self) -> Receiver<'_> {
        Receiver::new(self.store, self.consumers, self.throttles, self.inbound)
    }

    fn router(&mut self) -> LetterRouter<'_> {
        LetterRouter::new(self.store, self.consumers, self.routes, self.watches)
    }
}
