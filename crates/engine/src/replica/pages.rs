//! Replays the records about pages. A replica writes the pages that the leader wrote, with its own
//! log addresses, and so needs no more memory than the leader did.

use tanda_model::ids::QueueIndex;
use tanda_model::{PageSlot, QueueId, ReplayError};

use super::messages::MessageReplay;
use crate::PageStore;
use crate::record::Kind;
use crate::record::image::Image;
use crate::record::page::{PageWritten, PagedLane, decode_pages};
use crate::record::reader::Reader;
use crate::record::summary::summarize;
use crate::state::messages::MessageChange;
use crate::state::queue::entries::{Flags, NIL, Slot};
use crate::state::queue::{QueueState, mixed};
use crate::storage::page::PageKind;
use crate::storage::page_ref::PageRef;

/// How a replica got a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PageOrigin {
    Snapshot(Place),
    Written(Place),
    /// The replica could not write the page, and keeps its messages in memory.
    Skipped,
}

/// The lane and first position of a lane page; the lane is `NIL` for a mixed page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    lane: u32,
    first: u64,
}

impl Place {
    pub(super) fn page(self, queue: &QueueState, id: u64) -> Option<&PageRef> {
        match self {
            MIXED => queue.mixed.get(id),
            Self { lane, first } => queue.keys.page_of(lane, id, first),
        }
    }
}

const MIXED: Place = Place {
    lane: NIL,
    first: 0,
};

pub(super) struct PageReplay<'a> {
    pub(super) messages: MessageReplay<'a>,
    pub(super) store: &'a mut dyn PageStore,
    pub(super) queue: QueueId,
    pub(super) page_bytes_max: usize,
}

