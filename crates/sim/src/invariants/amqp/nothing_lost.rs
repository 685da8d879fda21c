//! A persistent message that was confirmed or committed stays in every durable queue it was routed
//! to, or in that queue's dead-letter queue, until it is acknowledged.
//!
//! A confirm is sent only once such a message is on disk. Source: `firemq.md`, `confirm`.

use crate::failure::{Check, ensure};
use crate::history::amqp::Amqp;

pub(crate) const NAME: &str = "nothing that AMQP confirmed is lost";

/// Checks after the drain.
pub(crate) fn when_drained(history: &Amqp) -> Check {
    for (tag, sent) in history.sent.iter().enumerate() {
        for queue in &sent.must {
            let copy = history.copies.get(&(tag, queue.clone()));
            let was_drained = copy.is_some_and(|copy| copy.drained.is_some());
            let is_lost = !was_drained && history.must_exist(tag, queue)?;
            ensure(!is_lost, NAME, || {
                format!(
                    "message {tag} was {:?} and is not in {queue:?}: {copy:?}",
                    sent.outcome
                )
            })?;
        }
    }
    Ok(())
}
