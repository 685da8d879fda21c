//! The leader's index of overrides, which are stored as parameters.
//!
//! All buckets of a throttle keep the history that any of its overrides needs. The records of
//! charges name that history like a declared limit's, so replay needs no override.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::throttle::overrides::ThrottleOverride;
use tanda_model::{ThrottleLimit, ThrottleUnit, VhostId};

use super::buckets::BucketKey;
use super::declarations::Variants;
use super::entry::Throttle;
use super::history::EXACT_MAX;
use super::registry::Throttles;
use super::values;

/// The most windows in the overrides of one throttle; each adds cost to every bucket.
pub(crate) const WINDOWS_MAX: usize = 8;

/// The limits that apply to one bucket. A limit can occur twice.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BucketLimits<'a> {
    pub(super) of_override: &'a [ThrottleLimit],
    declared: &'a [ThrottleLimit],
}

impl<'a> BucketLimits<'a> {
    pub(crate) fn iter(self) -> impl Iterator<Item = &'a ThrottleLimit> + Clone {
        self.of_override.iter().chain(self.declared)
    }

    pub(crate) fn lowest(self) -> u64 {
        self.iter()
            .map(|it| it.max_deliveries)
            .min()
            .unwrap_or(u64::MAX)
    }

    pub(crate) fn longest_ms(self) -> u64 {
        self.iter().map(|it| it.window_ms).max().unwrap_or(0)
    }

    pub(crate) const fn is_overridden(self) -> bool {
        !self.of_override.is_empty()
    }
}

/// A virtual host, and the name that its overrides give a throttle.
type TableKey = (VhostId, String);

#[derive(Debug, Default)]
pub(crate) struct Overrides {
    tables: BTreeMap<TableKey, Table>,
    /// By the qualified name of a throttle.
    targets: BTreeMap<String, TableKey>,
    /// The tables with overrides that lack a unit, and may be able to get one.
    unchecked: BTreeSet<TableKey>,
}

/// The overrides of one name.
#[derive(Debug, Default)]
struct Table {
    /// By the encoded values of a bucket.
    buckets: BTreeMap<Vec<u8>, (Vec<ThrottleLimit>, Option<ThrottleUnit>)>,
    /// Those of them that have no unit.
    without_unit: BTreeSet<Vec<u8>>,
    /// The number of limits for each result of [`history_limit`].
    histories: BTreeMap<ThrottleLimit, usize>,
}

impl Overrides {
    /// Sets or deletes an override. Returns the qualified names of the throttles that it affects.
    pub(crate) fn set(
        &mut self,
        vhost: VhostId,
        vhost_name: &str,
        entry: ThrottleOverride,
    ) -> Vec<String> {
        let targets = ThrottleOverride::targets(&entry.throttle, vhost, vhost_name);
        let key = (vhost, entry.throttle);
        let table = self.tables.entry(key.clone()).or_default();
        table.set(values::encode(&entry.bucket), entry.limits, entry.counts);
        if !table.without_unit.is_empty() {
            self.unchecked.insert(key.clone());
        }
        if table.buckets.is_empty() {
            self.tables.remove(&key);
            for name in &targets {
                if self.targets.get(name) == Some(&key) {
                    self.targets.remove(name);
                }
            }
        } else {
            self.targets
                .extend(targets.iter().map(|it| (it.clone(), key.clone())));
        }
        targets
    }

    pub(crate) fn count_of(&self, vhost: VhostId) -> usize {
        let tables = self.tables.range((vhost, String::new())..);
        let own = tables.take_while(|(key, _)| key.0 == vhost);
        own.map(|(_, table)| table.buckets.len()).sum()
    }

    pub(super) fn on_vhost_deleted(&mut self, vhost: VhostId) {
        self.tables.retain(|key, _| key.0 != vhost);
        self.targets.retain(|_, key| key.0 != vhost);
    }

