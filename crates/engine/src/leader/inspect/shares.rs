//! Reports what the fairness keys of a queue could use.

use tanda_model::Millis;
use tanda_model::manage::shares::{LaneDemand, ShareReport};

use super::costs::QueueCosts;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::activity::jobs::Jobs;
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::{KeyPauses, TenantLimits};
use crate::leader::throttle::wanted::{BucketFinder, Scratch};

/// Lanes in one report.
pub(super) const SLICE_LANES: u32 = 2048;

pub(super) fn report(core: &LeaderCore, queue: &Queue, from: u32, now: Millis) -> ShareReport {
    let (lanes, next) = queue.lanes.some(from, SLICE_LANES);
    let lanes = lanes
        .filter_map(|(number, _)| demand(core, queue, number))
        .collect();
    let report = match from {
        0 => first_report(core, queue, lanes, now),
        _ => ShareReport {
            lanes,
            ..ShareReport::default()
        },
    };
    ShareReport { next, ..report }
}

pub(super) fn first_report(
    core: &LeaderCore,
    queue: &Queue,
    lanes: Vec<LaneDemand>,
    now: Millis,
) -> ShareReport {
    ShareReport {
        lanes,
        next: None,
        costs: QueueCosts::new(core, queue, now).report(),
        worker_time: queue
            .settings()
            .shares_time
            .then(|| Jobs::worker_time(queue, now)),
    }
}

/// `None` if the lane has no messages.
pub(super) fn demand(core: &LeaderCore, queue: &Queue, number: u32) -> Option<LaneDemand> {
    let throttles = &core.throttles;
    let lane = queue.lanes.lane(number)?;
    let key = queue.keys.get(number).filter(|it| it.held > 0)?;
    let mut scratch = Scratch::default();
    BucketFinder { queue, throttles }.want_lane(number, &mut scratch);
    let rate_milli_max = |counts_cost| {
        let keys = scratch.wanted.iter().map(|it| it.key(&scratch.bytes));
        keys.filter(|key| {
            throttles
                .at(key.throttle)
                .is_some_and(|it| it.counts_cost() == counts_cost)
        })
        .flat_map(|key| throttles.limits_of(key).iter())
        .map(|it| it.max_deliveries.saturating_mul(1_000_000) / it.window_ms.max(1))
        .min()
    };
    Some(LaneDemand {
        key: key.name.to_string(),
        weight: queue.weight_of(number).min(core.config().limits.weight_max),
        priority: if queue.settings().prioritizes_by_key {
            0
        } else {
            key.priority
        },
        ready: if lane.is_throttled() {
            0
        } else {
            lane.ready().into()
        },
        limit: limit_of(queue, &key.name),
        is_at_limit: TenantLimits(queue).free_slots_of(&key.name) == 0,
        rate_milli_max: rate_milli_max(false),
        cost_milli_max: rate_milli_max(true),
    })
}

fn limit_of(queue: &Queue, key: &str) -> Option<u32> {
    let is_paused = queue
        .control(None)
        .pause
        .or_else(|| KeyPauses(queue).of(key))
        .is_some();
    match is_paused || (queue.tenants.as_ref()).is_some_and(|it| it.cooldowns.restricts(key)) {
        true => Some(0),
        false => TenantLimits(queue).key_limit(key),
    }
}
