//! On a committed queue, each delivery has its own attempt number, from 1 up to `max_attempts`,
//! even across crashes. Only a postponement lets a number repeat, once.

use tanda_wire::fila::delivery::DeliveryMessage;

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::{History, main_of};

pub(crate) const NAME: &str = "attempts are counted and limited";

pub(crate) fn on_delivery(history: &mut History, message: &DeliveryMessage<'_>) -> Check {
    let id = u128::from_be_bytes(message.meta.message_id);
    let (redrives, attempt) = (message.meta.redrive_count, message.meta.attempt_count);
    let name = message.queue;
    let queue = history.queue(name)?;
    ensure(attempt > 0, NAME, || format!("{id:032x}: attempt 0"))?;
    let is_scratch = queue.is_scratch;
    ensure(is_scratch || redrives <= queue.redrives, NAME, || {
        format!(
            "{id:032x}: redriven {redrives} times, but only {} redrives of {name:?} were sent",
            queue.redrives
        )
    })?;
    if history
        .checks
        .skips(Skippable::ATTEMPTS, !queue.is_committed())
    {
        return Ok(());
    }
    let max = queue.attempts_max;
    // An `on_failure` script is not bound by the limit.
    let is_limited = !main_of(name).1 && !queue.draw.script.decides;
    ensure(!is_limited || attempt <= max, NAME, || {
        format!("{id:032x}: attempt {attempt} in {name:?}, which allows {max}")
    })?;
    let Some(facts) = history.messages.get_mut(&id) else {
        return Ok(());
    };
    if facts.attempts.insert((redrives, attempt)) {
        return Ok(());
    }
    history.counts.repeated_attempts += 1;
    let postponements = facts.postponements;
    facts.postponements = postponements.saturating_sub(1);
    ensure(postponements > 0, NAME, || {
        format!("{id:032x}: attempt {attempt} after {redrives} redrives was delivered twice")
    })
}
