//! Describes a throttle and its limits.

use serde_json::{Value, json};
use tanda_api::queue::{self, MissingThrottleKey, Throttle, ThrottleCounts};
use tanda_api::throttle::ThrottleOverride;
use tanda_client::admin::{ThrottleLimit, ThrottleSummary};
use tanda_text::{durations, grouped};

use crate::connect::segment;
use crate::text::{Table, key_parts, printable};

/// "100 in 1s".
pub(crate) fn limit(limit: &ThrottleLimit) -> String {
    let window = durations::exact(limit.window_ms);
    format!("{} in {window}", grouped(limit.max_deliveries))
}

/// "100 in 1s, 1,000 in 1m", after "cost" if the throttle counts that.
pub(crate) fn limits(summary: &ThrottleSummary, counts: &ThrottleCounts) -> String {
    let limits: Vec<String> = summary.limits.iter().map(limit).collect();
    let unit = if *counts == ThrottleCounts::Cost {
        "cost "
    } else {
        ""
    };
    format!("{unit}{}", limits.join(", "))
}

/// Like [`limits`], for limits from the HTTP API.
pub(crate) fn listed_limits(all: &[queue::ThrottleLimit]) -> String {
    let limits: Vec<_> = all.iter().map(|it| limit(&from_api(it))).collect();
    limits.join(", ")
}

/// The values of a bucket, one per part of the key.
pub(crate) fn bucket_values(values: &[String]) -> String {
    if values.is_empty() {
        return "(all jobs)".to_owned();
    }
    let shown = values.iter().map(|value| match value.as_str() {
        "" => "\"\"".to_owned(),
        value => printable(value.as_bytes()),
    });
    shown.collect::<Vec<_>>().join(" ")
}

pub(crate) fn overrides_table(all: &[ThrottleOverride]) -> Table {
    let mut table = Table::new(&["THROTTLE", "BUCKET", "OVERRIDE"], &[]);
    for it in all {
        table.row([
            printable(it.throttle.as_bytes()),
            bucket_values(&it.bucket),
            listed_limits(&it.limits),
        ]);
    }
    table
}

/// The route that sets the limits of a bucket.
pub(crate) fn limits_path(throttle: &str, vhost: Option<&str>) -> String {
    format!(
        "/api/tanda/throttles/{}/limits{}",
        segment(throttle),
        vhost_query(vhost)
    )
}

pub(crate) fn vhost_query(vhost: Option<&str>) -> String {
    vhost
        .map(|it| format!("?vhost={}", segment(it)))
        .unwrap_or_default()
}

pub(crate) fn summary_json(summary: &ThrottleSummary, counts: &ThrottleCounts) -> Value {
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
        "counts": counts,
        "declaring_subscribers": summary.declaring_subscribers,
    })
}

/// Parses the throttles from an HTTP API response about a queue.
pub(crate) fn summaries(throttles: &[Throttle]) -> Vec<(ThrottleSummary, ThrottleCounts)> {
    let summary = |it: &Throttle| {
        Some(ThrottleSummary {
            name: it.name.clone(),
            limits: it.limits.iter().map(from_api).collect(),
            key: key_parts::throttle_key_of(&it.key)?,
            unthrottled_without_key: it.missing == MissingThrottleKey::Unthrottled,
            declaring_subscribers: it.declaring_subscribers,
        })
    };
    throttles
        .iter()
        .filter_map(|it| Some((summary(it)?, it.counts.clone())))
        .collect()
}

const fn from_api(limit: &queue::ThrottleLimit) -> ThrottleLimit {
    ThrottleLimit {
        max_deliveries: limit.max_deliveries,
        window_ms: limit.window_ms,
    }
}
