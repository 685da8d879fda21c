//! A lease ends only when it expires, or by a settlement that names its delivery. Neither the
//! repeated settlement of another delivery nor a new subscription of its worker ends it.

use tanda_model::Millis;

use crate::failure::{Check, ensure};
use crate::history::workers::{Delivery, DeliveryKey, Outcome, WorkerHistory};

pub(crate) const NAME: &str = "only its own settlement ends a delivery";

/// Compares a delivery with the others of its job. Call it whenever more is known about it.
pub(crate) fn on_change(history: &WorkerHistory, key: DeliveryKey) -> Check {
    let (Some(job), Some(this)) = (history.jobs.get(&key.id), history.delivery(key)) else {
        return Ok(());
    };
    let others = job.deliveries.iter().enumerate();
    for (_, other) in others.filter(|it| it.0 != key.index) {
        let is_apart = may_precede(this, other) || may_precede(other, this);
        ensure(is_apart, NAME, || {
            format!("{:032x} had both {other:?} and {this:?}", key.id)
        })?;
    }
    Ok(())
}

/// Call after the history has recorded that the broker knows no lease of this delivery.
pub(crate) fn on_not_found(history: &WorkerHistory, now: Millis, key: DeliveryKey) -> Check {
    let delivery = history.delivery(key);
    let may_have_ended = delivery.is_none_or(|it| it.expires_at <= now || it.settlements > 0);
    ensure(may_have_ended, NAME, || {
        format!("{:032x} was not found at {now:?}: {delivery:?}", key.id)
    })
}

fn may_precede(first: &Delivery, second: &Delivery) -> bool {
    let is_ack = first.outcome == Some(Outcome::Ack);
    let may_have_returned = first.settlements > 0 && !is_ack;
    first.leased_at <= second.leased_at
        && !(is_ack && first.is_confirmed)
        && (first.expires_at <= second.leased_at || may_have_returned)
}
