//! The acknowledgement timeout requeues a consumer's messages and cancels it, so an idle broker
//! holds no such message for longer.
//!
//! Source: RabbitMQ, "Delivery Acknowledgement Timeout". `one_place` checks that no message is
//! taken back early.

use tanda_model::Millis;

use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "AMQP acknowledgements that do not come end";

/// Maximum consumers that can time out one after another.
const CONSUMERS_MAX: u64 = 50;

/// `held` messages are unacknowledged, and none was settled after `since`.
pub(crate) fn when_idle(since: Millis, now: Millis, timeout_ms: u64, held: u64) -> Check {
    let until = since.after_ms(timeout_ms * CONSUMERS_MAX);
    ensure(held == 0 || now <= until, NAME, || {
        format!("{held} messages are held at {now:?}, all since before {since:?}")
    })
}
