//! Moves dead letters from their source queue to its dead-letter exchange.

use std::collections::VecDeque;
use std::sync::Arc;

use tanda_model::ids::QueueIndex;

use super::address::{Addressed, Source};
use crate::leader::context::Cx;
use crate::leader::groups::orphans::OrphanSender;
use crate::leader::queue::dead_letters::waiting::Waiter;
use crate::leader::queue::incoming::Incoming;
use crate::leader::store::atomic::AtomicBudget;
use crate::leader::store::lease_log::Timed;
use crate::leader::x_death::death::Reason;
use crate::manage::monitor::Counter;
use crate::record::Kind;
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::{Flags, Slot};
use crate::{
    Content, DeadLetterFate, DeadLetterProblem, DeadLetterReport, DeadLetterReports, Engine, Form,
    Millis, PublishError, QueueId,
};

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

/// Maximum rejected publishes awaiting dead-lettering; the rest are dropped. Otherwise queues that
/// reject each other's dead letters would multiply them forever.
const REFUSED_MAX: usize = 1 << 15;

/// A rejected publish awaiting dead-lettering.
#[derive(Debug)]
pub(crate) struct RefusedMessage {
    queue: QueueId,
    form: Form,
    content: bytes::Bytes,
    transient: bool,
    priority: u8,
}

/// The dead-lettering work of all queues.
#[derive(Debug, Default)]
pub(crate) struct DeadLettering {
    /// Queues with dead letters to send.
    queues: VecDeque<QueueIndex>,
    refused: VecDeque<RefusedMessage>,
    pub(crate) reports: DeadLetterReports,
    /// The last pass cost far more than its budget, so requests do not start another one.
    pub(crate) is_costly: bool,
    /// Incremented whenever an exchange, a binding or a queue is created or deleted.
    pub(crate) topology_version: u64,
}

impl DeadLettering {
    pub(crate) fn has_refused(&self, queue: QueueId) -> bool {
        self.refused.iter().any(|it| it.queue == queue)
    }
}

impl Engine {
    /// Dead-letters messages, or removes them if the queue has no dead-letter exchange. They must
    /// be leased or already taken from their lane or wait list.
    pub(crate) fn dead_letter_messages(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slots: &[Slot],
        reason: Reason,
    ) {
        if slots.is_empty() {
            return;
        }
        let queue = self.state.queues.at_mut(index);
        if reason == Reason::Expired {
            self.monitor.count(queue, Counter::Expire, slots.len());
        }
        if queue.dead_letters.is_none() {
            return self.remove_all(cx, index, slots);
        }
        self.monitor
            .on_dead_letters(queue, reason.public(), slots.len());
        queue.pending_dead_letters.last_reason = Some(reason);
        for slot in slots {
            queue.set_dead_lettering(*slot);
            queue.pending_dead_letters.line.push_back((*slot, reason));
        }
        self.schedule_dead_letters(index);
        self.touch(index);
    }

    fn schedule_dead_letters(&mut self, index: QueueIndex) {
        let pending_dead_letters = &mut self.state.queues.at_mut(index).pending_dead_letters;
        let has_work =
            !pending_dead_letters.line.is_empty() || pending_dead_letters.waiting.is_retrying();
        if has_work && !core::mem::replace(&mut pending_dead_letters.listed, true) {
            self.dead_lettering.queues.push_back(index);
        }
    }

    /// Starts a round of retries if one is due.
    pub(crate) fn retry_dead_letters(&mut self, index: QueueIndex, now: Millis) {
        let waiting = &mut self.state.queues.at_mut(index).pending_dead_letters.waiting;
        waiting.wake(now, self.dead_lettering.topology_version);
        self.schedule_dead_letters(index);
    }

    /// Whether dead letters remain for the next pass.
    pub(crate) fn has_pending_dead_letters(&self) -> bool {
        !self.dead_lettering.queues.is_empty() || !self.dead_lettering.refused.is_empty()
    }

