//! Describes a throttle and its limits.

use serde_json::{Value, json};
use tanda_api::queue::{self, MissingThrottleKey, Throttle};
use tanda_client::admin::{ThrottleLimit, ThrottleSummary};
use tanda_text::{durations, grouped};

use crate::text::key_parts;

/// "100 in 1s".
pub(crate) fn limit(limit: &ThrottleLimit) -> String {
    let window = durations::exact(limit.window_ms);
    format!("{} in {window}", grouped(limit.max_deliveries))
}

/// "100 in 1s, 1,000 in 1m".
pub(crate) fn limits(summary: &ThrottleSummary) -> String {
    let limits: Vec<String> = summary.limits.iter().map(limit).collect();
    limits.join(", ")
}

pub(crate) fn summary_json(summary: &ThrottleSummary) -> Value {
    let missing = if summary.unthrottled_without_key {
        "unthrottled"
    } else {
        "shared"
    };
    let limits = summary
        .limits
        .iter()
        .map(|limit| json!({"max_deliveries": limit.max_deliveries, "window_ms": limit.window_ms}));
    json!({
        "name": summary.name,
        "limits": limits.collect::<Value>(),
        "key": key_parts::json(&summary.key),
        "missing": missing,
        "declaring_subscribers": summary.declaring_subscribers,
    })
}

/// Parses the throttles from an HTTP API response about a queue.
pub(crate) fn summaries(throttles: &[Throttle]) -> Vec<ThrottleSummary> {
    let limit = |it: &queue::ThrottleLimit| ThrottleLimit {
        max_deliveries: it.max_deliveries,
        window_ms: it.window_ms,
    };
    let summary = |it: &Throttle| {
        Some(ThrottleSummary {
            name: it.name.clone(),
            limits: it.limits.iter().map(limit).collect(),
            key: key_parts::throttle_key_of(&it.key)?,
            unthrottled_without_key: it.missing == MissingThrottleKey::Unthrottled,
            declaring_subscribers: it.declaring_subscribers,
        })
    };
    throttles.iter().filter_map(summary).collect()
}
