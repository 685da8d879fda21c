//! `x-death` records every dead-lettering once, with one entry per queue and reason, and none that
//! is impossible. FireMQ's headers do the same.
//!
//! Source: RabbitMQ, "Dead letter exchanges".

use std::collections::BTreeSet;

use tanda_model::Millis;

use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Arrived, Death, Overflow, origin_of};

pub(crate) const NAME: &str = "x-death is exact";

pub(crate) fn on_delivery(history: &Amqp, now: Millis, message: &Arrived) -> Check {
    let origin = origin_of(&message.queue);
    let dead = format!("{origin}.dead");
    let (of_origin, of_dead) = (message.deaths_in(origin), message.deaths_in(&dead));
    let is_dead = message.queue == dead;
    let detail = || {
        format!(
            "message {} from {:?} at {now:?}: {:?}",
            message.tag, message.queue, message.deaths
        )
    };
    // A message is dead-lettered alternately from the two queues.
    ensure(of_origin == of_dead + u64::from(is_dead), NAME, detail)?;
    ensure(of_origin + of_dead == message.deaths(), NAME, detail)?;
    let kinds: BTreeSet<_> = message
        .deaths
        .iter()
        .map(|it| (&it.queue, &it.reason))
        .collect();
    ensure(kinds.len() == message.deaths.len(), NAME, detail)?;
    for death in &message.deaths {
        may_be(history, message, death)?;
    }
    let copy = history.copies.get(&(message.tag, origin.to_owned()));
    let seen = copy.map_or(0, |copy| copy.deaths);
    ensure(message.deaths() >= seen, NAME, || {
        format!("{}, and there were {seen} before", detail())
    })
}

/// Checks that the entry has a possible cause.
fn may_be(history: &Amqp, message: &Arrived, death: &Death) -> Check {
    let draw = &history.queue(&death.queue)?.draw;
    let sent = history.published(message.tag)?;
    let origin = origin_of(&message.queue);
    let copy = history.copies.get(&(message.tag, origin.to_owned()));
    let rejects = copy.map_or(0, |copy| copy.rejects);
    let of_message = sent.ttl_ms.filter(|_| death.queue == origin);
    let ttl_ms = draw.ttl_ms.into_iter().chain(of_message).min();
    let drops = matches!(
        draw.overflow(),
        Some(Overflow::DropHead | Overflow::RejectDead)
    );
    let most = match death.reason.as_str() {
        // The broker rejects a corrupt message for a consumer that acknowledges nothing.
        "rejected" if history.has_corrupt_disk && draw.is_lossy => u64::MAX,
        "rejected" => rejects,
        "expired" if ttl_ms.is_some() => u64::MAX,
        "maxlen" if drops => 1,
        "delivery_limit" if draw.delivery_limit.is_some() => 1,
        _ => 0,
    };
    ensure(death.count <= most, NAME, || {
        format!(
            "message {} has {death:?}, but at most {most} are possible",
            message.tag
        )
    })?;
    let is_expiry = death.reason == "expired";
    let due = sent.sent_at.after_ms(ttl_ms.unwrap_or(0));
    ensure(!is_expiry || death.time_s >= due.0 / 1_000, NAME, || {
        format!(
            "message {} expired too early, before {due:?}: {death:?}",
            message.tag
        )
    })
}