    /// Whether [`Self::take_dead_letter_reports`] would return any reports.
    #[must_use]
    pub fn has_dead_letter_reports(&self) -> bool {
        !self.dead_lettering.reports.is_empty()
    }

    /// The dead letters that were dropped or began to wait since the last call.
    #[must_use]
    pub fn take_dead_letter_reports(&mut self) -> DeadLetterReports {
        core::mem::take(&mut self.dead_lettering.reports)
    }

    /// Sends dead letters up to the budget of one pass.
    pub(crate) fn run_dead_letters(&mut self, cx: &mut Cx<'_>) {
        let mut work = 0;
        // Reserve half of the budget for stored messages.
        while work < PASS_WORK / 2
            && let Some(refused) = self.dead_lettering.refused.pop_front()
        {
            work += self.send_refused(cx, &refused);
        }
        work = work.min(PASS_WORK / 2);
        while work < PASS_WORK
            && let Some(index) = self.dead_lettering.queues.front().copied()
        {
            // A target may still have a limit that the new policies remove.
            let vhost = self.state.queues.get(index).map(|it| it.identity().vhost);
            if vhost.is_some_and(|it| self.policies.is_walking_in(it)) {
                self.dead_lettering.queues.rotate_left(1);
                work += 1;
                continue;
            }
            let done = self.retry_next(cx, index);
            match done.or_else(|| self.send_next(cx, index, &mut self.atomic_budget())) {
                Some(done) => work += done,
                None => {
                    self.dead_lettering.queues.pop_front();
                    if let Some(queue) = self.state.queues.get_mut(index) {
                        queue.pending_dead_letters.listed = false;
                    }
                }
            }
        }
        self.dead_lettering.is_costly = work > 2 * PASS_WORK;
        // Let another queue go first in the next pass.
        let queues = &mut self.dead_lettering.queues;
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
            && let Some(queue) = self.state.queues.get(index)
            && let Some((slot, _)) = queue.pending_dead_letters.line.front()
        {
            bytes += queue.entries.at(*slot).len as usize;
            work += self.send_next(cx, index, room).unwrap_or(1);
        }
    }

    /// Sends a queue's pending dead letters before it is deleted, within a routing budget. The
    /// rest are dropped, and without groups so are those awaiting a retry.
    pub(crate) fn flush_dead_letters(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let steps_end = self.routing_steps() + DELETE_STEPS;
        while self.routing_steps() < steps_end
            && self
                .send_next(cx, index, &mut self.atomic_budget())
                .is_some()
        {}
        let sent = if self.config.has_groups {
            OrphanSender(self).adopt(cx, index)
        } else {
            0
        };
        let left = (self.state.queues.at(index).pending_dead_letters.len() - sent) as u64;
        if left > 0 {
            self.report(
                index,
                DeadLetterProblem::QueueDeleted,
                DeadLetterFate::Dropped,
                left,
            );
        }
    }

    /// Tries the next new dead letter of a queue. Returns the work done; `None` when there is none.
    fn send_next(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        room: &mut AtomicBudget,
    ) -> Option<usize> {
        let queue = self.state.queues.get_mut(index)?;
        let (slot, reason) = queue.pending_dead_letters.line.pop_front()?;
        let waiter = queue.waiter(slot, reason);
        if self.config.has_groups {
            let (id, position) = (queue.identity().id, queue.entries.at(slot).position);
            self.keep_waiting(cx, index, waiter, DeadLetterProblem::NoRoute);
            self.depart(id, Some(position));
            return Some(1);
        }
        // With a fixed routing key all dead letters target the same full queue, so preserve their
        // order.
        let rules = queue.dead_letters.as_ref();
        let is_behind = rules.is_some_and(|it| it.routing_key.is_some())
            && queue.pending_dead_letters.waiting.problem() == Some(DeadLetterProblem::Refused)
            && !self.atomic.is_open();
        let mut work = 0;
        let sent = match is_behind {
            true => Err(DeadLetterProblem::Refused),
            false => self.send(cx, index, waiter, room, &mut work),
        };
        if let Err(problem) = sent {
            let waiting = &mut self.state.queues.at_mut(index).pending_dead_letters.waiting;
            waiting.schedule(cx.now, Some(problem));
            self.keep_waiting(cx, index, waiter, problem);
            self.report(index, problem, DeadLetterFate::Waiting, 1);
        }
        Some(work.max(1))
    }

