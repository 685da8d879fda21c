//! Moves messages between a queue's schedule and its mixed pages. A paged message stays counted as
//! ready, delayed or behind.

use tanda_model::Millis;

use super::bookmarks::{ListPosition, by_list};
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::lanes::returned::list_number;
use crate::leader::queue::throttled::wait_pages::WaitPages;
use crate::state::queue::entries::{Flags, Location, Slot};
use crate::storage::page::PageKind;
use crate::storage::page_ref::PageRef;

/// One mixed page of a queue.
pub(crate) struct Placement<'a> {
    pub(crate) queue: &'a mut Queue,
    pub(crate) page: &'a PageRef,
}

impl Placement<'_> {
    /// Call before the messages of the page leave memory.
    pub(crate) fn on_written(mut self, slots: &[Slot]) {
        let Queue { state, windows, .. } = &mut *self.queue;
        if let Some(windows) = windows.allocated_mut() {
            for &slot in slots {
                let lane = state.entries.at(slot).lane;
                windows.on_paged_out(Found::in_mixed_page(self.page, lane, &state.image(slot)));
            }
        }
        if WaitPages(self.queue).are_waiting(slots) {
            self.queue.paged.insert(self.page);
            return WaitPages(self.queue).on_written(self.page.id, slots);
        }
        let listed = self.listed(slots);
        self.index(&listed);
        let queue = self.queue;
        for &slot in slots {
            queue.expiry.unlist(&queue.state, slot);
            let entry = queue.state.entries.at(slot);
            match self.page.kind {
                PageKind::Lane | PageKind::Ready => _ = queue.lanes.remove_returned(entry),
                PageKind::Delayed => _ = queue.delayed.take(&queue.state, slot),
                PageKind::Behind => {
                    queue.groups.tails.remove(entry);
                    queue.behind_due.remove(&slot);
                }
            }
        }
    }

    /// Call after the messages of the page have entered memory.
    pub(crate) fn on_loaded(mut self, slots: &[Slot], now: Millis) {
        self.queue.paged.remove(self.page);
        if self.queue.throttled.lists.has_page(self.page.id) {
            return WaitPages(self.queue).on_loaded(self.page.id, slots);
        }
        for &slot in slots {
            self.place(slot, now);
        }
        let (listed, queue) = (self.listed(slots), self.queue);
        match self.page.kind {
            PageKind::Delayed => return,
            PageKind::Lane | PageKind::Ready => {
                queue.lanes.remove_mixed_page(&queue.state.entries, &listed);
            }
            PageKind::Behind => {
                queue.groups.tails.bookmarks.remove(&listed);
                for (first, _) in by_list(&listed) {
                    if queue.groups.head(first.list).is_none() {
                        queue.promote(first.list);
                    }
                }
            }
        }
        queue.paged.last_loaded = self.page.count;
    }

    fn place(&mut self, slot: Slot, now: Millis) {
        let queue = &mut *self.queue;
        match self.page.kind {
            PageKind::Lane | PageKind::Ready => {
                queue.state.entries.set_location(slot, Location::Ready);
                queue
                    .lanes
                    .insert_returned(slot, queue.state.entries.at(slot));
                queue.expiry.list_ready(&queue.state, slot);
            }
            PageKind::Delayed => queue.postpone(slot, queue.due(slot).unwrap_or(now)),
            PageKind::Behind => {
                if let Some(group) = queue.group(slot).and_then(|key| queue.groups.find(key)) {
                    queue.state.entries.set_group(slot, group);
                }
                queue
                    .groups
                    .tails
                    .insert(slot, queue.state.entries.at(slot));
                let due = queue.due(slot).filter(|due| *due > now);
                queue.keep_waiting(slot, Location::Behind, due);
            }
        }
    }

    /// The messages by list, in order; none for delayed messages.
    fn listed(&self, slots: &[Slot]) -> Vec<ListPosition> {
        let entries = slots.iter().map(|slot| self.queue.entries.at(*slot));
        let listed = entries.filter_map(|entry| {
            let list = match self.page.kind {
                PageKind::Lane | PageKind::Ready => {
                    list_number(entry.lane, entry.flags.has(Flags::EXPIRES))
                }
                PageKind::Delayed => return None,
                PageKind::Behind => entry.group,
            };
            let position = entry.position;
            Some(ListPosition { list, position })
        });
        let mut listed: Vec<_> = listed.collect();
        listed.sort_unstable();
        listed
    }

    fn index(&mut self, listed: &[ListPosition]) {
        let queue = &mut *self.queue;
        queue.paged.insert(self.page);
        match self.page.kind {
            PageKind::Delayed => {}
            PageKind::Behind => queue.groups.tails.bookmarks.insert(self.page.id, listed),
            PageKind::Lane | PageKind::Ready => {
                for (first, count) in by_list(listed) {
                    queue.lanes.add_bookmark(self.page.id, first, count);
                }
            }
        }
    }
}
