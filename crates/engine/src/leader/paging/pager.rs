//! Writes and loads single pages, and logs that it did.

use tanda_model::ids::QueueIndex;
use tanda_model::{EngineConfig, Millis};

use super::READS_MAX;
use super::prefetch::Prefetcher;
use super::reads::PageReads;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::pages::placement::Placement;
use crate::leader::queue::pages::sweep::{Choice, Sweep};
use crate::leader::queue::throttled::wait_pages::WaitPages;
use crate::page_bytes;
use crate::record::image::Image;
use crate::record::page::{PageWritten, encode_page_loaded};
use crate::state::messages::MessageChange;
use crate::state::queue::entries::{NIL, Slot};
use crate::state::queue::mixed;
use crate::state::{Change, State};
use crate::storage::Storage;
use crate::storage::fetches::{Read, Waiter};
use crate::storage::page::PageKind;
use crate::storage::page_ref::{PageKey, PageRef};

/// Retry delay for an unreadable page.
const RETRY_MS: u64 = 1_000;

/// Deliveries wait for the pages of at most this many ordering groups.
const AWAITED_GROUPS_MAX: usize = 1024;

/// The store does the bookkeeping for the queue afterwards.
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
    /// lane loses its turns for a while. False if `reads` does not allow the read now.
    pub(crate) fn load_next(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        lane: u32,
        subset: Subset,
        reads: &mut PageReads,
    ) -> bool {
        let queue = self.state.queues.at(index);
        let Some(page) = queue.lanes.page_to_load(queue, lane, subset) else {
            return false;
        };
        if !reads.take(cx.journal, &mut self.storage.fetches, queue, lane, page) {
            return false;
        }
        let is_loaded = if let Some(page) = queue.lanes.next_mixed_page(lane, subset) {
            self.load_mixed(cx, index, page).is_some()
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
        true
    }

    /// Whether `reads` allows [`Self::load_mixed`] now.
    pub(crate) fn fetch_mixed(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        id: u64,
        reads: &mut PageReads,
    ) -> bool {
        let (queue, fetches) = (self.state.queues.at(index), &mut self.storage.fetches);
        let page = queue.mixed.get(id);
        page.is_none_or(|page| reads.take(cx.journal, fetches, queue, NIL, page))
    }

    /// Loads a mixed page as soon as it is fetched.
    pub(crate) fn load_for_merge(&mut self, cx: &mut Cx<'_>, index: QueueIndex, id: u64) {
        let (queue, fetches) = (self.state.queues.at(index), &mut self.storage.fetches);
        if let Some(page) = queue.mixed.get(id)
            && fetches.fetch(cx.journal, Read::Page(page.slot), Waiter::Merge(index, id))
        {
            self.load_mixed(cx, index, id);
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
        let owner = queue.identity().id;
        let Some(images) = mixed::read(self.storage, cx.journal, owner, &page, &mut bytes) else {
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

    /// Loads a page of a queue that has no schedule.
    pub(crate) fn load_unscheduled(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        PageKey { lane, id, first }: PageKey,
    ) -> Option<Vec<Slot>> {
        let queue = self.state.queues.at(index);
        let Some(page) = queue.mixed.get(id).cloned() else {
            let pages = queue.keys.get(lane)?.pages();
            let number = pages.partition_point(|it| it.first < first);
            return self.page_in(cx, index, lane, number);
        };
        let (queue, mut bytes) = (queue.identity().id, Vec::new());
        let images = mixed::read(self.storage, cx.journal, queue, &page, &mut bytes)?;
        Some(self.page_in_mixed(cx, index, &page, &images))
    }

    /// Loads the pages that ordering groups need for their next head.
    pub(crate) fn load_for_groups(&mut self, cx: &mut Cx<'_>, index: QueueIndex, left: &mut u32) {
        let waiter = match self.state.queues.at(index).groups.wanted_pages().len() {
            0..=AWAITED_GROUPS_MAX => Waiter::Queue(index),
            _ => Waiter::Release(index),
        };
        let mut reads = PageReads::new(waiter);
        reads.left = *left;
        self.load_group_heads(cx, index, &mut reads);
        *left = reads.left;
    }

    /// Like [`Self::load_for_groups`], for work with its own `reads`.
    pub(crate) fn load_group_heads(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        reads: &mut PageReads,
    ) {
        while reads.left > 0 {
            let Some(page) = self.state.queues.at(index).groups.wanted_pages().next() else {
                break;
            };
            if page.is_some_and(|id| !self.fetch_mixed(cx, index, id, reads)) {
                let (journal, queue) = (&mut *cx.journal, self.state.queues.at(index));
                return Prefetcher { journal, queue }.group_pages();
            }
            let listed = self.state.queues.at_mut(index).groups.pop_wanted_page();
            match page {
                Some(id) => _ = self.load_mixed(cx, index, id),
                // A restart lists every paged group, so a slice of skipped ones counts as a read.
                None => reads.left -= u32::from(listed.is_multiple_of(self.config.slice())),
            }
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
        let paged = &self.state.queues.at(index).paged;
        let overdue = paged.due_by(cx.now).nth(READS_MAX as usize);
        let mut reads = PageReads::new(match overdue {
            Some(_) => Waiter::Release(index),
            None => Waiter::Queue(index),
        });
        for _ in 0..=READS_MAX {
            let queue = self.state.queues.at_mut(index);
            let released = queue.release_due(cx.now, &mut budget);
            instant = instant.or(released);
            let due = queue
                .paged
                .next_due()
                .filter(|((due, _), _)| *due <= cx.now);
            let Some((_, page)) = due.filter(|_| budget > 0) else {
                break;
            };
            let is_fetched = self.fetch_mixed(cx, index, page, &mut reads);
            let (journal, queue) = (&mut *cx.journal, self.state.queues.at(index));
            Prefetcher { journal, queue }.due_pages(cx.now);
            if !is_fetched {
                break;
            }
            self.load_mixed(cx, index, page);
        }
        instant
    }

    /// Loads a mixed page in which a message has expired. If few have, expiry from pages pauses,
    /// because scattered TTLs could otherwise keep the engine loading and rewriting pages.
    pub(crate) fn load_expired(&mut self, cx: &mut Cx<'_>, index: QueueIndex, page: u64) {
        let slots = self.load_mixed(cx, index, page).unwrap_or_default();
        let queue = self.state.queues.at_mut(index);
        let expires_at = |slot: &Slot| queue.expiry.expires_at(queue, *slot);
        let times = slots.iter().filter_map(expires_at);
        if times.filter(|at| *at <= cx.now).count() * 16 < slots.len() {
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
        if queue.policy.is_catching_up() && queue.limits().counts_bytes() {
            return None;
        }
        if self.storage.fetches.is_merging(index) {
            return None;
        }
        let (config, now) = (self.config, cx.now);
        let waiting = WaitPages(queue).choose(config, now);
        let waiting = waiting.map(|slots| Choice::Write(PageKind::Ready, slots));
        match waiting.or_else(|| Sweep { queue, config, now }.choose())? {
            Choice::Continue => Some(1),
            Choice::Merge(pages) => {
                for page in &pages {
                    self.load_for_merge(cx, index, *page);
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