    /// Retries the next waiting dead letter of a queue. Returns the work done; `None` when no
    /// round of retries is running.
    fn retry_next(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<usize> {
        let waiting = &mut self
            .state
            .queues
            .get_mut(index)?
            .pending_dead_letters
            .waiting;
        if !waiting.is_retrying() {
            return None;
        }
        if self.config.has_groups {
            waiting.pause(cx.now);
            self.depart(self.state.queues.at(index).identity().id, None);
            self.touch(index);
            return Some(1);
        }
        let mut work = 0;
        if let Some((position, waiter)) = waiting.next(cx.now)
            && let Err(problem) = self.send(cx, index, waiter, &mut self.atomic_budget(), &mut work)
        {
            let waiting = &mut self.state.queues.at_mut(index).pending_dead_letters.waiting;
            waiting.on_failed(position, problem, work.max(1));
            self.keep_waiting(cx, index, waiter, problem);
        }
        self.touch(index);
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
        let entry = *self.state.queues.at(index).entries.at(waiter.slot);
        if !waiter.is_recorded && problem != DeadLetterProblem::Storage {
            waiter.is_recorded = true;
            self.change_lease(
                index,
                waiter.slot,
                LeaseChange::Failed(waiter.reason.marker()),
            );
            self.state.queues.at_mut(index).leave_group(waiter.slot);
            let is_durable = !entry.flags.has(Flags::TRANSIENT);
            let mut dead = Timed::default();
            dead.push(is_durable.then_some(entry.position), waiter.reason.marker());
            self.write_timed(cx, index, Kind::Failed, &mut dead);
            if self.atomic.is_open() {
                self.atomic.note_touched(index);
            }
        }
        let waiting = &mut self.state.queues.at_mut(index).pending_dead_letters.waiting;
        waiting.insert(entry.position, waiter);
        self.touch(index);
    }

    /// Stores one dead letter in its target queues and removes it from its own, atomically.
    fn send(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        Waiter { slot, reason, .. }: Waiter,
        room: &mut AtomicBudget,
        work: &mut usize,
    ) -> Result<(), DeadLetterProblem> {
        self.finish_store(cx);
        let queue = self.state.queues.at(index);
        let mut bytes = Vec::new();
        if !queue.read_whole(cx, slot, &mut bytes).is_read() {
            return Err(DeadLetterProblem::Storage);
        }
        *work += bytes.len() / WORK_BYTES;
        let entry = *queue.entries.at(slot);
        let source = Source {
            index,
            id: entry.id,
            content: Content::new(entry.flags.form(), &bytes),
            reason,
            // A transient queue may hold persistent messages.
            transient: queue.is_transient_message(slot) && !queue.is_transient(),
            priority: queue.keys.priority(entry.lane),
            is_stored: true,
            at_least_once: queue.keeps_dead_letters(),
            stays_on_disk: queue.keeps_dead_letters() && !queue.is_transient_message(slot),
        };
        let addressed = self.address(cx, &source, room, work)?;
        self.count_sent(index, &addressed);
        let waiting = &mut self.state.queues.at_mut(index).pending_dead_letters.waiting;
        waiting.on_sent(entry.position);
        let new = source.incoming(&addressed.letter);
        let step = |engine: &mut Self, cx: &mut Cx<'_>| {
            engine.put_in_all(cx, &new, addressed.targets);
            engine.remove_all(cx, index, &[slot]);
            engine.atomic.note_touched(index);
        };
        if self.atomic.is_open() {
            step(self, cx);
        } else {
            self.atomically(cx, step);
        }
        Ok(())
    }

