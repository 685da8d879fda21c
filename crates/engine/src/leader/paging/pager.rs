//! Writes and loads single pages, and logs that it did.

use tanda_model::ids::QueueIndex;

use super::READS_MAX;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::found::Found;
use crate::leader::queue::oldest::Subset;
use crate::leader::queue::placement::Placement;
use crate::leader::queue::sweep::{Choice, Sweep};
use crate::leader::queue::wait_pages::WaitPages;
use crate::record::image::Image;
use crate::record::page::{PageWritten, encode_page_loaded};
use crate::state::messages::MessageChange;
use crate::state::queue::entries::Slot;
use crate::state::queue::mixed;
use crate::state::{Change, State};
use crate::storage::Storage;
use crate::storage::page::PageKind;
use crate::storage::page_ref::PageRef;
use crate::{EngineConfig, Millis, page_bytes};

/// Retry delay for an unreadable page.
const RETRY_MS: u64 = 1_000;

/// The caller touches the queue afterwards.
pub(crate) struct Pager<'a> {
    pub(crate) config: &'a EngineConfig,
    pub(crate) state: &'a mut State<Queue>,
    pub(crate) storage: &'a mut Storage,
    pub(crate) record: &'a mut Vec<u8>,
}

/// The messages of a lane page that was loaded out of turn, with their positions.
#[derive(Debug)]
pub(crate) struct LoadedPage {
    lane: u32,
    messages: Vec<(Slot, u64)>,
}

