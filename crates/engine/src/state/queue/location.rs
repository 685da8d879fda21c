//! Where this node keeps a queue's messages: in the log, in pages or in memory.
//!
//! These methods change storage state only. Nothing here is recorded, and two replicas may differ
//! in all of it.

use bytes::Bytes;

use super::QueueState;
use super::entries::{Entry, Flags, Slot};
use super::keys::PageCursor;
use crate::record::image::PagedLane;
use crate::storage::page_ref::PageRef;
use crate::storage::segments::SegmentRefs;
use crate::{Lsn, PageSlot};

/// The work of one slice of [`QueueState::release`]: lanes or slots, pages, and transient bytes.
const RELEASE_SLOTS: u32 = 16 * 1024;
const RELEASE_PAGES: u32 = 256;
const RELEASE_BYTES: u64 = 64 << 20;

/// How much of a deleted queue has been released.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReleaseCursor {
    page: PageCursor,
    slot: Slot,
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

    /// Replaces messages of a lane by the page that holds them.
    pub(crate) fn page_out(&mut self, lane: u32, slots: &[Slot], mut page: PageRef) {
        for slot in slots {
            self.evict(*slot);
        }
        page.is_odd = self.generation.is_odd();
        self.keys.add_page(lane, page);
    }

    /// Replaces a page by a rewritten one.
    pub(crate) fn replace_page(&mut self, lane: u32, mut page: PageRef) {
        page.is_odd = self.generation.is_odd();
        if let Some(old) = self.keys.replace_page(lane, page) {
            self.preserve_page(lane, &old);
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
        self.messages() - self.transient.len() as u64
    }

    /// Releases one slice of the segments and pages of a deleted queue. True when none are left.
    pub(crate) fn release(
        &mut self,
        cursor: &mut ReleaseCursor,
        segments: &mut SegmentRefs,
        mut free_page: impl FnMut(PageSlot),
    ) -> bool {
        let mut lanes = RELEASE_SLOTS;
        for _ in 0..RELEASE_PAGES {
            let next = self.keys.next_page(&mut cursor.page, &mut lanes, |_| true);
            let next = next.map(|page| (page.id, page.first));
            let Some(page) =
                next.and_then(|(id, first)| self.keys.remove_page(cursor.page.lane, id, first))
            else {
                break;
            };
            // Pages of a damaged log may start at the same position.
            cursor.page.from = 0;
            for (segment, needed) in &page.segments {
                segments.remove_many(*segment, *needed);
            }
            free_page(page.slot);
        }
        if self.keys.paged() > 0 {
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
}
