//! Moves messages between a queue's schedule and its mixed pages. A paged message stays counted as
//! ready, delayed or behind.

use super::Queue;
use super::bookmarks::{ListPosition, by_list};
use super::expiry::ExpiryLocation;
use super::found::Found;
use super::page_index::Times;
use super::returned::{ReturnedIndex, lane_of, list_number};
use crate::Millis;
use crate::record::image::Image;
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
        let mut times = Times::NEVER;
        for &slot in slots {
            let (image, lane) = (
                self.queue.state.image(slot),
                self.queue.entries.at(slot).lane,
            );
            times.add(self.page.kind, &image);
            if let Some(windows) = self.queue.windows.allocated_mut() {
                windows.on_paged_out(Found::in_mixed_page(self.page, lane, &image));
            }
        }
        let listed = self.listed(slots);
        self.index(times, &listed);
        let queue = self.queue;
        let ids = slots.iter().map(|it| queue.state.entries.at(*it).id);
        queue.paged.add_ids(self.page, ids);
        for &slot in slots {
            queue.unlist_expiry(slot);
            let entry = queue.state.entries.at(slot);
            match self.page.kind {
                PageKind::Lane | PageKind::Ready => _ = queue.lanes.remove_returned(entry),
                PageKind::Delayed => _ = queue.due(slot).map(|due| queue.take_delayed(due, slot)),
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
        for &slot in slots {
            self.place(slot, now);
        }
        let (listed, queue) = (self.listed(slots), self.queue);
        match self.page.kind {
            PageKind::Delayed => return,
            PageKind::Lane | PageKind::Ready => {
                queue.lanes.returned.bookmarks.remove(&listed);
                for (first, count) in by_list(&listed) {
                    let lane = lane_of(first.list);
                    ReturnedIndex::remove_paged(&mut queue.lanes.at_mut(lane).returned, count);
                    queue.lanes.end_stall(&queue.state.entries, lane);
                }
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

    /// At the start: counts the messages of the page, before any in memory are scheduled.
    pub(crate) fn attach(mut self, images: &[Image<'_>]) {
        let (mut times, mut listed) = (Times::NEVER, Vec::new());
        let queue = &mut *self.queue;
        queue
            .paged
            .add_ids(self.page, images.iter().map(|it| it.id));
        for image in images {
            let Some(lane) = queue.keys.find(image.key, image.priority) else {
                continue;
            };
            times.add(self.page.kind, image);
            queue.add_paged_body(image.body_len);
            let list = match (self.page.kind, image.group) {
                (PageKind::Lane | PageKind::Ready, _) => {
                    queue.lanes.open(lane, queue.state.keys.at(lane));
                    queue.lanes.count_paged(lane, 1);
                    Some(list_number(lane, image.expires.is_some()))
                }
                (kind, group) => {
                    queue.lanes.add_pending(lane, &queue.state.keys);
                    group
                        .filter(|_| kind == PageKind::Behind)
                        .map(|it| queue.groups.join_paged(it))
                }
            };
            let position = image.position;
            listed.extend(list.map(|list| ListPosition { list, position }));
        }
        listed.sort_unstable();
        self.index(times, &listed);
    }

    fn place(&mut self, slot: Slot, now: Millis) {
        let queue = &mut *self.queue;
        match self.page.kind {
            PageKind::Lane | PageKind::Ready => {
                queue.state.entries.set_location(slot, Location::Ready);
                queue
                    .lanes
                    .insert_returned(slot, queue.state.entries.at(slot));
                queue.list_ready(slot);
            }
            PageKind::Delayed => queue.postpone(slot, queue.due(slot).unwrap_or(now)),
            PageKind::Behind => {
                if let Some(group) = queue.group(slot).and_then(|key| queue.groups.find(key)) {
                    queue.state.entries.set_group(slot, group);
                }
                queue.state.entries.set_location(slot, Location::Behind);
                queue
                    .groups
                    .tails
                    .insert(slot, queue.state.entries.at(slot));
                queue.list_expiry(slot, ExpiryLocation::Known);
                queue.keep_due(slot, queue.due(slot).filter(|due| *due > now));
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

    fn index(&mut self, times: Times, listed: &[ListPosition]) {
        let queue = &mut *self.queue;
        queue.paged.insert(self.page, times);
        match self.page.kind {
            PageKind::Delayed => {}
            PageKind::Behind => queue.groups.tails.bookmarks.insert(self.page.id, listed),
            PageKind::Lane | PageKind::Ready => {
                let lanes = &mut *queue.lanes;
                lanes.returned.bookmarks.insert(self.page.id, listed);
                for (first, count) in by_list(listed) {
                    if let Some(lane) = lanes.lanes.get_mut(lane_of(first.list) as usize) {
                        lanes.returned.add_paged(&mut lane.returned, count);
                    }
                }
            }
        }
    }
}
