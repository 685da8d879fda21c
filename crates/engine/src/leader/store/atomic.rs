//! Groups records so that they apply atomically.
//!
//! The records of one step may span several log batches, and a crash may keep only some of them.
//! Records that must stay together are therefore nested in one `Atomic` record. Its log position is
//! unknown while it is built, so contents in it have *relative* positions (offsets from its start)
//! until it is appended.

use bytes::{Buf, Bytes};
use tanda_model::ids::QueueIndex;
use tanda_model::manage::job_batches::NAME_BYTES_MAX;
use tanda_model::{EngineConfig, Lsn, Millis, Output, PageSlot, PublishError, QueueId};

use super::QueueStore;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::incoming::Incoming;
use crate::record::atomic::{HEADER, LENGTH, RELATIVE, is_relative};
use crate::record::{Kind, begin, put_long};
use crate::state::queue::entries::Slot;
use crate::state::queues::Queues;
use crate::{ContentRead, Journal};

/// Maximum record bytes per message and queue, excluding content and keys (a record of its own with
/// every field). Also bounds a settlement.
const MESSAGE_BYTES_MAX: usize = 193;
/// The record that restores the weight of a message's lane, without the key.
const WEIGHTS_BYTES_MAX: usize = 64;
/// The field with which a message creates a job batch.
const JOINING_BYTES_MAX: usize = 3 + NAME_BYTES_MAX;

/// Bytes remaining in an atomic step's record. An oversized record fails the log, so any step whose
/// size a client controls must reserve here first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AtomicBudget(usize);

impl AtomicBudget {
    pub(crate) fn take_settlements(&mut self, count: usize) -> Result<(), PublishError> {
        self.take(count.saturating_mul(MESSAGE_BYTES_MAX))
    }

    /// Reserves the content once and the keys once per target queue.
    pub(crate) fn take_message(
        &mut self,
        new: &Incoming<'_>,
        queues: &Queues<Queue>,
        targets: impl IntoIterator<Item = QueueIndex>,
    ) -> Result<(), PublishError> {
        self.take(new.content.len() + new.attributes.len())?;
        targets.into_iter().try_for_each(|index| {
            let queue = queues.at(index);
            let key = new.fairness_key_in(queue).len();
            if queue.settings().batch_header.is_some() || queue.job_batches.is_some() {
                self.take(JOINING_BYTES_MAX)?;
            }
            if new.origin.is_letter() || queue.holds_publishes() {
                self.take(WEIGHTS_BYTES_MAX + key)?;
            }
            self.take(MESSAGE_BYTES_MAX + key + new.idempotency_key.len())
        })
    }

    fn take(&mut self, bytes: usize) -> Result<(), PublishError> {
        self.0 = self.0.checked_sub(bytes).ok_or(PublishError::TooLarge)?;
        Ok(())
    }

    pub(crate) const fn new(config: &EngineConfig) -> Self {
        Self(config.limits.atomic_bytes_max)
    }
}

/// State of the atomic step in progress.
#[derive(Debug, Default)]
pub(crate) struct Atomic {
    is_open: bool,
    /// Messages whose contents have relative positions.
    pub(super) placed: Vec<(QueueIndex, Slot)>,
    /// Queues that received messages; their length limits are enforced after the step.
    pub(crate) stored_in: Vec<QueueIndex>,
    /// Other queues whose replies depend on the step.
    pub(super) touched: Vec<QueueIndex>,
    /// Buffer reused between steps.
    record: Vec<u8>,
}

impl Atomic {
    pub(crate) const fn is_open(&self) -> bool {
        self.is_open
    }

    /// Registers a message whose content is in this record.
    pub(crate) fn note_placed(&mut self, index: QueueIndex, slot: Slot) {
        self.placed.push((index, slot));
    }

    pub(crate) fn note_stored(&mut self, index: QueueIndex) {
        if self.stored_in.last() != Some(&index) {
            self.stored_in.push(index);
        }
    }

    /// Makes the queue's replies and deliveries wait for this record.
    pub(crate) fn note_touched(&mut self, index: QueueIndex) {
        if self.touched.last() != Some(&index) {
            self.touched.push(index);
        }
    }

    pub(crate) fn release_buffer(&mut self) {
        self.record = Vec::new();
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.record.capacity()
    }

    /// Opens a step. One that stores messages uses `Writer::begin_atomic` instead.
    pub(crate) fn begin<'a>(&mut self, cx: &'a mut Cx<'_>) -> AtomicStep<'a> {
        debug_assert!(!self.is_open, "an atomic step within another");
        self.is_open = true;
        let mut record = core::mem::take(&mut self.record);
        begin(&mut record, Kind::Atomic, QueueId(0), cx.now);
        let journal = BufferedJournal {
            journal: cx.journal,
            parts: Vec::new(),
            parts_bytes: 0,
            record,
            count: 0,
        };
        AtomicStep {
            now: cx.now,
            journal,
            out: cx.out,
        }
    }

    /// Logs the step. Returns the outer context, and the base of the step's relative addresses
    /// unless it has no record.
    pub(crate) fn end<'a>(&mut self, mut step: AtomicStep<'a>) -> (Cx<'a>, Option<Lsn>) {
        let base = (step.journal.count > 0).then(|| step.journal.finish());
        self.is_open = false;
        if step.journal.record.capacity() <= 4 << 20 {
            self.record = step.journal.record;
        }
        let (now, journal, out) = (step.now, step.journal.journal, step.out);
        (Cx { now, journal, out }, base)
    }
}

