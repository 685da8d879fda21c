//! A postponed message waits for its delay and has used no attempt, also after a crash.

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::History;
use crate::history::timing::{Lease, TimingHistory};

pub(crate) const NAME: &str = "a postponement uses no attempt";

pub(super) fn on_lease(run: &History, history: &TimingHistory, lease: &Lease) -> Check {
    let all = || history.settlements_of(lease.tag);
    for it in all().filter(|it| it.precedes(lease.start)) {
        let Some(due) = it.postponed_until() else {
            continue;
        };
        ensure(lease.start >= due, NAME, || {
            format!("{lease:?} follows {it:?}")
        })?;
        let is_between = |other: &Lease| other.tag == lease.tag && other.start > it.lease.start;
        if history.leases.iter().any(is_between) {
            continue;
        }
        // A delivery that the client has not seen would add to the count.
        let may_have_missed = !it.precedes(it.lease.start.after_ms(history.lease_ms))
            || lease.start >= due.after_ms(history.lease_ms)
            || all().any(|it| it.confirmed.is_none());
        if !run
            .checks
            .skips(Skippable::TIMING_POSTPONEMENTS, may_have_missed)
        {
            ensure(lease.deliveries == it.lease.deliveries, NAME, || {
                format!("{lease:?} has another count than {it:?}")
            })?;
        }
    }
    Ok(())
}
