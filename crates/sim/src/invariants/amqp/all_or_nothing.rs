//! A transaction is atomic, even across a crash. With data groups, that holds within each group.
//!
//! `nothing_lost` checks that all its publishes exist once one does.

use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Outcome};

pub(crate) const NAME: &str = "AMQP transactions are all or nothing";

/// Checks after the drain.
pub(crate) fn when_drained(history: &Amqp) -> Check {
    for (number, tx) in history.txs.iter().enumerate() {
        let is_split = tx.outcome == Outcome::Unknown && !tx.seen_in.is_empty() && tx.is_undone;
        let sent = tx.tags.iter().filter_map(|tag| history.sent.get(*tag));
        let mut queues = sent
            .flat_map(|it| &it.may)
            .chain(tx.acked.iter().map(|it| &it.1));
        let first = queues.next();
        // A dead letter is acknowledged in another queue than the one that it was routed to.
        let is_one_queue = queues.all(|it| Some(it) == first)
            && first
                .and_then(|it| history.queues.get(it))
                .is_some_and(|it| it.draw.dead.is_none());
        ensure(
            !is_split || history.has_groups && !is_one_queue,
            NAME,
            || {
                format!(
                    "the publishes of transaction {number} took effect, but its \
                 acknowledgements did not: {tx:?}"
                )
            },
        )?;
    }
    Ok(())
}
