//! A queue's part of a snapshot: its messages as they were when the snapshot began.
//!
//! Every entry has a generation bit. A snapshot begins by flipping the engine's generation, which
//! marks all existing entries as not yet copied. A change copies such an entry first, and a walk
//! copies the rest. New messages get the new bit, because their records follow in the log.
//! Schedules, job batches, reports and deduplication keys have such a bit too.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tanda_model::Millis;

use super::QueueState;
use super::entries::{Flags, Slot};
use super::job_batches::changes::JobBatchChanges;
use super::keys::PageCursor;
use super::unclassified::Unclassified;
use crate::record::Kind;
use crate::record::classified::UnclassifiedFields;
use crate::record::image::{Image, ImageContent, begin_counted, finish_counted};
use crate::record::job_batch::JobBatchNumber;
use crate::record::page::{encode_mixed_lanes, encode_mixed_pages, encode_pages, encode_weights};
use crate::storage::page_ref::PageRef;

/// The engine's current snapshot generation, shared by all queues.
#[derive(Clone, Debug, Default)]
pub(crate) struct Generation(Arc<AtomicBool>);

impl Generation {
    /// Flips the generation, marking every entry as not yet saved.
    pub(crate) fn turn(&self) {
        self.0.fetch_xor(true, Ordering::Relaxed);
    }

    pub(crate) fn is_odd(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Marks `flags` as saved in the current generation.
    pub(crate) fn mark(&self, flags: Flags) -> Flags {
        if self.is_odd() {
            flags.with(Flags::GENERATION)
        } else {
            flags.without(Flags::GENERATION)
        }
    }

    pub(crate) fn is_marked(&self, flags: Flags) -> bool {
        flags.has(Flags::GENERATION) == self.is_odd()
    }
}

/// Target size of an `Image` record.
pub(super) const RECORD_BYTES: usize = 256 << 10;
/// The most pages or lanes in one record.
const RECORD_PAGES: usize = 1024;
/// The summary of a mixed page is about as large as this many message images.
const SUMMARY_COST: usize = 16;
/// The same for a schedule without its texts.
const SCHEDULE_COST: usize = 4;

/// Saved message images awaiting collection by the snapshot.
#[derive(Debug, Default)]
pub(crate) struct Images {
    /// The record under construction; empty when there is none.
    open: Vec<u8>,
    count: u32,
    pub(super) full: Vec<Vec<u8>>,
}

impl Images {
    pub(super) const fn is_empty(&self) -> bool {
        self.open.is_empty() && self.full.is_empty()
    }

    fn close(&mut self) {
        finish_counted(&mut self.open, self.count);
        self.full.push(core::mem::take(&mut self.open));
        self.count = 0;
    }
}

impl QueueState {
    /// Adds a message to the running snapshot if it is not there yet. Precedes every change.
    #[inline]
    pub(super) fn preserve(&mut self, slot: Slot) {
        if !self.generation.is_marked(self.entries.at(slot).flags) {
            self.add_image(slot);
        }
    }

    #[cold]
    fn add_image(&mut self, slot: Slot) {
        let entry = self.entries.at_mut(slot);
        entry.flags = self.generation.mark(entry.flags);
        if entry.flags.has(Flags::TRANSIENT) {
            return;
        }
        let mut open = core::mem::take(&mut self.copies.images.open);
        if open.is_empty() {
            // The `Shard` record carries the time of the snapshot.
            begin_counted(&mut open, Kind::Image, self.identity.id, Millis(0));
        }
        self.image(slot).encode(&mut open);
        self.copies.images.open = open;
        self.copies.images.count += 1;
        if self.copies.images.open.len() >= RECORD_BYTES {
            self.copies.images.close();
        }
    }

    /// The replicated state of a message in memory.
    pub(crate) fn image(&self, slot: Slot) -> Image<'_> {
        let entry = self.entries.at(slot);
        let key = self.keys.at(entry.lane);
        let unclassified = entry.flags.has(Flags::UNCLASSIFIED).then(|| {
            let known = self.unclassified.get(&slot);
            known.map_or(UnclassifiedFields::NEW, Unclassified::fields)
        });
        // The leases of a fast queue do not survive a restart.
        let is_committed = self.logs_leases(self.own_settings()) || self.is_committed_by_leader;
        Image {
            position: entry.position,
            id: entry.id,
            content: ImageContent::At {
                at: entry.at,
                len: entry.len,
            },
            key: &key.name,
            priority: key.priority,
            weight: entry.weight,
            key_weight: key.weight,
            deliveries: entry.deliveries,
            failures: entry.failures,
            redrives: entry.redrives,
            due: self.due(slot),
            has_consumer_delay: self.has_consumer_delay(slot),
            lease: self.logged_lease(slot).filter(|_| is_committed),
            group: self.group(slot),
            dedup: entry.flags.has(Flags::DEDUP),
            attributes: entry.flags.has(Flags::ATTRIBUTES),
            unclassified,
            expires: self.own_expiry(slot),
            form: entry.flags.form(),
            body_len: self.body_len(slot),
            is_spilled: self.is_spilled(slot),
            job_batch: self.job_batch_of(slot),
        }
    }

