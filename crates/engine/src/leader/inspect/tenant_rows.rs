//! Counts the jobs of each tenant of one queue. It never walks a backlog.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use tanda_model::Millis;
use tanda_model::manage::times::TenantRow;

use super::jobs::{ready_since, shortened};
use crate::leader::inspect::activity::jobs::{Jobs, due_since};
use crate::leader::queue::Queue;

/// The lanes whose sizes are compared, and the largest of them, which get a row.
pub(super) const COMPARED_LANES_MAX: u32 = 262_144;
const LANES_MAX: usize = 8192;
/// The cost of a comparison, in the units of a slice's budget.
const LANES_PER_UNIT: usize = 16;

pub(super) struct TenantCount<'a> {
    queue: &'a Queue,
    now: Millis,
    /// Work done so far, in the units of a slice's budget.
    pub(super) spent: usize,
    /// The lanes whose jobs no row includes.
    pub(super) skipped_lanes: usize,
    /// The rows lack some jobs or waits.
    pub(super) is_partial: bool,
}

impl<'a> TenantCount<'a> {
    pub(super) const fn new(queue: &'a Queue, now: Millis) -> Self {
        Self {
            queue,
            now,
            spent: 0,
            skipped_lanes: 0,
            is_partial: false,
        }
    }

    /// The tenants, or only the one of `key`.
    pub(super) fn rows(&mut self, key: Option<&str>) -> Vec<TenantRow> {
        let queue = self.queue;
        let mut all = BTreeMap::<&str, TenantRow>::new();
        if let Some(jobs) = Jobs::of(queue).filter(|_| !queue.is_dead_letter()) {
            all.extend(jobs.tenants(self.now, key));
            self.is_partial = jobs.has_uncounted_keys();
        }
        let mut lanes = BTreeSet::new();
        if let Some(key) = key {
            queue.keys.visit_lanes(key, |it, _| _ = lanes.insert(it));
            // Only a row can say that nothing is known of the tenant.
            self.is_partial = self.is_partial && all.entry(key).or_default().age_ms == 0;
        } else {
            lanes.extend(self.largest_lanes());
            if lanes.len() < queue.keys.len() {
                for key in all.keys() {
                    queue.keys.visit_lanes(key, |it, _| _ = lanes.insert(it));
                }
            }
            self.skipped_lanes = queue.keys.len().saturating_sub(lanes.len());
            self.is_partial |= self.skipped_lanes > 0;
        }
        for lane in lanes {
            self.add_lane(all.entry(&queue.keys.at(lane).name).or_default(), lane);
        }
        let rows = all.into_iter().map(|(key, row)| TenantRow {
            key: shortened(key),
            ..row
        });
        rows.collect()
    }

    fn largest_lanes(&mut self) -> impl Iterator<Item = u32> {
        let keys = &self.queue.keys;
        let lanes = (0..COMPARED_LANES_MAX).map_while(|it| Some((Reverse(keys.get(it)?.held), it)));
        let mut lanes: Vec<_> = lanes.filter(|(Reverse(held), _)| *held > 0).collect();
        self.spent += lanes.len() / LANES_PER_UNIT;
        if lanes.len() > LANES_MAX {
            lanes.select_nth_unstable(LANES_MAX);
            lanes.truncate(LANES_MAX);
        }
        lanes.into_iter().map(|(_, lane)| lane)
    }

    fn add_lane(&mut self, row: &mut TenantRow, lane: u32) {
        let queue = self.queue;
        let pending = u64::from(queue.lanes.at(lane).pending());
        row.in_flight += u64::from(queue.keys.at(lane).held).saturating_sub(pending);
        if queue.is_dead_letter() {
            row.dead_letters += pending;
            return;
        }
        row.waiting += pending;
        let throttles = queue.throttled.applying();
        let throttled = throttles.flat_map(|(it, _)| queue.throttled.lists.heads_of(it, lane));
        let due = throttled.map(|slot| due_since(queue, slot));
        for since in due.chain(ready_since(queue, lane)) {
            self.spent += 1;
            row.oldest_wait_ms = row.oldest_wait_ms.max(since.until(self.now));
        }
    }
}
