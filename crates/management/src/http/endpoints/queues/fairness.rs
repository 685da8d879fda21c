//! Adds each fairness key's deliveries to a queue's statistics.

use std::{cmp::Reverse, collections::BTreeMap};

use tanda_api::queue::{FairnessKey, Stats};
use tanda_model::manage::monitor::Served;

use crate::collections::CollectTree;
use crate::http::protocol::Parameter;

pub(super) const PARAMETERS: &[Parameter] = &[
    (
        "top",
        "Returns only this many fairness keys, the busiest and the longest",
    ),
    (
        "fairness_key",
        "Returns only this fairness key, whatever `top` is",
    ),
];

/// With `top`, keeps that many keys: those with the most recent deliveries, even if they have no
/// backlog, and those with the longest backlog.
pub(super) fn add_deliveries(stats: &mut Stats, served: &Served, top: Option<usize>) {
    let mut unlisted: BTreeMap<_, _> = served
        .keys
        .iter()
        .map(|(key, it)| (&**key, *it))
        .collect_tree();
    let count = |key: &mut FairnessKey, reading: tanda_model::Reading| {
        (key.delivered, key.delivery_rate) = reading.into();
        key.share = served.share(reading);
    };
    let keys = &mut stats.fairness_keys;
    // A key has an entry per priority; its deliveries go to the first.
    for key in keys.iter_mut() {
        if let Some(reading) = unlisted.remove(&*key.key) {
            count(key, reading);
        }
    }
    let Some(top) = top else { return };
    for (name, reading) in unlisted
        .into_iter()
        .filter(|(_, reading)| reading.rate_milli > 0)
    {
        let key = FairnessKey {
            key: name.to_owned(),
            ..FairnessKey::default()
        };
        count(keys.push_mut(key), reading);
    }
    stats.fairness_keys_omitted = keys.len().saturating_sub(top) as u64;
    // Ranking by deliveries alone would hide a key that is starved.
    keys.sort_by_key(|it| Reverse(it.pending));
    let by_rate = |a: &FairnessKey, b: &FairnessKey| b.delivery_rate.total_cmp(&a.delivery_rate);
    if let Some(rest) = keys.get_mut(top / 2..) {
        rest.sort_by(by_rate);
    }
    keys.truncate(top);
    keys.sort_by(by_rate);
}

/// Keeps one key, if it has a backlog or recent deliveries.
pub(super) fn select_key(stats: &mut Stats, mut served: Served, key: &str) {
    stats.fairness_keys.retain(|it| it.key == key);
    served.keys.retain(|(name, _)| name == key);
    add_deliveries(stats, &served, Some(usize::MAX));
}