    /// Adds a page that is being loaded or rewritten to the running snapshot, unless it is there.
    pub(super) fn preserve_page(&mut self, lane: u32, page: &PageRef) {
        if page.is_odd != self.generation.is_odd() {
            self.add_pages(lane, &[page]);
        }
    }

    /// Like [`Self::preserve`]. A receipt that is newer than a backup's messages would keep its
    /// letter from arriving after a restore.
    pub(super) fn preserve_transit(&mut self) {
        if self.transit.is_allocated() && self.transit.is_odd != self.generation.is_odd() {
            self.transit.is_odd = self.generation.is_odd();
            self.copies
                .images
                .full
                .extend(self.transit.records(self.identity.id));
        }
    }

    /// Like [`Self::preserve`]. With a cursor that is newer than its messages, a backup would lack
    /// an occurrence.
    pub(super) fn preserve_schedule(&mut self, name: &str) {
        let (id, is_odd) = (self.identity.id, self.generation.is_odd());
        if let Some(record) = (self.schedules.as_mut()).and_then(|it| it.preserve(id, name, is_odd))
        {
            self.copies.images.full.push(record);
        }
    }

    /// Like [`Self::preserve_page`].
    pub(super) fn preserve_mixed_page(&mut self, page: PageRef) {
        if page.is_odd != self.generation.is_odd() {
            let record = encode_mixed_pages(self.identity.id, &[page]);
            self.copies.images.full.push(record);
        }
    }

    /// Like [`Self::preserve`], for the number of messages that lanes have in mixed pages.
    pub(super) fn preserve_mixed_lanes(&mut self, lanes: Range<u32>) {
        let is_odd = self.generation.is_odd();
        let needed: Vec<_> = lanes
            .filter(|lane| self.keys.mark_mixed(*lane, is_odd))
            .collect();
        if !needed.is_empty() {
            let keys = needed.iter().map(|lane| self.keys.at(*lane));
            let counts = keys.map(|key| (key.describe(), key.mixed));
            let record = encode_mixed_lanes(self.identity.id, counts);
            self.copies.images.full.push(record);
        }
    }

    fn add_pages(&mut self, lane: u32, pages: &[&PageRef]) {
        let lane = self.keys.at(lane).describe();
        let mut record = Vec::new();
        encode_pages(&mut record, self.identity.id, lane, pages);
        self.copies.images.full.push(record);
    }

    /// Takes the next slice of a snapshot, at a cost of about `left`. True when the queue is done.
    pub(in crate::state) fn snapshot_slice(
        &mut self,
        stage: &mut QueueStage,
        left: &mut usize,
        out: &mut Vec<Vec<u8>>,
    ) -> bool {
        let budget = *left + 1;
        match stage {
            QueueStage::Reports(from) => {
                let next = self.snapshot_reports(*from, budget.try_into().unwrap_or(u32::MAX));
                *left = next.map_or(*left, |_| 0);
                *stage = next.map_or(QueueStage::JobBatches(0), QueueStage::Reports);
            }
            QueueStage::JobBatches(from) => *stage = self.snapshot_job_batch(*from, left),
            QueueStage::Schedules(after) => *stage = self.snapshot_schedule(after.take(), left),
            QueueStage::Slots(from) => {
                self.preserve_transit();
                let budget = u32::try_from(budget).unwrap_or(u32::MAX);
                let end = from.saturating_add(budget).min(self.entries.slots());
                for slot in *from..end {
                    if self.entries.live(slot).is_some() {
                        self.preserve(slot);
                    }
                }
                *left = left.saturating_sub(end.saturating_sub(*from) as usize);
                *from = end;
                if end == self.entries.slots() {
                    *stage = QueueStage::Pages(PageCursor::default());
                }
            }
            QueueStage::Pages(cursor) => {
                if !self.snapshot_pages(cursor, left) {
                    *stage = match self.mixed.was_used() {
                        true => QueueStage::MixedLanes(0),
                        false => QueueStage::DedupKeys(0),
                    };
                }
            }
            QueueStage::MixedLanes(from) => *stage = self.snapshot_mixed_lanes(*from, left),
            QueueStage::MixedPages(after) => {
                let most = budget.min(RECORD_PAGES).div_ceil(SUMMARY_COST);
                match self.mixed.mark(after, self.generation.is_odd(), most) {
                    Some(pages) => {
                        *left = left.saturating_sub(most * SUMMARY_COST);
                        out.push(encode_mixed_pages(self.identity.id, &pages));
                    }
                    None => *stage = QueueStage::Weights(0),
                }
            }
            QueueStage::Weights(from) => {
                let lanes = (*from..).map_while(|lane| self.keys.get(lane));
                let lanes: Vec<_> = lanes.take(budget.min(RECORD_PAGES)).collect();
                *left = left.saturating_sub(lanes.len());
                *from += u32::try_from(lanes.len()).unwrap_or(0);
                if lanes.is_empty() {
                    *stage = QueueStage::DedupKeys(0);
                } else {
                    let paged = lanes.iter().filter(|it| it.held > 0 && it.size_class == 0);
                    out.push(encode_weights(
                        self.identity.id,
                        paged.map(|it| it.describe()),
                    ));
                }
            }
            QueueStage::DedupKeys(next) => return !self.snapshot_dedup_keys(next, left, out),
        }
        if !self.copies.images.open.is_empty() {
            self.copies.images.close();
        }
        out.append(&mut self.copies.images.full);
        false
    }

