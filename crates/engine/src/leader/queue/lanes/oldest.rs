//! Finds a queue's oldest ready message, for drop-head, redrives, expiry and peeks.

use super::min_tree::MinTree;
use super::picks::{First, Taken};
use super::{Lane, Lanes};
use crate::state::queue::entries::{Entries, Slot};

/// The subset in which to find the oldest message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subset {
    All,
    /// Messages that expire by the queue's TTL; the oldest expires first.
    QueueTtl,
}

const BOTH: [Subset; 2] = [Subset::All, Subset::QueueTtl];

/// Building an index visits at most this many lanes. A queue that uses a later lane maintains both
/// indexes from then on, because a request or a policy may need one at any time.
const UNINDEXED_LANES_MAX: u32 = 16 * 1024;

/// The first position of each waiting lane, for the subsets that are indexed.
#[derive(Debug, Default)]
pub(crate) struct Oldest {
    all: Option<Box<MinTree>>,
    queue_ttl: Option<Box<MinTree>>,
}

impl Oldest {
    /// Call when no lane is left.
    pub(in crate::leader::queue) fn clear(&mut self) {
        for index in [&mut self.all, &mut self.queue_ttl].into_iter().flatten() {
            **index = MinTree::default();
        }
    }

    pub(in crate::leader::queue) fn memory_bytes(&self) -> usize {
        let bytes = |subset| self.index(subset).map_or(0, MinTree::memory_bytes);
        bytes(Subset::All) + bytes(Subset::QueueTtl)
    }

    fn index(&self, subset: Subset) -> Option<&MinTree> {
        match subset {
            Subset::All => self.all.as_deref(),
            Subset::QueueTtl => self.queue_ttl.as_deref(),
        }
    }

    const fn index_mut(&mut self, subset: Subset) -> &mut Option<Box<MinTree>> {
        match subset {
            Subset::All => &mut self.all,
            Subset::QueueTtl => &mut self.queue_ttl,
        }
    }
}

impl Lanes {
    /// Call when a lane's first message may have changed.
    #[inline]
    pub(super) fn note_first(&mut self, entries: &Entries, lane: u32) {
        for subset in BOTH {
            if self.oldest.index(subset).is_some() || lane >= UNINDEXED_LANES_MAX {
                self.note(entries, lane, subset);
            }
        }
    }

    fn note(&mut self, entries: &Entries, lane: u32, subset: Subset) {
        let first = self.first_waiting(entries, lane, subset);
        self.build_index(entries, subset)
            .set(lane, first.map(|it| it.position));
    }

    /// Builds the indexes that the queue's settings need, and drops those that are cheap to build.
    pub(super) fn keep_indexes(&mut self, entries: &Entries, needed: [Option<Subset>; 2]) {
        for subset in BOTH {
            if needed.contains(&Some(subset)) {
                self.build_index(entries, subset);
            } else if self.lane(UNINDEXED_LANES_MAX).is_none() {
                *self.oldest.index_mut(subset) = None;
            }
        }
    }

    fn build_index(&mut self, entries: &Entries, subset: Subset) -> &mut MinTree {
        let index = self.oldest.index_mut(subset).take().unwrap_or_else(|| {
            let mut index = Box::<MinTree>::default();
            for (lane, _) in self.some(0, UNINDEXED_LANES_MAX).0 {
                let first = self.first_waiting(entries, lane, subset);
                index.set(lane, first.map(|it| it.position));
            }
            index
        });
        self.oldest.index_mut(subset).insert(index)
    }

    fn first_waiting(&self, entries: &Entries, lane: u32, subset: Subset) -> Option<First> {
        self.lane(lane).filter(|it| it.is_waiting())?;
        self.first_in_subset(entries, lane, subset)
    }

    /// The lane of the oldest ready message, and its slot unless paged. The index is built on first
    /// use and kept until the configuration changes.
    pub(crate) fn oldest_ready(&mut self, entries: &Entries) -> Option<(u32, Option<Slot>)> {
        self.build_index(entries, Subset::All);
        self.peek_oldest(entries, Subset::All)
    }

    /// Takes the oldest ready message if its position is below `limit`. Skips stalled lanes.
    pub(crate) fn take_oldest(&mut self, entries: &Entries, limit: u64) -> Taken {
        let oldest = self.peek_oldest(entries, Subset::All);
        let below = |lane| {
            self.first(entries, lane)
                .is_some_and(|it| it.position < limit)
        };
        match oldest.filter(|(lane, _)| below(*lane)) {
            Some((lane, _)) => self.take_first(entries, lane),
            None => Taken::Nothing,
        }
    }

    /// The lane of the oldest ready message, and its slot unless paged. Skips stalled lanes.
    pub(in crate::leader::queue) fn peek_oldest(
        &mut self,
        entries: &Entries,
        subset: Subset,
    ) -> Option<(u32, Option<Slot>)> {
        loop {
            let (noted, lane) = self.oldest.index(subset)?.min()?;
            let first = self.first_waiting(entries, lane, subset);
            if let Some(First { position, slot }) = first
                && position == noted
            {
                return Some((lane, slot));
            }
            // The lane has stalled.
            self.note(entries, lane, subset);
        }
    }

    /// Like [`Self::peek_oldest`], among the first `lanes_max` lanes. It needs no index, whose
    /// upkeep would slow down every publish.
    pub(crate) fn scan_for_oldest(
        &self,
        entries: &Entries,
        lanes_max: u32,
    ) -> Option<(u32, Option<Slot>)> {
        let lanes = self.some(0, lanes_max).0.filter(|(_, it)| it.is_waiting());
        let firsts = lanes.filter_map(|(lane, _)| Some((self.first(entries, lane)?, lane)));
        firsts.min().map(|(first, lane)| (lane, first.slot))
    }

    /// Panics if an index is outdated, so that a search would be wrong or visit many lanes.
    pub(super) fn assert_oldest(&self, entries: &Entries) {
        for (lane, _) in self.some(0, u32::MAX).0.filter(|(_, it)| !it.is_stalled()) {
            for subset in BOTH {
                let index = self.oldest.index(subset);
                if index.is_some() || lane >= UNINDEXED_LANES_MAX {
                    let first = self
                        .first_waiting(entries, lane, subset)
                        .map(|it| it.position);
                    let noted = index.and_then(|it| it.get(lane));
                    assert_eq!(noted, first, "first position of lane {lane} in {subset:?}");
                }
            }
        }
    }
}

impl Lane {
    /// Whether the lane has readable ready messages.
    fn is_waiting(&self) -> bool {
        self.has_first() && !self.is_stalled()
    }
}
