//! The job batches of a queue, and the batch of each message (ADR 45).

pub(crate) mod changes;
pub(crate) mod table;

use std::collections::BTreeMap;

use self::table::JobBatchTable;
use super::QueueState;
use super::entries::{Column, Slot};
use crate::record::job_batch::JobBatchNumber;

#[derive(Debug, Default)]
pub(crate) struct JobBatches {
    /// Empty in an automatic dead-letter queue, whose messages name the batches of its source.
    pub(crate) table: JobBatchTable,
    pub(super) members: Column<JobBatchNumber>,
    /// The members in pages. It is too low while a page from a snapshot has any.
    pub(super) paged_members: u64,
}

impl JobBatches {
    /// Whether the pending counts disagree with the messages, because a backup or a salvage has
    /// left some out. Neither of those yields a snapshot with pages.
    pub(crate) fn needs_recount(&self, queue: &QueueState) -> bool {
        let pending = self
            .table
            .from(0)
            .map(|(_, it)| u128::from(it.jobs.pending));
        let members = self.members.len() as u64 + self.paged_members;
        self.table.counts().total() > 0
            && !queue.mixed.is_from_snapshot
            && pending.sum::<u128>() != members.into()
    }

    /// The number of messages in memory of each batch.
    pub(crate) fn count_in_memory(queue: &QueueState) -> BTreeMap<JobBatchNumber, u64> {
        let mut counts = BTreeMap::new();
        let slots = queue.entries.live_slots(0, queue.entries.slots());
        for number in slots.filter_map(|slot| queue.job_batch_of(slot)) {
            *counts.entry(number).or_default() += 1;
        }
        counts
    }

    #[inline(never)]
    pub(crate) fn is_cancelled(&self, slot: Slot) -> bool {
        self.members
            .get(slot)
            .is_some_and(|it| self.table.is_cancelled(*it))
    }

    pub(super) fn is_unused(&self) -> bool {
        self.table.counts().total() == 0 && self.members.is_empty() && self.paged_members == 0
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.table.memory_bytes() + self.members.memory_bytes()
    }

    /// Holds for a queue that its leader serves. A move copies counts and messages apart.
    pub(crate) fn assert_invariants(&self, queue: &QueueState) {
        self.table.assert_invariants();
        let in_memory = Self::count_in_memory(queue);
        assert_eq!(in_memory.values().sum::<u64>(), self.members.len() as u64);
        let mut paged = 0;
        for (number, batch) in self.table.from(0) {
            let found = in_memory.get(&number).copied().unwrap_or(0);
            assert!(found <= batch.jobs.pending, "{batch:?} has {found} jobs");
            assert!(
                number < queue.next_position(),
                "{batch:?} has a free number"
            );
            paged += batch.jobs.pending - found;
        }
        assert!(
            paged <= queue.mixed.messages(),
            "{paged} pending jobs are not in memory"
        );
    }
}
