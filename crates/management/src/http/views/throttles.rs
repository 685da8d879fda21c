//! Describes a throttle.

use tanda_api::queue;
use tanda_model::{MissingThrottleKey, ThrottleSummary};

use crate::{
    definitions::overrides::{limit_json, unit_json},
    queue_config,
};

pub(crate) fn describe(summary: &ThrottleSummary) -> queue::Throttle {
    let missing = match summary.missing {
        MissingThrottleKey::SharedBucket => queue::MissingThrottleKey::SharedBucket,
        MissingThrottleKey::Unthrottled => queue::MissingThrottleKey::Unthrottled,
    };
    queue::Throttle {
        name: summary.name.clone(),
        limits: summary.limits.iter().map(limit_json).collect(),
        key: queue_config::key(&summary.key),
        missing,
        counts: unit_json(summary.counts),
        declaring_subscribers: summary.subscribers,
    }
}
