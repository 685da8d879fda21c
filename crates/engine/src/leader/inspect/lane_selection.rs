//! Reports the largest lanes of a queue and a sample of the others.

use core::cmp::Reverse;
use std::collections::BTreeSet;

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::shares::{LaneDemand, LaneSelection, SELECTED_LANES_MAX};
use tanda_model::manage::work::SelectLanes;

use super::shares::{self, SLICE_LANES};
use super::stats::{key_stats, queue_stats};
use super::tenant_rows::COMPARED_LANES_MAX;
use crate::leader::core::LeaderCore;
use crate::leader::queue::Queue;

pub(super) fn select(
    core: &LeaderCore,
    index: QueueIndex,
    request: &SelectLanes,
    now: Millis,
) -> LaneSelection {
    let queue = core.queue(index);
    let largest = largest(queue, request.largest.min(SELECTED_LANES_MAX) as usize);
    let named = request.keys.iter().map(String::as_str);
    let mut selected = BTreeSet::new();
    for key in largest.map(|it| &*queue.keys.at(it).name).chain(named) {
        queue.keys.visit_lanes(key, |it, _| _ = selected.insert(it));
    }
    let demand = |lane| shares::demand(core, queue, lane);
    let mut lanes = Vec::from_iter(selected.iter().copied().filter_map(demand));
    let end = u32::try_from(queue.lanes.end()).unwrap_or(u32::MAX);
    let stride = end.div_ceil(SLICE_LANES).max(1);
    let sample = (0..end)
        .step_by(stride as usize)
        .filter(|it| !selected.contains(it));
    lanes.extend(sample.filter_map(demand).map(|it| multiplied(it, stride)));
    let keys = key_stats(queue, selected.into_iter());
    LaneSelection {
        stats: queue_stats(core.config(), &core.throttles, index, queue, keys),
        shares: shares::first_report(core, queue, lanes, now),
    }
}

fn largest(queue: &Queue, count: usize) -> impl Iterator<Item = u32> {
    let (lanes, _) = queue.lanes.some(0, COMPARED_LANES_MAX);
    let mut largest = BTreeSet::new();
    // Most lanes need only this comparison.
    let mut threshold = 0;
    for (number, lane) in lanes.filter(|_| count > 0) {
        if lane.pending() > threshold {
            largest.insert((lane.pending(), Reverse(number)));
            if largest.len() > count {
                threshold = largest.pop_first().map_or(0, |(pending, _)| pending);
            }
        }
    }
    largest.into_iter().map(|(_, Reverse(number))| number)
}

/// One lane that has the demand of `count` equal ones.
fn multiplied(lane: LaneDemand, count: u32) -> LaneDemand {
    let times = |it: u64| it.saturating_mul(count.into());
    LaneDemand {
        weight: lane.weight.saturating_mul(count),
        ready: times(lane.ready),
        limit: lane.limit.map(|it| it.saturating_mul(count)),
        rate_milli_max: lane.rate_milli_max.map(times),
        cost_milli_max: lane.cost_milli_max.map(times),
        ..lane
    }
}
