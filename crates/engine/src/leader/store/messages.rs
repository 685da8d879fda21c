//! Removes, requeues and moves messages, or sets them aside as dead letters.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::manage::monitor::Counter;
use tanda_model::{
    DeadLetterFate, DeadLetterProblem, DeadLetterReport, DepartureReason, Lsn, Millis,
};

use super::QueueStore;
use super::accounting::Accounting;
use super::dedup_keys::DedupKeys;
use super::ledgers::Ledgers;
use super::recorder::Recorder;
use super::reports::ReportLog;
use crate::leader::context::Cx;
use crate::leader::inspect::activity::failures::FailureWatch;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::leader::inspect::activity::returned::ReturnedJobs;
use crate::leader::inspect::activity::timing::TimingWatch;
use crate::leader::paging::prefetch::Prefetcher;
use crate::leader::queue::leases::retry::RetryRules;
use crate::leader::x_death::death::Reason;
use crate::record::dedup_key::KEEPS_OUTCOMES;
use crate::record::image::Image;
use crate::record::{Kind, MOVE_HAS_DEPARTURE, MoveReason, POSITIONS_MAX, begin, put_positions};
use crate::state::messages::{LeaseChange, MessageChange};
use crate::state::queue::entries::{Flags, Location, Slot};
use crate::state::queue::job_batches::changes::JobBatchChange;
use crate::storage::fetches::Waiter;

/// Content bytes that one move reads for a byte limit.
const MEASURED_BYTES_MAX: usize = 16 << 20;

/// A move from one queue to another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Move {
    pub(crate) from: QueueIndex,
    pub(crate) to: QueueIndex,
    pub(crate) reason: MoveReason,
}

/// Takes messages out of their state, and logs that.
#[derive(derive_more::Constructor)]
pub(crate) struct Messages<'a> {
    store: &'a mut QueueStore,
}

