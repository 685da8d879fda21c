//! Moves a message between a queue and its dead-letter queue.

use bytes::Bytes;
use tanda_model::Millis;

use super::entries::{Entry, Flags, Slot};
use super::job_batches::changes::JobBatchChanges;
use super::ledger::LedgerChange;
use super::unclassified::Unclassified;
use super::{QueueState, Timing};
use crate::record::job_batch::{JobBatchNumber, Joining};
use crate::record::lifetime::Lifetime;
use crate::record::page::PagedLane;
use crate::record::{DEAD_LETTER_MARKER_MAX, MoveReason};

/// A message between two queues.
#[derive(Debug)]
pub(in crate::state) struct Moving {
    entry: Entry,
    key: Box<str>,
    priority: u8,
    group: Option<u128>,
    due: Option<Millis>,
    /// The content of a transient message.
    body: Option<Bytes>,
    is_spilled: bool,
    job_batch: Option<JobBatchNumber>,
    unclassified: Option<Unclassified>,
}

impl Moving {
    pub(in crate::state) fn take(queue: &mut QueueState, slot: Slot) -> Self {
        let entry = queue.entries.at(slot);
        let key = queue.keys.at(entry.lane);
        Self {
            key: key.name.clone(),
            priority: key.priority,
            group: queue.group(slot),
            due: queue.due(slot).filter(|_| !queue.has_consumer_delay(slot)),
            body: queue.transient.of(entry).map(Bytes::copy_from_slice),
            is_spilled: queue.is_spilled(slot),
            job_batch: queue.job_batch_of(slot),
            unclassified: queue.unclassified.get(&slot).cloned(),
            entry: queue.remove(slot),
        }
    }

    /// The message keeps its id, content, keys and weight, and its TTL starts again.
    pub(in crate::state) fn put(
        self,
        queue: &mut QueueState,
        position: u64,
        reason: MoveReason,
        expires: Option<Lifetime>,
    ) -> Slot {
        let Self {
            mut entry,
            priority,
            ..
        } = self;
        if reason == MoveReason::DeadLetter {
            // The last failure has no record of its own.
            entry.failures = entry.failures.saturating_add(1);
        }
        // A message that never failed keeps the delay that it was published with.
        let due = self
            .due
            .filter(|due| entry.failures == 0 && *due > DEAD_LETTER_MARKER_MAX);
        if reason == MoveReason::Redrive {
            (entry.deliveries, entry.failures) = (0, 0);
            entry.redrives = entry.redrives.saturating_add(1);
        }
        let (key, weight) = (&*self.key, entry.weight);
        entry.lane = queue.keys.hold(
            PagedLane {
                key,
                priority,
                weight,
            },
            0,
            1,
        );
        entry.flags = entry.flags.without(Flags::EXPIRES);
        if expires.is_some() {
            entry.flags = entry.flags.with(Flags::EXPIRES);
        }
        queue.count(LedgerChange::Arrived(1));
        queue.next_position = position.saturating_add(1);
        let slot = queue.insert(Entry { position, ..entry });
        queue.expiries.set(slot, expires);
        queue.timings.set(slot, due.map(Timing::Due));
        queue.groups.set(slot, self.group.map(u128::to_ne_bytes));
        if reason == MoveReason::Redrive && entry.flags.has(Flags::UNCLASSIFIED) {
            queue
                .unclassified
                .insert(slot, self.unclassified.unwrap_or_default());
        }
        match self.job_batch {
            Some(number) if reason == MoveReason::Redrive => {
                JobBatchChanges(queue).join(slot, Joining::Redriven(number))
            }
            Some(number) => JobBatchChanges(queue).set_member(slot, number),
            None => {}
        }
        if self.is_spilled {
            queue.spilled.insert(slot, entry.len);
        }
        if let Some(body) = self.body {
            queue.keep_body(slot, &body);
        }
        slot
    }
}
