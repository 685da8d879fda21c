//! No confirmed message is lost.
//!
//! An accepted enqueue is on disk before its result is sent. So is the original of a confirmed
//! duplicate.

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::History;

pub(crate) const NAME: &str = "nothing confirmed is lost";

/// Once all queues are empty, every confirmed message was acked or purged.
pub(crate) fn when_drained(history: &History) -> Check {
    for (id, message) in &history.messages {
        let sent = history.sent(message.tag)?;
        let is_scratch = history.queue(&sent.queue)?.is_scratch;
        let may_be_purged = history.purged_at_min(*id).is_some();
        history
            .checks
            .skips(Skippable::NOTHING_LOST, is_scratch || may_be_purged);
        if is_scratch {
            continue;
        }
        ensure(!history.must_exist(*id), NAME, || {
            format!(
                "{id:032x} (message {}) was confirmed in {:?} and is missing; delivered {} \
                 times before",
                message.tag,
                sent.queue,
                message.holdings.len()
            )
        })?;
    }
    Ok(())
}
