//! Where this node keeps a queue's messages: in the log, in pages or in memory.
//!
//! These methods change storage state only. Two replicas may differ in all of it, although the
//! log tells them which messages to page.

use bytes::Bytes;
use tanda_model::{Lsn, PageSlot};

use super::QueueState;
use super::entries::{Entry, Flags, NIL, Slot};
use super::keys::PageCursor;
use super::mixed;
use crate::record::page::PagedLane;
use crate::storage::page::{PageHead, PageKind};
use crate::storage::page_ref::{NewPage, PageRef};
use crate::storage::segments::SegmentRefs;

/// The work of one slice of [`QueueState::release`]: lanes or slots, pages, and transient bytes.
const RELEASE_SLOTS: u32 = 16 * 1024;
const RELEASE_PAGES: u32 = 256;
const RELEASE_REPORTS: u32 = 2048;
const RELEASE_BYTES: u64 = 64 << 20;

/// How much of a deleted queue has been released.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReleaseCursor {
    page: PageCursor,
    slot: Slot,
    report: u32,
}

impl QueueState {
    /// Sets the log address of a new content.
    pub(crate) fn locate(&mut self, slot: Slot, at: Lsn, segments: &mut SegmentRefs) {
        let entry = self.entries.at_mut(slot);
        entry.at = at;
        segments.add(at, entry.len);
    }

    /// Sets the offset of a content in the open `Atomic` record. [`Self::locate`] follows.
    pub(crate) fn locate_relative(&mut self, slot: Slot, at: Lsn) {
        self.entries.at_mut(slot).at = at;
    }

    /// Points a message to a copy of its content. A running snapshot may hold either address:
    /// both stay readable until a later snapshot is complete.
    pub(crate) fn relocate(&mut self, slot: Slot, at: Lsn, segments: &mut SegmentRefs) {
        let old = *self.entries.at(slot);
        self.locate(slot, at, segments);
        segments.remove(old.at, old.len);
    }

    /// Keeps a transient content in the buffer that it arrived in, from `start` on.
    pub(crate) fn share_body(&mut self, slot: Slot, buffer: &Bytes, start: u32) {
        let entry = self.entries.at_mut(slot);
        entry.at = self.transient.keep(slot, buffer, start, entry.len);
    }

    /// Keeps a transient content in a buffer of its own.
    pub(crate) fn keep_body(&mut self, slot: Slot, body: &Bytes) {
        self.close_bodies();
        self.share_body(slot, body, 0);
        self.close_bodies();
    }

    /// Says that no more contents come from the last buffer.
    pub(crate) fn close_bodies(&mut self) {
        self.transient.close(&mut self.entries);
    }

    pub(super) fn drop_body(&mut self, entry: &Entry) {
        self.transient.leave(entry.at, entry.len, &mut self.entries);
    }

    /// Like [`super::keys::FairnessKeys::next_page`], followed by the mixed pages. Among those, the
    /// cursor's lane is `NIL`.
    pub(crate) fn next_page(
        &self,
        cursor: &mut PageCursor,
        budget: &mut u32,
        is_wanted: impl Fn(&PageRef) -> bool,
    ) -> Option<&PageRef> {
        if cursor.lane != NIL {
            let found = self.keys.next_page(cursor, budget, &is_wanted);
            if found.is_some() || *budget == 0 {
                return found;
            }
            *cursor = PageCursor::MIXED;
        }
        for page in self.mixed.after(cursor.from) {
            *budget = budget.checked_sub(1)?;
            cursor.from = page.id;
            if is_wanted(page) {
                return Some(page);
            }
        }
        *budget = (*budget).max(1);
        None
    }

    /// Encodes page `id` of these messages. A mixed page takes as many as fit in `bytes_max`.
    pub(crate) fn encode_page(
        &self,
        kind: PageKind,
        id: u64,
        slots: &[Slot],
        bytes_max: usize,
        log: &SegmentRefs,
    ) -> Option<NewPage> {
        let (queue, slots) = (self.identity.id, slots.iter());
        if kind == PageKind::Lane {
            let messages: Vec<_> = slots.map(|it| self.entries.at(*it).into()).collect();
            let page = NewPage::of_lane(queue, id, &messages, log);
            return page.filter(|it| it.bytes.len() <= bytes_max);
        }
        let head = PageHead {
            kind,
            id,
            queue,
            count: 0,
        };
        mixed::encode(head, slots.map(|it| self.image(*it)), bytes_max, log)
    }

