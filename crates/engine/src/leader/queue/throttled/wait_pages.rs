//! Moves messages between a queue's wait lists and its mixed pages.

use tanda_model::{EngineConfig, Millis};

use super::waking::Waker;
use crate::leader::queue::Queue;
use crate::leader::queue::pages::bookmarks::ListPosition;
use crate::leader::queue::pages::residency::Residency;
use crate::state::queue::entries::{Entry, Flags, Location, Slot};

pub(crate) struct WaitPages<'a>(pub(crate) &'a mut Queue);

/// The place of a throttled message. It is in no FIFO, so its link holds the number of its list.
pub(super) const fn place_of(entry: &Entry) -> ListPosition {
    ListPosition {
        list: entry.next,
        position: entry.position,
    }
}

impl WaitPages<'_> {
    /// The messages for the queue's next page, unless other messages take much more memory.
    pub(crate) fn choose(&self, config: &EngineConfig, now: Millis) -> Option<Vec<Slot>> {
        let (queue, lists) = (&*self.0, &self.0.throttled.lists);
        if !(Residency { queue, config }).prefers_wait_lists() {
            return None;
        }
        let slots = lists.to_page().take(config.page_messages.max(1) as usize);
        let live = slots.filter(|slot| {
            queue
                .expiry
                .expires_at(queue, *slot)
                .is_none_or(|at| at > now)
        });
        let slots: Vec<_> = live.collect();
        (slots.len() >= config.page_messages_min() as usize).then_some(slots)
    }

    /// Whether these messages come from [`Self::choose`].
    pub(in crate::leader::queue) fn are_waiting(&self, slots: &[Slot]) -> bool {
        slots
            .first()
            .is_some_and(|it| self.0.entries.at(*it).location == Location::Throttled)
    }

    /// Call before the messages of the page leave memory.
    pub(in crate::leader::queue) fn on_written(&mut self, page: u64, slots: &[Slot]) {
        let places: Vec<_> = slots
            .iter()
            .map(|it| place_of(self.0.entries.at(*it)))
            .collect();
        self.0.throttled.lists.add_page(page, &places);
        // The queue's TTL finds other ready messages through their lanes.
        let entries = slots.iter().map(|it| self.0.entries.at(*it));
        let aging = entries.filter(|it| !it.flags.has(Flags::EXPIRES));
        if let Some(oldest) = aging.map(|it| it.id.enqueued_at()).min() {
            self.0.paged.add_enqueued(page, oldest);
        }
        for slot in slots {
            self.0.expiry.unlist(&self.0.state, *slot);
        }
    }

    /// Call after the messages of the page have entered memory.
    pub(in crate::leader::queue) fn on_loaded(&mut self, page: u64, slots: &[Slot]) {
        let Queue {
            state, throttled, ..
        } = &mut *self.0;
        for list in throttled.lists.lists_in(page) {
            if throttled.lists.is_unreadable(page) {
                throttled.resume(list);
            }
            throttled.wake_again(list);
        }
        let positions = slots.iter().map(|it| state.entries.at(*it).position);
        for (at, slot) in throttled
            .lists
            .remove_page(page, positions)
            .into_iter()
            .zip(slots)
        {
            Waker::new(self.0).place(at.list, *slot);
        }
    }

    /// Lets the buckets serve their other lists until the page can be read.
    pub(crate) fn on_unreadable(&mut self, page: u64) {
        for list in self.0.throttled.lists.lists_in(page) {
            self.0.throttled.lists.set_unreadable(page);
            self.0.throttled.wake_again(list);
        }
    }
}
