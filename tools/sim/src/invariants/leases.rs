//! A leased message is not delivered again until its lease is settled or has ended. A new leader
//! keeps the leases of all queues, whatever its clock reads.

use crate::failure::{Check, ensure};
use crate::history::{History, Holding};

pub(crate) const NAME: &str = "a lease is never shortened";

/// Compares the newest lease of a message with its others. They may arrive in any order.
pub(crate) fn on_delivery(history: &History, id: u128) -> Check {
    let message = history.message(id)?;
    let Some((newest, others)) = message.holdings.split_last() else {
        return Ok(());
    };
    for other in others.iter().filter(|it| it.leased_at != newest.leased_at) {
        let (first, second): (&Holding, &Holding) = if other.leased_at < newest.leased_at {
            (other, newest)
        } else {
            (newest, other)
        };
        let span = first.leased_at..=second.leased_at;
        let mut end = message.released_min(first);
        if end == first.expires_at && message.settles.is_empty() && message.extensions.is_empty() {
            // The time that the engine skipped does not count toward the lease.
            end = end.after_ms(history.leaders.skipped_ms(&span));
        }
        let end = first.forgotten_at.map_or(end, |at| at.min(end));
        ensure(end <= second.leased_at, NAME, || {
            format!("{id:032x} was held until {end:?} with {first:?}, and then with {second:?}")
        })?;
    }
    Ok(())
}
