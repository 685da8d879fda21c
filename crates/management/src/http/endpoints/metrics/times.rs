//! Metrics of the waits and run times of queues, and of their job types.

use tanda_model::manage::times::{QueueTimes, TypeCounts};

use super::queues::Metric;
use crate::http::prometheus::families::{Families, Labels};

const COUNTERS: [Metric<TypeCounts>; 4] = [
    (
        "tanda_job_type_delivered_total",
        "Deliveries of a type",
        |it| it.delivered,
    ),
    (
        "tanda_job_type_completed_total",
        "Completed deliveries of a type",
        |it| it.completed,
    ),
    (
        "tanda_job_type_failed_total",
        "Failed deliveries of a type",
        |it| it.failed,
    ),
    (
        "tanda_job_type_dead_lettered_total",
        "Dead letters of a type",
        |it| it.dead_lettered,
    ),
];

/// These series restart with each leader. At most `types_max` types of all queues get series, and
/// the queues take turns.
pub(super) fn add(out: &mut Families, queues: &[(Labels, &QueueTimes)], types_max: usize) {
    let with = |labels: &Labels, name, value: &str| {
        let mut labels = labels.clone();
        labels.push((name, value.to_owned()));
        labels
    };
    if queues.is_empty() {
        return;
    }
    let family = out.family(
        "tanda_queue_wait_seconds",
        "Time until a job's first delivery",
    );
    for (labels, it) in queues {
        family.add_histogram(with(labels, "class", "quiet"), &it.quiet_wait.total);
        family.add_histogram(
            with(labels, "class", "backlogged"),
            &it.backlogged_wait.total,
        );
    }
    let family = out.family(
        "tanda_queue_run_seconds",
        "Time from a delivery to its settlement",
    );
    for (labels, it) in queues {
        family.add_histogram(labels.clone(), &it.run.total);
    }
    let mut types = Vec::new();
    for (labels, queue) in queues {
        types.extend(
            queue
                .types
                .iter()
                .enumerate()
                .map(|(rank, it)| (rank, labels, it)),
        );
    }
    types.sort_by_key(|it| it.0);
    let omitted: usize = queues.iter().map(|it| it.1.omitted_types).sum();
    let omitted = omitted + types.len().saturating_sub(types_max);
    let help = "Counted job types of listed queues without series of their own";
    out.one("tanda_metrics_omitted_job_types", help, omitted as u64);
    if types.is_empty() {
        return;
    }
    let types = types.iter().take(types_max);
    let types = || {
        types
            .clone()
            .map(|(_, labels, it)| (with(labels, "type", &it.name), it))
    };
    for (name, help, value) in COUNTERS {
        let family = out.family(name, help);
        types().for_each(|(labels, it)| family.add(labels, value(&it.counts) as f64));
    }
    let family = out.family("tanda_job_type_wait_seconds", "Waits of a type");
    types().for_each(|(labels, it)| family.add_histogram(labels, &it.wait.total));
    let family = out.family("tanda_job_type_run_seconds", "Run times of a type");
    types().for_each(|(labels, it)| family.add_histogram(labels, &it.run.total));
}
