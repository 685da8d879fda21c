//! A batch has exact counts and one final job. None of its jobs is leased after that job is stored,
//! or after a confirmed cancellation.
//!
//! Source: `docs/reference/guarantees.md`.

use tanda_model::Millis;

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::History;
use crate::history::batches::{BatchHistory, Job};
use crate::job_batches::{Fate, Observation};

const CANCELLED: &str = "no lease follows the cancellation of its batch";
const FINISHED: &str = "no lease follows the final job of its batch";

pub(crate) fn on_lease(history: &BatchHistory, start: Millis, job: &Job) -> Check {
    let cancelled_at = history.batch_of(job).and_then(|it| it.cancelled_at);
    ensure(cancelled_at.is_none_or(|at| start <= at), CANCELLED, || {
        format!("{job:?} is cancelled at {cancelled_at:?}, and leased at {start:?}")
    })
}

/// The client must have no unanswered request.
pub(crate) fn when_listed(history: &BatchHistory, seen: &Observation) -> Check {
    for (start, job) in history.leased() {
        let stored_at = history.model.final_job_time(&job.batch, seen);
        ensure(stored_at.is_none_or(|at| start <= at), FINISHED, || {
            format!("{job:?} is leased at {start:?}, and its final job stored at {stored_at:?}")
        })?;
    }
    let departure = |tag, _| {
        let job = history.jobs.get(&tag);
        let completed = job.filter(|it| it.is_acked).map(|_| Fate::Completed);
        let removed = job.filter(|it| history.is_cancelled(it));
        Vec::from_iter(completed.into_iter().chain(removed.map(|_| Fate::Removed)))
    };
    history.model.check(seen, &departure).map(drop)
}

/// Counts the confirmed requests that had to survive a crash, an election or a move.
pub(crate) fn count_interruptions(run: &History, history: &BatchHistory, seen: &Observation) {
    for (name, batch) in &history.batches {
        let job = history.jobs.values().find(|it| it.batch.name == *name);
        let stored_at = job.and_then(|it| history.model.final_job_time(&it.batch, seen));
        if let Some((closed_at, stored_at)) = batch.closed_at.zip(stored_at) {
            let has_one_leader = run.leaders.last_change(stored_at) < closed_at;
            run.checks.skips(Skippable::BATCH_CLOSES, has_one_leader);
        }
        if let Some(at) = batch.cancelled_at {
            let has_one_leader = run.leaders.last_change(Millis::NEVER) < at;
            run.checks
                .skips(Skippable::BATCH_CANCELLATIONS, has_one_leader);
        }
    }
}
