//! A message is in exactly one of a queue and its dead-letter queue, even after a restart.
//!
//! A confirmed enqueue is durable, and so is a confirmed ack on a committed queue.

use tanda_model::MessageStatus;

use crate::failure::{Check, ensure};
use crate::history::History;
use crate::world::Locations;

pub(crate) const NAME: &str = "one message, one place";

/// Whether the message was confirmed and not acked or purged.
pub(crate) fn must_exist(history: &History, id: u128) -> bool {
    let Ok(message) = history.message(id) else {
        return false;
    };
    let sent = history.sent(message.tag);
    let queue = sent.and_then(|sent| history.queue(&sent.queue));
    history.must_exist(id) && queue.is_ok_and(|it| !it.is_scratch)
}

/// Checks the message locations that the broker reports after crash recovery.
pub(crate) fn when_opened(history: &History, locations: &Locations) -> Check {
    for (id, [of_main, of_dead_letters]) in locations {
        let message = history.message(*id)?;
        let queue = history.queue(&history.sent(message.tag)?.queue)?;
        let is_dead_letter = matches!(of_main, MessageStatus::DeadLettered { .. });
        let is_in_main = *of_main != MessageStatus::Unknown && !is_dead_letter;
        let is_in_dead_letters = *of_dead_letters != MessageStatus::Unknown;
        ensure(
            is_dead_letter == is_in_dead_letters || is_in_main,
            NAME,
            || {
                format!(
                    "{id:032x}: {of_main:?}, but the dead-letter queue reports {of_dead_letters:?}"
                )
            },
        )?;
        ensure(!(is_in_main && is_in_dead_letters), NAME, || {
            format!("{id:032x} is in two places: {of_main:?} and {of_dead_letters:?}")
        })?;
        let exists = is_in_main || is_in_dead_letters;
        ensure(exists || !must_exist(history, *id), NAME, || {
            format!(
                "{id:032x} (message {}) is missing after a crash",
                message.tag
            )
        })?;
        let must_be_gone = message.ack_ok.is_some() && queue.is_committed();
        ensure(!(exists && must_be_gone), NAME, || {
            format!("{id:032x} was acked and is still there: {of_main:?}, {of_dead_letters:?}")
        })?;
    }
    Ok(())
}
