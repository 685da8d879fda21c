//! Visits the ready messages of a lane in position order, also those in pages.

use super::Lanes;
use super::peek::LanePage;
use super::returned::list_number;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{NIL, Slot};

/// A position in a lane. It stays valid however the lane changes between steps.
#[derive(Debug, Default)]
pub(crate) struct LaneCursor {
    /// The next message has at least this position.
    pub(crate) from: u64,
    /// For each list of the lane, the last mixed page that began before `resumed_at`.
    earlier_pages: [Option<u64>; 2],
    resumed_at: u64,
}

/// The result of one step of a [`LaneCursor`].
pub(crate) enum Step {
    /// The next message, which [`Lanes::take_slot`] can take.
    Message(Slot),
    InPage(LanePage),
    /// The step has passed a message before the cursor.
    Again,
    End,
}

impl LaneCursor {
    pub(crate) fn at(from: u64) -> Self {
        Self {
            from,
            ..Self::default()
        }
    }

    /// Call before a series of steps, because the messages around the cursor may have moved to a
    /// page. It looks only once at each position, so that paging cannot stop the cursor.
    pub(crate) fn resume(&mut self, lanes: &Lanes, lane: u32) {
        if core::mem::replace(&mut self.resumed_at, self.from) != self.from {
            let bookmarks = &lanes.returned.bookmarks;
            self.earlier_pages = lists(lane).map(|list| bookmarks.last_before(list, self.from));
        }
    }

    /// The FIFO is singly linked, so each message that the cursor reaches moves to the lane's
    /// ordered set. That does not change the order of deliveries.
    pub(crate) fn step(&self, lanes: &mut Lanes, queue: &QueueState, lane: u32) -> Step {
        let in_page = |mixed| Step::InPage(LanePage { lane, mixed });
        let spans_cursor = |id: &u64| queue.mixed.get(*id).is_some_and(|it| it.last >= self.from);
        if let Some(id) = self.earlier_pages.into_iter().flatten().find(spans_cursor) {
            return in_page(Some(id));
        }
        let state = lanes.at(lane);
        let head = state.front.head;
        let linked = match head {
            NIL => (queue.keys.at(lane).pages().front()).map(|it| (it.first, in_page(None))),
            _ => Some((queue.entries.at(head).position, Step::Message(head))),
        };
        let returned = (state.returned.as_ref())
            .and_then(|it| it.first_from(self.from))
            .map(|(position, slot)| (position, Step::Message(slot)));
        let paged = (lists(lane).into_iter())
            .filter_map(|list| lanes.returned.bookmarks.first_from(list, self.from))
            .map(|(position, id)| (position, in_page(Some(id))));
        let next = paged.chain(linked).chain(returned).min_by_key(|it| it.0);
        let Some((position, step)) = next else {
            return Step::End;
        };
        if matches!(step, Step::Message(slot) if slot == head) {
            let entry = queue.entries.at(head);
            lanes.at_mut(lane).front.head = entry.next;
            lanes.insert_returned(head, entry);
            if entry.next == NIL {
                lanes.move_up(lane);
            }
            if position < self.from {
                return Step::Again;
            }
        }
        step
    }
}

fn lists(lane: u32) -> [u32; 2] {
    [false, true].map(|has_own_expiry| list_number(lane, has_own_expiry))
}
