//! Applies changes to job batches.
//!
//! Arrivals and departures change only counts. The leader logs each change of a batch's state, so a
//! step can remove the last job and add another in any order.

use tanda_model::manage::job_batches::{JobBatchState, JobCounts};
use tanda_model::{DepartureReason, Millis};

use super::table::{JobBatchTable, Retry};
use crate::record::job_batch::{JobBatch, JobBatchNumber, JobBatchRecord, Joining};
use crate::record::queue::Role;
use crate::state::queue::QueueState;
use crate::state::queue::entries::Slot;

#[derive(Debug)]
pub(crate) enum JobBatchChange<'a> {
    Record(&'a JobBatchRecord),
    /// These messages are about to leave the queue.
    Departing(&'a [Slot], Millis, DepartureReason),
    Retry(JobBatchNumber, Retry),
}

pub(in crate::state) struct JobBatchChanges<'a>(pub(in crate::state) &'a mut QueueState);

impl JobBatchChanges<'_> {
    #[inline(never)]
    pub(in crate::state) fn apply(&mut self, change: JobBatchChange<'_>) {
        match change {
            JobBatchChange::Record(JobBatchRecord::Set(number, it)) => {
                self.set(*number, it.clone())
            }
            JobBatchChange::Record(JobBatchRecord::Forgotten(numbers)) => {
                for number in numbers {
                    self.before_change(*number);
                    self.table().remove(*number);
                }
                self.0.job_batches.take_if(|it| it.is_unused());
            }
            JobBatchChange::Record(JobBatchRecord::Replaced(number, count)) => {
                self.edit(*number, |it| it.replaced += count);
            }
            JobBatchChange::Departing(slots, now, reason) => {
                slots
                    .iter()
                    .for_each(|slot| self.depart(*slot, now, reason));
            }
            JobBatchChange::Retry(number, it) => {
                _ = self.table().edit(number, |row| row.retry = it)
            }
        }
    }

    /// Adds a message to a batch, unless that has ended. A blocked one takes it, to remove it.
    #[inline(never)]
    pub(in crate::state) fn join(&mut self, slot: Slot, joining: Joining<'_>) {
        let entry = *self.0.entries.at(slot);
        let number = match joining {
            // The job stays failed until a redrive moves it.
            Joining::Redriven(number)
                if matches!(self.0.identity.role, Role::DeadLetter { .. }) =>
            {
                return self.set_member(slot, number);
            }
            Joining::Existing(number) | Joining::Redriven(number) => number,
            Joining::New(name) => {
                let batch = JobBatch::new(self.0.key_of(slot), name, entry.id.enqueued_at());
                if let Some((older, _)) = self.0.job_batches().find(&batch.key, name) {
                    self.edit(older, |it| it.is_obsolete = true);
                }
                self.set(entry.position, batch);
                entry.position
            }
        };
        let replaced = u64::from(matches!(joining, Joining::Redriven(_)));
        // An exchange can create several copies of one failed job.
        let refuses = |it: &JobBatch| {
            let is_blocked = it.state == JobBatchState::Blocked && replaced == 0;
            it.state.has_ended() && !is_blocked || it.jobs.failed < replaced
        };
        if self.0.job_batches().get(number).is_none_or(refuses) {
            return;
        }
        self.set_member(slot, number);
        self.edit(number, |it| {
            it.jobs.pending += 1;
            it.last_position = entry.position;
            it.jobs.failed -= replaced;
        });
    }

    /// Sets the batch of a message that is counted already.
    #[inline(never)]
    pub(in crate::state) fn set_member(&mut self, slot: Slot, number: JobBatchNumber) {
        self.0
            .job_batches
            .get_or_insert_default()
            .members
            .set(slot, Some(number));
    }

    /// Adds a batch to the running snapshot if it is not there yet. Returns the record's size.
    pub(in crate::state) fn preserve(&mut self, number: JobBatchNumber) -> usize {
        let is_odd = self.0.generation.is_odd();
        let unsaved = self.table().edit(number, |row| {
            (core::mem::replace(&mut row.is_odd, is_odd) != is_odd).then(|| row.batch.clone())
        });
        unsaved.flatten().map_or(0, |batch| {
            let record = JobBatchRecord::Set(number, batch).to_bytes(self.0.identity.id, Millis(0));
            self.0.copies.images.full.push_mut(record).len()
        })
    }

    fn depart(&mut self, slot: Slot, now: Millis, reason: DepartureReason) {
        let is_pending = |it: &JobBatch| it.jobs.pending > 0;
        if let Some(number) = self.0.job_batch_of(slot)
            && self.0.job_batches().get(number).is_some_and(is_pending)
        {
            self.edit(number, |it| {
                it.jobs.pending -= 1;
                *counter(&mut it.jobs, reason) += 1;
                it.active_at = it.active_at.max(now);
            });
        }
    }

    fn set(&mut self, number: JobBatchNumber, batch: JobBatch) {
        self.before_change(number);
        let is_odd = self.0.generation.is_odd();
        self.table().insert(number, batch, is_odd);
        // A batch without jobs uses up a position too.
        self.0.next_position = self.0.next_position.max(number.saturating_add(1));
    }

    fn edit(&mut self, number: JobBatchNumber, change: impl FnOnce(&mut JobBatch)) {
        self.before_change(number);
        self.table().edit(number, |row| change(&mut row.batch));
    }

    fn before_change(&mut self, number: JobBatchNumber) {
        self.preserve(number);
        if let Some(tracker) = self.0.copies.tracker_mut() {
            tracker.job_batches.insert(number);
        }
    }

    fn table(&mut self) -> &mut JobBatchTable {
        &mut self.0.job_batches.get_or_insert_default().table
    }
}

const fn counter(jobs: &mut JobCounts, reason: DepartureReason) -> &mut u64 {
    use DepartureReason as R;
    match reason {
        R::Acknowledged | R::DeliveredNoAck => &mut jobs.completed,
        R::DeadLetteredRejected
        | R::DeadLetteredExpired
        | R::DeadLetteredOverflow
        | R::DeadLetteredDeliveryLimit
        | R::DroppedRejected
        | R::DroppedExpired
        | R::DroppedOverflow
        | R::DroppedDeliveryLimit
        | R::DeadLetterDropped
        | R::NotRecovered
        | R::Other => &mut jobs.failed,
        R::Purged
        | R::Cancelled
        | R::Redriven
        | R::LateDuplicate
        | R::Replaced
        | R::QueueDeleted
        | R::QueueExpired => &mut jobs.removed,
    }
}