    /// Replaces messages by the page that holds them.
    pub(crate) fn page_out(&mut self, slots: &[Slot], mut page: PageRef) {
        let mut lane = NIL;
        for slot in slots {
            if let Some(it) = &mut self.job_batches
                && it.members.get(*slot).is_some()
            {
                debug_assert_ne!(page.kind, PageKind::Lane, "a job would leave its batch");
                it.paged_members += 1;
            }
            lane = self.evict(*slot).lane;
            if page.kind != PageKind::Lane {
                self.preserve_mixed_lanes(lane..lane + 1);
                self.keys.at_mut(lane).mixed += 1;
            }
        }
        if let Some(tracker) = self.copies.tracker_mut() {
            tracker.on_paged_out(slots, lane, &page);
        }
        page.is_odd = self.generation.is_odd();
        match page.kind {
            PageKind::Lane => self.keys.add_page(lane, page),
            PageKind::Ready | PageKind::Delayed | PageKind::Behind => _ = self.mixed.insert(page),
        }
    }

    /// Replaces a page of a lane by a rewritten one.
    pub(crate) fn replace_page(&mut self, lane: u32, mut page: PageRef) {
        page.is_odd = self.generation.is_odd();
        if let Some(old) = self.keys.replace_page(lane, page) {
            self.preserve_page(lane, &old);
        }
    }

    /// Replaces a mixed page by a rewritten one.
    pub(crate) fn replace_mixed_page(&mut self, mut page: PageRef) {
        page.is_odd = self.generation.is_odd();
        if let Some(old) = self.mixed.insert(page) {
            self.preserve_mixed_page(old);
        }
    }

    /// Moves a message to the lane of its key for another size class, and returns that lane.
    pub(crate) fn set_size_class(&mut self, slot: Slot, size_class: u8) -> u32 {
        let old = self.entries.at(slot).lane;
        let key = self.keys.at(old);
        let (name, priority, weight) = (key.name.clone(), key.priority, key.weight);
        let lane = self.keys.hold(
            PagedLane {
                key: &name,
                priority,
                weight,
            },
            size_class,
            1,
        );
        self.keys.at_mut(lane).weight = weight;
        self.entries.at_mut(slot).lane = lane;
        self.keys.release(old);
        lane
    }

    /// The number of contents in the log.
    pub(crate) fn segment_refs(&self) -> u64 {
        let values = self.reports.as_ref().map_or(0, |it| it.values());
        self.messages() - self.transient.len() as u64 + values
    }

    /// Releases one slice of the segments and pages of a deleted queue. True when none are left.
    pub(crate) fn release(
        &mut self,
        cursor: &mut ReleaseCursor,
        segments: &mut SegmentRefs,
        mut free_page: impl FnMut(PageSlot),
    ) -> bool {
        if let Some(table) = self.reports.as_mut().filter(|it| it.values() > 0) {
            let slots = cursor.report..cursor.report.saturating_add(RELEASE_REPORTS);
            cursor.report = slots.end;
            slots.for_each(|slot| table.remove(slot, segments));
            return false;
        }
        let mut lanes = RELEASE_SLOTS;
        for _ in 0..RELEASE_PAGES {
            let Some(page) = self.take_page(&mut cursor.page, &mut lanes) else {
                break;
            };
            for (segment, needed) in &page.segments {
                segments.remove_many(*segment, *needed);
            }
            free_page(page.slot);
        }
        if self.paged() > 0 {
            return false;
        }
        let end = self
            .entries
            .slots()
            .min(cursor.slot.saturating_add(RELEASE_SLOTS));
        let mut bytes = RELEASE_BYTES;
        while cursor.slot < end && bytes > 0 {
            let slot = cursor.slot;
            cursor.slot += 1;
            if self.entries.live(slot).is_none() {
                continue;
            }
            let entry = self.entries.remove(slot);
            if entry.flags.has(Flags::TRANSIENT) {
                bytes = bytes.saturating_sub(u64::from(entry.len));
                self.drop_body(&entry);
            } else {
                segments.remove(entry.at, entry.len);
            }
        }
        self.entries.len() == 0
    }

    /// Removes the next page of a deleted queue, visiting at most `lanes` lanes.
    fn take_page(&mut self, cursor: &mut PageCursor, lanes: &mut u32) -> Option<PageRef> {
        let mixed = self.mixed.after(0).next().map(|page| page.id);
        if let Some(id) = mixed {
            return self.mixed.remove(id);
        }
        let page = self.keys.next_page(cursor, lanes, |_| true)?;
        let (id, first) = (page.id, page.first);
        // Pages of a damaged log may start at the same position.
        cursor.from = 0;
        self.keys.remove_page(cursor.lane, id, first)
    }
}
