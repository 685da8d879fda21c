//! A confirmed job stays until a worker acknowledges it. A send had no effect if the broker has
//! refused it, or has left it unanswered at its `Disconnect`.

use tanda_model::manage::browse::Peeked;

use crate::failure::{Check, ensure};
use crate::history::workers::{Job, Send, WorkerHistory};
use crate::invariants::nothing_lost;

pub(crate) const NAME: &str = "a refused or unanswered send has no effect";

/// `corrupt` are the dead letters of flipped bits.
pub(crate) fn when_drained(history: &WorkerHistory, corrupt: &[Peeked]) -> Check {
    for (id, job) in &history.jobs {
        let send = history.sends.get(job.tag);
        let is_stored = send == Some(&Send::Unknown) || send == Some(&Send::Confirmed(*id));
        ensure(is_stored, NAME, || {
            format!("{id:032x} was delivered after {send:?}: {job:?}")
        })?;
    }
    for send in &history.sends {
        let Send::Confirmed(id) = send else { continue };
        let job = history.jobs.get(id);
        let has_left =
            job.is_some_and(Job::may_be_acked) || corrupt.iter().any(|it| it.id.0 == *id);
        ensure(has_left, nothing_lost::NAME, || {
            format!("{id:032x} is gone without an acknowledgement: {job:?}")
        })?;
    }
    Ok(())
}
