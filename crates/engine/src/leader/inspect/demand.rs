//! Computes how many messages of a queue would be in flight if it had unlimited consumers.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::Millis;
use tanda_model::manage::work::{DEMAND_LANES_MAX, Demand};

use crate::leader::core::LeaderCore;
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::TenantLimits;
use crate::leader::throttle::wanted::{BucketFinder, Scratch};
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::entry::Scope;
use crate::throttle::history::NextAvailable;

/// One computation. It changes nothing, and every estimate but that of costs errs upwards.
pub(super) struct DemandCount<'a> {
    core: &'a LeaderCore,
    queue: &'a Queue,
    now: Millis,
    /// What each message is taken to cost: the lowest cost that the queue knows.
    cost: u64,
    is_exact: bool,
    /// A throttle holds back a message that could otherwise start.
    is_throttled: bool,
    /// The lanes visited so far.
    pub(super) visited: usize,
}

impl<'a> DemandCount<'a> {
    pub(super) const fn new(
        core: &'a LeaderCore,
        queue: &'a Queue,
        now: Millis,
        cost: u64,
    ) -> Self {
        Self {
            core,
            queue,
            now,
            cost,
            is_exact: true,
            is_throttled: false,
            visited: 0,
        }
    }

    pub(super) fn count(&mut self) -> Demand {
        let in_flight = self.queue.in_flight();
        let could_start = self.could_start();
        Demand {
            // A consumer's throttle ends with the last consumer, so 0 would oscillate.
            demand: (in_flight + could_start).max(self.is_throttled.into()),
            in_flight,
            is_exact: self.is_exact,
        }
    }

    fn could_start(&mut self) -> u64 {
        let (queue, free) = (self.queue, TenantLimits(self.queue).free_slots());
        let in_wait_lists = queue.throttled.in_wait_lists();
        if free == 0 || queue.lanes.ready() + in_wait_lists == 0 {
            return 0;
        }
        let has = |scope| queue.throttled.applying().any(|it| it.1 == scope);
        self.is_exact &= !queue.settings().single_active_consumer;
        self.is_exact &= in_wait_lists == 0 && !has(Scope::Message);
        let in_lanes = match TenantLimits(queue).restricts_keys() || has(Scope::Lane) {
            true => self.of_keys(),
            false => queue.lanes.ready(),
        };
        let wanted = (in_lanes + in_wait_lists).min(free);
        self.throttle(wanted, |finder, scratch| finder.want_queue(scratch))
    }

    /// A held lane belongs to a key without a free slot, so it needs no visit.
    fn of_keys(&mut self) -> u64 {
        let (queue, mut seen) = (self.queue, BTreeSet::new());
        let blocked = queue.throttled.blocked_lanes();
        let lanes = queue.lanes.on_rings().chain(blocked);
        let mut keys = BTreeMap::<&str, (u32, u64)>::new();
        let mut unvisited = queue.lanes.ready() - queue.lanes.held_ready();
        for lane in lanes.take(DEMAND_LANES_MAX) {
            self.visited += 1;
            let ready = queue.lanes.unheld_ready(lane);
            if ready > 0 && seen.insert(lane) {
                let key = keys.entry(&queue.keys.at(lane).name);
                key.or_insert((lane, 0)).1 += ready;
                unvisited -= ready;
            }
        }
        self.is_exact &= unvisited == 0;
        let of_key = |(key, (lane, ready)): (&str, (u32, u64))| {
            let wanted = ready.min(TenantLimits(queue).free_slots_of(key));
            self.throttle(wanted, |finder, scratch| finder.want_lane(lane, scratch))
        };
        unvisited + keys.into_iter().map(of_key).sum::<u64>()
    }

    /// How many of `wanted` messages the buckets allow that `find` selects.
    fn throttle(&mut self, wanted: u64, find: impl Fn(&BucketFinder<'_>, &mut Scratch)) -> u64 {
        let (queue, throttles) = (self.queue, &self.core.throttles);
        let (mut scratch, mut allowed) = (Scratch::default(), wanted);
        find(&BucketFinder { queue, throttles }, &mut scratch);
        for it in scratch.wanted.iter().filter(|_| wanted > 0) {
            // Only the meta group knows what other groups have used.
            let is_known = !self.core.is_data_group();
            self.is_exact &= is_known;
            let capacity = match it.bucket {
                Some(bucket) => Capacity::of_bucket(throttles, bucket),
                None => Capacity::of_missing(throttles, it.key(&scratch.bytes)),
            };
            let mut room = capacity.and_then(|it| match is_known {
                true => Some(it.available(self.now)),
                false => (it.limits().iter().map(|it| it.max_deliveries)).min(),
            });
            if capacity.is_some_and(|it| it.throttle.counts_cost()) {
                self.is_exact = false;
                let is_full = |bucket| {
                    Availability::new(throttles, bucket, self.now).next_turn(0)
                        != NextAvailable::Now
                };
                room = match is_known && it.bucket.is_some_and(is_full) {
                    true => Some(0),
                    false => room
                        .filter(|_| self.cost > 0)
                        .map(|it| it.div_ceil(self.cost)),
                };
            }
            allowed = allowed.min(room.unwrap_or(u64::MAX));
        }
        self.is_throttled |= allowed < wanted;
        allowed
    }
}