    fn count_sent(&mut self, index: QueueIndex, addressed: &Addressed) {
        self.state.queues.at_mut(index).pending_dead_letters.sent += 1;
        if let Some(problem) = addressed.dropped {
            self.report(index, problem, DeadLetterFate::Dropped, 1);
        }
    }

    pub(crate) fn report(
        &mut self,
        index: QueueIndex,
        problem: DeadLetterProblem,
        fate: DeadLetterFate,
        count: u64,
    ) {
        if fate == DeadLetterFate::Dropped {
            let pending = &mut self.state.queues.at_mut(index).pending_dead_letters;
            pending.dropped += count;
            pending.last_drop = Some(problem);
        }
        let identity = self.state.queues.at(index).identity();
        let report = DeadLetterReport {
            vhost: self.vhost_text(identity.vhost),
            queue: Arc::clone(&identity.name),
            problem,
            fate,
            count,
        };
        self.dead_lettering.reports.add(identity.id, report);
    }

    /// Queues a rejected publish for dead-lettering if the queue is configured for it.
    pub(crate) fn refuse(&mut self, index: QueueIndex, new: &Incoming<'_>, error: PublishError) {
        let queue = self.state.queues.at(index);
        let takes = queue
            .dead_letters
            .as_ref()
            .is_some_and(|rules| rules.takes_refused);
        if error != PublishError::QueueFull || !takes {
            return;
        }
        if self.dead_lettering.refused.len() >= REFUSED_MAX {
            return self.report(index, DeadLetterProblem::Limit, DeadLetterFate::Dropped, 1);
        }
        let queue = self.state.queues.at_mut(index);
        self.monitor
            .on_dead_letters(queue, Reason::MaxLength.public(), 1);
        // Share the content when several queues reject the same message.
        let last = self.dead_lettering.refused.back().map(|it| &it.content);
        let same = last.filter(|it| it.strip_suffix(new.attributes) == Some(new.content));
        let copy = || [new.content, new.attributes].concat().into();
        let content = same.cloned().unwrap_or_else(copy);
        self.dead_lettering.refused.push_back(RefusedMessage {
            queue: queue.identity().id,
            form: new.form,
            content,
            transient: new.transient,
            priority: new.priority,
        });
    }

    /// Dead-letters a rejected publish. It was never confirmed, so it is dropped if it has no
    /// route or space. Returns the work done.
    fn send_refused(&mut self, cx: &mut Cx<'_>, refused: &RefusedMessage) -> usize {
        self.finish_store(cx);
        let Some(index) = self.state.queues.index_of(refused.queue) else {
            return 1;
        };
        if self.config.has_groups {
            if let Err(problem) = self.depart_refused(cx, index, refused.form, &refused.content) {
                self.report(index, problem, DeadLetterFate::Dropped, 1);
            }
            return 1 + refused.content.len() / WORK_BYTES;
        }
        let source = Source {
            index,
            id: self.ids.next(cx.now),
            content: Content::new(refused.form, &refused.content),
            reason: Reason::MaxLength,
            transient: refused.transient,
            priority: refused.priority,
            is_stored: false,
            at_least_once: false,
            stays_on_disk: false,
        };
        let mut work = refused.content.len() / WORK_BYTES;
        match self.address(cx, &source, &mut self.atomic_budget(), &mut work) {
            Ok(addressed) => {
                self.count_sent(index, &addressed);
                let new = source.incoming(&addressed.letter);
                self.atomically(cx, |engine, cx| {
                    engine.put_in_all(cx, &new, addressed.targets)
                });
            }
            Err(problem) => self.report(index, problem, DeadLetterFate::Dropped, 1),
        }
        work
    }
}
