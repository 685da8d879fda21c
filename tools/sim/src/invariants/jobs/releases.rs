//! After a confirmed release, the delay that it ended never returns.

use tanda_model::manage::browse::MessageState;
use tanda_model::manage::messages::Action;

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::history::jobs::{JobHistory, JobRequest};
use crate::settings::Listing;

pub(crate) const NAME: &str = "a confirmed release lasts";

pub(crate) fn when_listed(
    jobs: &JobHistory,
    checks: &CheckCounter,
    since: u64,
    listing: &Listing,
) -> Check {
    for call in jobs.calls.values().filter(|it| it.is_confirmed_by(since)) {
        if let JobRequest::OnMessage {
            queue,
            tag,
            action: Action::Release,
            found: Some(old),
            ..
        } = &call.request
            && *queue == listing.queue
            && let Some(new) = listing.messages.iter().find(|it| it.id == old.id)
        {
            // A fast queue can forget a delivery in a crash, but not its failure. A postponement
            // changes no count.
            let may_have_new_delay = new.failures > old.failures
                || new.deliveries > old.deliveries
                || new.position != old.position
                || jobs.postponed.contains(tag);
            if !checks.skips(Skippable::JOBS_RELEASES, may_have_new_delay) {
                ensure(
                    new.state != MessageState::Delayed || new.due_at < old.due_at,
                    NAME,
                    || format!("{new:?} follows {call:?}"),
                )?;
            }
        }
    }
    Ok(())
}
