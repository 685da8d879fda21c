//! Brings the messages that a queue already holds under a new TTL or length limit, in slices.

use tanda_model::ids::QueueIndex;

use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::policy::Policies;
use crate::leader::queue::Queue;
use crate::leader::queue::found::PageReader;
use crate::leader::queue::limits::body_bytes;
use crate::leader::queue::policy::{BacklogScan, Cursor};
use crate::state::queue::entries::{Flags, NIL, Slot};
use crate::storage::Storage;
use crate::storage::page::PagedMessage;
use crate::{Engine, Journal, Overflow};

/// Bytes of content read per slice. Each read counts as at least [`READ_BYTES_MIN`].
const SLICE_BYTES: usize = 1 << 20;
const READ_BYTES_MIN: usize = 8 << 10;

impl Policies {
    /// Makes later passes drop what a queue holds beyond its limits.
    pub(crate) fn scan_later(&mut self, queue: &mut Queue) {
        if !queue.policy.is_catching_up() {
            queue.policy.backlog = Some(Box::default());
            self.backlogs.push_back(queue.identity().id);
        }
    }
}

impl Engine {
    /// Runs one slice on the next queue.
    pub(crate) fn scan_backlog(&mut self, cx: &mut Cx<'_>) {
        let Some(id) = self.policies.backlogs.pop_front() else {
            return;
        };
        let Some(index) = self.state.queues.index_of(id) else {
            return;
        };
        let queue = self.state.queues.at_mut(index);
        let is_indexed = queue.index_backlog(SLICE_SLOTS);
        let cursor = queue.policy.backlog.as_ref().and_then(|it| it.measuring);
        let cursor = cursor.filter(|_| queue.limits_bytes()).and_then(|cursor| {
            let mut meter = BodyMeter {
                queue,
                storage: &mut self.storage,
                journal: cx.journal,
                bytes_left: SLICE_BYTES,
            };
            meter.advance(cursor)
        });
        let is_done = self.trim(cx, index) && is_indexed && cursor.is_none();
        let scan = BacklogScan { measuring: cursor };
        self.state.queues.at_mut(index).policy.backlog = (!is_done).then(|| Box::new(scan));
        if !is_done {
            self.policies.backlogs.push_back(id);
        }
        self.touch(index);
    }

    /// Drops one slice of the overflow. Returns true if nothing more can be dropped.
    fn trim(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> bool {
        let progress = |queue: &Queue| (queue.depth(), queue.paged());
        let before = progress(self.state.queues.at(index));
        self.drop_overflow(cx, index);
        let queue = self.state.queues.at(index);
        let is_stuck = progress(queue) == before && queue.pending_dead_letters.room() > 0;
        is_stuck || queue.overflow() != Some(Overflow::DropHead) || !queue.is_over(0, 0)
    }
}

/// Reads contents to learn the lengths of their bodies.
struct BodyMeter<'a> {
    queue: &'a mut Queue,
    storage: &'a mut Storage,
    journal: &'a mut dyn Journal,
    bytes_left: usize,
}

impl BodyMeter<'_> {
    /// Returns `None` when all messages are measured.
    fn advance(&mut self, mut cursor: Cursor) -> Option<Cursor> {
        for _ in 0..SLICE_SLOTS {
            if self.bytes_left == 0 {
                break;
            }
            cursor = match cursor {
                Cursor::Pages { lane, position } => self.measure_page(lane, position),
                Cursor::MixedPages { id, skipped } => self.measure_mixed_page(id, skipped),
                Cursor::Slots(slot) if slot >= self.queue.entries.slots() => return None,
                Cursor::Slots(slot) => {
                    self.measure_slot(slot);
                    Cursor::Slots(slot + 1)
                }
            };
        }
        Some(cursor)
    }

    fn measure_page(&mut self, lane: u32, from: u64) -> Cursor {
        if self.queue.lanes.lane(lane).is_none() {
            return Cursor::MixedPages { id: 1, skipped: 0 };
        }
        let pages = self.queue.keys.get(lane).map(|key| key.pages());
        let page = pages.and_then(|it| it.get(it.partition_point(|page| page.last < from)));
        let Some(page) = page else {
            let (lane, position) = (lane + 1, 0);
            return Cursor::Pages { lane, position };
        };
        let mut position = page.last + 1;
        let messages = self
            .storage
            .read_page(self.journal, self.queue.identity().id, page);
        self.bytes_left = self.bytes_left.saturating_sub(READ_BYTES_MIN);
        for message in messages.iter().flatten().filter(|it| it.position >= from) {
            let len = self.read(message);
            self.queue.note_body_len(message.position, len, None);
            if self.bytes_left == 0 {
                position = message.position + 1;
                break;
            }
        }
        Cursor::Pages { lane, position }
    }

    fn measure_mixed_page(&mut self, from: u64, skipped: usize) -> Cursor {
        let Some(page) = self.queue.mixed.after(from - 1).next() else {
            return Cursor::Slots(0);
        };
        let (id, storage, journal) = (page.id, &mut *self.storage, &mut *self.journal);
        let found = PageReader { storage, journal }.read(self.queue, NIL, page);
        self.bytes_left = self.bytes_left.saturating_sub(READ_BYTES_MIN);
        let skipped = if id == from { skipped } else { 0 };
        for (skipped, it) in (1..).zip(found.iter().flatten()).skip(skipped) {
            if !self
                .queue
                .counts_stored_body(it.message.position, it.body_len)
            {
                let len = it.body_len.unwrap_or_else(|| self.read(&it.message));
                self.queue.note_body_len(it.message.position, len, None);
            }
            if self.bytes_left == 0 {
                return Cursor::MixedPages { id, skipped };
            }
        }
        Cursor::MixedPages {
            id: id.saturating_add(1),
            skipped: 0,
        }
    }

    fn measure_slot(&mut self, slot: Slot) {
        let Some(entry) = self.queue.entries.live(slot).copied() else {
            return;
        };
        if self.queue.known_body_len(slot).is_some() {
            return;
        }
        let form = entry.flags.form();
        let in_memory = self.queue.transient.of(&entry);
        let known = self.queue.body_len(slot);
        let known = known.or_else(|| u32::try_from(body_bytes(form, in_memory?)).ok());
        let len = known.unwrap_or_else(|| self.read(&PagedMessage::from(&entry)));
        self.queue.note_body_len(entry.position, len, Some(slot));
    }

    /// An unreadable body counts as 0, since an overestimate would drop messages.
    fn read(&mut self, message: &PagedMessage) -> u32 {
        let mut content = Vec::new();
        let read = self
            .journal
            .read_content(message.at, message.len, &mut content);
        self.bytes_left = (self.bytes_left).saturating_sub(content.len().max(READ_BYTES_MIN));
        let form = Flags::from_bits(message.flags).form();
        let len = u32::try_from(body_bytes(form, &content)).ok();
        len.filter(|_| read.is_read()).unwrap_or(0)
    }
}
