//! A transaction whose queues are all in one group is atomic, even across a crash.
//!
//! `nothing_lost` checks that all its publishes to a group exist once one does.

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Outcome, Tx};

pub(crate) const NAME: &str = "AMQP transactions are all or nothing";

/// Checks after the drain.
pub(crate) fn when_drained(history: &Amqp) -> Check {
    for (number, tx) in history.txs.iter().enumerate() {
        let is_open = tx.outcome == Outcome::Unknown && !tx.seen_in.is_empty();
        if !is_open
            || history.checks.skips(
                Skippable::AMQP_ALL_OR_NOTHING,
                !is_in_one_group(history, tx),
            )
        {
            continue;
        }
        ensure(!tx.is_undone, NAME, || {
            format!(
                "the publishes of transaction {number} took effect, but its acknowledgements did \
                 not: {tx:?}"
            )
        })?;
    }
    Ok(())
}

fn is_in_one_group(history: &Amqp, tx: &Tx) -> bool {
    let sent = tx.tags.iter().filter_map(|tag| history.sent.get(*tag));
    let mut queues: Vec<String> = sent.flat_map(|it| it.may.iter().cloned()).collect();
    for id in &tx.acked {
        // A dead letter is acknowledged in another queue than the one that it was routed to.
        let has_died = history
            .copies
            .get(id)
            .is_some_and(|it| it.deaths > 0 || it.place != id.1);
        queues.push(id.1.clone());
        queues.extend(has_died.then(|| format!("{}.dead", id.1)));
    }
    queues
        .iter()
        .zip(queues.iter().skip(1))
        .all(|(a, b)| history.is_same_group(tx, a, b))
}
