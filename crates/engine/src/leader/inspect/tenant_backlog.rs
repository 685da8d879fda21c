//! Counts the messages of one fairness key in a queue, by what they wait for.

use std::collections::BTreeSet;

use tanda_model::Millis;
use tanda_model::manage::tenant::{Backlog, NAMED_MAX};

use super::jobs::JobSearch;
use crate::leader::core::LeaderCore;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::throttle::wanted::{BucketFinder, Scratch};
use crate::state::queue::entries::Slot;
use crate::throttle::availability::Availability;
use crate::throttle::history::NextAvailable;

/// The leases, and the wait lists, that one count visits.
const VISITS_MAX: usize = 4096;
/// A lease costs less than a unit of a slice's budget.
const LEASES_PER_UNIT: usize = 8;

pub(super) struct BacklogCount<'a> {
    core: &'a LeaderCore,
    queue: &'a Queue,
    now: Millis,
    /// The throttles that hold back a message.
    throttles: BTreeSet<u32>,
    /// Work done so far, in the units of a slice's budget.
    pub(super) visited: usize,
}

impl<'a> BacklogCount<'a> {
    pub(super) const fn new(core: &'a LeaderCore, queue: &'a Queue, now: Millis) -> Self {
        Self {
            core,
            queue,
            now,
            throttles: BTreeSet::new(),
            visited: 0,
        }
    }

    /// Also returns the slot of [`Backlog::first`].
    pub(super) fn of_key(&mut self, key: &str) -> (Backlog, Option<Slot>) {
        let queue = self.queue;
        let mut backlog = self.without_messages();
        let mut lanes = BTreeSet::new();
        queue.keys.visit_lanes(key, |it, _| _ = lanes.insert(it));
        for lane in &lanes {
            self.add_lane(&mut backlog, *lane);
        }
        if backlog.in_flight > 0 {
            self.add_leases(&mut backlog, &lanes);
        }
        let heads = lanes
            .iter()
            .filter_map(|it| match queue.lanes.head_of(&queue.entries, *it) {
                Taken::Message(slot) => Some(slot),
                Taken::InPage(_) | Taken::Nothing => None,
            });
        let first = heads.min_by_key(|it| queue.entries.at(*it).position);
        backlog.first = first.map(|it| queue.entries.at(it).id);
        let throttles = (self.throttles.iter()).filter_map(|it| self.core.throttles.at(*it));
        backlog.throttles = throttles.map(|it| it.declared_name().to_owned()).collect();
        (backlog, first)
    }

    fn without_messages(&self) -> Backlog {
        let queue = self.queue;
        let counts = queue.counts();
        let max_in_flight = queue.settings().max_in_flight;
        Backlog {
            queue_pause: queue.control(None).pause.map(|it| it.report(self.now)),
            reached_max_in_flight: max_in_flight.filter(|it| queue.leases.len() >= *it as usize),
            consumers: counts.active_consumers,
            has_delayed: counts.delayed > 0,
            has_behind: counts.behind > 0,
            has_parked: counts.unclassified + counts.stopped > 0,
            ..Backlog::default()
        }
    }

    fn add_lane(&mut self, backlog: &mut Backlog, number: u32) {
        let queue = self.queue;
        let lane = queue.lanes.at(number);
        let ready = u64::from(lane.ready());
        let pending = u64::from(lane.pending());
        if ready > 0 && (queue.throttled.is_closed() || lane.is_throttled()) {
            backlog.throttled += ready;
            self.find_full_buckets(number);
        } else {
            backlog.ready += ready;
        }
        let in_wait_lists = self.in_wait_lists(number);
        backlog.throttled += in_wait_lists;
        backlog.not_ready += pending.saturating_sub(ready + in_wait_lists);
        backlog.in_flight += u64::from(queue.keys.at(number).held).saturating_sub(pending);
    }

    fn find_full_buckets(&mut self, lane: u32) {
        let throttles = &self.core.throttles;
        let queue = self.queue;
        let finder = BucketFinder { queue, throttles };
        let mut scratch = Scratch::default();
        finder.want_queue(&mut scratch);
        finder.want_lane(lane, &mut scratch);
        let is_full = |bucket| {
            Availability::new(throttles, bucket, self.now).next_turn(1) != NextAvailable::Now
        };
        let full = (scratch.wanted.iter()).filter(|it| it.bucket.is_some_and(is_full));
        self.throttles.extend(full.map(|it| it.throttle));
    }

    fn in_wait_lists(&mut self, lane: u32) -> u64 {
        let throttled = &self.queue.throttled;
        let mut sum = 0;
        for (throttle, _) in throttled.applying() {
            let lengths = throttled.lists.lengths(throttle, lane);
            for len in lengths.take(VISITS_MAX.saturating_sub(self.visited)) {
                self.visited += 1;
                self.throttles.extend((len > 0).then_some(throttle));
                sum += u64::from(len);
            }
        }
        sum
    }

    fn add_leases(&mut self, backlog: &mut Backlog, lanes: &BTreeSet<u32>) {
        let queue = self.queue;
        let leases = queue.leases.iter().take(VISITS_MAX);
        let own = leases.filter(|(_, it)| lanes.contains(&queue.entries.at(it.slot).lane));
        let mut own: Vec<_> = own.collect();
        self.visited += queue.leases.len().min(VISITS_MAX) / LEASES_PER_UNIT;
        if queue.leases.len() <= VISITS_MAX {
            backlog.settling = backlog.in_flight.saturating_sub(own.len() as u64);
            backlog.in_flight = own.len() as u64;
        }
        own.sort_unstable_by_key(|(id, it)| (it.since, **id));
        let now = self.now;
        let describe = |it| JobSearch { queue, now }.describe_job(it);
        backlog.running = own.into_iter().take(NAMED_MAX).map(describe).collect();
    }
}
