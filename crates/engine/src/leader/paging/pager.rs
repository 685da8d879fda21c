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
use crate::leader::queue::lanes::peek::LanePage;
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

/// Changes only the queue at `index`, for which the store does the bookkeeping afterwards.
#[derive(derive_more::Constructor)]
pub(crate) struct Pager<'a> {
    pub(super) config: &'a EngineConfig,
    pub(super) state: &'a mut State<Queue>,
    pub(super) storage: &'a mut Storage,
    pub(super) record: &'a mut Vec<u8>,
    pub(super) index: QueueIndex,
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
        lane: u32,
        subset: Subset,
        reads: &mut PageReads,
    ) -> bool {
        self.load(cx, LanePage::next(&self.queue().lanes, lane, subset), reads)
    }

    /// Like [`Self::load_next`], for the page that the queue's next delivery waits for.
    pub(crate) fn load_for_delivery(&mut self, cx: &mut Cx<'_>, wanted: LanePage) -> bool {
        self.load(cx, wanted, &mut PageReads::new(Waiter::Queue(self.index)))
    }

    fn load(&mut self, cx: &mut Cx<'_>, wanted: LanePage, reads: &mut PageReads) -> bool {
        let LanePage { lane, mixed } = wanted;
        let queue = self.state.queues.at(self.index);
        let Some(page) = wanted.find(queue) else {
            return false;
        };
        if !reads.take(cx.journal, &mut self.storage.fetches, queue, lane, page) {
            return false;
        }
        let is_loaded = if let Some(page) = mixed {
            self.load_mixed(cx, page).is_some()
        } else if let Some(slots) = self.page_in(cx, lane, 0) {
            let queue = self.queue_mut();
            queue.lanes.take_page(&mut queue.state, lane, &slots);
            true
        } else {
            false
        };
        if !is_loaded {
            self.queue_mut().stall(lane, cx.now.after_ms(RETRY_MS));
        }
        true
    }

    /// Whether `reads` allows [`Self::load_mixed`] now.
    pub(crate) fn fetch_mixed(&mut self, cx: &mut Cx<'_>, id: u64, reads: &mut PageReads) -> bool {
        let (queue, fetches) = (self.state.queues.at(self.index), &mut self.storage.fetches);
        let page = queue.mixed.get(id);
        page.is_none_or(|page| reads.take(cx.journal, fetches, queue, NIL, page))
    }

    /// Loads a mixed page as soon as it is fetched.
    pub(crate) fn load_for_merge(&mut self, cx: &mut Cx<'_>, id: u64) {
        let (queue, fetches) = (self.state.queues.at(self.index), &mut self.storage.fetches);
        if let Some(page) = queue.mixed.get(id)
            && fetches.fetch(
                cx.journal,
                Read::Page(page.slot),
                Waiter::Merge(self.index, id),
            )
        {
            self.load_mixed(cx, id);
        }
    }

    /// Loads the lane page with the message at `position`, wherever it is in its lane. `None` if
    /// the page cannot be read or the lane is stalled.
    pub(crate) fn load_page_of(
        &mut self,
        cx: &mut Cx<'_>,
        lane: u32,
        position: u64,
    ) -> Option<LoadedPage> {
        let queue = self.queue();
        if queue.lanes.at(lane).is_stalled() {
            return None;
        }
        let pages = queue.keys.at(lane).pages();
        let number = pages.partition_point(|page| page.last < position);
        let slots = self.page_in(cx, lane, number)?;
        let Queue { state, lanes, .. } = self.queue_mut();
        lanes.take_any_page(state, lane, &slots);
        let messages = slots.iter().map(|it| (*it, state.entries.at(*it).position));
        let messages = messages.collect();
        Some(LoadedPage { lane, messages })
    }

    /// Loads a mixed page and returns its messages. An unreadable page is retried by a timer.
    pub(crate) fn load_mixed(&mut self, cx: &mut Cx<'_>, id: u64) -> Option<Vec<Slot>> {
        let queue = self.state.queues.at_mut(self.index);
        let (page, mut bytes) = (queue.mixed.get(id)?.clone(), Vec::new());
        let owner = queue.identity().id;
        let Some(images) = mixed::read(self.storage, cx.journal, owner, &page, &mut bytes) else {
            queue.paged.retry_at(id, cx.now.after_ms(RETRY_MS));
            WaitPages(queue).on_unreadable(id);
            return None;
        };
        let slots = self.page_in_mixed(cx, &page, &images);
        let queue = self.queue_mut();
        Placement { queue, page: &page }.on_loaded(&slots, cx.now);
        Some(slots)
    }

    /// Loads a page of a queue that has no schedule.
    pub(crate) fn load_unscheduled(
        &mut self,
        cx: &mut Cx<'_>,
        PageKey { lane, id, first }: PageKey,
    ) -> Option<Vec<Slot>> {
        let queue = self.state.queues.at(self.index);
        let Some(page) = queue.mixed.get(id).cloned() else {
            let pages = queue.keys.get(lane)?.pages();
            let number = pages.partition_point(|it| it.first < first);
            return self.page_in(cx, lane, number);
        };
        let (queue, mut bytes) = (queue.identity().id, Vec::new());
        let images = mixed::read(self.storage, cx.journal, queue, &page, &mut bytes)?;
        Some(self.page_in_mixed(cx, &page, &images))
    }

    /// Loads the pages that ordering groups need for their next head.
    pub(crate) fn load_for_groups(&mut self, cx: &mut Cx<'_>, left: &mut u32) {
        let waiter = match self.queue().groups.wanted_pages().len() {
            0..=AWAITED_GROUPS_MAX => Waiter::Queue(self.index),
            _ => Waiter::Release(self.index),
        };
        let mut reads = PageReads::new(waiter);
        reads.left = *left;
        self.load_group_heads(cx, &mut reads);
        *left = reads.left;
    }

    /// Like [`Self::load_for_groups`], for work with its own `reads`.
    pub(crate) fn load_group_heads(&mut self, cx: &mut Cx<'_>, reads: &mut PageReads) {
        while reads.left > 0 {
            let Some(page) = self.queue().groups.wanted_pages().next() else {
                break;
            };
            if page.is_some_and(|id| !self.fetch_mixed(cx, id, reads)) {
                let (journal, queue) = (&mut *cx.journal, self.queue());
                return Prefetcher { journal, queue }.group_pages();
            }
            let listed = self.queue_mut().groups.pop_wanted_page();
            match page {
                Some(id) => _ = self.load_mixed(cx, id),
                // A restart lists every paged group, so a slice of skipped ones counts as a read.
                None => reads.left -= u32::from(listed.is_multiple_of(self.config.slice())),
            }
        }
    }

    /// Makes at most `budget` due messages ready, from memory and from pages. See
    /// [`Queue::release_due`] for the result.
    pub(crate) fn release_due(&mut self, cx: &mut Cx<'_>, mut budget: usize) -> Option<Millis> {
        let mut instant = None;
        let paged = &self.queue().paged;
        let overdue = paged.due_by(cx.now).nth(READS_MAX as usize);
        let mut reads = PageReads::new(match overdue {
            Some(_) => Waiter::Release(self.index),
            None => Waiter::Queue(self.index),
        });
        for _ in 0..=READS_MAX {
            let queue = self.queue_mut();
            let released = queue.release_due(cx.now, &mut budget);
            instant = instant.or(released);
            let due = queue
                .paged
                .next_due()
                .filter(|((due, _), _)| *due <= cx.now);
            let Some((_, page)) = due.filter(|_| budget > 0) else {
                break;
            };
            let is_fetched = self.fetch_mixed(cx, page, &mut reads);
            let (journal, queue) = (&mut *cx.journal, self.queue());
            Prefetcher { journal, queue }.due_pages(cx.now);
            if !is_fetched {
                break;
            }
            self.load_mixed(cx, page);
        }
        instant
    }

    /// Loads a mixed page in which a message has expired. If few have, expiry from pages pauses,
    /// because scattered TTLs could otherwise keep the engine loading and rewriting pages.
    pub(crate) fn load_expired(&mut self, cx: &mut Cx<'_>, page: u64) {
        let slots = self.load_mixed(cx, page).unwrap_or_default();
        let queue = self.queue_mut();
        let expires_at = |slot: &Slot| queue.expiry.expires_at(queue, *slot);
        let times = slots.iter().filter_map(expires_at);
        if times.filter(|at| *at <= cx.now).count() * 16 < slots.len() {
            queue.paged.pause_expiry(cx.now.after_ms(1));
        }
    }

    /// Brings the messages of a lane's page `number` into memory. The caller adds them to the lane.
    fn page_in(&mut self, cx: &mut Cx<'_>, lane: u32, number: usize) -> Option<Vec<Slot>> {
        let queue = self.state.queues.at(self.index);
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
        self.apply(change);
        self.on_paged_in(cx, &page, &slots);
        Some(slots)
    }

    /// Brings the messages of a mixed page into memory. The caller places them.
    pub(super) fn page_in_mixed(
        &mut self,
        cx: &mut Cx<'_>,
        page: &PageRef,
        images: &[Image<'_>],
    ) -> Vec<Slot> {
        let mut slots = Vec::new();
        let change = MessageChange::MixedPageLoaded {
            page: page.id,
            images,
            slots: &mut slots,
        };
        self.apply(change);
        self.on_paged_in(cx, page, &slots);
        slots
    }

    fn on_paged_in(&mut self, cx: &mut Cx<'_>, page: &PageRef, slots: &[Slot]) {
        let queue = self.state.queues.at_mut(self.index);
        encode_page_loaded(self.record, queue.identity().id, cx.now, page.id);
        cx.journal.append(self.record);
        // Even a delivery that needs no recorded lease waits for this record. A restart would
        // otherwise find its message in the page again.
        queue.wait_for(cx.journal.end());
        if let Some(windows) = queue.windows.allocated_mut() {
            windows.on_paged_in(&queue.state.entries, slots);
        }
        cx.journal.free_page(page.slot);
    }

    /// Pages out what remains of a page from [`Self::load_page_of`], if its lane allows that.
    pub(crate) fn page_out_rest(&mut self, cx: &mut Cx<'_>, it: &LoadedPage) {
        let queue = self.queue();
        let slots = queue.lanes.rest_of_page(queue, it.lane, &it.messages);
        // Throttles refer to the messages that they have woken by slot.
        if slots.is_empty() || queue.throttled.has_woken() {
            return;
        }
        let Some(page) = self.write_lane_page(cx, &slots) else {
            return;
        };
        let Queue { state, lanes, .. } = self.queue_mut();
        lanes.release_rest(&state.entries, &slots);
        state.page_out(&slots, page);
        lanes.attach_rest(state, it.lane, &slots);
    }

    /// Writes pages from the backs of long lanes, until `left` is spent.
    pub(super) fn write_lane_pages(&mut self, cx: &mut Cx<'_>, left: &mut u32) {
        while *left > 0
            && let Some(lane) = self.queue_mut().lanes.pop_full()
        {
            while *left > 0 && self.page_out(cx, lane) {
                *left -= 1;
            }
            if *left == 0 {
                self.queue_mut().lanes.push_full(lane);
            }
        }
    }

    /// Writes one page from a lane's back. False if that is too short or the write fails.
    fn page_out(&mut self, cx: &mut Cx<'_>, lane: u32) -> bool {
        let Queue { state, lanes, .. } = self.queue_mut();
        let Some(slots) = lanes.next_page(&state.entries, lane) else {
            return false;
        };
        if slots.is_empty() {
            lanes.add_page(&state.entries, lane, None);
            return true;
        }
        let Some(page) = self.write_lane_page(cx, &slots) else {
            return false;
        };
        let Queue { state, lanes, .. } = self.queue_mut();
        lanes.add_page(&state.entries, lane, Some(&page));
        state.page_out(&slots, page);
        true
    }

    fn write_lane_page(&mut self, cx: &mut Cx<'_>, slots: &[Slot]) -> Option<PageRef> {
        let page = self.write_page(cx, PageKind::Lane, slots)?;
        let Queue { state, windows, .. } = self.queue_mut();
        if let Some(windows) = windows.allocated_mut() {
            for entry in slots.iter().map(|slot| state.entries.at(*slot)) {
                windows.on_paged_out(Found::in_lane_page(entry.lane, entry.into()));
            }
        }
        Some(page)
    }

    /// Writes a mixed page, or loads pages to merge them. Returns the number of disk accesses;
    /// `None` if the queue can do neither.
    pub(super) fn write_mixed(&mut self, cx: &mut Cx<'_>) -> Option<u32> {
        let queue = self.state.queues.at_mut(self.index);
        // The scan that measures bodies for a new byte limit would miss the page.
        if queue.policy.is_catching_up() && queue.limits().counts_bytes() {
            return None;
        }
        if self.storage.fetches.is_merging(self.index) {
            return None;
        }
        let (config, now) = (self.config, cx.now);
        let waiting = WaitPages(queue).choose(config, now);
        let waiting = waiting.map(|slots| Choice::Write(PageKind::Ready, slots));
        match waiting.or_else(|| Sweep { queue, config, now }.choose())? {
            Choice::Continue => Some(1),
            Choice::Merge(pages) => {
                for page in &pages {
                    self.load_for_merge(cx, *page);
                }
                u32::try_from(pages.len()).ok()
            }
            Choice::Write(kind, mut slots) => {
                let page = self.write_page(cx, kind, &slots)?;
                slots.truncate(page.count as usize);
                let queue = self.queue_mut();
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
        kind: PageKind,
        slots: &[Slot],
    ) -> Option<PageRef> {
        // The last id may come from a record.
        let id = self.storage.last_page_id.checked_add(1)?;
        let queue = &self.state.queues.at(self.index).state;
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

    pub(super) fn apply(&mut self, change: MessageChange<'_>) {
        let change = Change::Message(self.index, change);
        self.state.apply(change, &mut self.storage.segments);
    }

    pub(super) fn queue(&self) -> &Queue {
        self.state.queues.at(self.index)
    }

    pub(super) fn queue_mut(&mut self) -> &mut Queue {
        self.state.queues.at_mut(self.index)
    }
}
