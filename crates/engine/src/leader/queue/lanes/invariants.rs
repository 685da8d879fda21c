//! Invariant checks of rings and lanes, for tests and the simulator.

use super::{Lane, Lanes};
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, NIL, Slot};
use crate::state::queue::keys::FairnessKey;

impl Lanes {
    pub(crate) fn assert_invariants(&self, queue: &QueueState) {
        let (entries, keys) = (&queue.entries, &queue.keys);
        let mut on_rings = 0;
        for ring in &self.rings {
            let mut lane = ring.current;
            for _ in 0..ring.lanes {
                let state = self.at(lane);
                let of = (ring.priority, ring.size_class);
                assert_eq!(
                    (state.priority, state.size_class),
                    of,
                    "ring of lane {lane}"
                );
                assert_eq!(self.at(state.next).prev, lane, "ring links of lane {lane}");
                on_rings += 1;
                lane = state.next;
            }
            let priority = ring.priority;
            assert_eq!(lane, ring.current, "ring of priority {priority} is open");
        }
        assert_eq!(on_rings, self.on_rings, "lanes on rings");
        let (mut ready, mut paged) = (0, 0);
        for (lane, state) in self.some(0, u32::MAX).0 {
            let is_leaked = keys.at(lane).held == 0 && self.lanes.get(lane).is_some();
            assert!(!is_leaked, "lane {lane} has outlived its key");
            state.assert_counts(keys.at(lane), lane);
            state.assert_order(entries, keys.at(lane), lane);
            let set = state.returned.as_ref();
            let in_mixed_pages = set.map_or(0, |it| it.len() - it.count_before(u64::MAX, u64::MAX));
            let bookmarked = self.returned.paged_before(lane, u64::MAX);
            assert_eq!(
                in_mixed_pages as u64, bookmarked,
                "bookmarks of lane {lane}"
            );
            ready += u64::from(state.ready);
            let paged_part = state.paged_part.as_ref();
            paged += paged_part.map_or(0, |paged_part| u64::from(paged_part.paged));
        }
        assert_eq!(ready, self.ready, "ready messages");
        let blocked = self.blocked().map(|(_, ready)| u64::from(ready));
        assert_eq!(blocked.sum::<u64>(), self.blocked_ready, "blocked messages");
        assert_eq!(paged, self.paged, "messages in pages");
        assert_eq!(paged, keys.paged(), "pages without a lane");
        let active = self.lanes.values().filter(|lane| lane.pending > 0).count() as u64;
        assert_eq!(active, self.active, "active lanes");
        for (size_class, messages) in self.size_classes.iter() {
            let lanes = (0..)
                .map_while(|lane| keys.get(lane))
                .filter(|it| it.size_class == size_class);
            let held = lanes.map(|it| u64::from(it.held)).sum::<u64>();
            assert_eq!(held, messages, "messages of size class {size_class}");
        }
        for lane in self.lanes.values().filter(|it| it.size_class != 0) {
            assert!(
                lane.paged_part.is_none(),
                "a lane of oversized messages is paged"
            );
            let in_size_class = self.size_classes.iter().find(|it| it.0 == lane.size_class);
            assert!(in_size_class.is_some(), "a lane has a removed size class");
        }
        self.assert_oldest(entries);
    }
}

impl Lane {
    fn assert_counts(&self, key: &FairnessKey, lane: u32) {
        let (held, key) = (key.held, &key.name);
        assert_eq!(
            self.is_on_ring(),
            self.ready > 0 && !self.stalled && !self.blocked,
            "lane {lane} ({key}) on a ring with {} messages",
            self.ready
        );
        let counts = (held, self.pending, self.ready);
        assert!(
            held >= self.pending && self.pending >= self.ready,
            "lane {lane} counts {counts:?}"
        );
    }

    /// Checks that front, pages and back are in position order and that the counts match.
    fn assert_order(&self, entries: &Entries, key: &FairnessKey, lane: u32) {
        let mut last = None;
        let mut follow = |first: u64, end: u64| {
            let ordered = last.is_none_or(|last| last < first) && first <= end;
            assert!(ordered, "lane {lane} is out of order at {first}");
            last = Some(end);
        };
        let positions = |head: Slot| {
            let next = |slot: &Slot| Some(entries.at(*slot).next).filter(|next| *next != NIL);
            let slots = core::iter::successors((head != NIL).then_some(head), next);
            slots.map(|slot| entries.at(slot).position)
        };
        let mut count = 0;
        for position in positions(self.front.head) {
            follow(position, position);
            count += 1;
        }
        if let Some(paged_part) = &self.paged_part {
            let there = paged_part.paged > 0 || (self.front.head != NIL && paged_part.back_len > 0);
            assert!(there, "lane {lane} has an empty paged part");
            let paged = key.pages().iter().map(|page| page.count).sum::<u32>();
            assert_eq!(paged, paged_part.paged, "pages of lane {lane}");
            let first = key.pages().front().map(|page| page.first);
            assert!(
                first.is_none_or(|it| it == paged_part.first_paged),
                "first page of lane {lane}"
            );
            for page in key.pages() {
                follow(page.first, page.last);
            }
            let mut back = 0;
            for position in positions(paged_part.back.head) {
                follow(position, position);
                back += 1;
            }
            assert_eq!(back, paged_part.back_len, "back of lane {lane}");
            count += back + paged;
        }
        let returned = self.returned.as_ref().map_or(0, |set| set.len());
        assert_eq!(
            count as usize + returned,
            self.ready as usize,
            "ready messages of lane {lane}"
        );
    }
}
