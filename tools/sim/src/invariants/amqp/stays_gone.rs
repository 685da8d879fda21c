//! An acknowledged message is not redelivered. A plain ack holds until the process ends, because it
//! is not synced and a crash may undo it. An ack in a committed transaction holds forever.

use crate::failure::{Check, ensure};
use crate::history::amqp::{Arrived, Copy};

pub(crate) const NAME: &str = "an acknowledged AMQP message stays gone";

pub(crate) fn on_delivery(message: &Arrived, copy: &Copy) -> Check {
    ensure(!copy.is_gone && !copy.is_gone_for_good, NAME, || {
        format!(
            "message {} came from {:?} again, although it was acknowledged: {copy:?}",
            message.tag, message.queue
        )
    })
}
