//! A message is never delivered long after it has expired.
//!
//! Source: `docs/reference/amqp.md`. Only deliveries of the final drain are checked, because they
//! are received without delay. Dead-lettered messages are checked through `x-death`.

use tanda_model::Millis;

use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Arrived};

pub(crate) const NAME: &str = "expired messages are not delivered";

/// Tolerance: each pass of the node has a budget, and time advances between passes.
const STEP_MS: u64 = 1_000;

pub(crate) fn on_delivery(history: &Amqp, now: Millis, message: &Arrived) -> Check {
    if !history.is_draining || !message.deaths.is_empty() {
        return Ok(());
    }
    let Some(end) = history.expires_by(message.tag, &message.queue) else {
        return Ok(());
    };
    ensure(now <= end.after_ms(STEP_MS), NAME, || {
        format!(
            "message {} came from {:?} at {now:?}, and expired at {end:?} at the latest",
            message.tag, message.queue
        )
    })
}
