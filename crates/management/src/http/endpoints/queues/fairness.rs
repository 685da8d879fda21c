//! Adds each fairness key's deliveries and jobs to a queue's statistics.

use std::{cmp::Reverse, collections::BTreeMap};

use tanda_api::queue::{Durations, FairnessKey, Stats, TenantJobs};
use tanda_model::manage::{
    monitor::Served,
    outcomes::{self, JobReport, KeyJobs},
};

use crate::collections::CollectTree;
use crate::http::protocol::Parameter;

pub(super) const PARAMETERS: &[Parameter] = &[
    (
        "top",
        "Returns only this many tenants: the longest, the failing and the busiest",
    ),
    (
        "fairness_key",
        "Returns only this tenant, whatever `top` is",
    ),
];

/// A key without messages stays listed for this long after a failure that no success has followed.
const FAILURE_LISTED_MS: u64 = 600_000;

/// What the queue has counted for its keys.
pub(super) struct KeyActivity {
    pub(super) served: Served,
    pub(super) jobs: Box<JobReport>,
}

impl KeyActivity {
    /// The keys that have counts. One can occur twice.
    pub(super) fn keys(&self) -> impl Iterator<Item = &String> {
        let served = self.served.keys.iter().map(|(key, _)| key);
        let waiting = self.jobs.longest_wait.iter().map(|it| &it.key);
        served
            .chain(self.jobs.keys.iter().map(|it| &it.key))
            .chain(waiting)
    }

    /// With `top`, keeps that many keys: those with the longest backlog, and then the failing and
    /// the busiest ones, even if they have no ready message.
    pub(super) fn add_to(&self, stats: &mut Stats, top: Option<usize>) {
        let served = self.served.keys.iter().map(|(key, it)| (&**key, *it));
        let mut unlisted: BTreeMap<_, _> = served.collect_tree();
        for it in &self.jobs.keys {
            unlisted.entry(&it.key).or_default();
        }
        let count = |key: &mut FairnessKey, reading: tanda_model::Reading| {
            (key.delivered, key.delivery_rate) = reading.into();
            key.share = self.served.share(reading);
            key.jobs = self.jobs.key(&key.key).map(describe);
        };
        let keys = &mut stats.fairness_keys;
        // A key has an entry per priority; its counts go to the first.
        for key in keys.iter_mut() {
            if let Some(reading) = unlisted.remove(&*key.key) {
                count(key, reading);
            }
        }
        unlisted.retain(|key, reading| {
            top.is_some() && (reading.rate_milli > 0 || self.jobs.key(key).is_some_and(is_notable))
        });
        for (name, reading) in unlisted {
            let key = FairnessKey {
                key: name.to_owned(),
                ..FairnessKey::default()
            };
            count(keys.push_mut(key), reading);
        }
        if let Some(wait) = &self.jobs.longest_wait
            && let Some(key) = keys.iter_mut().find(|it| it.key == wait.key)
        {
            key.longest_wait_ms = Some(wait.waited_ms);
        }
        if let Some(top) = top {
            stats.fairness_keys_omitted = keys.len().saturating_sub(top) as u64;
            keep_top(keys, top);
        }
    }

    /// Keeps one key, if it has messages, recent deliveries or recent failures.
    pub(super) fn select(mut self, stats: &mut Stats, key: &str) {
        stats.fairness_keys.retain(|it| it.key == key);
        self.served.keys.retain(|(name, _)| name == key);
        self.jobs.keys.retain(|it| it.key == key);
        self.add_to(stats, Some(usize::MAX));
    }
}

fn is_notable(key: &KeyJobs) -> bool {
    key.messages > 0 || (key.streak).is_some_and(|it| it.last_ago_ms < FAILURE_LISTED_MS)
}

/// Ranking by deliveries alone would hide a key that is starved, or whose jobs wait for retries.
fn keep_top(keys: &mut Vec<FairnessKey>, top: usize) {
    let by_rate = |a: &FairnessKey, b: &FairnessKey| b.delivery_rate.total_cmp(&a.delivery_rate);
    let failures = |it: &FairnessKey| it.jobs.as_ref().map_or(0, |it| it.failed_in_a_row);
    keys.sort_by_key(|it| Reverse(it.pending));
    if let Some(rest) = keys.get_mut(top / 2..) {
        rest.sort_by(|a, b| failures(b).cmp(&failures(a)).then_with(|| by_rate(a, b)));
    }
    keys.truncate(top);
    keys.sort_by(by_rate);
}

fn describe(key: &KeyJobs) -> TenantJobs {
    let durations = |outcomes::Durations { count, total_ms }| Durations { count, total_ms };
    TenantJobs {
        messages: key.messages,
        completed: key.jobs.completed,
        failed: key.jobs.failed,
        failed_in_a_row: key.streak.map_or(0, |it| it.failures),
        deferred: key.jobs.deferred,
        waiting_time: durations(key.jobs.wait),
        job_time: durations(key.jobs.run),
    }
}
