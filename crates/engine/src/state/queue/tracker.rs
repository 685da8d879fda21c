//! What the target of a move has of a queue, and what has changed since (ADR 20).
//!
//! Only changes to what the target has are listed. Anything else is sent later, as it is then.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tanda_model::report::ReportKey;

use super::entries::{Entry, Slot};
use crate::record::dedup_key::KeyImage;
use crate::record::job_batch::JobBatchNumber;
use crate::state::messages::LeaseChange;
use crate::storage::page_ref::PageRef;

/// A change to a message, by position, or to a page that the target has.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Update {
    Lease(u64, LeaseChange),
    Removed(u64),
    PageLoaded(u64),
}

/// Exists on the source's leader only, and is not logged.
#[derive(Debug, Default)]
pub(crate) struct CopyTracker {
    /// The positions that the target has in memory once it has applied `updates`.
    positions: BTreeSet<u64>,
    /// The pages that it has then.
    pages: BTreeSet<u64>,
    /// The messages in both, and their content bytes.
    pub(crate) messages: u64,
    pub(crate) bytes: u64,

    pub(crate) updates: VecDeque<Update>,
    /// Messages that entered memory during the copy, and that the target lacks.
    pub(crate) new_slots: BTreeSet<Slot>,
    /// Pages that the target lacks, each with its lane and first position.
    pub(crate) new_pages: BTreeMap<u64, (u32, u64)>,
    /// Changed deduplication keys. They have their values, because a key may expire meanwhile.
    pub(crate) keys: BTreeMap<u128, KeyImage>,
    /// Lanes whose weight has changed.
    pub(crate) weights: BTreeSet<u32>,
    /// Fairness keys whose control has changed; `None` stands for the queue.
    pub(crate) controls: BTreeSet<Option<Box<str>>>,
    /// The schedules that the target lacks, or that have changed or were deleted.
    pub(crate) schedules: BTreeSet<Arc<str>>,
    /// The same for job batches.
    pub(crate) job_batches: BTreeSet<JobBatchNumber>,
    /// The reports that have changed or were forgotten.
    pub(crate) reports: BTreeSet<ReportKey>,
    /// The most updates, keys and reports that may wait.
    changes_max: usize,
    /// Changes were dropped, so the copy must begin again.
    pub(crate) has_overflowed: bool,
}

impl CopyTracker {
    pub(crate) fn new(changes_max: usize) -> Self {
        Self {
            changes_max,
            ..Self::default()
        }
    }

    pub(crate) fn has_message(&self, position: u64) -> bool {
        self.positions.contains(&position)
    }

    pub(crate) fn has_page(&self, id: u64) -> bool {
        self.pages.contains(&id)
    }

    pub(crate) fn on_message_sent(&mut self, position: u64, len: u32) {
        self.positions.insert(position);
        self.messages += 1;
        self.bytes += u64::from(len);
    }

    pub(crate) fn on_page_sent(&mut self, id: u64, positions: &[u64]) {
        self.new_pages.remove(&id);
        self.pages.insert(id);
        for position in positions {
            self.positions.remove(position);
        }
    }

    #[cold]
    pub(super) fn on_inserted(&mut self, slot: Slot, position: u64) {
        if !self.has_message(position) {
            self.new_slots.insert(slot);
        }
    }

    #[cold]
    pub(super) fn on_lease(&mut self, position: u64, change: LeaseChange) {
        if self.has_message(position) {
            self.push(Update::Lease(position, change));
        }
    }

    #[cold]
    pub(super) fn on_removed(&mut self, slot: Slot, entry: &Entry) {
        self.new_slots.remove(&slot);
        if self.positions.remove(&entry.position) {
            self.messages -= 1;
            self.bytes -= u64::from(entry.len);
            self.push(Update::Removed(entry.position));
        }
    }

    /// Call before a change that no [`Update`] describes. The message is sent again.
    pub(in crate::state) fn on_replaced(&mut self, slot: Slot, entry: &Entry) {
        self.on_removed(slot, entry);
        self.new_slots.insert(slot);
    }

    pub(super) fn on_paged_out(&mut self, slots: &[Slot], lane: u32, page: &PageRef) {
        for slot in slots {
            self.new_slots.remove(slot);
        }
        self.new_pages.insert(page.id, (lane, page.first));
    }

    /// Call before the messages enter memory.
    pub(super) fn on_paged_in(&mut self, id: u64, positions: impl Iterator<Item = u64>) {
        self.new_pages.remove(&id);
        if self.pages.remove(&id) {
            self.positions.extend(positions);
            self.push(Update::PageLoaded(id));
        }
    }

    #[cold]
    pub(super) fn on_key(&mut self, image: KeyImage) {
        if self.reserve() {
            self.keys.insert(image.key, image);
        }
    }

    #[cold]
    pub(super) fn on_report(&mut self, key: ReportKey) {
        if self.reserve() {
            self.reports.insert(key);
        }
    }

    fn push(&mut self, update: Update) {
        if self.reserve() {
            self.updates.push_back(update);
        }
    }

    fn reserve(&mut self) -> bool {
        let changes = self.updates.len() + self.keys.len() + self.reports.len();
        self.has_overflowed |= changes >= self.changes_max;
        !self.has_overflowed
    }

    /// Approximate memory usage, with tree nodes that are half full.
    pub(super) fn memory_bytes(&self) -> usize {
        (self.positions.len() + self.pages.len() + self.new_slots.len()) * 2 * size_of::<u64>()
            + self.schedules.len() * 2 * size_of::<Arc<str>>()
            + self.job_batches.len() * 2 * size_of::<JobBatchNumber>()
            + self.reports.len() * 2 * size_of::<ReportKey>()
            + self.updates.capacity() * size_of::<Update>()
            + self.keys.len() * 2 * size_of::<(u128, KeyImage)>()
    }
}
