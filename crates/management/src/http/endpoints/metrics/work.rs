//! Metrics of the demand, cooldowns and schedules of queues.

use tanda_model::manage::work::WorkStats;

use super::queues::Metric;
use crate::http::prometheus::{
    counter_history::{CounterHistory, CounterOrigin},
    families::{Families, Labels},
};

const GAUGES: [Metric<WorkStats>; 2] = [
    (
        "tanda_queue_cooling_fairness_keys",
        "Fairness keys that have a cooldown",
        |it| it.cooling_keys,
    ),
    ("tanda_queue_schedules", "Schedules", |it| it.schedules),
];

const COUNTERS: [Metric<WorkStats>; 3] = [
    (
        "tanda_queue_messages_postponed_total",
        "Deliveries that a consumer postponed",
        |it| it.postponed,
    ),
    (
        "tanda_queue_due_header_invalid_total",
        "Messages whose due-header had an invalid value",
        |it| it.invalid_due_headers,
    ),
    (
        "tanda_queue_schedule_misses_total",
        "Occurrences of schedules that were refused or late",
        |it| it.schedule_misses,
    ),
];

/// A queue that has series of its own.
pub(super) struct WorkRow {
    pub(super) labels: Labels,
    pub(super) source: Option<CounterOrigin>,
    /// `None` if the queue is unavailable.
    pub(super) stats: Option<WorkStats>,
}

pub(super) fn add_queues(out: &mut Families, history: &mut CounterHistory, rows: &[WorkRow]) {
    let known = || rows.iter().filter_map(|it| Some((&it.labels, it.stats?)));
    let help = "Messages that would be in flight with unlimited consumers";
    let family = out.family("tanda_queue_demand", help);
    // An unknown demand has no series, because 0 would stop the workers.
    for (labels, demand) in known().filter_map(|(labels, it)| Some((labels, it.demand?))) {
        family.add(labels.clone(), demand.demand as f64);
    }
    for (name, help, value) in GAUGES {
        let family = out.family(name, help);
        for (labels, stats) in known() {
            family.add(labels.clone(), value(&stats) as f64);
        }
    }
    for (name, help, value) in COUNTERS {
        let family = out.family(name, help);
        for row in rows {
            let reading = row.source.zip(row.stats.as_ref().map(value));
            history.add(family, row.labels.clone(), reading);
        }
    }
}
