//! After a confirmed cancellation, the message is never leased again, and is in no queue.

use tanda_model::MessageId;
use tanda_model::manage::messages::Action;

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::History;
use crate::history::jobs::{JobHistory, JobRequest};

pub(crate) const NAME: &str = "a cancelled message never returns";

/// A message that a queue has had at `since` or later.
#[derive(Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) queue: &'a str,
    pub(crate) id: MessageId,
    pub(crate) tag: u64,
    pub(crate) since: u64,
}

pub(crate) fn on_message(run: &History, jobs: &JobHistory, message: &Observed<'_>) -> Check {
    for call in jobs
        .calls
        .values()
        .filter(|it| it.is_confirmed_by(message.since))
    {
        if let JobRequest::OnMessage {
            queue,
            tag,
            action: Action::Cancel { .. },
            found: Some(found),
        } = &call.request
        {
            // A message that passes between groups is in both for a while, and may arrive twice.
            let may_be_copy =
                run.leaders.has_groups && (queue != message.queue || found.id != message.id);
            let is_same = *tag == message.tag;
            if !run
                .checks
                .skips(Skippable::JOBS_CANCELLATIONS, is_same && may_be_copy)
            {
                ensure(!is_same, NAME, || format!("{message:?} follows {call:?}"))?;
            }
        }
    }
    Ok(())
}
