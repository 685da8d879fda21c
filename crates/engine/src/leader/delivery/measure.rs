//! Measures the bodies that a queue holds when it gets a byte limit.

use tanda_model::ids::QueueIndex;

use crate::Journal;
use crate::leader::context::SLICE_SLOTS;
use crate::leader::paging::prefetch::{MESSAGES_AHEAD, Prefetcher};
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::PageReader;
use crate::leader::queue::policy::MeasureCursor;
use crate::leader::queue::retention::limits::body_bytes;
use crate::state::queue::entries::{Flags, NIL, Slot};
use crate::storage::Storage;
use crate::storage::fetches::{Read, Waiter};
use crate::storage::page::PagedMessage;

/// Bytes of content read per slice. Each read counts as at least [`READ_BYTES_MIN`].
const SLICE_BYTES: usize = 1 << 20;
const READ_BYTES_MIN: usize = 8 << 10;

/// Reads contents to learn the lengths of their bodies.
pub(super) struct BodyMeter<'a> {
    index: QueueIndex,
    queue: &'a mut Queue,
    storage: &'a mut Storage,
    journal: &'a mut dyn Journal,
    bytes_left: usize,
}

impl<'a> BodyMeter<'a> {
    pub(super) const fn new(
        index: QueueIndex,
        queue: &'a mut Queue,
        storage: &'a mut Storage,
        journal: &'a mut dyn Journal,
    ) -> Self {
        Self {
            index,
            queue,
            storage,
            journal,
            bytes_left: SLICE_BYTES,
        }
    }

    /// Returns `None` when all messages are measured.
    pub(super) fn advance(&mut self, mut cursor: MeasureCursor) -> Option<MeasureCursor> {
        for _ in 0..SLICE_SLOTS {
            if self.bytes_left == 0 {
                break;
            }
            cursor = match cursor {
                MeasureCursor::Pages { lane, position } => self.measure_page(lane, position),
                MeasureCursor::MixedPages { id, skipped } => self.measure_mixed_page(id, skipped),
                MeasureCursor::Slots(slot) if slot >= self.queue.entries.slots() => return None,
                MeasureCursor::Slots(slot) => {
                    MeasureCursor::Slots(slot + u32::from(self.measure_slot(slot)))
                }
            };
        }
        Some(cursor)
    }

    fn measure_page(&mut self, lane: u32, from: u64) -> MeasureCursor {
        if self.queue.lanes.lane(lane).is_none() {
            return MeasureCursor::MixedPages { id: 1, skipped: 0 };
        }
        let pages = self.queue.keys.get(lane).map(|key| key.pages());
        let page = pages.and_then(|it| it.get(it.partition_point(|page| page.last < from)));
        let Some(page) = &page.cloned() else {
            let (lane, position) = (lane + 1, 0);
            return MeasureCursor::Pages { lane, position };
        };
        if !self.fetch(Read::Page(page.slot)) {
            return MeasureCursor::Pages {
                lane,
                position: from,
            };
        }
        let mut position = page.last + 1;
        let messages = self
            .storage
            .read_page(self.journal, self.queue.identity().id, page);
        self.bytes_left = self.bytes_left.saturating_sub(READ_BYTES_MIN);
        let mut rest = messages.iter().flatten().filter(|it| it.position >= from);
        while let Some(message) = rest.next() {
            let Some(len) = self.read(message) else {
                self.prefetch(rest);
                position = message.position;
                break;
            };
            self.queue.note_body_len(lane, message.position, len, None);
            if self.bytes_left == 0 {
                position = message.position + 1;
                break;
            }
        }
        MeasureCursor::Pages { lane, position }
    }

    fn measure_mixed_page(&mut self, from: u64, skipped: usize) -> MeasureCursor {
        let Some(page) = &self.queue.mixed.after(from - 1).next().cloned() else {
            return MeasureCursor::Slots(0);
        };
        if !self.fetch(Read::Page(page.slot)) {
            return MeasureCursor::MixedPages { id: from, skipped };
        }
        let (id, storage, journal) = (page.id, &mut *self.storage, &mut *self.journal);
        let found = PageReader { storage, journal }.read(self.queue, NIL, page);
        self.bytes_left = self.bytes_left.saturating_sub(READ_BYTES_MIN);
        let skipped = if id == from { skipped } else { 0 };
        for (skipped, it) in (1..).zip(found.iter().flatten()).skip(skipped) {
            if !self
                .queue
                .limits()
                .counts_stored_body(it.message.position, it.body_len)
            {
                let Some(len) = it.body_len.or_else(|| self.read(&it.message)) else {
                    self.prefetch(found.iter().flatten().skip(skipped).map(|it| &it.message));
                    return MeasureCursor::MixedPages {
                        id,
                        skipped: skipped - 1,
                    };
                };
                self.queue
                    .note_body_len(it.lane, it.message.position, len, None);
            }
            if self.bytes_left == 0 {
                return MeasureCursor::MixedPages { id, skipped };
            }
        }
        MeasureCursor::MixedPages {
            id: id.saturating_add(1),
            skipped: 0,
        }
    }

    /// False if the content is still being fetched.
    fn measure_slot(&mut self, slot: Slot) -> bool {
        let Some(entry) = self.queue.entries.live(slot).copied() else {
            return true;
        };
        if self.queue.limits().known_body_len(slot).is_some() {
            return true;
        }
        let form = entry.flags.form();
        let in_memory = self.queue.transient.of(&entry);
        let known = self.queue.body_len(slot);
        let known = known.or_else(|| u32::try_from(body_bytes(form, in_memory?)).ok());
        let Some(len) = known.or_else(|| self.read(&PagedMessage::from(&entry))) else {
            let (journal, queue) = (&mut *self.journal, &*self.queue);
            Prefetcher { journal, queue }.contents(slot..queue.entries.slots());
            return false;
        };
        self.queue
            .note_body_len(entry.lane, entry.position, len, Some(slot));
        true
    }

    /// Ends the slice unless `read` is fetched.
    fn fetch(&mut self, read: Read) -> bool {
        let waiter = Waiter::Measure(self.index);
        let is_fetched = self.storage.fetches.fetch(self.journal, read, waiter);
        if !is_fetched {
            self.bytes_left = 0;
        }
        is_fetched
    }

    fn prefetch<'m>(&mut self, messages: impl Iterator<Item = &'m PagedMessage>) {
        for message in messages.take(MESSAGES_AHEAD) {
            self.journal.prefetch_content(message.at, message.len);
        }
    }

    /// `None` while the content is being fetched. An unreadable body counts as 0, since an
    /// overestimate would drop messages.
    fn read(&mut self, message: &PagedMessage) -> Option<u32> {
        if !self.fetch(Read::Content(message.at, message.len)) {
            return None;
        }
        let mut content = Vec::new();
        let read = self
            .journal
            .read_content(message.at, message.len, &mut content);
        self.bytes_left = (self.bytes_left).saturating_sub(content.len().max(READ_BYTES_MIN));
        let form = Flags::from_bits(message.flags).form();
        let len = u32::try_from(body_bytes(form, &content)).ok();
        Some(len.filter(|_| read.is_read()).unwrap_or(0))
    }
}
