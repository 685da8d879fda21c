//! Fills a window of a queue and reads its messages, in slices. Pages are read but not loaded.

use std::collections::BTreeMap;
use std::ops::Range;

use tanda_model::ReplyTo;
use tanda_model::manage::browse::{BrowseError, Filter};

use super::filter::Matcher;
use super::taker::NotTaken;
use crate::ContentRead;
use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::paging::prefetch::MESSAGES_AHEAD;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::{Found, PageReader, location_in};
use crate::leader::queue::browse::places::KeyPlaces;
use crate::leader::queue::browse::windows::Place;
use crate::leader::queue::delayed::DueKey;
use crate::state::queue::entries::Slot;
use crate::state::queue::keys::PageCursor;
use crate::storage::Storage;
use crate::storage::fetches::Waiter;
use crate::storage::page::PageKind;

/// The most messages that one request examines.
pub(super) const WINDOW_MESSAGES: usize = 16 * 1024;
/// The most slices in which it examines them.
const SLICES_MAX: u32 = 64;
/// Work is measured in content bytes: the budget of a slice, and the least that a message and a
/// disk access cost.
const SLICE_BYTES: usize = 4 << 20;
const MESSAGE_BYTES: usize = 4 << 10;
/// Storing a copy decodes the headers several times and writes a record.
const TRANSFER_BYTES: usize = 12 << 10;
const DISK_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Scan {
    owner: ReplyTo,
    stage: Stage,
    slices: u32,
    spent_bytes: usize,
    /// A background read has interrupted the slice, which continues with the rest of its budget.
    is_interrupted: bool,
    /// An unreadable page is left out instead of failing the request.
    pub(super) skips_unreadable: bool,
    /// The delayed messages that the last round visits, even if they become ready before it.
    later: BTreeMap<DueKey, Slot>,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Memory comes first: it has the oldest messages, which often make page reads unnecessary.
    Memory(Slot),
    Pages(PageCursor),
    Filled,
    /// Without a window: the messages of `later`, by due time.
    Delayed,
}

impl Scan {
    pub(super) fn open(
        queue: &mut Queue,
        owner: ReplyTo,
        positions: Range<u64>,
        capacity: usize,
    ) -> Self {
        queue.windows.open(owner, positions, capacity);
        Self {
            owner,
            stage: Stage::Memory(0),
            slices: 0,
            spent_bytes: 0,
            is_interrupted: false,
            skips_unreadable: false,
            later: BTreeMap::new(),
        }
    }

    /// Returns the position to continue at, which is meaningful only for a filled window.
    pub(super) fn close(&self, queue: &mut Queue) -> u64 {
        queue.windows.close(self.owner).unwrap_or(u64::MAX)
    }

    /// Continues with the next window before `end`, and after the last with the delayed messages.
    /// Returns false if nothing remains.
    pub(super) fn begin_next_round(&mut self, queue: &mut Queue, end: u64) -> bool {
        self.slices = 0;
        if !self.is_by_position() {
            return self.current(queue).is_some();
        }
        let next = self.close(queue);
        self.stage = Stage::Delayed;
        if next < end {
            queue.windows.open(self.owner, next..end, WINDOW_MESSAGES);
            self.stage = Stage::Memory(0);
        }
        true
    }

    pub(super) const fn is_by_position(&self) -> bool {
        !matches!(self.stage, Stage::Delayed)
    }

    /// Leaves a delayed message for the last round. A dead-letter queue keeps those in memory.
    pub(super) fn visit_later(&mut self, found: &Found) {
        if let Some((due, slot)) = found.due.zip(found.slot) {
            self.later.insert((due, found.message.position), slot);
        }
    }

    /// Begins a slice. Returns true if the window is filled, so that its messages can be visited.
    /// Messages that fail `filter` by their state or fairness key may be left out.
    pub(super) fn begin_slice(
        &mut self,
        cx: &mut Cx<'_>,
        queue: &mut Queue,
        storage: &mut Storage,
        filter: &Filter,
    ) -> Result<bool, BrowseError> {
        if let Stage::Memory(from) = self.stage {
            self.fill_from_memory(queue, from, filter);
        }
        if let Stage::Pages(cursor) = self.stage {
            self.stage = self.fill_from_pages(cx, queue, storage, cursor, filter)?;
        }
        let is_filled = matches!(self.stage, Stage::Filled | Stage::Delayed);
        if !core::mem::take(&mut self.is_interrupted) {
            self.slices += u32::from(is_filled);
            self.spent_bytes = 0;
        }
        Ok(is_filled)
    }

    fn fill_from_memory(&mut self, queue: &mut Queue, from: Slot, filter: &Filter) {
        let places = places_of(queue, filter).filter(|_| from == 0);
        let (slots, next) = if let Some(all) = places.and_then(|it| it.slots()) {
            (all, Slot::MAX)
        } else {
            let slots = queue.entries.live_slots(from, SLICE_SLOTS);
            (slots.collect(), from.saturating_add(SLICE_SLOTS))
        };
        let wanted = slots.into_iter().filter_map(|slot| {
            let entry = queue.entries.at(slot);
            let is_wanted = Matcher(filter).matches_metadata(queue, entry.lane, entry.location);
            is_wanted.then_some((entry.position, slot))
        });
        let wanted: Vec<_> = wanted.collect();
        if let Some(window) = queue.windows.of(self.owner) {
            for (position, slot) in wanted {
                window.offer(position, Place::Memory(slot));
            }
        }
        self.stage = match (next < queue.entries.slots(), queue.paged()) {
            (true, _) => Stage::Memory(next),
            (false, 0) => Stage::Filled,
            (false, _) => Stage::Pages(PageCursor::default()),
        };
    }

