//! Metrics of the limits of quotas.

use tanda_api::quota::{LimitUse, Quota};

use super::families::{Families, Labels};

/// Adds series for at most `limits_max` limits, those closest to their value first.
pub(super) fn add(out: &mut Families, quotas: &[Quota], limits_max: usize) {
    let limits = quotas.iter().flat_map(|quota| {
        let set = quota.limits.iter().filter(|it| it.limit.is_some());
        set.map(move |limit| (quota, limit))
    });
    let mut limits: Vec<_> = limits.collect();
    limits.sort_by(|a, b| fraction(b.1).total_cmp(&fraction(a.1)));
    out.one(
        "tanda_metrics_omitted_quota_limits",
        "Limits of quotas without series",
        limits.len().saturating_sub(limits_max) as u64,
    );
    limits.truncate(limits_max);
    let mut family = |name, help, value: fn(&LimitUse) -> Option<u64>| {
        let family = out.family(name, help);
        for (quota, limit) in &limits {
            family.add(labels(quota, limit), value(limit).unwrap_or(0) as f64);
        }
    };
    family("tanda_quota_limit", "The value of a limit", |it| it.limit);
    family(
        "tanda_quota_used",
        "The use that counts against a limit",
        |it| it.used,
    );
    let help = "Requests that a limit refused or paused";
    family("tanda_quota_refusals_total", help, |it| Some(it.refusals));
}

fn fraction(it: &LimitUse) -> f64 {
    match it.limit {
        None | Some(0) => 1.0,
        Some(limit) => it.used.unwrap_or(0) as f64 / limit as f64,
    }
}

fn labels(quota: &Quota, limit: &LimitUse) -> Labels {
    vec![
        ("kind", quota.kind.to_string()),
        ("name", quota.name.clone()),
        ("limit", limit.name.clone()),
    ]
}
