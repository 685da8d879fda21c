//! The counters of AMQP queues are exact, and a queue never exceeds its maximum length.
//!
//! Source: RabbitMQ, "Queue length limit", which counts ready messages.

use std::collections::BTreeMap;

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, Overflow, origin_of};

pub(crate) const NAME: &str = "counters of AMQP queues are exact";

/// Checks each queue's ready and in-flight counts while no client is connected.
pub(crate) fn before_drain(history: &Amqp, counted: &BTreeMap<String, (u64, u64)>) -> Check {
    for (queue, (ready, in_flight)) in counted {
        let draw = &history.queue(queue)?.draw;
        ensure(*in_flight == 0, NAME, || {
            format!("{in_flight} messages of {queue:?} are in flight, but no client is connected")
        })?;
        if let Some((most, Overflow::DropHead)) = draw.max_length {
            ensure(*ready <= most, NAME, || {
                format!("{queue:?} holds {ready} messages, {most} at most")
            })?;
        }
    }
    Ok(())
}

/// The drain yields the counted messages, unless messages can expire.
pub(crate) fn after_drain(history: &Amqp, counted: &BTreeMap<String, (u64, u64)>) -> Check {
    for (queue, (ready, _)) in counted {
        let drops = history.queue(queue)?.draw.max_bytes;
        if let Some((most, Overflow::DropHead)) = drops {
            let mut bytes = 0;
            for tag in history.drained.get(queue).into_iter().flatten() {
                bytes += history.published(*tag)?.body.len() as u64;
            }
            ensure(bytes <= most, NAME, || {
                format!("{queue:?} had {bytes} bytes, {most} at most")
            })?;
        }
        let may_expire = history.leaves_by_time(origin_of(queue));
        if history.checks.skips(Skippable::AMQP_COUNTS, may_expire) {
            continue;
        }
        let drained = history.drained.get(queue).map_or(0, Vec::len) as u64;
        ensure(drained == *ready, NAME, || {
            format!("{queue:?} had {ready} messages, but {drained} were drained")
        })?;
    }
    Ok(())
}
