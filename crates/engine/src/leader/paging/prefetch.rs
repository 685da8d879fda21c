//! Predicts the next reads of a queue, so that they run in parallel. A wrong prediction only
//! wastes a read.

use tanda_model::Millis;

use crate::Journal;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::oldest::Subset;
use crate::state::queue::entries::Slot;
use crate::storage::page::PageKind;
use crate::storage::page_ref::PageRef;

/// The pages to read ahead in one sequence.
const PAGES_AHEAD: usize = 4;
/// The messages to read ahead after a miss.
pub(crate) const MESSAGES_AHEAD: usize = 64;
/// Fewer, because every turn predicts them.
const DELIVERIES_AHEAD: usize = 16;
/// A page that is due later might leave the cache before it is needed.
const DUE_SOON_MS: u64 = 1_000;

pub(crate) struct Prefetcher<'a> {
    pub(crate) journal: &'a mut dyn Journal,
    pub(crate) queue: &'a Queue,
}

impl Prefetcher<'_> {
    /// The contents of the next deliveries, and the pages of lanes that are about to run out.
    pub(crate) fn deliveries(&mut self) {
        let queue = self.queue;
        let lanes = queue
            .lanes
            .upcoming_lanes(queue.tenants.as_deref(), DELIVERIES_AHEAD);
        let share = DELIVERIES_AHEAD / lanes.len().max(1);
        for lane in lanes {
            let slots = queue.lanes.upcoming(&queue.entries, lane).take(share);
            let in_memory = match self.journal.wants_prefetch() {
                true => self.contents(slots),
                false => slots.count(),
            };
            if in_memory < share
                && let Some(page) = queue.lanes.page_to_load(queue, lane, Subset::All)
            {
                self.journal.prefetch_page(page.slot);
            }
        }
    }

    /// The contents of the first of these messages. Returns their number.
    pub(crate) fn contents(&mut self, slots: impl Iterator<Item = Slot>) -> usize {
        let mut count = 0;
        for slot in slots.take(MESSAGES_AHEAD) {
            count += 1;
            if let Some(read) = self.queue.content_read(slot) {
                read.prefetch(self.journal);
            }
        }
        count
    }

    /// A run of mixed pages is needed in the order of their ids, or in reverse if it has rounds.
    pub(super) fn pages_after(&mut self, lane: u32, page: &PageRef) {
        if page.kind != PageKind::Lane {
            let later = self.queue.mixed.after(page.id).take(PAGES_AHEAD);
            self.pages(later.filter(|it| it.kind == page.kind));
            let earlier = self.queue.mixed.before(page.id).take(PAGES_AHEAD);
            return self
                .pages(earlier.filter(|it| it.kind == page.kind && it.kind != PageKind::Delayed));
        }
        let pages = self.queue.keys.at(lane).pages();
        self.pages(pages.range(pages.partition_point(|it| it.first <= page.first)..));
    }

    pub(super) fn due_pages(&mut self, now: Millis) {
        let queue = self.queue;
        let due = queue.paged.due_by(now.after_ms(DUE_SOON_MS));
        self.pages(due.filter_map(|id| queue.mixed.get(id)));
    }

    pub(super) fn group_pages(&mut self) {
        let queue = self.queue;
        let wanted = queue.groups.wanted_pages().take(DELIVERIES_AHEAD);
        for page in wanted.filter_map(|id| queue.mixed.get(id?)) {
            self.journal.prefetch_page(page.slot);
        }
    }

    fn pages<'a>(&mut self, pages: impl Iterator<Item = &'a PageRef>) {
        for page in pages.take(PAGES_AHEAD) {
            self.journal.prefetch_page(page.slot);
        }
    }
}
