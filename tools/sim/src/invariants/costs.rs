//! The costs in any window of a throttle stay within its limit, across queues and leaders.
//!
//! Like [`super::throttles`], this checks the times of leases.

use std::collections::BTreeMap;

use crate::costs::meter::Meter;
use crate::costs::throttle::ThrottleKey;
use crate::coverage::Skippable;
use crate::failure::Check;
use crate::history::History;
use crate::history::batches::BatchHistory;

pub(crate) fn when_drained(run: &History, history: &BatchHistory) -> Check {
    let limit = history.throttle.limit;
    // Deliveries arrive out of lease order.
    let mut leases = Vec::from_iter(history.leased());
    leases.sort_by_key(|it| it.0);
    let mut buckets = BTreeMap::new();
    for (start, job) in leases {
        let key = (history.throttle.key != ThrottleKey::None).then_some(&job.batch.fairness_key);
        let new = || (Meter::new(limit, 1), start);
        let (meter, previous) = buckets.entry(key).or_insert_with(new);
        meter.on_delivery(start, job.cost)?;
        // Counts the charges that a new leader had to know.
        let window = *previous..start.min(previous.after_ms(limit.window_ms));
        if run.leaders.changes.iter().any(|it| window.contains(it)) {
            run.checks.skips(Skippable::COST_WINDOWS, false);
        }
        *previous = start;
    }
    Ok(())
}
