//! Metrics of the limits of quotas.

use tanda_api::quota::{LimitUse, Quota};
use tanda_model::Resource;

use crate::collections;
use crate::http::prometheus::{
    counter_history::{CounterHistory, CounterOrigin},
    families::{Families, Labels},
};

/// Adds series for at most `limits_max` limits, those closest to their value first.
pub(super) fn add(
    out: &mut Families,
    history: &mut CounterHistory,
    quotas: &[Quota],
    limits_max: usize,
) {
    let mut limits = by_fraction(quotas);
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
    add_refusals(out, history, &limits);
}

/// Adds only the refusals of the limits that each node enforces for its own clients.
pub(super) fn add_local(
    out: &mut Families,
    history: &mut CounterHistory,
    quotas: &[Quota],
    limits_max: usize,
) {
    let local = [
        Resource::Connections,
        Resource::Channels,
        Resource::PublishRate,
    ];
    let mut limits = by_fraction(quotas);
    limits.retain(|(_, limit)| local.iter().any(|it| it.name() == limit.name));
    limits.truncate(limits_max);
    add_refusals(out, history, &limits);
}

fn add_refusals(out: &mut Families, history: &mut CounterHistory, limits: &[(&Quota, &LimitUse)]) {
    let family = out.family(
        "tanda_quota_refusals_total",
        "Requests that a limit refused or paused",
    );
    for (quota, limit) in limits {
        history.add(
            family,
            labels(quota, limit),
            Some((CounterOrigin::default(), limit.refusals)),
        );
    }
}

fn by_fraction(quotas: &[Quota]) -> Vec<(&Quota, &LimitUse)> {
    let limits = quotas.iter().flat_map(|quota| {
        let set = quota.limits.iter().filter(|it| it.limit.is_some());
        set.map(move |limit| (quota, limit))
    });
    let mut limits: Vec<_> = limits.collect();
    collections::sort_by(&mut limits, |a, b| fraction(b.1).total_cmp(&fraction(a.1)));
    limits
}

fn fraction(quota: &LimitUse) -> f64 {
    match quota.limit {
        None | Some(0) => 1.0,
        Some(limit) => quota.used.unwrap_or(0) as f64 / limit as f64,
    }
}

fn labels(quota: &Quota, limit: &LimitUse) -> Labels {
    vec![
        ("kind", quota.kind.to_string()),
        ("name", quota.name.clone()),
        ("limit", limit.name.clone()),
    ]
}