impl Messages<'_> {
    /// Removes messages that are leased, or already out of their lane or wait list.
    pub(crate) fn remove_all(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slots: &[Slot],
        reason: DepartureReason,
    ) {
        for slots in slots.chunks(POSITIONS_MAX) {
            self.before_departure(cx, index, slots, reason, false);
            let mut positions = core::mem::take(&mut self.store.positions);
            positions.clear();
            let mut has_dedup_key = false;
            for slot in slots {
                let queue = self.store.queue_mut(index);
                positions.extend(queue.logged_position(*slot));
                let is_keyed = queue.entries.at(*slot).flags.has(Flags::DEDUP);
                has_dedup_key |= is_keyed;
                let outcome = is_keyed.then_some(reason);
                queue.unschedule(*slot);
                self.store
                    .apply(index, MessageChange::Removed(*slot, cx.now, outcome));
            }
            Ledgers::new(self.store).on_departed(index, reason, slots.len());
            if positions.len() < slots.len() {
                Ledgers::new(self.store).write_later(index);
            }
            if has_dedup_key {
                self.store.on_dedup_keys_changed(index);
            }
            if !positions.is_empty() {
                positions.sort_unstable();
                let queue = self.store.queue(index).identity().id;
                begin(&mut self.store.record, Kind::Removed, queue, cx.now);
                put_positions(&mut self.store.record, &positions);
                self.store.record.push(reason as u8);
                if has_dedup_key {
                    self.store.record.push(KEEPS_OUTCOMES);
                }
                self.store.queue_mut(index).last_lsn = self.store.append(cx);
            }
            // The next turn records whatever it finds here as leased.
            positions.clear();
            self.store.positions = positions;
        }
    }

    #[inline(always)]
    fn before_departure(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        slots: &[Slot],
        reason: DepartureReason,
        is_move: bool,
    ) {
        let owner = self.store.queues().dedup_owner(index);
        if self.store.queue(owner).reports.is_some() {
            ReportLog::new(self.store, owner).on_departure(index, slots, (cx.now, reason), is_move);
        }
        let queue = self.store.queue_mut(index);
        TimingWatch::on_departure(queue, slots);
        FailureWatch::on_departure(queue, slots);
        if self.store.queue(index).job_batches.is_some() {
            let change = JobBatchChange::Departing(slots, cx.now, reason);
            self.store.apply(index, MessageChange::JobBatch(change));
        }
    }

    /// Like [`Self::remove_all`], with a reason for each message.
    pub(crate) fn remove_each(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        messages: &[(DepartureReason, Slot)],
    ) {
        let mut by_reason = BTreeMap::<_, Vec<_>>::new();
        for (reason, slot) in messages {
            by_reason.entry(*reason).or_default().push(*slot);
        }
        for (reason, slots) in by_reason {
            self.remove_all(cx, index, &slots, reason);
        }
    }

    /// Moves messages that are leased, or already out of their lane, to the back of another queue.
    pub(crate) fn move_all(
        &mut self,
        cx: &mut Cx<'_>,
        how: Move,
        slots: &[Slot],
        departure: DepartureReason,
    ) {
        let Move { from, to, reason } = how;
        if reason == MoveReason::Redrive || self.store.queue(from).settings().dedup_dead_letters {
            return self.move_only(cx, how, slots, departure);
        }
        for slots in slots.chunks(POSITIONS_MAX) {
            let keys = DedupKeys(self.store).after_departure(from, slots, cx.now, departure);
            self.store.atomically(cx, &[from, to], |store, cx| {
                Messages::new(store).move_only(cx, how, slots, departure);
                DedupKeys(store).write(cx, from, &keys);
            });
        }
    }

    fn move_only(
        &mut self,
        cx: &mut Cx<'_>,
        how: Move,
        slots: &[Slot],
        departure: DepartureReason,
    ) {
        let Move { from, to, reason } = how;
        self.store.count(to, Counter::Enqueue, slots.len());
        if reason == MoveReason::Redrive {
            self.store.note_operation_step(to, cx.now);
            Recorder::new(self.store, from).record(slots, EventKind::Redriven);
        }
        let expires = self.store.queue(to).expiry.lifetime_from(cx.now, None);
        let mut bytes_left = MEASURED_BYTES_MAX;
        for slots in slots.chunks(POSITIONS_MAX) {
            self.before_departure(cx, from, slots, departure, true);
            let (mut old, mut new) = (Vec::new(), Vec::new());
            for &slot in slots {
                let position = self.store.queue(to).next_position();
                let queue = self.store.queue_mut(from);
                if let Some(before) = queue.logged_position(slot) {
                    old.push(before);
                    new.push(position);
                }
                if let Some(windows) = queue.windows.allocated_mut() {
                    windows.missing.on_seen(queue.state.entries.at(slot).id);
                }
                queue.unschedule(slot);
                let slot = self.store.apply(
                    from,
                    MessageChange::Moved {
                        slot,
                        to,
                        position,
                        reason,
                        expires,
                    },
                );
                self.store.queue_mut(to).schedule(slot, cx.now);
                self.measure(cx, to, slot, &mut bytes_left);
            }
            Ledgers::new(self.store).on_departed(from, departure, slots.len());
            if old.len() < slots.len() {
                Ledgers::new(self.store).write_later(from);
                Ledgers::new(self.store).write_later(to);
            }
            if old.is_empty() {
                continue;
            }
            let [from_id, to_id] = [from, to].map(|it| self.store.queue(it).identity().id);
            begin(&mut self.store.record, Kind::Moved, from_id, cx.now);
            self.store.record.extend_from_slice(&to_id.0.to_be_bytes());
            self.store.record.push(reason as u8 | MOVE_HAS_DEPARTURE);
            self.store.record.push(departure as u8);
            put_positions(&mut self.store.record, &old);
            put_positions(&mut self.store.record, &new);
            if let Some(lifetime) = expires {
                lifetime.encode(&mut self.store.record);
            }
            let end = self.store.append(cx);
            self.store.queue_mut(from).last_lsn = end;
            self.store.queue_mut(to).wait_for(end);
        }
        drop(self.store.changing(from));
        let mut store = self.store.changing(to);
        if store.queue(to).is_dead_letter() && store.queue(to).limits().is_over(0, 0) {
            store.scan_later(to);
        }
    }

    /// Counts a moved message against a byte limit, now or in the background.
    fn measure(&mut self, cx: &mut Cx<'_>, index: QueueIndex, slot: Slot, bytes_left: &mut usize) {
        let (queue, mut content) = (self.store.state.queues.at_mut(index), Vec::new());
        if !queue.limits().counts_bytes() {
            return;
        }
        if *bytes_left == 0 || !queue.read_whole(cx, slot, &mut content).is_read() {
            return self.store.agenda.measure_later(queue);
        }
        *bytes_left = bytes_left.saturating_sub(content.len());
        let entry = *queue.entries.at(slot);
        let len = queue.limits().measure_body(entry.flags.form(), &content);
        queue.note_body_len(entry.lane, entry.position, len.unwrap_or(0), Some(slot));
    }

    /// Ends a lease without a failure; the message is ready again at its old position.
    pub(crate) fn requeue(&mut self, index: QueueIndex, slot: Slot, change: LeaseChange) {
        self.store.change_lease(index, slot, change);
        let queue = self.store.queue_mut(index);
        queue.requeue(slot, None);
        if matches!(change, LeaseChange::Returned) {
            ReturnedJobs::add(queue, slot);
        }
    }

    /// Like [`Self::retry`], but returns `None` and changes nothing if the message has used up
    /// its attempts and is to be dead-lettered.
    pub(crate) fn fail(&mut self, index: QueueIndex, slot: Slot, retry: Retry) -> Option<Millis> {
        let queue = self.store.queue(index);
        let failures = queue.entries.at(slot).failures.saturating_add(1);
        let settings = queue.settings();
        let is_exempt = retry.has_own_limit && settings.has_default_attempts;
        let is_last = |max| failures >= max && max < u32::MAX;
        if !is_exempt && settings.max_attempts.is_some_and(is_last) {
            return None;
        }
        Some(self.retry(index, slot, retry))
    }

    /// Ends a lease with a failure, and returns when the message is due again.
    pub(crate) fn retry(&mut self, index: QueueIndex, slot: Slot, retry: Retry) -> Millis {
        let queue = self.store.queue(index);
        let entry = queue.entries.at(slot);
        debug_assert!(
            matches!(entry.location, Location::Leased | Location::Deciding),
            "{} fails without a lease",
            entry.id
        );
        let backoff_ms = || RetryRules(queue).failure_delay_ms(entry.failures);
        let delay_ms = retry.delay_ms.unwrap_or_else(backoff_ms);
        let due = retry.now.after_ms(delay_ms);
        self.store
            .change_lease(index, slot, LeaseChange::Failed(due));
        let queue = self.store.queue_mut(index);
        queue.requeue(slot, (delay_ms > 0).then_some(due));
        RetryRules::advance_jitter(queue, retry.now);
        due
    }

    /// Dead-letters messages, or removes them if the queue has no target for them. They must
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
        let queue = self.store.state.queues.at_mut(index);
        if reason == Reason::Expired {
            self.store
                .metrics
                .count(queue, Counter::Expire, slots.len());
        }
        let is_wanted = queue.settings().dead_letters_all
            || matches!(reason, Reason::Rejected | Reason::DeliveryLimit);
        if !is_wanted || !queue.settings().has_dead_letter_target() {
            Recorder::new(self.store, index).record(slots, EventKind::Dropped(reason.public()));
            return self.remove_all(cx, index, slots, DepartureReason::dropped(reason.public()));
        }
        self.store
            .metrics
            .on_dead_letters(queue, reason.public(), slots.len());
        let bytes_max = Accounting::new(self.store).times_bytes_max();
        JobTypes::on_dead_letters(self.store.queue_mut(index), cx, slots, bytes_max);
        Recorder::new(self.store, index).record(slots, EventKind::DeadLettered(reason.public()));
        self.set_aside(index, slots, reason);
    }

    /// Lists dead letters that have been counted for the sender.
    pub(crate) fn set_aside(&mut self, index: QueueIndex, slots: &[Slot], reason: Reason) {
        if slots.is_empty() {
            return;
        }
        let queue = self.store.queue_mut(index);
        for slot in slots {
            queue.set_dead_lettering(*slot);
            queue.pending_dead_letters.push(*slot, reason);
        }
        Messages::new(&mut self.store.changing(index)).schedule_dead_letters(index);
    }

    fn schedule_dead_letters(&mut self, index: QueueIndex) {
        if self.store.queue_mut(index).pending_dead_letters.list() {
            self.store.agenda.dead_letters.push_back(index);
        }
    }

    /// Whether a letter's content can be read now. Otherwise the queue's letters must wait, and the
    /// end of the read lists the queue again.
    pub(crate) fn fetch_letter(&mut self, cx: &mut Cx<'_>, index: QueueIndex, slot: Slot) -> bool {
        let (journal, queue) = (&mut *cx.journal, self.store.state.queues.at(index));
        let (fetches, waiter) = (&mut self.store.storage.fetches, Waiter::DeadLetters(index));
        let read = queue.content_read(slot);
        if read.is_none_or(|read| fetches.fetch(journal, read, waiter)) {
            return true;
        }
        let pending = &queue.pending_dead_letters;
        let (line, waiting) = (pending.line(), &pending.waiting);
        let later = waiting.positions(queue.entries.at(slot).position);
        let later = later.filter_map(|it| Some(waiting.at(it)?.slot));
        Prefetcher { journal, queue }.contents(later.chain(line.iter().map(|(slot, _)| *slot)));
        false
    }

    /// Lists the queue for a sender if waiting letters are due.
    pub(crate) fn retry_dead_letters(&mut self, index: QueueIndex, now: Millis) {
        let queue = self.store.queue_mut(index);
        queue.pending_dead_letters.waiting.wake(now);
        self.schedule_dead_letters(index);
    }

    pub(crate) fn report(
        &mut self,
        index: QueueIndex,
        problem: DeadLetterProblem,
        fate: DeadLetterFate,
        count: u64,
    ) {
        if fate == DeadLetterFate::Dropped {
            let pending = &mut self.store.queue_mut(index).pending_dead_letters;
            pending.on_dropped(problem, count);
        }
        let identity = self.store.queue(index).identity();
        let report = DeadLetterReport {
            vhost: self.store.lookup().vhost_text(identity.vhost),
            queue: Arc::clone(&identity.name),
            problem,
            fate,
            count,
        };
        self.store.dead_letter_reports.add(identity.id, report);
    }

    /// Logs messages and adds them to a queue, without scheduling them. `record` has only its
    /// header.
    pub(crate) fn store_images(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        images: &[Image<'_>],
        mut record: Vec<u8>,
    ) -> Vec<Slot> {
        let mut offsets = Vec::with_capacity(images.len());
        for image in images {
            image.encode(&mut record);
            offsets.push(record.len() as u64 - u64::from(image.content.len()));
        }
        let at = cx.journal.append(&record);
        self.store.stored += images.len() as u64;
        let add = |(image, offset)| {
            let slot = self.store.apply(index, MessageChange::Image(image));
            self.store.locate(index, slot, Lsn(at.0 + offset));
            slot
        };
        images.iter().zip(offsets).map(add).collect()
    }

    /// Schedules the removal of the messages of a queue that has left the meta group.
    pub(crate) fn discard_later(&mut self, index: QueueIndex) {
        for index in self.store.lookup().with_dead_letters(index) {
            let store = &mut *self.store.changing(index);
            let queue = store.state.queues.at_mut(index);
            queue.consumers.forget_awaited();
            let has_keys = queue.dedup.len() > 0 || !queue.transit.is_empty();
            let has_job_batches = queue.job_batches().counts().total() > 0;
            let has_others = queue.schedules.is_some() || queue.reports.is_some();
            if queue.messages() > 0 || has_keys || has_job_batches || has_others {
                store.agenda.discards.insert(queue.identity().id);
            }
        }
    }
}

/// Inputs for computing a retry time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retry {
    pub(crate) now: Millis,
    /// Overrides the policy's delay.
    pub(crate) delay_ms: Option<u64>,
    /// The consumer limits the attempts, in place of a default `max-attempts`.
    pub(crate) has_own_limit: bool,
}

impl Retry {
    /// For a failure that no consumer has reported.
    pub(crate) const fn by_queue(now: Millis) -> Self {
        Self {
            now,
            delay_ms: None,
            has_own_limit: false,
        }
    }
}