impl PageReplay<'_> {
    /// Applies a `Pages` record.
    pub(super) fn lane_pages(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let index = self.messages.state.queues.index_or_placeholder(self.queue);
        let key = PagedLane::decode(reader)?;
        for page in decode_pages(Kind::Pages, reader)? {
            let (id, first) = (page.id, page.first);
            self.check_new(index, id)?;
            let lane = self.messages.apply(index, MessageChange::Page(key, page));
            self.note(index, id, PageOrigin::Snapshot(Place { lane, first }));
        }
        Ok(())
    }

    /// Applies a `MixedPages` record. Before format 6 it had no summaries, so its pages are read.
    pub(super) fn mixed_pages(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let index = self.messages.state.queues.index_or_placeholder(self.queue);
        let mut bytes = Vec::new();
        for mut page in decode_pages(Kind::MixedPages, reader)? {
            self.check_new(index, page.id)?;
            if page.summary.is_none() {
                let images = self.read_mixed(&page, &mut bytes)?;
                page.summary = Some(summarize(&page, &images).into());
                for image in images {
                    self.messages
                        .apply(index, MessageChange::MixedLane(image.lane(), 1));
                }
            }
            self.note(index, page.id, PageOrigin::Snapshot(MIXED));
            self.messages.apply(index, MessageChange::MixedPage(page));
        }
        while reader.has_more() {
            let (lane, count) = (PagedLane::decode(reader)?, reader.u32()?);
            let keys = &self.messages.state.queues.at(index).state.keys;
            let held = keys
                .find(lane.key, lane.priority)
                .map_or(0, |lane| keys.at(lane).held);
            if count == 0 || held.checked_add(count).is_none() {
                return Err(
                    reader.problem(&format!("a lane cannot have {count} messages in pages"))
                );
            }
            self.messages
                .apply(index, MessageChange::MixedLane(lane, count));
        }
        Ok(())
    }

    /// Applies a `Weights` record.
    pub(super) fn weights(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let index = self.messages.state.queues.index_or_placeholder(self.queue);
        for _ in 0..reader.u32()? {
            let lane = PagedLane::decode(reader)?;
            self.messages.apply(index, MessageChange::Weight(lane));
        }
        Ok(())
    }

    /// Applies a `PageWritten` record.
    pub(super) fn written(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let record = PageWritten::decode(reader)?;
        let Some(index) = self.messages.state.queues.index_of(self.queue) else {
            return Ok(());
        };
        self.check_new(index, record.id)?;
        let place = self.page_out(index, &record);
        self.note(
            index,
            record.id,
            place.map_or(PageOrigin::Skipped, PageOrigin::Written),
        );
        Ok(())
    }

    fn page_out(&mut self, index: QueueIndex, record: &PageWritten) -> Option<Place> {
        let queue = self.messages.state.queues.at_mut(index);
        let slots = record.positions.iter().map(|it| queue.slot_at(*it));
        let slots: Vec<Slot> = slots.collect::<Option<_>>()?;
        let place = place_for(&queue.state, record, &slots)?;
        let (log, bytes_max) = (&self.messages.storage.segments, self.page_bytes_max);
        let page = (queue.state).encode_page(record.kind, record.id, &slots, bytes_max, log);
        let page = page.filter(|it| it.page.count as usize == slots.len())?;
        let page = page.write(|bytes| self.store.write(bytes))?;
        queue.state.page_out(&slots, page);
        for position in &record.positions {
            queue.by_position.remove(position);
        }
        Some(place)
    }

    /// Applies a `PageLoaded` record, and returns the page's slot if the snapshot names it. The
    /// messages of an unknown page are in memory: format version 1 did not log `PageWritten`.
    pub(super) fn loaded(&mut self, id: u64) -> Result<Option<PageSlot>, ReplayError> {
        let storage = &mut self.messages.storage;
        storage.last_page_id = storage.last_page_id.max(id);
        let Some(index) = self.messages.state.queues.index_of(self.queue) else {
            return Ok(None);
        };
        match self.messages.state.queues.at_mut(index).pages.remove(&id) {
            None | Some(PageOrigin::Skipped) => Ok(None),
            Some(PageOrigin::Snapshot(place)) => self.page_in(index, id, place).map(Some),
            Some(PageOrigin::Written(place)) => {
                let slot = self.page_in(index, id, place)?;
                self.store.free(slot);
                Ok(None)
            }
        }
    }

    fn page_in(
        &mut self,
        index: QueueIndex,
        id: u64,
        place: Place,
    ) -> Result<PageSlot, ReplayError> {
        let queue = &self.messages.state.queues.at(index).state;
        let page = place.page(queue, id);
        let page = page.cloned().ok_or_else(|| ReplayError {
            problem: format!("page {id} overlaps another one of its lane"),
        })?;
        let (mut bytes, mut loaded) = (Vec::new(), Vec::new());
        let slots = &mut loaded;
        if place == MIXED {
            let images = &self.read_mixed(&page, &mut bytes)?;
            let change = MessageChange::MixedPageLoaded {
                page: id,
                images,
                slots,
            };
            self.messages.apply(index, change);
        } else {
            self.read(&page, &mut bytes)?;
            let messages = page.decode(self.queue, &bytes, &self.messages.storage.segments);
            let messages = &messages.ok_or_else(|| self.problem(&page, CORRUPT))?;
            let lane = place.lane;
            let change = MessageChange::PageLoaded {
                lane,
                page: id,
                messages,
                slots,
            };
            self.messages.apply(index, change);
        }
        for slot in loaded {
            let queue = self.messages.state.queues.at_mut(index);
            let position = queue.state.entries.at(slot).position;
            if queue.by_position.insert(position, slot).is_some() {
                return Err(self.problem(&page, "holds a message that is in memory"));
            }
        }
        Ok(page.slot)
    }

    fn read_mixed<'a>(
        &mut self,
        page: &PageRef,
        bytes: &'a mut Vec<u8>,
    ) -> Result<Vec<Image<'a>>, ReplayError> {
        self.read(page, bytes)?;
        mixed::decode_checked(self.queue, page, bytes, &self.messages.storage.segments)
            .ok_or_else(|| self.problem(page, CORRUPT))
    }

    fn read(&mut self, page: &PageRef, bytes: &mut Vec<u8>) -> Result<(), ReplayError> {
        match self.store.read(page.slot, bytes) {
            true => Ok(()),
            false => Err(self.problem(page, "cannot be read")),
        }
    }

    fn check_new(&self, index: QueueIndex, id: u64) -> Result<(), ReplayError> {
        if id == 0 || self.messages.state.queues.at(index).pages.contains_key(&id) {
            let problem = format!("page {id} is there twice");
            return Err(ReplayError { problem });
        }
        Ok(())
    }

    fn note(&mut self, index: QueueIndex, id: u64, origin: PageOrigin) {
        let storage = &mut self.messages.storage;
        storage.last_page_id = storage.last_page_id.max(id);
        self.messages
            .state
            .queues
            .at_mut(index)
            .pages
            .insert(id, origin);
    }

    fn problem(&self, page: &PageRef, problem: &str) -> ReplayError {
        let (id, queue, slot) = (page.id, self.queue, page.slot.0);
        ReplayError {
            problem: format!("page {id} of queue {queue} in slot {slot} {problem}"),
        }
    }
}

const CORRUPT: &str = "is corrupt or not the expected page";

/// Where a page of these messages goes; `None` if its kind cannot hold them.
fn place_for(queue: &QueueState, record: &PageWritten, slots: &[Slot]) -> Option<Place> {
    let mut positions = record.positions.clone();
    positions.sort_unstable();
    let (first, last) = (*positions.first()?, *positions.last()?);
    let lane = queue.entries.at(*slots.first()?).lane;
    let is_grouped = |slot| queue.group(slot).is_some() && !queue.is_dead_letter();
    let fits = |&slot: &Slot| match record.kind {
        PageKind::Lane => {
            let entry = queue.entries.at(slot);
            entry.lane == lane
                && !entry.flags.has(Flags::EXPIRES)
                && !queue.is_spilled(slot)
                && queue.job_batch_of(slot).is_none()
        }
        // In a restored log, the messages of a dead-letter queue can precede its name.
        PageKind::Ready => !is_grouped(slot) || !queue.is_named(),
        PageKind::Delayed => !is_grouped(slot) && queue.due(slot).is_some(),
        PageKind::Behind => is_grouped(slot),
    };
    if !slots.iter().all(fits) || !positions.is_sorted_by(|a, b| a < b) {
        return None;
    }
    if record.kind != PageKind::Lane {
        return Some(MIXED);
    }
    let pages = queue.keys.at(lane).pages();
    let next = pages.get(pages.partition_point(|page| page.last < first));
    next.is_none_or(|page| page.first > last)
        .then_some(Place { lane, first })
}
