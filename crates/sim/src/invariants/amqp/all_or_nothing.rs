//! A transaction is atomic, even across a crash.
//!
//! `nothing_lost` checks that all its publishes exist once one does.

use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Outcome};

pub(crate) const NAME: &str = "AMQP transactions are all or nothing";

/// Checks after the drain.
pub(crate) fn when_drained(history: &Amqp) -> Check {
    for (number, tx) in history.txs.iter().enumerate() {
        let is_split = tx.outcome == Outcome::Unknown && tx.is_seen && tx.is_undone;
        ensure(!is_split, NAME, || {
            format!(
                "the publishes of transaction {number} took effect, but its \
                 acknowledgements did not: {tx:?}"
            )
        })?;
    }
    Ok(())
}
