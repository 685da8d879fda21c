//! Lists the overrides of throttles, and converts them between JSON and the engine's form.

use serde::Deserialize;
use serde_json::Value;
use tanda_api::{queue, throttle as api};
use tanda_model::{
    ThrottleLimit, ThrottleUnit, VhostId,
    manage::policy::{ListThrottleOverrides, ThrottleOverride},
};
use tanda_runtime::client::{ClientError, LocalClient};

use super::{
    InVhost,
    entry::{Entry, Object, Rejection},
};
use crate::{
    arguments,
    listing::{self, ByVhost},
};

pub(super) const LIST: &str = "tanda_throttle_limits";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StrictLimit {
    max_deliveries: u64,
    window_ms: u64,
}

/// By throttle and bucket. `value` selects the buckets that have it in some part.
pub(crate) async fn list(
    client: &LocalClient,
    vhost: Option<VhostId>,
    value: Option<&str>,
) -> Result<ByVhost<ThrottleOverride>, ClientError> {
    let value = value.map(str::to_owned);
    let all = client.ask(ListThrottleOverrides { vhost, value }).await?;
    listing::grouped(all, |a, b| {
        (&a.throttle, &a.bucket).cmp(&(&b.throttle, &b.bucket))
    })
    .await
}

/// Reads the body of a request.
pub(crate) fn parse(vhost: &str, throttle: &str, body: Object) -> Result<ThrottleOverride, String> {
    let mut entry = Entry::new(body);
    read_fields(vhost, throttle, entry.take("bucket"), &mut entry)
}

/// Reads an entry of [`LIST`].
pub(super) fn read(entry: &mut Entry) -> Result<InVhost<ThrottleOverride>, Rejection> {
    let vhost = entry.text_or("vhost", "/")?;
    let bucket = entry
        .take("bucket")
        .ok_or_else(|| "\"bucket\" is missing; use [] for a throttle without a key".to_owned())?;
    let found = read_fields(&vhost, &entry.text("throttle")?, Some(bucket), entry)?;
    if found.limits.is_empty() {
        return Err("\"limits\" is empty; add a limit, or remove the entry"
            .to_owned()
            .into());
    }
    Ok((vhost, found))
}

fn read_fields(
    vhost: &str,
    throttle: &str,
    bucket: Option<Value>,
    entry: &mut Entry,
) -> Result<ThrottleOverride, String> {
    let mut limits = entry.take("limits").unwrap_or_default();
    let counts = entry
        .take("counts")
        .filter(|it| !it.is_null())
        .map(|given| {
            let unit = ThrottleUnit::ALL.into_iter().find(|it| given == it.name());
            unit.ok_or_else(|| {
                format!("\"counts\" must be \"deliveries\" or \"cost\", not {given}")
            })
        });
    entry.deny_unread("bucket, limits and counts")?;
    let bucket = bucket.map(|it| {
        Vec::deserialize(&it)
            .map_err(|_type| format!("\"bucket\" must be an array of strings, not {it}"))
    });
    arguments::whole_floats_to_integers(&mut limits);
    let limits = Vec::<StrictLimit>::deserialize(&limits).map_err(|error| {
        format!("\"limits\" must be an array of objects with max_deliveries and window_ms: {error}")
    })?;
    let limits = limits.iter().map(|it| ThrottleLimit {
        window_ms: it.window_ms,
        max_deliveries: it.max_deliveries,
    });
    let mut found = ThrottleOverride {
        throttle: ThrottleOverride::plain_name(throttle, vhost).to_owned(),
        bucket: bucket.transpose()?.unwrap_or_default(),
        limits: limits.collect(),
        counts: counts.transpose()?,
    };
    found.limits.sort_unstable();
    found.limits.dedup();
    found
        .check()
        .map_err(|problem| format!("bucket {:?}: {problem}", found.bucket))?;
    Ok(found)
}

pub(crate) fn to_json(vhost: Option<&str>, entry: &ThrottleOverride) -> api::ThrottleOverride {
    api::ThrottleOverride {
        vhost: vhost.map(str::to_owned),
        throttle: entry.throttle.clone(),
        bucket: entry.bucket.clone(),
        limits: entry.limits.iter().map(limit_json).collect(),
        counts: entry.counts.map(unit_json),
    }
}

pub(crate) const fn unit_json(unit: ThrottleUnit) -> queue::ThrottleCounts {
    match unit {
        ThrottleUnit::Deliveries => queue::ThrottleCounts::Deliveries,
        ThrottleUnit::Cost => queue::ThrottleCounts::Cost,
    }
}

pub(crate) const fn limit_json(limit: &ThrottleLimit) -> queue::ThrottleLimit {
    queue::ThrottleLimit {
        max_deliveries: limit.max_deliveries,
        window_ms: limit.window_ms,
    }
}
