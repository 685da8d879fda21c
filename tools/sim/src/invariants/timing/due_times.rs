//! A message waits until the later of its delay and its due header, by the wall clock of the
//! leader that has stored it. An invalid header means no delay.

use super::Found;
use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::History;
use crate::history::timing::{Lease, TimingHistory};

pub(crate) const NAME: &str = "a due header is obeyed";

pub(super) fn on_lease(run: &History, lease: &Lease) -> Check {
    let due = *lease.message.own_due(run, lease.id).start();
    if lease.message.due.is_some() {
        run.checks
            .skips(Skippable::TIMING_DUE_TIMES, due == lease.id.enqueued_at());
    }
    ensure(lease.start >= due, NAME, || {
        format!("{lease:?} is due at {due:?}")
    })
}

/// Checks the messages without a group that wait for their first delivery.
pub(super) fn when_listed(run: &History, history: &TimingHistory, found: &Found<'_>) -> Check {
    for (tag, listed) in found {
        if let Some(message) = history.messages.get(tag).filter(|it| it.group.is_none())
            && let Some(due) = history.first_due(*tag, listed)
        {
            let expected = message.own_due(run, listed.id);
            ensure(expected.contains(&due), NAME, || {
                format!("{listed:?} of {message:?} should be due within {expected:?}")
            })?;
        }
    }
    Ok(())
}
