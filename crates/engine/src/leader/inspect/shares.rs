//! Reports what the fairness keys of a queue could use.

use tanda_model::Millis;
use tanda_model::manage::shares::{LaneDemand, ShareReport};

use crate::leader::core::LeaderCore;
use crate::leader::queue::Queue;
use crate::leader::queue::activity::jobs::Jobs;
use crate::leader::queue::tenants::TenantLimits;
use crate::throttle::entry::Scope;

/// Lanes in one report.
const SLICE_LANES: u32 = 2048;

pub(super) fn report(core: &LeaderCore, queue: &Queue, from: u32, now: Millis) -> ShareReport {
    let (lanes, next) = queue.lanes.some(from, SLICE_LANES);
    let lanes = lanes.filter_map(|(number, lane)| {
        let key = queue.keys.get(number).filter(|it| it.held > 0)?;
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
        })
    });
    let by_key = queue.throttled.applying().filter(|it| it.1 == Scope::Lane);
    let rates = by_key
        .filter_map(|(number, _)| core.throttles.at(number))
        .flat_map(|it| it.rules.limits())
        .map(|it| it.max_deliveries.saturating_mul(1_000_000) / it.window_ms.max(1));
    let has_time = from == 0 && queue.settings().shares_time;
    ShareReport {
        lanes: lanes.collect(),
        next,
        key_rate_milli_max: rates.min(),
        worker_time: has_time.then(|| Jobs::worker_time(queue, now)),
    }
}

fn limit_of(queue: &Queue, key: &str) -> Option<u32> {
    let is_paused = [None, Some(key)]
        .iter()
        .any(|it| queue.control(*it).pause.is_some());
    match is_paused || (queue.tenants.as_ref()).is_some_and(|it| it.cooldowns.restricts(key)) {
        true => Some(0),
        false => TenantLimits(queue).key_limit(key),
    }
}