impl QueueStore {
    /// Logs the records of a change that stores no message as one, or as a part of the open step.
    /// The replies and deliveries of `queues` wait for that record.
    pub(crate) fn atomically(
        &mut self,
        cx: &mut Cx<'_>,
        queues: &[QueueIndex],
        change: impl FnOnce(&mut Self, &mut Cx<'_>),
    ) {
        queues.iter().for_each(|it| self.atomic.note_touched(*it));
        if self.atomic.is_open {
            return change(self, cx);
        }
        let mut step = self.atomic.begin(cx);
        change(self, &mut step.cx());
        self.commit_atomic(step);
    }
}

/// A journal that buffers appended records and delegates everything else.
struct BufferedJournal<'a> {
    journal: &'a mut dyn Journal,
    /// The start of the record, up to its last large content.
    parts: Vec<Bytes>,
    parts_bytes: usize,
    /// The rest of the record.
    record: Vec<u8>,
    count: u32,
}

impl BufferedJournal<'_> {
    /// Appends the record, and returns the position to which the relative ones are added.
    fn finish(&mut self) -> Lsn {
        // A single record needs no wrapper.
        let skipped = if self.count == 1 { HEADER + LENGTH } else { 0 };
        let at = if let Some(first) = self.parts.first_mut() {
            first.advance(skipped);
            self.parts.push(core::mem::take(&mut self.record).into());
            self.journal.append_parts(&self.parts)
        } else {
            self.journal
                .append(self.record.get(skipped..).unwrap_or_default())
        };
        Lsn(at.0.saturating_sub(skipped as u64))
    }
}

impl Journal for BufferedJournal<'_> {
    fn append(&mut self, record: &[u8]) -> Lsn {
        put_long(&mut self.record, record);
        self.count += 1;
        Lsn(RELATIVE | (self.parts_bytes + self.record.len() - record.len()) as u64)
    }

    fn append_parts(&mut self, parts: &[Bytes]) -> Lsn {
        let len: usize = parts.iter().map(Bytes::len).sum();
        let prefix = u32::try_from(len).unwrap_or(u32::MAX);
        self.record.extend_from_slice(&prefix.to_be_bytes());
        let start = self.parts_bytes + self.record.len();
        self.parts.push(core::mem::take(&mut self.record).into());
        self.parts.extend_from_slice(parts);
        self.parts_bytes = start + len;
        self.count += 1;
        Lsn(RELATIVE | start as u64)
    }

    fn end(&self) -> Lsn {
        self.journal.end()
    }

    fn order(&self) -> Lsn {
        self.journal.order()
    }

    fn has_room_for(&self, bytes: usize) -> bool {
        self.journal
            .has_room_for(self.parts_bytes + self.record.len() + bytes)
    }

    fn read_content(&mut self, at: Lsn, len: u32, into: &mut Vec<u8>) -> ContentRead {
        if !is_relative(at) {
            return self.journal.read_content(at, len, into);
        }
        let mut start = usize::try_from(at.0 & !RELATIVE).unwrap_or(usize::MAX);
        let parts = self.parts.iter().map(|part| &**part);
        let found = parts.chain([&*self.record]).find_map(|part| {
            let rest = part.get(start..).filter(|rest| !rest.is_empty());
            start = start.saturating_sub(part.len());
            rest
        });
        match found.unwrap_or_default().get(..len as usize) {
            Some(bytes) => {
                into.extend_from_slice(bytes);
                ContentRead::Cached
            }
            None => ContentRead::Unavailable,
        }
    }

    fn cached_range(&mut self, at: Lsn, len: u32) -> Option<core::ops::Range<u64>> {
        if is_relative(at) {
            return Some(at.0..at.0 + u64::from(len));
        }
        self.journal.cached_range(at, len)
    }

    fn write_page(&mut self, page: &[u8]) -> Option<PageSlot> {
        self.journal.write_page(page)
    }

    fn read_page(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool {
        self.journal.read_page(slot, into)
    }

    fn fetch_page(&mut self, slot: PageSlot) -> bool {
        self.journal.fetch_page(slot)
    }

    fn fetch_content(&mut self, at: Lsn, len: u32) -> bool {
        is_relative(at) || self.journal.fetch_content(at, len)
    }

    fn prefetch_page(&mut self, slot: PageSlot) {
        self.journal.prefetch_page(slot);
    }

    fn journal_deliveries(&mut self, record: &[u8]) {
        self.journal.journal_deliveries(record);
    }

    fn fail(&mut self, problem: String) {
        self.journal.fail(problem);
    }

    fn free_page(&mut self, slot: PageSlot) {
        self.journal.free_page(slot);
    }
}

/// An open atomic step. Its records are logged as one by [`Atomic::end`].
#[must_use]
pub(crate) struct AtomicStep<'a> {
    now: Millis,
    journal: BufferedJournal<'a>,
    out: &'a mut Vec<Output>,
}

impl AtomicStep<'_> {
    /// The context for the changes within the step.
    pub(crate) const fn cx(&mut self) -> Cx<'_> {
        Cx {
            now: self.now,
            journal: &mut self.journal,
            out: self.out,
        }
    }
}