    fn fill_from_pages(
        &self,
        cx: &mut Cx<'_>,
        queue: &mut Queue,
        storage: &mut Storage,
        mut cursor: PageCursor,
        filter: &Filter,
    ) -> Result<Stage, BrowseError> {
        let (mut visits, mut reads) = (SLICE_SLOTS, PageReads::new(Waiter::operation(self.owner)));
        let mixed = places_of(queue, filter).and_then(|it| it.mixed_pages());
        while reads.left > 0 {
            let before = cursor;
            let Some(page) = queue.state.next_page(&mut cursor, &mut visits, |_| true) else {
                return Ok(match visits {
                    0 => Stage::Pages(cursor),
                    _ => Stage::Filled,
                });
            };
            let (lane, location) = (cursor.lane, location_in(page));
            let is_wanted = match page.kind {
                PageKind::Lane => Matcher(filter).matches_metadata(queue, lane, location),
                PageKind::Ready | PageKind::Delayed | PageKind::Behind => {
                    Matcher(filter).may_match(location)
                        && mixed.as_ref().is_none_or(|it| it.contains(&page.id))
                }
            };
            let window = queue.windows.of(self.owner);
            if !is_wanted || !window.is_some_and(|it| it.overlaps(page.first, page.last)) {
                continue;
            }
            if !reads.take(cx.journal, &mut storage.fetches, queue, lane, page) {
                return Ok(Stage::Pages(before));
            }
            let journal = &mut *cx.journal;
            let found = PageReader { storage, journal }.read(queue, lane, page);
            let found = found.or_else(|| self.skips_unreadable.then(Vec::new));
            let mut found = found.ok_or(BrowseError::Unreadable)?;
            found.retain(|it| Matcher(filter).matches_found(queue, it));
            if let Some(window) = queue.windows.of(self.owner) {
                found.into_iter().for_each(|it| window.offer_paged(it));
            }
        }
        Ok(Stage::Pages(cursor))
    }

    /// The message to visit; `None` after the last.
    pub(super) fn current(&self, queue: &mut Queue) -> Option<Found> {
        if !self.is_by_position() {
            let (_, slot) = self.later.iter().find(|((_, position), slot)| {
                let entry = queue.entries.live(**slot);
                entry.is_some_and(|entry| entry.position == *position)
            })?;
            return Some(Found::in_memory(queue, *slot));
        }
        queue.windows.of(self.owner)?.first(&queue.state)
    }

    /// Passes `found`, which [`Self::current`] has returned.
    pub(super) fn advance(&mut self, queue: &mut Queue, found: &Found) {
        self.spent_bytes += MESSAGE_BYTES;
        if !self.is_by_position() {
            while let Some(((_, position), _)) = self.later.pop_first()
                && position != found.message.position
            {}
        } else if let Some(window) = queue.windows.of(self.owner) {
            window.advance();
        }
    }

    /// Whether [`Self::read`] would not block. Otherwise the caller must end the slice.
    pub(super) fn fetch(
        &mut self,
        cx: &mut Cx<'_>,
        queue: &Queue,
        storage: &mut Storage,
        found: &Found,
    ) -> bool {
        let (read, waiter) = (found.content_read(queue), Waiter::operation(self.owner));
        if read.is_none_or(|read| storage.fetches.fetch(cx.journal, read, waiter)) {
            return true;
        }
        let later = queue.windows.places(self.owner).take(MESSAGES_AHEAD);
        let reads = later.filter_map(|place| match place {
            Place::Memory(slot) => queue.content_read(slot),
            Place::Page(found) => found.content_read(queue),
        });
        reads.for_each(|read| read.prefetch(cx.journal));
        self.charge_disk();
        self.is_interrupted = true;
        false
    }

    /// A message's content with its attributes; `None` if it is unreadable.
    pub(super) fn read(&mut self, cx: &mut Cx<'_>, queue: &Queue, it: &Found) -> Option<Vec<u8>> {
        self.spent_bytes += it.message.len as usize;
        let mut bytes = Vec::new();
        let read = it.read(cx, queue, &mut bytes);
        if read != ContentRead::Cached {
            self.charge_disk();
        }
        read.is_read().then_some(bytes)
    }

    pub(super) const fn charge_transfer(&mut self) {
        self.spent_bytes += TRANSFER_BYTES;
    }

    pub(super) const fn charge_disk(&mut self) {
        self.spent_bytes += DISK_BYTES;
    }

    /// Charges an attempt to take a message. A walk does not count towards the request's limit,
    /// because the next request would have to start it again.
    pub(super) const fn charge(&mut self, attempt: NotTaken) {
        match attempt {
            NotTaken::Loaded | NotTaken::Unreadable => self.charge_disk(),
            NotTaken::Fetching => self.is_interrupted = true,
            NotTaken::Walking => {
                self.spent_bytes = SLICE_BYTES;
                self.slices = self.slices.saturating_sub(1);
            }
            NotTaken::PageLimit | NotTaken::InUse => {}
        }
    }

    pub(super) const fn is_slice_over(&self) -> bool {
        self.spent_bytes >= SLICE_BYTES
    }

    pub(super) const fn is_last_slice(&self) -> bool {
        self.slices >= SLICES_MAX
    }
}

fn places_of<'a>(queue: &'a Queue, filter: &Filter) -> Option<KeyPlaces<'a>> {
    KeyPlaces::of(queue, filter.fairness_key.as_deref()?)
}
