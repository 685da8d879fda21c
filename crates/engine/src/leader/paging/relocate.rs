//! Relocates the live contents of mostly dead segments, and the pages of a mostly free page file.
//!
//! The caller lists the messages in the segments to empty, copies their contents and reports the
//! new locations. This is not logged: until a later snapshot is published, a restart uses the old
//! locations, so they must stay readable.

use std::collections::BTreeSet;

use tanda_model::ids::QueueIndex;
use tanda_model::{Lsn, PageSlot, QueueId};

use super::survivor::{Moved, Survivor, SurvivorLocation};
use crate::leader::queue::browse::found::PageReader;
use crate::record::image::ImageContent;
use crate::state::queue::entries::{Flags, NIL, Slot};
use crate::state::queue::keys::PageCursor;
use crate::state::queue::{QueueState, mixed};
use crate::state::queues::{QueueRole, Queues};
use crate::storage::Storage;
use crate::storage::page_ref::{NewPage, PageRef};
use crate::{Journal, Replica};

/// Progress of a scan over all messages; the default is the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct SurvivorCursor {
    queue: QueueIndex,
    slot: Slot,
    report: u32,
    /// The queue's in-memory messages have been scanned.
    among_pages: bool,
    page: PageCursor,
    is_fetching: bool,
}

impl SurvivorCursor {
    /// Whether the last slice has stopped at a page that is being fetched.
    #[must_use]
    pub const fn is_fetching(&self) -> bool {
        self.is_fetching
    }
}

/// Slots scanned per unit of budget.
const SLOTS_PER_COST: u32 = 8;

/// Finds the contents in segments that are to be freed, and points their messages to the copies.
pub struct Relocator<'a> {
    queues: &'a mut dyn QueueStates,
    storage: &'a mut Storage,
    journal: &'a mut dyn Journal,
}

impl<'a> Relocator<'a> {
    pub(crate) const fn new(
        queues: &'a mut dyn QueueStates,
        storage: &'a mut Storage,
        journal: &'a mut dyn Journal,
    ) -> Self {
        Self {
            queues,
            storage,
            journal,
        }
    }
}

impl Replica {
    /// Borrows what relocating contents needs. The journal is used only for pages.
    pub const fn relocator<'a>(&'a mut self, journal: &'a mut dyn Journal) -> Relocator<'a> {
        Relocator::new(&mut self.state.queues, &mut self.storage, journal)
    }
}

/// The queues of either role.
pub(crate) trait QueueStates {
    fn end(&self) -> QueueIndex;
    fn index_of(&self, id: QueueId) -> Option<QueueIndex>;
    fn get(&self, index: QueueIndex) -> Option<&QueueState>;
    fn at_mut(&mut self, index: QueueIndex) -> &mut QueueState;
}

impl<Q: QueueRole> QueueStates for Queues<Q> {
    fn end(&self) -> QueueIndex {
        self.end()
    }

    fn index_of(&self, id: QueueId) -> Option<QueueIndex> {
        self.index_of(id)
    }

    fn get(&self, index: QueueIndex) -> Option<&QueueState> {
        self.get(index).map(Q::state)
    }

    fn at_mut(&mut self, index: QueueIndex) -> &mut QueueState {
        self.at_mut(index).state_mut()
    }
}

