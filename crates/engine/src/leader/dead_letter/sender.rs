//! Moves dead letters from their source queue to its dead-letter exchange.

use tanda_model::ids::QueueIndex;

use super::address::{Addressed, DeadLetterRouter, Source};
use super::departures::{Departures, REFUSED_WAITING_MAX, refused_image};
use super::paired::PairedMove;
use crate::leader::classify::Classifier;
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::enqueue::writer::Writer;
use crate::leader::enqueue::{Inbound, RefusedMessage};
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::queue::dead_letters::waiting::Waiter;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::leader::store::atomic::AtomicBudget;
use crate::leader::store::lease_log::Timed;
use crate::leader::watch::Watches;
use crate::leader::x_death::death::Reason;
use crate::record::Kind;
use crate::record::image::{begin_counted, finish_counted};
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::Flags;
use crate::throttle::registry::Throttles;
use crate::{Content, DeadLetterFate, DeadLetterProblem, DepartureReason};

/// Work budget of one pass. One unit is one target queue, [`WORK_BYTES`] of content or
/// [`WORK_STEPS`] routing steps.
const PASS_WORK: usize = 256;
const WORK_BYTES: usize = 32 << 10;
pub(super) const WORK_STEPS: u64 = 1024;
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
        let (waiter, is_paired) = (
            queue.waiter(slot, reason),
            queue.settings().moves_dead_letters(),
        );
        if self.store.config.has_groups && !is_paired {
            let (id, position) = (queue.identity().id, queue.entries.at(slot).position);
            self.keep_waiting(cx, index, waiter, DeadLetterProblem::NoRoute);
            self.departures.depart(id, Some(position));
            return Some(1);
        }
        // With a fixed routing key all dead letters target the same full queue, so preserve their
        // order.
        let rules = queue.dead_letters.as_ref();
        let is_behind = (is_paired || rules.is_some_and(|it| it.routing_key.is_some()))
            && queue.pending_dead_letters.waiting.problem() == Some(DeadLetterProblem::Refused)
            && !self.store.atomic.is_open();
        let mut work = 0;
        let sent = match is_behind {
            true => Err(DeadLetterProblem::Refused),
            false => self.send(cx, index, waiter, room, &mut work),
        };
        if let Err(problem) = sent {
            let waiting = &mut self.store.queue_mut(index).pending_dead_letters.waiting;
            waiting.schedule(cx.now, Some(problem));
            self.keep_waiting(cx, index, waiter, problem);
            self.store
                .messages()
                .report(index, problem, DeadLetterFate::Waiting, 1);
        }
        Some(work.max(1))
    }

    /// Retries the next waiting dead letter of a queue. Returns the work done; `None` when no
    /// round of retries is running.
    fn retry_next(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<usize> {
        let queue = self.store.state.queues.get_mut(index)?;
        let is_relayed = self.store.config.has_groups && !queue.settings().moves_dead_letters();
        let waiting = &mut queue.pending_dead_letters.waiting;
        if !waiting.is_retrying() {
            return None;
        }
        if is_relayed {
            waiting.pause(cx.now);
            self.departures
                .depart(self.store.queue(index).identity().id, None);
            self.store.touch(index);
            return Some(1);
        }
        let mut work = 0;
        if let Some((position, waiter)) = waiting.next(cx.now)
            && let Err(problem) = self.send(
                cx,
                index,
                waiter,
                &mut self.store.atomic_budget(),
                &mut work,
            )
        {
            let waiting = &mut self.store.queue_mut(index).pending_dead_letters.waiting;
            waiting.on_failed(position, problem, work.max(1));
            self.keep_waiting(cx, index, waiter, problem);
        }
        self.store.touch(index);
        Some(work.max(1))
    }

    /// Keeps a dead letter for a retry. Routing problems can persist, so the dead-lettering is
    /// logged and the message's ordering group is released.
    fn keep_waiting(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        mut waiter: Waiter,
        problem: DeadLetterProblem,
    ) {
        let entry = *self.store.queue(index).entries.at(waiter.slot);
        if !waiter.is_recorded && problem != DeadLetterProblem::Storage {
            waiter.is_recorded = true;
            self.store.change_lease(
                index,
                waiter.slot,
                LeaseChange::Failed(waiter.reason.marker()),
            );
            self.store.queue_mut(index).leave_group(waiter.slot);
            let is_durable = !entry.flags.has(Flags::TRANSIENT);
            let mut dead = Timed::default();
            dead.push(is_durable.then_some(entry.position), waiter.reason.marker());
            self.store
                .lease_log()
                .write_timed(cx, index, Kind::Failed, &mut dead);
            if self.store.atomic.is_open() {
                self.store.atomic.note_touched(index);
            }
        }
        let waiting = &mut self.store.queue_mut(index).pending_dead_letters.waiting;
        waiting.insert(entry.position, waiter);
        self.store.touch(index);
    }

    /// Stores one dead letter in its target queues and removes it from its own, atomically.
    fn send(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        waiter @ Waiter { slot, reason, .. }: Waiter,
        room: &mut AtomicBudget,
        work: &mut usize,
    ) -> Result<(), DeadLetterProblem> {
        self.writer().finish_store(cx);
        let queue = self.store.queue(index);
        let bytes = Outgoing(queue)
            .read(cx, slot)
            .ok_or(DeadLetterProblem::Storage)?;
        *work += bytes.len() / WORK_BYTES;
        let entry = *queue.entries.at(slot);
        let content = Content::new(entry.flags.form(), &bytes);
        if queue.settings().moves_dead_letters()
            && let Some(to) = self.store.dead_letters_of(index)
        {
            let (store, from) = (&mut *self.store, index);
            return PairedMove { store, from, to }.run(cx, waiter, content);
        }
        let source = Source {
            index,
            id: entry.id,
            content,
            reason,
            // A transient queue may hold persistent messages.
            transient: queue.is_transient_message(slot) && !queue.is_transient(),
            priority: queue.outgoing_priority(entry.lane),
            is_stored: true,
            at_least_once: queue.keeps_dead_letters(),
            stays_on_disk: queue.keeps_dead_letters() && !queue.is_transient_message(slot),
        };
        let addressed = self.dead_letter_router().address(cx, &source, room, work)?;
        self.count_sent(index, &addressed);
        let waiting = &mut self.store.queue_mut(index).pending_dead_letters.waiting;
        waiting.on_sent(entry.position);
        let new = source.incoming(&addressed.letter);
        let departure = match addressed.dropped.is_some() && addressed.targets.is_empty() {
            true => DepartureReason::DeadLetterDropped,
            false => DepartureReason::dead_lettered(reason.public()),
        };
        let transfer = |this: &mut Self, cx: &mut Cx<'_>| {
            this.writer().put_in_all(cx, &new, addressed.targets);
            this.store
                .messages()
                .remove_all(cx, index, &[slot], departure);
            this.store.atomic.note_touched(index);
        };
        if self.store.atomic.is_open() {
            transfer(self, cx);
        } else {
            let mut step = self.writer().begin_atomic(cx);
            transfer(self, &mut step.cx());
            self.writer().commit_atomic(step);
        }
        Ok(())
    }

    fn count_sent(&mut self, index: QueueIndex, addressed: &Addressed) {
        self.store.queue_mut(index).pending_dead_letters.sent += 1;
        if let Some(problem) = addressed.dropped {
            self.store
                .messages()
                .report(index, problem, DeadLetterFate::Dropped, 1);
        }
    }

    /// Dead-letters a rejected publish. It was never confirmed, so it is dropped if it has no
    /// route or space. Returns the work done.
    fn send_refused(&mut self, cx: &mut Cx<'_>, refused: &RefusedMessage) -> usize {
        self.writer().finish_store(cx);
        let Some(index) = self.store.index_of(refused.queue) else {
            return 1;
        };
        let is_paired = self.store.queue(index).settings().moves_dead_letters();
        if self.store.config.has_groups || is_paired {
            if let Err(problem) = self.depart_refused(cx, index, refused) {
                self.store
                    .messages()
                    .report(index, problem, DeadLetterFate::Dropped, 1);
            }
            return 1 + refused.content.len() / WORK_BYTES;
        }
        let content = Content::new(refused.form, &refused.content);
        let keyed = Outgoing(self.store.queue(index)).with_key(content, &refused.key);
        let source = Source {
            index,
            id: self.inbound.ids.next(cx.now),
            content: keyed
                .as_ref()
                .map_or(content, |it| Content::new(refused.form, it)),
            reason: Reason::MaxLength,
            transient: refused.transient,
            priority: refused.priority,
            is_stored: false,
            at_least_once: false,
            stays_on_disk: false,
        };
        let mut room = self.store.atomic_budget();
        let mut work = refused.content.len() / WORK_BYTES;
        match self
            .dead_letter_router()
            .address(cx, &source, &mut room, &mut work)
        {
            Ok(addressed) => {
                self.count_sent(index, &addressed);
                let new = source.incoming(&addressed.letter);
                self.writer().put_atomically(cx, &new, addressed.targets);
            }
            Err(problem) => {
                self.store
                    .messages()
                    .report(index, problem, DeadLetterFate::Dropped, 1)
            }
        }
        work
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
        // Unconfirmed messages must not pile up behind a missing route or a full target.
        if let Some(problem) = (waiting.problem()).filter(|it| *it != DeadLetterProblem::Storage) {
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
            queue.resume_waiting(slot, Reason::MaxLength.marker(), cx.now);
        }
        if !self.store.queue(index).settings().moves_dead_letters() {
            self.departures.depart(id, Some(image.position));
        }
        self.store.touch(index);
        Ok(())
    }

    fn writer(&mut self) -> Writer<'_> {
        Writer::new(self.store, self.consumers, self.throttles, self.inbound)
    }

    fn dead_letter_router(&mut self) -> DeadLetterRouter<'_> {
        DeadLetterRouter::new(
            self.store,
            self.consumers,
            self.inbound,
            self.routes,
            self.watches,
        )
    }
}
