//! Decides which of a queue's faults in costs need attention.

use tanda_api::attention::AttentionSubject;
use tanda_model::{
    Millis,
    cost::{CostFault, CostFaults},
};

use super::condition::{Cause, Condition, CostCause};
use crate::explain::series::RARE_THRESHOLDS;

pub(super) fn conditions(faults: &CostFaults, now: Millis, threshold_ms: u64) -> Vec<Condition> {
    let condition = |cause, last: Option<CostFault>, throttle: Option<&String>| {
        let ago_ms = last.map_or(0, |it| it.ago_ms);
        let names = AttentionSubject {
            message_id: last.map(|it| it.message.to_string()),
            throttle: throttle.cloned(),
            ..AttentionSubject::default()
        };
        let since = Millis(now.0.saturating_sub(ago_ms));
        (ago_ms <= RARE_THRESHOLDS * threshold_ms)
            .then(|| Cause::Cost(cause).since(since).about(names, 0))
    };
    let mut all = Vec::new();
    if faults.lacks_header {
        all.extend(condition(CostCause::NoHeader, None, None));
    } else if let last @ Some(CostFault { deliveries, .. }) = faults.missing {
        all.extend(condition(CostCause::Missing { deliveries }, last, None));
    }
    if let last @ Some(CostFault { deliveries, .. }) = faults.invalid {
        all.extend(condition(CostCause::Invalid { deliveries }, last, None));
    }
    if let Some((last, throttle)) = &faults.above_limit {
        let cause = CostCause::AboveLimit {
            deliveries: last.deliveries,
            cost: last.cost,
        };
        all.extend(condition(cause, Some(*last), Some(throttle)));
    }
    all
}
