//! A delivery that no worker has received uses no attempt, and its lease ends as soon as its worker
//! has subscribed again.

use tanda_model::manage::browse::{MessageState, Peeked};

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::History;
use crate::history::workers::{Delivery, Job, Outcome, WorkerHistory};

pub(crate) const ATTEMPTS: &str = "an unreceived job uses no attempt";
pub(crate) const RETURNS: &str = "an unreceived job returns at once";

/// Call when the broker is idle and every worker has a subscription. `held` are the workers' jobs.
pub(crate) fn when_subscribed(listed: &[Peeked], held: &[u128]) -> Check {
    let mut leased = listed.iter().filter(|it| it.state == MessageState::Leased);
    let stray = leased.find(|it| !held.contains(&it.id.0));
    ensure(stray.is_none(), RETURNS, || {
        format!("no worker holds {stray:?}")
    })
}

/// Call when no delivery is on its way, because one can be overtaken by the job's next attempt.
pub(crate) fn when_idle(history: &WorkerHistory) -> Check {
    for (id, job) in &history.jobs {
        for delivery in &job.deliveries {
            let holds = follows_a_run(job, delivery) || may_have_expired(history, job, delivery);
            ensure(holds, ATTEMPTS, || {
                format!("no worker has used the attempt before {delivery:?} of {id:032x}: {job:?}")
            })?;
        }
    }
    Ok(())
}

/// Counts only the jobs that are known to have lost a delivery. Most others pass trivially.
pub(crate) fn count_checks(run: &History) {
    let history = &run.workers;
    for job in history.dropped.iter().filter_map(|it| history.jobs.get(it)) {
        let is_skipped = (job.deliveries.iter()).any(|it| may_have_expired(history, job, it));
        run.checks.skips(Skippable::WORKERS_UNRECEIVED, is_skipped);
    }
}

fn follows_a_run(job: &Job, delivery: &Delivery) -> bool {
    let attempt = delivery.name.attempt_count;
    let is_postponed = |it: &Delivery| it.outcome == Some(Outcome::Postpone) && it.is_confirmed;
    let mut all = job.deliveries.iter();
    attempt == 1 || all.any(|it| it.name.attempt_count + 1 == attempt && !is_postponed(it))
}

/// Whether an unreceived lease could have expired between a delivery and the one before it.
fn may_have_expired(history: &WorkerHistory, job: &Job, delivery: &Delivery) -> bool {
    let attempt = delivery.name.attempt_count;
    let earlier = (job.deliveries.iter()).filter(|it| it.name.attempt_count < attempt);
    let since = earlier.fold(job.enqueued_at, |at, it| at.max(it.leased_at));
    history.gaps.iter().any(|gap| {
        let start = since.max(*gap.start());
        start.after_ms(history.lease_ms) <= delivery.leased_at.min(*gap.end())
    })
}
