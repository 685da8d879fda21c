//! Metrics of the waits and run times of queues, and of their job types.

use tanda_model::manage::times::{OTHER_TYPE, QueueTimes, TypeCounts};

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

/// These series restart with each leader.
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
    let limited = share_types(queues, types_max);
    let omitted: usize = limited.iter().map(|it| it.omitted_types).sum();
    let help = "Counted job types of listed queues without series of their own";
    out.one("tanda_metrics_omitted_job_types", help, omitted as u64);
    let types = || {
        limited.iter().zip(queues).flat_map(|(queue, (labels, _))| {
            let types = queue.types.iter();
            types.map(move |it| (with(labels, "type", &it.name), it))
        })
    };
    if types().next().is_none() {
        return;
    }
    for (name, help, value) in COUNTERS {
        let family = out.family(name, help);
        types().for_each(|(labels, it)| family.add(labels, value(&it.counts) as f64));
    }
    let family = out.family("tanda_job_type_wait_seconds", "Waits of a type");
    types().for_each(|(labels, it)| family.add_histogram(labels, &it.wait.total));
    let family = out.family("tanda_job_type_run_seconds", "Run times of a type");
    types().for_each(|(labels, it)| family.add_histogram(labels, &it.run.total));
}

/// At most `types_max` types of all queues keep their names, and the queues take turns. The other
/// types of each queue become one.
fn share_types(queues: &[(Labels, &QueueTimes)], types_max: usize) -> Vec<QueueTimes> {
    let mut turns = Vec::new();
    for (index, (_, queue)) in queues.iter().enumerate() {
        let named = queue.types.iter().filter(|it| it.name != OTHER_TYPE);
        turns.extend(named.enumerate().map(|(rank, _)| (rank, index)));
    }
    turns.sort_unstable();
    let mut places = vec![0; queues.len()];
    for (_, index) in turns.into_iter().take(types_max) {
        places.get_mut(index).into_iter().for_each(|it| *it += 1);
    }
    let limited = queues.iter().zip(places).map(|((_, queue), places)| {
        let mut queue = QueueTimes::clone(queue);
        queue.limit_types(places);
        queue
    });
    limited.collect()
}
