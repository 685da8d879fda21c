//! An acked message of a committed queue is never redelivered, under any broker or disk fault.
//!
//! On a committed queue an ack succeeds only once it is on disk.

use tanda_model::Millis;
use tanda_wire::fila::delivery::DeliveryMessage;

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::History;

pub(crate) const NAME: &str = "acked stays gone";

/// A delivery may still be in flight when the ack is confirmed, so only later leases are
/// violations.
pub(crate) fn on_delivery(history: &History, message: &DeliveryMessage<'_>) -> Check {
    let is_fast = !history.queue(message.queue)?.is_committed();
    if history.checks.skips(Skippable::ACKED_STAYS_GONE, is_fast) {
        return Ok(());
    }
    let id = u128::from_be_bytes(message.meta.message_id);
    let acked_at = history.message(id)?.ack_ok;
    let leased_at = Millis(message.meta.leased_at_ms);
    ensure(acked_at.is_none_or(|at| leased_at <= at), NAME, || {
        format!(
            "{id:032x} of {:?} was leased at {leased_at:?}, although its ack was confirmed at \
             {acked_at:?}",
            message.queue
        )
    })
}
