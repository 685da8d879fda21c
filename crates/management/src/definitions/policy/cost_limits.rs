//! Finds the changes after which a job can cost more than a shared bucket allows.

use tanda_model::{
    KeyKind, KeyPart, MissingThrottleKey::SharedBucket, ThrottleLimit, ThrottleSpec, ThrottleUnit,
    manage::policy::ThrottleOverride, settings::QueueSettings,
};

/// Whether a throttle dead-letters a job above its limit. In a tenant's own bucket, the job runs.
pub(crate) fn counts_shared_cost(counts: ThrottleUnit, key: &[KeyPart]) -> bool {
    let is_tenant = |it: &KeyPart| it.kind == KeyKind::FairnessKey && it.name.is_empty();
    counts == ThrottleUnit::Cost && (key.is_empty() || !key.iter().all(is_tenant))
}

/// The override of one bucket before and after a change. Without limits, it does not exist.
pub(super) struct OverrideChange {
    pub(super) old: ThrottleOverride,
    pub(super) new: ThrottleOverride,
}

/// A throttle that allows a job less than before.
pub(super) struct LoweredLimit<'a> {
    pub(super) throttle: &'a str,
    pub(super) cost_max: u64,
}

impl<'a> LoweredLimit<'a> {
    /// A throttle counts as lowered if it is new, covers more jobs or reads other costs.
    pub(super) fn of_settings(old: &QueueSettings, new: &'a QueueSettings) -> Option<Self> {
        let header = |it: &QueueSettings| it.costs.as_ref()?.header.clone();
        let has_new_costs = header(new).is_some() && header(new) != header(old);
        shared(new).find_map(|spec| {
            let cost_max = smallest(&spec.limits)?;
            let before = declared(old, spec).filter(|_| !has_new_costs);
            let is_lower = before.is_none_or(|before| cost_max < before);
            is_lower.then_some(Self {
                throttle: &spec.name,
                cost_max,
            })
        })
    }

    pub(super) fn of_overrides(
        vhost: &str,
        settings: &'a QueueSettings,
        changes: &[OverrideChange],
    ) -> Option<Self> {
        shared(settings).find_map(|spec| {
            let name = ThrottleOverride::plain_name(&spec.name, vhost);
            let default = declared(settings, spec)?;
            let in_effect = |it: &ThrottleOverride| {
                let counts_cost = it.counts != Some(ThrottleUnit::Deliveries);
                let limit = smallest(&it.limits).filter(|_| counts_cost);
                limit.unwrap_or(default)
            };
            let change = changes.iter().find(|it| {
                it.new.throttle == name
                    && it.new.bucket.len() == spec.key.len()
                    && in_effect(&it.new) < in_effect(&it.old)
            })?;
            Some(Self {
                throttle: &spec.name,
                cost_max: in_effect(&change.new),
            })
        })
    }
}

/// The highest cost that a queue and its policies allow in the buckets of `spec`.
fn declared(settings: &QueueSettings, spec: &ThrottleSpec) -> Option<u64> {
    let same = shared(settings).filter(|it| it.name == spec.name && it.key == spec.key);
    let covering = same.filter(|it| [spec.missing, SharedBucket].contains(&it.missing));
    covering.filter_map(|it| smallest(&it.limits)).min()
}

fn shared(settings: &QueueSettings) -> impl Iterator<Item = &ThrottleSpec> {
    let all = settings.throttles.iter().flat_map(|it| it.iter());
    all.filter(|it| counts_shared_cost(it.counts, &it.key))
}

/// A job must fit every limit, whatever its window.
fn smallest(limits: &[ThrottleLimit]) -> Option<u64> {
    limits.iter().map(|it| it.max_deliveries).min()
}