    fn snapshot_job_batch(&mut self, from: JobBatchNumber, left: &mut usize) -> QueueStage {
        let Some((number, _)) = self.job_batches().from(from).next() else {
            return QueueStage::Schedules(None);
        };
        *left = left.saturating_sub(JobBatchChanges(self).preserve(number) / 64);
        number
            .checked_add(1)
            .map_or(QueueStage::Schedules(None), QueueStage::JobBatches)
    }

    fn snapshot_schedule(&mut self, after: Option<Arc<str>>, left: &mut usize) -> QueueStage {
        let mut rest = (self.schedules.iter()).flat_map(|it| it.after(after.as_deref()));
        let next = rest
            .next()
            .map(|(name, it)| (Arc::clone(name), it.spec.heap_bytes()));
        drop(rest);
        let Some((name, bytes)) = next else {
            return QueueStage::Slots(0);
        };
        *left = left.saturating_sub(SCHEDULE_COST + bytes / 64);
        self.preserve_schedule(&name);
        QueueStage::Schedules(Some(name))
    }

    fn snapshot_mixed_lanes(&mut self, from: u32, left: &mut usize) -> QueueStage {
        let lanes = (from..).take(RECORD_PAGES.min(*left + 1));
        let Some(last) = lanes
            .take_while(|lane| self.keys.get(*lane).is_some())
            .last()
        else {
            return QueueStage::MixedPages(0);
        };
        self.preserve_mixed_lanes(from..last + 1);
        *left = left.saturating_sub((last - from) as usize);
        QueueStage::MixedLanes(last + 1)
    }

    /// Returns whether there may be more pages.
    fn snapshot_pages(&mut self, cursor: &mut PageCursor, left: &mut usize) -> bool {
        loop {
            let most = RECORD_PAGES.min(*left + 1);
            let Some(taken) = self.keys.mark_pages(cursor, self.generation.is_odd(), most) else {
                return false;
            };
            if !taken.is_empty() {
                self.add_pages(cursor.lane, &taken.iter().collect::<Vec<_>>());
            }
            if taken.len() < most {
                cursor.next_lane();
            }
            *left = left.saturating_sub(taken.len() + 1);
            if *left == 0 {
                return true;
            }
        }
    }

    /// Returns whether there may be more keys.
    fn snapshot_dedup_keys(
        &mut self,
        next: &mut usize,
        left: &mut usize,
        out: &mut Vec<Vec<u8>>,
    ) -> bool {
        let Some(dedup) = self.dedup.allocated_mut() else {
            return false;
        };
        let (mut record, mut count) = (Vec::new(), 0);
        begin_counted(&mut record, Kind::Remembered, self.identity.id, Millis(0));
        let has_more = (0..=*left).all(|_| {
            *left = left.saturating_sub(1);
            dedup.save_next(next, self.generation.is_odd(), |key| {
                key.encode(&mut record);
                count += 1;
            })
        });
        finish_counted(&mut record, count);
        out.extend((count > 0).then_some(record));
        has_more
    }
}

/// How far a snapshot has come in one queue.
#[derive(Debug)]
pub(in crate::state) enum QueueStage {
    /// The reports from this slot on.
    Reports(u32),
    /// The job batches from this number on.
    JobBatches(JobBatchNumber),
    /// The schedules after this one.
    Schedules(Option<Arc<str>>),
    Slots(Slot),
    Pages(PageCursor),
    /// The lanes from this one on, with their numbers of messages in mixed pages.
    MixedLanes(u32),
    /// The mixed pages after this id.
    MixedPages(u64),
    /// The lanes from this one on. A mixed page has the weights from the time that it was written.
    Weights(u32),
    DedupKeys(usize),
}
