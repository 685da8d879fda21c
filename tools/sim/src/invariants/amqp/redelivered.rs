//! `redelivered` is set on every message that this queue delivered before, even after a kill. After
//! a power loss it is required only if a later confirm proves that the delivery was on disk,
//! because deliveries are not synced.
//!
//! Source: `firemq.md`, `deliver`.

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Arrived, Copy};

pub(crate) const NAME: &str = "redelivered is never missing";

pub(crate) fn on_delivery(history: &Amqp, message: &Arrived, copy: &Copy) -> Check {
    let visit = (message.queue.clone(), message.deaths());
    let was_here = copy.delivered.contains_key(&visit);
    // The channel may have closed after this delivery was sent, and the redelivery to another
    // consumer may have arrived first.
    let is_late = message.holder.is_some_and(|it| history.is_unsure(&it));
    if !was_here || history.checks.skips(Skippable::AMQP_REDELIVERED, is_late) {
        return Ok(());
    }
    ensure(message.is_redelivered, NAME, || {
        format!(
            "message {} from {:?} was delivered before, but is not marked as redelivered",
            message.tag, message.queue
        )
    })
}
