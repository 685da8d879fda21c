//! Time fairness: orders the lanes of each ring by their keys' leases per weight, and then by
//! their total lease time per weight.

use std::collections::BTreeSet;
use std::sync::Arc;

use ahash::RandomState;
use tanda_base::collections::{Chunks, IncrementalMap};

use crate::leader::queue::lanes::Lanes;
use crate::leader::queue::rings::Ring;
use crate::state::queue::QueueState;

/// The units of one millisecond at weight 1.
const SCALE: u128 = 1 << 20;
/// The most time that a key is owed, so that one that could not be served does not shut others out.
const CREDIT_MAX: u128 = 60_000 * SCALE;
/// Lanes that one step ranks after time fairness was turned on.
const STEP_LANES: u32 = 64;
/// Approximate memory of a key with one lane, without its text.
const KEY_BYTES: usize = 256;

#[derive(Debug)]
pub(super) struct Ranking {
    /// The keys with a lease or a lane on a ring.
    keys: IncrementalMap<Arc<str>, Usage>,
    key_bytes: usize,
    /// The key under which each lane is ranked. The lane may have been reused since.
    lane_keys: Chunks<Option<Arc<str>>>,
    order: BTreeSet<Rank>,
    /// The total of a key that has had exactly its share. A key that becomes active starts here, so
    /// idleness earns nothing, and a stream of new keys cannot starve an old one.
    fair_total: u128,
    weights: u128,
    /// The next of the lanes that preceded the ranking.
    backlog: Option<u32>,
}

#[derive(Debug)]
struct Usage {
    leases: u32,
    weight: u32,
    total: u128,
    lanes: Vec<Place>,
}

/// A ring's priority and size class, and a lane on it.
type Place = ((u8, u8), u32);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    ring: (u8, u8),
    leases: u64,
    total: u128,
    lane: u32,
}

impl Usage {
    fn ranks(&self) -> impl Iterator<Item = Rank> {
        let (leases, total) = (
            (u64::from(self.leases) << 32) / u64::from(self.weight),
            self.total,
        );
        self.lanes.iter().map(move |&(ring, lane)| Rank {
            ring,
            leases,
            total,
            lane,
        })
    }
}

impl Ranking {
    pub(super) fn new(hasher: RandomState) -> Self {
        Self {
            keys: IncrementalMap::new(hasher),
            key_bytes: 0,
            lane_keys: Chunks::new(),
            order: BTreeSet::new(),
            fair_total: 0,
            weights: 0,
            backlog: None,
        }
    }

    /// The lane that goes next; `None` while older lanes are still being ranked.
    pub(super) fn first_of(&self, ring: &Ring) -> Option<u32> {
        let ring = (ring.priority, ring.size_class);
        let first = self
            .order
            .range(
                Rank {
                    ring,
                    ..Rank::default()
                }..,
            )
            .next()?;
        (first.ring == ring && self.backlog.is_none()).then_some(first.lane)
    }

    /// Ranks the lanes that have joined a ring, and forgets those that have left.
    pub(super) fn follow(
        &mut self,
        lanes: &mut Lanes,
        queue: &QueueState,
        leases: &IncrementalMap<Arc<str>, u32>,
    ) {
        let mut changed = lanes.unranked.take().unwrap_or_else(|| {
            self.backlog = Some(0);
            Vec::new()
        });
        if let Some(from) = self.backlog {
            let (some, next) = lanes.some(from, STEP_LANES);
            changed.extend(some.map(|it| it.0));
            self.backlog = next;
        }
        for lane in changed.drain(..) {
            while self.lane_keys.len() <= lane as usize {
                self.lane_keys.push(None);
            }
            let old = self.lane_keys.get_mut(lane as usize).and_then(Option::take);
            if let Some(key) = &old {
                self.change(key, |it| it.lanes.retain(|place| place.1 != lane));
            }
            if let Some(it) = lanes.lane(lane).filter(|it| it.is_on_ring()) {
                let (key, weight) = (
                    &*queue.keys.at(lane).name,
                    queue.weight_of(lane).min(lanes.weight_max),
                );
                self.add(
                    key.into(),
                    ((it.priority, it.size_class), lane),
                    (leases.get(key).copied().unwrap_or(0), weight),
                );
            }
            if let Some(key) = old {
                self.forget_if_idle(&key);
            }
        }
        lanes.unranked = Some(changed);
    }

