//! The invariants of job controls. They read none of the engine's counters.
//!
//! Source: `docs/reference/job-controls.md`.

mod cancellations;
pub(crate) mod free_slots;
mod limits;
pub(crate) mod lookups;
pub(crate) mod outcomes;
mod pauses;
mod releases;
pub(crate) mod removals;

use tanda_model::MessageId;

use self::cancellations::Observed;
use crate::failure::Check;
use crate::history::History;
use crate::history::jobs::{JobHistory, Lease};
use crate::history::settings::{FamilyHistory, tag_of};
use crate::settings::Listing;

pub(crate) fn on_lease(
    run: &History,
    history: &FamilyHistory,
    id: MessageId,
    lease: &Lease,
) -> Check {
    limits::on_lease(history, &run.checks, lease)?;
    pauses::on_lease(&history.jobs, &run.checks, lease)?;
    let message = Observed {
        queue: &lease.queue,
        id,
        tag: lease.tag,
        since: history.jobs.tick_before(lease.start),
    };
    cancellations::on_message(run, &history.jobs, &message)
}

/// The listing must show what was confirmed by the tick `since`.
pub(crate) fn when_listed(
    run: &History,
    jobs: &JobHistory,
    since: u64,
    listing: &Listing,
) -> Check {
    let queue = &listing.queue;
    for (id, tag) in listing
        .messages
        .iter()
        .filter_map(|it| Some((it.id, tag_of(it)?)))
    {
        cancellations::on_message(
            run,
            jobs,
            &Observed {
                queue,
                id,
                tag,
                since,
            },
        )?;
    }
    releases::when_listed(jobs, &run.checks, since, listing)?;
    removals::when_listed(jobs, since, listing)
}
