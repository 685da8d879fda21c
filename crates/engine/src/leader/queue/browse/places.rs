//! Finds the messages of one fairness key through its lanes, so that a scan can leave out those of
//! other keys. Lanes list their ready messages, but not those that wait for a time or an order.

use std::collections::BTreeSet;

use crate::leader::context::SLICE_SLOTS;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;
use crate::state::queue::keys::FairnessKey;

pub(crate) struct KeyPlaces<'a> {
    queue: &'a Queue,
    lanes: BTreeSet<u32>,
}

impl<'a> KeyPlaces<'a> {
    /// `None` if the key has more messages than one slice may visit.
    pub(crate) fn of(queue: &'a Queue, key: &str) -> Option<Self> {
        let mut lanes = BTreeSet::new();
        queue.keys.visit_lanes(key, |it, _| _ = lanes.insert(it));
        let places = Self { queue, lanes };
        (places.sum(|it| it.held) <= SLICE_SLOTS.into()).then_some(places)
    }

    /// The messages in memory, if the lanes and the leases have all of them.
    pub(crate) fn slots(&self) -> Option<Vec<Slot>> {
        let Self { queue, lanes } = self;
        let in_lane_pages = |key: &FairnessKey| key.pages().iter().map(|it| it.count).sum::<u32>();
        let count = self.sum(|it| it.held - it.mixed - in_lane_pages(it));
        let ready = lanes
            .iter()
            .flat_map(|it| queue.lanes.upcoming(&queue.entries, *it));
        let leases = queue.leases.iter().take(SLICE_SLOTS as usize);
        let leased = leases.map(|(_, it)| it.slot);
        let leased = leased.filter(|it| lanes.contains(&queue.entries.at(*it).lane));
        let slots = Vec::from_iter(ready.chain(leased).take(usize::try_from(count).ok()?));
        (slots.len() as u64 == count).then_some(slots)
    }

    /// The mixed pages that hold messages of the key, if the lanes have all of them.
    pub(crate) fn mixed_pages(&self) -> Option<BTreeSet<u64>> {
        let (mut pages, mut count) = (BTreeSet::new(), 0);
        for (page, messages) in (self.lanes.iter()).flat_map(|it| self.queue.lanes.mixed_pages(*it))
        {
            pages.insert(page);
            count += u64::from(messages);
        }
        (count == self.sum(|it| it.mixed)).then_some(pages)
    }

    fn sum(&self, count: impl Fn(&FairnessKey) -> u32) -> u64 {
        let keys = self.lanes.iter().map(|it| self.queue.keys.at(*it));
        keys.map(|it| u64::from(count(it))).sum()
    }
}
