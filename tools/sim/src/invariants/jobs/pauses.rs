//! No lease starts while its queue or its fairness key is paused.

use tanda_model::manage::controls::ControlChange;

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::history::jobs::{JobHistory, Lease};

pub(crate) const NAME: &str = "no lease starts during a pause";

pub(crate) fn on_lease(jobs: &JobHistory, checks: &CheckCounter, lease: &Lease) -> Check {
    let since = jobs.tick_before(lease.start);
    for key in [None, Some(lease.key.as_str())] {
        let mut possible = jobs.possible((&lease.queue, key), ControlChange::Resume, since);
        possible.retain(|it| it.0 <= lease.start);
        let pauses = possible.iter().filter(|(sent, change)| {
            let lasts = |ms| lease.start < sent.after_ms(ms);
            matches!(change, ControlChange::Pause(ms) if ms.is_none_or(lasts))
        });
        checks.skips(Skippable::JOBS_PAUSES, possible.len() > 1);
        ensure(pauses.count() < possible.len(), NAME, || {
            format!("{lease:?} began after {possible:?} of {key:?}")
        })?;
    }
    Ok(())
}
