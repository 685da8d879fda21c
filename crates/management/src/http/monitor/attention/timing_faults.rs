//! Decides which of a queue's timing faults need attention.

use tanda_api::attention::AttentionSubject;
use tanda_model::{Millis, manage::work::TimingFaults};

use super::{
    condition::{Cause, Condition},
    cost_faults,
};
use crate::explain::series::{RARE_THRESHOLDS, RECENT_THRESHOLDS};

/// A job may poll for this long.
const POSTPONED_THRESHOLDS: u64 = 5;

pub(super) fn conditions(
    faults: &TimingFaults,
    now: Millis,
    threshold_ms: u64,
) -> impl Iterator<Item = Condition> {
    let ago = |ms| Millis(now.0.saturating_sub(ms));
    let invalid = faults.invalid_due_times.and_then(|it| {
        let thresholds = if it.has_valid_since {
            RECENT_THRESHOLDS
        } else {
            RARE_THRESHOLDS
        };
        let cause = Cause::InvalidDueTimes {
            messages: it.messages,
        };
        (it.ago_ms <= thresholds * threshold_ms).then(|| cause.since(ago(it.ago_ms)))
    });
    let postponed = faults
        .postponed
        .filter(|it| it.age_ms >= POSTPONED_THRESHOLDS * threshold_ms);
    let postponed = postponed.map(|it| {
        let names = AttentionSubject {
            message_id: Some(it.id.to_string()),
            ..AttentionSubject::default()
        };
        Cause::Postponed { count: it.count }
            .since(ago(it.age_ms))
            .about(names, 1)
    });
    let costs = (faults.costs.as_ref()).map(|it| cost_faults::conditions(it, now, threshold_ms));
    invalid
        .into_iter()
        .chain(postponed)
        .chain(costs.unwrap_or_default())
}
