//! Describes a throttle.

use tanda_api::queue;
use tanda_model::{MissingThrottleKey, ThrottleLimit, ThrottleSummary};

use crate::queue_config;

pub(crate) fn describe(summary: &ThrottleSummary) -> queue::Throttle {
    let limit = |limit: &ThrottleLimit| queue::ThrottleLimit {
        max_deliveries: limit.max_deliveries,
        window_ms: limit.window_ms,
    };
    let missing = match summary.missing {
        MissingThrottleKey::SharedBucket => queue::MissingThrottleKey::SharedBucket,
        MissingThrottleKey::Unthrottled => queue::MissingThrottleKey::Unthrottled,
    };
    queue::Throttle {
        name: summary.name.clone(),
        limits: summary.limits.iter().map(limit).collect(),
        key: queue_config::key(&summary.key),
        missing,
        declaring_subscribers: summary.subscribers,
    }
}
