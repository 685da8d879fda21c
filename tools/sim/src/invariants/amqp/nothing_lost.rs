//! A persistent message that was confirmed or committed stays in every durable queue it was routed
//! to, or in that queue's dead-letter queue, until it is acknowledged.
//! A dead letter that its group has begun to relay also outlives the deletion of its queue.
//!
//! A confirm is sent only once such a message is on disk. Source: `firemq.md`, `confirm`.

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Outcome};

pub(crate) const NAME: &str = "nothing that AMQP confirmed is lost";

/// Counts the unsettled messages whose loss the drain would or would not reveal.
pub(crate) fn before_drain(history: &Amqp) -> Check {
    for (tag, sent) in history.sent.iter().enumerate() {
        for queue in &sent.may {
            let copy = history.copies.get(&(tag, queue.clone()));
            let check = match copy {
                Some(it) if it.may_be_gone => continue,
                Some(it) if it.is_relayed && history.queue(queue)?.draw.is_ephemeral() => {
                    Skippable::AMQP_ORPHANS
                }
                _ if matches!(sent.outcome, Outcome::Confirmed(_)) => Skippable::AMQP_NOTHING_LOST,
                _ => continue,
            };
            history
                .checks
                .skips(check, !history.must_exist(tag, queue)?);
        }
    }
    Ok(())
}

/// Checks after the drain.
pub(crate) fn when_drained(history: &Amqp) -> Check {
    for (tag, sent) in history.sent.iter().enumerate() {
        for queue in &sent.may {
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
