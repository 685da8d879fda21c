//! Adds up the steps of a redrive.

use std::collections::BTreeMap;

use tanda_api::redrive::{Destination, Job as Task, Skipped};
use tanda_model::manage::browse::{RedriveProgress, Skip};

/// Further destinations are counted without their names.
const NAMES_MAX: usize = 100;

#[derive(Default)]
pub(super) struct Tally {
    examined: u64,
    moved: u64,
    destinations: BTreeMap<String, u64>,
    skipped: BTreeMap<(Skip, Option<String>), u64>,
    has_left_batches: bool,
}

impl Tally {
    pub(super) fn add(&mut self, step: &RedriveProgress, may_write: impl Fn(&str) -> bool) {
        self.examined += step.examined;
        for (queue, load) in &step.moved {
            self.moved += load.messages;
            if self.destinations.len() < NAMES_MAX || self.destinations.contains_key(queue) {
                *self.destinations.entry(queue.clone()).or_default() += load.messages;
            }
        }
        for (key, count) in &step.skipped {
            if key.0 == Skip::OutsideBatch {
                self.has_left_batches = true;
                continue;
            }
            let mut key = key.clone();
            // A caller without the permission must not learn whether the queue exists.
            if key.0 == Skip::Missing && key.1.as_deref().is_some_and(|it| !may_write(it)) {
                key.0 = Skip::Forbidden;
            }
            if self.skipped.len() >= NAMES_MAX && !self.skipped.contains_key(&key) {
                key.1 = None;
            }
            *self.skipped.entry(key).or_default() += count;
        }
    }

    pub(super) fn write(&self, task: &mut Task) {
        task.examined = self.examined;
        task.moved = self.moved;
        task.skipped = self.skipped.values().sum();
        task.matched = task.moved + task.skipped;
        let destinations = self.destinations.iter().map(|(queue, count)| Destination {
            queue: queue.clone(),
            count: *count,
        });
        task.destinations = destinations.collect();
        let skipped = self.skipped.iter().map(|((skip, queue), count)| {
            let (reason, message) = describe(*skip, queue.as_deref().unwrap_or("the destination"));
            Skipped {
                reason: reason.to_owned(),
                queue: queue.clone(),
                count: *count,
                message,
            }
        });
        task.skipped_reasons = skipped.collect();
        let warning =
            (self.has_left_batches && self.moved > 0).then(|| describe(Skip::OutsideBatch, "").1);
        task.warnings = Vec::from_iter(warning);
    }
}

/// A reason's code and its explanation.
fn describe(skip: Skip, queue: &str) -> (&'static str, String) {
    match skip {
        Skip::NoDestination => (
            "no_destination",
            "they have no x-death header; name a destination".to_owned(),
        ),
        Skip::Missing => (
            "destination_missing",
            format!("{queue} does not exist; declare it, or name another destination"),
        ),
        Skip::Forbidden => (
            "destination_forbidden",
            format!("you may not write to {queue}; ask an administrator for the permission"),
        ),
        Skip::Full => (
            "destination_full",
            format!("{queue} is at its length limit; redrive again when it has room"),
        ),
        Skip::Refused => (
            "destination_refuses",
            format!(
                "{queue} is the source or a Fila dead-letter queue, or does not accept their size \
                 or keys; name another destination"
            ),
        ),
        Skip::InUse => (
            "in_use",
            "a consumer, throttle, script or dead-letter exchange holds them; redrive again later"
                .to_owned(),
        ),
        Skip::Unreadable => (
            "unreadable",
            "the broker cannot read them from the disk; see `tanda health`".to_owned(),
        ),
        Skip::Unclassified => (
            "unclassified",
            "no script has classified them yet; --reclassify parked lets the script try".to_owned(),
        ),
        Skip::ScriptFailed => (
            "script_failed",
            format!("the on_enqueue script of {queue} failed on them"),
        ),
        Skip::CancelledBatch => (
            "batch_cancelled",
            "their batch was cancelled; remove them, or send them again as new jobs".to_owned(),
        ),
        Skip::OutsideBatch => (
            "outside_batch",
            "a job whose batch has ended or is gone runs outside any batch, and causes no final job"
                .to_owned(),
        ),
    }
}
