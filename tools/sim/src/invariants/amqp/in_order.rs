//! A queue delivers the messages of one channel and priority in publish order, even after requeues
//! and restarts.
//!
//! Source: AMQP 0-9-1, section 4.7. A requeued message returns to its original position.

use std::collections::BTreeMap;

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Dead};

pub(crate) const NAME: &str = "AMQP queues keep their order";

/// Checks the order of the drain, in which one consumer receives messages that were all ready.
pub(crate) fn when_drained(history: &Amqp) -> Check {
    for (queue, tags) in &history.drained {
        let draw = &history.queue(queue)?.draw;
        let has_dead_letters =
            queue.ends_with(".dead") || matches!(draw.dead, Some(Dead::Return(_)));
        if history
            .checks
            .skips(Skippable::AMQP_IN_ORDER, has_dead_letters)
        {
            // Dead-lettering changes the order.
            continue;
        }
        let mut last: BTreeMap<(u64, u8), usize> = BTreeMap::new();
        let mut highest = u8::MAX;
        for tag in tags {
            let sent = history.published(*tag)?;
            let priority = sent.priority.min(draw.max_priority.unwrap_or(0));
            ensure(priority <= highest, NAME, || {
                format!("{tag} of {priority} came out of {queue:?} after {highest}: {tags:?}")
            })?;
            highest = priority;
            let before = last.insert((sent.stream, priority), *tag);
            ensure(before.is_none_or(|before| before < *tag), NAME, || {
                format!("{tag} came out of {queue:?} after {before:?}: {tags:?}")
            })?;
        }
    }
    Ok(())
}