impl Relocator<'_> {
    /// Whether a move has left a copy of a queue here that is not served. Such a copy can have
    /// messages that the queue itself no longer has.
    #[must_use]
    pub fn has_unserved_copy(&self) -> bool {
        let mut queues = (0..self.queues.end()).filter_map(|it| self.queues.get(it));
        queues.any(|it| {
            let has_contents = it.messages() > 0
                || it.schedules.is_some()
                || it.reports.is_some()
                || it.job_batches().counts().total() > 0;
            it.placement().is_frozen() || !it.placement().is_here() && has_contents
        })
    }

    /// Appends more messages with contents in `victims` to `out`, doing about `budget` messages of
    /// work. Returns true when all queues are scanned. Messages that move meanwhile may be missed,
    /// leaving their segments non-empty.
    pub fn survivors_slice(
        &mut self,
        victims: &BTreeSet<u64>,
        cursor: &mut SurvivorCursor,
        budget: u32,
        out: &mut Vec<Survivor>,
    ) -> bool {
        let mut left = budget.max(1);
        cursor.is_fetching = false;
        while cursor.queue < self.queues.end() {
            if left == 0 || cursor.is_fetching {
                return false;
            }
            left -= 1;
            let is_over = if cursor.among_pages {
                self.paged_survivors(victims, cursor, &mut left, out)
            } else {
                self.survivors_in_memory(victims, cursor, &mut left, out);
                false
            };
            if is_over {
                *cursor = SurvivorCursor {
                    queue: cursor.queue + 1,
                    ..SurvivorCursor::default()
                };
            }
        }
        true
    }

    fn survivors_in_memory(
        &mut self,
        victims: &BTreeSet<u64>,
        cursor: &mut SurvivorCursor,
        left: &mut u32,
        out: &mut Vec<Survivor>,
    ) {
        let segments = &self.storage.segments;
        let Some(queue) = self.queues.get(cursor.queue) else {
            cursor.among_pages = true;
            return;
        };
        let visits = (*left + 1).saturating_mul(SLOTS_PER_COST);
        if let Some(table) = queue
            .reports
            .as_ref()
            .filter(|it| cursor.report < it.slots())
        {
            let slots = cursor.report..cursor.report.saturating_add(visits).min(table.slots());
            *left = left.saturating_sub((slots.end - slots.start) / SLOTS_PER_COST);
            cursor.report = slots.end;
            return out.extend(slots.filter_map(|slot| {
                let row = table.at(slot).filter(|it| it.value.is_some())?;
                victims
                    .contains(&segments.segment_of(row.at))
                    .then(|| Survivor {
                        queue: queue.identity().id,
                        position: 0,
                        location: SurvivorLocation::Report(slot),
                        at: row.at,
                        len: row.len,
                    })
            }));
        }
        for slot in queue.entries.live_slots(cursor.slot, visits) {
            let entry = queue.entries.at(slot);
            let durable = !entry.flags.has(Flags::TRANSIENT);
            if durable && victims.contains(&segments.segment_of(entry.at)) {
                out.push(Survivor {
                    queue: queue.identity().id,
                    position: entry.position,
                    location: SurvivorLocation::Memory(slot),
                    at: entry.at,
                    len: entry.len,
                });
            }
        }
        let slots = queue.entries.slots();
        let looked = visits.min(slots.saturating_sub(cursor.slot));
        *left = left.saturating_sub(looked / SLOTS_PER_COST);
        cursor.slot = cursor.slot.saturating_add(visits);
        cursor.among_pages = cursor.slot >= slots;
    }

    /// Scans pages; returns true when the queue has no more.
    fn paged_survivors(
        &mut self,
        victims: &BTreeSet<u64>,
        cursor: &mut SurvivorCursor,
        left: &mut u32,
        out: &mut Vec<Survivor>,
    ) -> bool {
        loop {
            let Some(queue) = self.queues.get(cursor.queue) else {
                return true;
            };
            let mut visits = left.saturating_add(1);
            let (before, start) = (visits, cursor.page);
            let is_wanted = |page: &PageRef| page.segments.iter().any(|it| victims.contains(&it.0));
            let found = queue
                .next_page(&mut cursor.page, &mut visits, is_wanted)
                .cloned();
            *left = left.saturating_sub(before - visits);
            let Some(page) = found else {
                return visits > 0;
            };
            if !self.journal.fetch_page(page.slot) {
                (cursor.page, cursor.is_fetching) = (start, true);
                return false;
            }
            *left = left.saturating_sub(page.count);
            let lane = cursor.page.lane;
            self.page_survivors(cursor.queue, lane, &page, victims, out);
            if *left == 0 {
                return false;
            }
        }
    }

    fn page_survivors(
        &mut self,
        index: QueueIndex,
        lane: u32,
        page: &PageRef,
        victims: &BTreeSet<u64>,
        out: &mut Vec<Survivor>,
    ) {
        let location = SurvivorLocation::Page {
            lane,
            id: page.id,
            first: page.first,
        };
        // An unreadable page keeps its segments alive.
        let state = &*self.queues.at_mut(index);
        let storage = &mut *self.storage;
        let journal = &mut *self.journal;
        let queue = state.identity().id;
        let found = PageReader { storage, journal }.read(state, lane, page);
        for message in found.into_iter().flatten().map(|it| it.message) {
            if victims.contains(&self.storage.segments.segment_of(message.at)) {
                out.push(Survivor {
                    queue,
                    position: message.position,
                    location,
                    at: message.at,
                    len: message.len,
                });
            }
        }
    }

    /// Relocates the first of `moved`, up to `budget` messages in memory or one page. Returns how
    /// many it has handled, which is 0 while their page is being fetched.
    pub fn relocate_slice(&mut self, moved: &[Moved], budget: usize) -> usize {
        let mut count = 0;
        for same in moved.chunk_by(Moved::shares_location).take(budget) {
            let page = same.first().and_then(|it| self.page_slot(&it.survivor));
            if page.is_some_and(|slot| !self.journal.fetch_page(slot)) {
                break;
            }
            self.relocate(same);
            count += same.len();
            if page.is_some() {
                break;
            }
        }
        count
    }

    fn page_slot(&self, survivor: &Survivor) -> Option<PageSlot> {
        let queue = self.queues.get(self.queues.index_of(survivor.queue)?)?;
        let page = match survivor.location {
            SurvivorLocation::Memory(_) | SurvivorLocation::Report(_) => None,
            SurvivorLocation::Page { lane: NIL, id, .. } => queue.mixed.get(id),
            SurvivorLocation::Page { lane, id, first } => queue.keys.page_of(lane, id, first),
        };
        Some(page?.slot)
    }

    /// Moves the next page that is in slot `from` or above to a free slot, visiting up to `budget`
    /// queues, lanes and pages. Returns true when all queues are scanned.
    pub fn move_next_page(
        &mut self,
        from: PageSlot,
        cursor: &mut SurvivorCursor,
        mut budget: u32,
    ) -> bool {
        cursor.is_fetching = false;
        while cursor.queue < self.queues.end() && budget > 0 {
            let start = cursor.page;
            let found = self.queues.get(cursor.queue).and_then(|queue| {
                queue.next_page(&mut cursor.page, &mut budget, |page| page.slot >= from)
            });
            if let Some(page) = found.cloned() {
                if self.journal.fetch_page(page.slot) {
                    self.move_page(cursor.queue, cursor.page.lane, &page);
                } else {
                    (cursor.page, cursor.is_fetching) = (start, true);
                }
                return false;
            }
            if budget > 0 {
                budget -= 1;
                cursor.queue += 1;
                cursor.page = PageCursor::default();
            }
        }
        cursor.queue >= self.queues.end()
    }

    /// A page that cannot be read or written stays where it is.
    fn move_page(&mut self, index: QueueIndex, lane: u32, old: &PageRef) {
        let mut copy = NewPage {
            page: old.clone(),
            bytes: Vec::new(),
        };
        if self.journal.read_page(old.slot, &mut copy.bytes)
            && let Some(page) = self.replace(old, copy)
        {
            match lane {
                NIL => self.queues.at_mut(index).replace_mixed_page(page),
                _ => self.queues.at_mut(index).replace_page(lane, page),
            }
        }
    }

    /// Points messages at their copied contents, which must be readable. Messages that moved since
    /// the scan are skipped; pages are rewritten to new slots. Pass messages in scan order, so that
    /// each page is rewritten once.
    pub fn relocate(&mut self, moved: &[Moved]) {
        for these in moved.chunk_by(Moved::shares_location) {
            let Some(first) = these.first() else { continue };
            let Some(index) = self.queues.index_of(first.survivor.queue) else {
                continue;
            };
            match first.survivor.location {
                SurvivorLocation::Memory(slot) => self.relocate_entry(index, slot, first),
                SurvivorLocation::Report(slot) => self.queues.at_mut(index).relocate_report(
                    slot,
                    first.survivor.at,
                    first.new_at,
                    &mut self.storage.segments,
                ),
                SurvivorLocation::Page { lane: NIL, id, .. } => {
                    _ = self.relocate_mixed_page(index, id, these)
                }
                SurvivorLocation::Page { lane, id, first } => {
                    _ = self.relocate_page(index, lane, id, first, these)
                }
            }
        }
    }

    fn relocate_entry(&mut self, index: QueueIndex, slot: Slot, moved: &Moved) {
        let queue = self.queues.at_mut(index);
        let (position, at) = (moved.survivor.position, moved.survivor.at);
        let entry = queue.entries.live(slot);
        let here = entry.is_some_and(|it| (it.position, it.at) == (position, at));
        if here {
            queue.relocate(slot, moved.new_at, &mut self.storage.segments);
        }
    }

    /// `None` if the page is gone or cannot be rewritten.
    fn relocate_page(
        &mut self,
        index: QueueIndex,
        lane: u32,
        id: u64,
        first: u64,
        moved: &[Moved],
    ) -> Option<()> {
        let queue = self.queues.at_mut(index);
        let queue_id = queue.identity().id;
        let old = queue.keys.page_of(lane, id, first)?.clone();
        let mut messages = self.storage.read_page(self.journal, queue_id, &old)?;
        repoint(
            messages.iter_mut().map(|it| (it.position, &mut it.at)),
            moved,
        );
        let page = NewPage::of_lane(queue_id, id, &messages, &self.storage.segments)?;
        let page = self.replace(&old, page)?;
        self.queues.at_mut(index).replace_page(lane, page);
        Some(())
    }

    fn relocate_mixed_page(&mut self, index: QueueIndex, id: u64, moved: &[Moved]) -> Option<()> {
        let queue = &*self.queues.at_mut(index);
        let queue_id = queue.identity().id;
        let old = queue.mixed.get(id)?.clone();
        let mut bytes = Vec::new();
        let mut images = mixed::read(self.storage, self.journal, queue_id, &old, &mut bytes)?;
        let contents = images
            .iter_mut()
            .filter_map(|image| match &mut image.content {
                ImageContent::At { at, .. } => Some((image.position, at)),
                ImageContent::Here { .. } => None,
            });
        repoint(contents, moved);
        // Addresses have a fixed size, so the page keeps its size.
        let page = mixed::encode(
            old.head(queue_id),
            images.into_iter(),
            usize::MAX,
            &self.storage.segments,
        )?;
        let page = self.replace(&old, page)?;
        self.queues.at_mut(index).replace_mixed_page(page);
        Some(())
    }

    /// Writes a page, and moves the slot and segment references of `old` to it.
    fn replace(&mut self, old: &PageRef, page: NewPage) -> Option<PageRef> {
        let page = page.write(|bytes| self.journal.write_page(bytes))?;
        self.journal.free_page(old.slot);
        for (segment, needed) in &page.segments {
            self.storage.segments.add_many(*segment, *needed);
        }
        for (segment, needed) in &old.segments {
            self.storage.segments.remove_many(*segment, *needed);
        }
        Some(page)
    }
}

/// Changes the addresses of a page's messages. Both sequences are in the order of the page.
fn repoint<'a>(messages: impl Iterator<Item = (u64, &'a mut Lsn)>, moved: &[Moved]) {
    let mut moves = moved.iter().peekable();
    for (position, at) in messages {
        let here = |it: &&Moved| (it.survivor.position, it.survivor.at) == (position, *at);
        if let Some(it) = moves.next_if(here) {
            *at = it.new_at;
        }
    }
}