    /// Call when the declarations of a qualified name have changed. Returns whether the name has an
    /// override without a unit.
    pub(super) fn check_units_of(&mut self, throttle: &str) -> bool {
        let lacks_unit = (self.table(throttle)).is_some_and(|it| !it.without_unit.is_empty());
        if lacks_unit {
            self.unchecked.extend(self.targets.get(throttle).cloned());
        }
        lacks_unit
    }

    pub(crate) fn has_unchecked_units(&self) -> bool {
        !self.unchecked.is_empty()
    }

    /// Some overrides of one name that lack a unit. Setting one of them lists the others again.
    pub(crate) fn take_unchecked(&mut self, most: usize) -> Vec<(VhostId, ThrottleOverride)> {
        let key = self.unchecked.pop_first();
        let Some(((vhost, name), table)) = key.and_then(|it| self.tables.get_key_value(&it)) else {
            return Vec::new();
        };
        let entries = table.without_unit.iter().take(most).filter_map(|bucket| {
            let entry = ThrottleOverride {
                throttle: name.clone(),
                bucket: values::texts(bucket),
                limits: table.buckets.get(bucket)?.0.clone(),
                counts: None,
            };
            Some((*vhost, entry))
        });
        entries.collect()
    }

    /// The windows of a throttle's overrides if `entry` were set.
    pub(crate) fn windows_with(&self, vhost: VhostId, entry: &ThrottleOverride) -> Vec<u64> {
        let mut windows: Vec<_> = entry.limits.iter().map(|it| it.window_ms).collect();
        if let Some(table) = self.tables.get(&(vhost, entry.throttle.clone())) {
            let old = table.buckets.get(&values::encode(&entry.bucket));
            for (limit, count) in &table.histories {
                let replaced = old.into_iter().flat_map(|it| &it.0).map(history_limit);
                if *count > replaced.filter(|it| it == limit).count() {
                    windows.push(limit.window_ms);
                }
            }
        }
        windows.sort_unstable();
        windows.dedup();
        windows
    }

    pub(super) fn limits_of<'a>(
        all: &'a Throttles,
        throttle: &'a Throttle,
        key: BucketKey<'_>,
    ) -> BucketLimits<'a> {
        if throttle.rules.has_overrides()
            && !key.shared
            && let Some(table) = all.overrides.table(&throttle.name)
            && let Some((limits, unit)) = table.buckets.get(key.values)
            && unit.map_or_else(
                || !Variants::new(all, &throttle.name).has_other_unit(throttle.counts),
                |it| it == throttle.counts,
            )
        {
            return BucketLimits {
                of_override: limits,
                declared: throttle.rules.of_consumers(),
            };
        }
        BucketLimits {
            of_override: &[],
            declared: throttle.rules.limits(),
        }
    }

    /// The limits whose history serves all overrides of a throttle.
    pub(super) fn history_limits(&self, throttle: &str) -> Vec<ThrottleLimit> {
        let table = self.table(throttle).into_iter();
        table.flat_map(|it| it.histories.keys().copied()).collect()
    }

    fn table(&self, throttle: &str) -> Option<&Table> {
        self.tables.get(self.targets.get(throttle)?)
    }
}

impl Table {
    fn set(&mut self, bucket: Vec<u8>, limits: Vec<ThrottleLimit>, unit: Option<ThrottleUnit>) {
        self.without_unit.remove(&bucket);
        for old in self.buckets.remove(&bucket).iter().flat_map(|it| &it.0) {
            self.histories
                .entry(history_limit(old))
                .and_modify(|count| *count -= 1);
        }
        for new in &limits {
            *self.histories.entry(history_limit(new)).or_default() += 1;
        }
        self.histories.retain(|_, count| *count > 0);
        if !limits.is_empty() {
            self.without_unit
                .extend(unit.is_none().then(|| bucket.clone()));
            self.buckets.insert(bucket, (limits, unit));
        }
    }
}

/// The slots of a window serve any limit, and their memory does not grow with a job's cost.
const fn history_limit(limit: &ThrottleLimit) -> ThrottleLimit {
    ThrottleLimit {
        window_ms: limit.window_ms,
        max_deliveries: EXACT_MAX + 1,
    }
}