    /// A delivery counts as a millisecond, so that the fastest and unleased ones take turns too.
    pub(super) fn on_delivery(&mut self, key: &str, leases: u32, weight: u32) {
        let fair = self.fair_total;
        let total = self.change(key, |it| {
            (it.leases, it.weight) = (leases, weight.max(1));
            let total = it.total.max(fair.saturating_sub(CREDIT_MAX));
            it.total = total.saturating_add(SCALE / u128::from(it.weight));
            total
        });
        self.fair_total = fair
            .max(total.unwrap_or(0))
            .saturating_add(SCALE / self.weights.max(1));
    }

    /// Adds the time of a lease that has ended.
    pub(super) fn charge(&mut self, key: &str, leases: u32, ms: u64) {
        let time = u128::from(ms) * SCALE;
        self.change(key, |it| {
            (it.leases, it.total) = (
                leases,
                it.total.saturating_add(time / u128::from(it.weight)),
            )
        });
        self.fair_total = self.fair_total.saturating_add(time / self.weights.max(1));
        self.forget_if_idle(key);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.keys.len() * KEY_BYTES + self.key_bytes
    }

    pub(super) fn assert_invariants(&self, lanes: &Lanes, queue: &QueueState) {
        let ranks = self.keys.iter().flat_map(|(key, it)| {
            it.ranks().inspect(move |rank| {
                assert!(
                    lanes.at(rank.lane).is_on_ring(),
                    "{key:?} is ranked without a turn"
                );
                assert_eq!(
                    *queue.keys.at(rank.lane).name,
                    **key,
                    "key of a ranked lane"
                );
            })
        });
        assert_eq!(self.order, ranks.collect(), "ranks");
        assert!(
            self.backlog.is_some() || self.order.len() == lanes.on_rings as usize,
            "a lane has no rank"
        );
    }

    fn add(&mut self, key: Arc<str>, place: Place, (leases, weight): (u32, u32)) {
        if self.keys.get(&*key).is_none() {
            self.keys.insert(
                Arc::clone(&key),
                Usage {
                    leases,
                    weight: 1,
                    total: 0,
                    lanes: Vec::new(),
                },
            );
            self.weights += 1;
            self.key_bytes += key.len();
        }
        let fair = self.fair_total;
        self.change(&key, |it| {
            (it.weight, it.total) = (weight.max(1), it.total.max(fair));
            it.lanes.push(place);
        });
        if let Some(known) = self.lane_keys.get_mut(place.1 as usize) {
            *known = Some(key);
        }
    }

    fn change<T>(&mut self, key: &str, change: impl FnOnce(&mut Usage) -> T) -> Option<T> {
        let it = self.keys.get_mut(key)?;
        it.ranks().for_each(|rank| _ = self.order.remove(&rank));
        self.weights -= u128::from(it.weight);
        let result = change(it);
        self.weights += u128::from(it.weight);
        self.order.extend(it.ranks());
        Some(result)
    }

    fn forget_if_idle(&mut self, key: &str) {
        if self
            .keys
            .get(key)
            .is_some_and(|it| it.leases == 0 && it.lanes.is_empty())
            && let Some(it) = self.keys.remove(key)
        {
            self.weights -= u128::from(it.weight);
            self.key_bytes -= key.len();
            if self.weights == 0 {
                (self.lane_keys, self.fair_total) = (Chunks::new(), 0);
            }
        }
    }
}