impl Pager<'_> {
    /// Loads the page with the next message of a subset of a lane. If the page cannot be read, the
    /// lane loses its turns for a while.
    pub(crate) fn load_next(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        lane: u32,
        subset: Subset,
    ) {
        let queue = self.state.queues.at(index);
        let is_loaded = if let Some(page) = queue.lanes.next_mixed_page(lane, subset) {
            self.load_mixed(cx, index, page).is_some()
        } else if queue.keys.at(lane).pages().is_empty() {
            true
        } else if let Some(slots) = self.page_in(cx, index, lane, 0) {
            let queue = self.state.queues.at_mut(index);
            queue.lanes.take_page(&mut queue.state, lane, &slots);
            true
        } else {
            false
        };
        if !is_loaded {
            self.state
                .queues
                .at_mut(index)
                .stall(lane, cx.now.after_ms(RETRY_MS));
        }
    }

    /// Loads the lane page with the message at `position`, wherever it is in its lane. `None` if
    /// the page cannot be read or the lane is stalled.
    pub(crate) fn load_page_of(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        lane: u32,
        position: u64,
    ) -> Option<LoadedPage> {
        let queue = self.state.queues.at(index);
        if queue.lanes.at(lane).is_stalled() {
            return None;
        }
        let pages = queue.keys.at(lane).pages();
        let number = pages.partition_point(|page| page.last < position);
        let slots = self.page_in(cx, index, lane, number)?;
        let Queue { state, lanes, .. } = self.state.queues.at_mut(index);
        lanes.take_any_page(state, lane, &slots);
        let messages = slots.iter().map(|it| (*it, state.entries.at(*it).position));
        let messages = messages.collect();
        Some(LoadedPage { lane, messages })
    }

    /// Loads a mixed page and returns its messages. An unreadable page is retried by a timer.
    pub(crate) fn load_mixed(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        id: u64,
    ) -> Option<Vec<Slot>> {
        let queue = self.state.queues.at_mut(index);
        let (page, mut bytes) = (queue.mixed.get(id)?.clone(), Vec::new());
        let Some(images) = mixed::read(
            self.storage,
            cx.journal,
            queue.identity().id,
            &page,
            &mut bytes,
        ) else {
            queue.paged.retry_at(id, cx.now.after_ms(RETRY_MS));
            WaitPages(queue).on_unreadable(id);
            return None;
        };
        let slots = self.page_in_mixed(cx, index, &page, &images);
        let queue = self.state.queues.at_mut(index);
        Placement { queue, page: &page }.on_loaded(&slots, cx.now);
        Some(slots)
    }

    /// Loads all pages of a frozen queue; `None` if one is unreadable.
    pub(crate) fn load_all(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<()> {
        let pages = self.state.queues.at(index).keys.pages();
        for lane in pages.map(|(lane, _)| lane).collect::<Vec<_>>() {
            self.page_in(cx, index, lane, 0)?;
        }
        let (id, mut bytes) = (self.state.queues.at(index).identity().id, Vec::new());
        let pages = self.state.queues.at(index).mixed.after(0).cloned();
        for page in pages.collect::<Vec<_>>() {
            let images = mixed::read(self.storage, cx.journal, id, &page, &mut bytes)?;
            self.page_in_mixed(cx, index, &page, &images);
        }
        Some(())
    }

    /// Loads a page of a queue that has no schedule, by its lane, id and first position.
    pub(crate) fn load_unscheduled(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        (lane, id, first): (u32, u64, u64),
    ) -> Option<Vec<Slot>> {
        let queue = self.state.queues.at(index);
        let Some(page) = queue.mixed.get(id).cloned() else {
            let number = queue
                .keys
                .get(lane)?
                .pages()
                .partition_point(|it| it.first < first);
            return self.page_in(cx, index, lane, number);
        };
        let (queue, mut bytes) = (queue.identity().id, Vec::new());
        let images = mixed::read(self.storage, cx.journal, queue, &page, &mut bytes)?;
        Some(self.page_in_mixed(cx, index, &page, &images))
    }

    /// Loads the pages that ordering groups need for their next head.
    pub(crate) fn load_for_groups(&mut self, cx: &mut Cx<'_>, index: QueueIndex, reads: &mut u32) {
        while *reads > 0
            && let Some(groups) = self.state.queues.at_mut(index).groups.allocated_mut()
            && let Some(page) = groups.take_wanted_page()
        {
            *reads -= 1;
            self.load_mixed(cx, index, page);
        }
    }

    /// Makes at most `budget` due messages ready, from memory and from pages. See
    /// [`Queue::release_due`] for the result.
    pub(crate) fn release_due(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        mut budget: usize,
    ) -> Option<Millis> {
        let mut instant = None;
        for reads in (0..=READS_MAX).rev() {
            let queue = self.state.queues.at_mut(index);
            let released = queue.release_due(cx.now, &mut budget);
            instant = instant.or(released);
            let due = queue
                .paged
                .next_due()
                .filter(|((due, _), _)| *due <= cx.now);
            let Some((_, page)) = due.filter(|_| budget > 0 && reads > 0) else {
                break;
            };
            self.load_mixed(cx, index, page);
        }
        instant
    }

    /// Loads a mixed page in which a message has expired. If few have, expiry from pages pauses,
    /// because scattered TTLs could otherwise keep the engine loading and rewriting pages.
    pub(crate) fn load_expired(&mut self, cx: &mut Cx<'_>, index: QueueIndex, page: u64) {
        let slots = self.load_mixed(cx, index, page).unwrap_or_default();
        let queue = self.state.queues.at_mut(index);
        let has_expired = |slot: &&Slot| queue.expires_at(**slot).is_some_and(|at| at <= cx.now);
        if slots.iter().filter(has_expired).count() * 16 < slots.len() {
            queue.paged.pause_expiry(cx.now.after_ms(1));
        }
    }

    /// Brings the messages of a lane's page `number` into memory. The caller adds them to the lane.
    fn page_in(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        lane: u32,
        number: usize,
    ) -> Option<Vec<Slot>> {
        let queue = self.state.queues.at(index);
        let page = queue.keys.at(lane).pages().get(number)?.clone();
        let messages = &self
            .storage
            .read_page(cx.journal, queue.identity().id, &page)?;
        let mut slots = Vec::new();
        let change = MessageChange::PageLoaded {
            lane,
            page: page.id,
            messages,
            slots: &mut slots,
        };
        self.state
            .apply(Change::Message(index, change), &mut self.storage.segments);
        self.on_paged_in(cx, index, &page, &slots);
        Some(slots)
    }

    /// Brings the messages of a mixed page into memory. The caller places them.
    pub(super) fn page_in_mixed(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        page: &PageRef,
        images: &[Image<'_>],
    ) -> Vec<Slot> {
        let mut slots = Vec::new();
        let change = MessageChange::MixedPageLoaded {
            page: page.id,
            images,
            slots: &mut slots,
        };
        self.state
            .apply(Change::Message(index, change), &mut self.storage.segments);
        self.on_paged_in(cx, index, page, &slots);
        slots
    }

    fn on_paged_in(&mut self, cx: &mut Cx<'_>, index: QueueIndex, page: &PageRef, slots: &[Slot]) {
        let queue = self.state.queues.at_mut(index);
        encode_page_loaded(self.record, queue.identity().id, cx.now, page.id);
        cx.journal.append(self.record);
        // Even a delivery that needs no recorded lease waits for this record. A restart would
        // otherwise find its message in the page again.
        (queue.stored_lsn, queue.last_lsn) = (cx.journal.end(), cx.journal.end());
        if let Some(windows) = queue.windows.allocated_mut() {
            windows.on_paged_in(&queue.state.entries, slots);
        }
        cx.journal.free_page(page.slot);
    }

    /// Pages out what remains of a page from [`Self::load_page_of`], if its lane allows that.
    pub(crate) fn page_out_rest(&mut self, cx: &mut Cx<'_>, index: QueueIndex, it: &LoadedPage) {
        let queue = self.state.queues.at(index);
        let slots = queue.lanes.rest_of_page(queue, it.lane, &it.messages);
        // Throttles refer to the messages that they have woken by slot.
        if slots.is_empty() || queue.throttled.has_woken() {
            return;
        }
        let Some(page) = self.write_lane_page(cx, index, &slots) else {
            return;
        };
        let Queue { state, lanes, .. } = self.state.queues.at_mut(index);
        lanes.release_rest(&state.entries, &slots);
        state.page_out(&slots, page);
        lanes.attach_rest(state, it.lane, &slots);
    }

    /// Writes pages from the backs of long lanes, until `left` is spent.
    pub(super) fn write_lane_pages(&mut self, cx: &mut Cx<'_>, index: QueueIndex, left: &mut u32) {
        while *left > 0
            && let Some(lane) = self.state.queues.at_mut(index).lanes.pop_full()
        {
            while *left > 0 && self.page_out(cx, index, lane) {
                *left -= 1;
            }
            if *left == 0 {
                self.state.queues.at_mut(index).lanes.push_full(lane);
            }
        }
    }

    /// Writes one page from a lane's back. False if that is too short or the write fails.
    fn page_out(&mut self, cx: &mut Cx<'_>, index: QueueIndex, lane: u32) -> bool {
        let Queue { state, lanes, .. } = self.state.queues.at_mut(index);
        let Some(slots) = lanes.next_page(&state.entries, lane) else {
            return false;
        };
        if slots.is_empty() {
            lanes.add_page(&state.entries, lane, None);
            return true;
        }
        let Some(page) = self.write_lane_page(cx, index, &slots) else {
            return false;
        };
        let Queue { state, lanes, .. } = self.state.queues.at_mut(index);
        lanes.add_page(&state.entries, lane, Some(&page));
        state.page_out(&slots, page);
        true
    }

    fn write_lane_page(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slots: &[Slot],
    ) -> Option<PageRef> {
        let page = self.write_page(cx, index, PageKind::Lane, slots)?;
        let Queue { state, windows, .. } = self.state.queues.at_mut(index);
        if let Some(windows) = windows.allocated_mut() {
            for entry in slots.iter().map(|slot| state.entries.at(*slot)) {
                windows.on_paged_out(Found::in_lane_page(entry.lane, entry.into()));
            }
        }
        Some(page)
    }

    /// Writes a mixed page, or loads pages to merge them. Returns the number of disk accesses;
    /// `None` if the queue can do neither.
    pub(super) fn write_mixed(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<u32> {
        let queue = self.state.queues.at_mut(index);
        // The scan that measures bodies for a new byte limit would miss the page.
        if queue.policy.is_catching_up() && queue.limits_bytes() {
            return None;
        }
        let (config, now) = (self.config, cx.now);
        let waiting = WaitPages(queue).choose(config, now);
        let waiting = waiting.map(|slots| Choice::Write(PageKind::Ready, slots));
        match waiting.or_else(|| Sweep { queue, config, now }.choose())? {
            Choice::Continue => Some(1),
            Choice::Merge(pages) => {
                for page in &pages {
                    self.load_mixed(cx, index, *page);
                }
                u32::try_from(pages.len()).ok()
            }
            Choice::Write(kind, mut slots) => {
                let page = self.write_page(cx, index, kind, &slots)?;
                slots.truncate(page.count as usize);
                let queue = self.state.queues.at_mut(index);
                Placement { queue, page: &page }.on_written(&slots);
                queue.state.page_out(&slots, page);
                Some(1)
            }
        }
    }

    /// Writes and logs a page of as many of `slots` as fit. The caller replaces them by it.
    pub(crate) fn write_page(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        kind: PageKind,
        slots: &[Slot],
    ) -> Option<PageRef> {
        // The last id may come from a record.
        let id = self.storage.last_page_id.checked_add(1)?;
        let queue = &self.state.queues.at(index).state;
        let bytes_max = page_bytes(self.config.page_messages);
        let page = queue.encode_page(kind, id, slots, bytes_max, &self.storage.segments)?;
        let page = page.write(|bytes| cx.journal.write_page(bytes))?;
        self.storage.last_page_id = id;
        let slots = slots.iter().take(page.count as usize);
        let positions = slots.map(|it| queue.entries.at(*it).position).collect();
        PageWritten {
            id,
            kind,
            positions,
        }
        .encode(self.record, queue.identity().id, cx.now);
        cx.journal.append(self.record);
        Some(page)
    }
}
