//! Enforces length limits, also on the messages that a queue holds when a policy changes.

use tanda_model::ids::QueueIndex;

use super::Scheduler;
use super::evict::Evictor;
use crate::leader::consumers::Consumers;
use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::paging::READS_MAX;
use crate::leader::queue::Queue;
use crate::leader::queue::found::PageReader;
use crate::leader::queue::limits::body_bytes;
use crate::leader::queue::policy::{BacklogScan, MeasureCursor};
use crate::leader::store::QueueStore;
use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::{Flags, NIL, Slot};
use crate::storage::Storage;
use crate::storage::page::PagedMessage;
use crate::throttle::registry::Throttles;
use crate::{Journal, Ordering, Overflow};

/// Bytes of content read per slice. Each read counts as at least [`READ_BYTES_MIN`].
const SLICE_BYTES: usize = 1 << 20;
const READ_BYTES_MIN: usize = 8 << 10;

/// Reads contents to learn the lengths of their bodies.
struct BodyMeter<'a> {
    queue: &'a mut Queue,
    storage: &'a mut Storage,
    journal: &'a mut dyn Journal,
    bytes_left: usize,
}

impl BodyMeter<'_> {
    /// Returns `None` when all messages are measured.
    fn advance(&mut self, mut cursor: MeasureCursor) -> Option<MeasureCursor> {
        for _ in 0..SLICE_SLOTS {
            if self.bytes_left == 0 {
                break;
            }
            cursor = match cursor {
                MeasureCursor::Pages { lane, position } => self.measure_page(lane, position),
                MeasureCursor::MixedPages { id, skipped } => self.measure_mixed_page(id, skipped),
                MeasureCursor::Slots(slot) if slot >= self.queue.entries.slots() => return None,
                MeasureCursor::Slots(slot) => {
                    self.measure_slot(slot);
                    MeasureCursor::Slots(slot + 1)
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
        let Some(page) = page else {
            let (lane, position) = (lane + 1, 0);
            return MeasureCursor::Pages { lane, position };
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
        MeasureCursor::Pages { lane, position }
    }

    fn measure_mixed_page(&mut self, from: u64, skipped: usize) -> MeasureCursor {
        let Some(page) = self.queue.mixed.after(from - 1).next() else {
            return MeasureCursor::Slots(0);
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
                return MeasureCursor::MixedPages { id, skipped };
            }
        }
        MeasureCursor::MixedPages {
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

/// Drops the oldest messages of a queue that is over its limit.
#[derive(derive_more::Constructor)]
pub(crate) struct Trimmer<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    throttles: &'a mut Throttles,
}

impl Trimmer<'_> {
    /// Drops the oldest ready or delayed messages of a queue over its maximum length.
    pub(crate) fn drop_overflow(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.store.queue_mut(index);
        if queue.overflow() != Some(Overflow::DropHead) || !queue.is_over(0, 0) {
            return;
        }
        // Expire first, so that requeued expired messages neither displace others nor block
        // consumers.
        queue.refresh_oldest_expiry();
        let budget = self.store.config.slice();
        self.evictor().expire_due(cx, index, budget);
        let queue = self.store.queue_mut(index);
        if queue.settings().always_checks_overflow && queue.can_deliver() {
            // Deliver first, since messages that consumers can take do not count against the limit.
            Scheduler::new(self.store, self.consumers, self.throttles).serve(cx, index, cx.now);
        }
        let queue = self.store.queue(index);
        // In an ordered queue, dropping a message makes its successor ready, which may then be the
        // oldest.
        let one_by_one = queue.settings().ordering != Ordering::None;
        let mut dropped = Vec::new();
        let mut reads = READS_MAX;
        // A lowered limit may leave millions over it, which the scan of the backlog drops.
        let mut left = match queue.policy.is_catching_up() {
            true => self
                .store
                .config
                .slice()
                .min(queue.pending_dead_letters.room()),
            false => usize::MAX,
        };
        loop {
            let mut bytes = 0;
            while left > 0 && self.store.queue(index).is_over(dropped.len() as u64, bytes) {
                let Some(slot) = self.evictor().take_head(cx, index, &mut reads) else {
                    break;
                };
                bytes += self.store.queue(index).body_bytes(slot);
                dropped.push(slot);
                left -= 1;
                if one_by_one {
                    break;
                }
            }
            if dropped.is_empty() {
                let queue = self.store.state.queues.at_mut(index);
                if reads == 0 && queue.is_over(0, 0) {
                    self.store.agenda.scan_later(queue);
                }
                return;
            }
            self.store
                .messages()
                .dead_letter_messages(cx, index, &dropped, Reason::MaxLength);
            dropped.clear();
        }
    }

    /// Enforces the length limit after a requeue.
    pub(crate) fn trim_after_requeue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        if self.store.queue(index).settings().always_checks_overflow {
            self.drop_overflow(cx, index);
        }
    }

    /// Enforces length limits, since previously unacknowledged messages are ready again.
    pub(crate) fn drop_overflows(&mut self, cx: &mut Cx<'_>) {
        let limited = self.store.state.queues.iter().filter(|(_, queue)| {
            queue.placement().is_here()
                && queue.overflow().is_some()
                && (queue.settings().always_checks_overflow || queue.is_dead_letter())
        });
        let limited: Vec<QueueIndex> = limited.map(|(index, _)| index).collect();
        for index in limited {
            if !self.store.is_suspended(cx.now) {
                self.drop_overflow(cx, index);
            } else if self.store.queue(index).is_over(0, 0) {
                self.store
                    .agenda
                    .scan_later(self.store.state.queues.at_mut(index));
            }
            self.store.touch(index);
        }
    }

    /// Runs one slice on the next queue.
    pub(crate) fn scan_backlog(&mut self, cx: &mut Cx<'_>) {
        let Some(id) = self.store.agenda.policies.backlogs.pop_front() else {
            return;
        };
        let Some(index) = self.store.index_of(id) else {
            return;
        };
        let queue = self.store.state.queues.at_mut(index);
        let is_indexed = queue.index_backlog(SLICE_SLOTS);
        let cursor = queue.policy.backlog.as_ref().and_then(|it| it.measuring);
        let cursor = cursor.filter(|_| queue.limits_bytes()).and_then(|cursor| {
            let mut meter = BodyMeter {
                queue,
                storage: &mut self.store.storage,
                journal: cx.journal,
                bytes_left: SLICE_BYTES,
            };
            meter.advance(cursor)
        });
        let is_done = self.trim(cx, index) && is_indexed && cursor.is_none();
        let scan = BacklogScan { measuring: cursor };
        self.store.queue_mut(index).policy.backlog = (!is_done).then(|| Box::new(scan));
        if !is_done {
            self.store.agenda.policies.backlogs.push_back(id);
        }
        self.store.touch(index);
    }

    /// Drops one slice of the overflow. Returns true if nothing more can be dropped.
    fn trim(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> bool {
        let progress = |queue: &Queue| (queue.depth(), queue.paged());
        let before = progress(self.store.queue(index));
        self.drop_overflow(cx, index);
        let queue = self.store.queue(index);
        let is_stuck = progress(queue) == before && queue.pending_dead_letters.room() > 0;
        is_stuck || queue.overflow() != Some(Overflow::DropHead) || !queue.is_over(0, 0)
    }

    fn evictor(&mut self) -> Evictor<'_> {
        Evictor::new(self.store, self.throttles)
    }
}
