//! The same files yield the same state, however often they are opened.
//!
//! Source: `docs/development/formats/log.md`, "Recovery": replay is deterministic, and an
//! interrupted recovery can be repeated.

use std::collections::BTreeMap;

use tanda_model::MessageStatus;

use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, origin_of};
use crate::world::{Emptied, Locations};

pub(crate) const NAME: &str = "replay gives the same state";

/// Two copies of one disk, opened at the same time.
pub(crate) fn equal(first: &Locations, second: &Locations) -> Check {
    for ((id, first), second) in first.iter().zip(second.values()) {
        ensure(first == second, NAME, || {
            format!("{id:032x} is {first:?} in one copy and {second:?} in the other")
        })?;
    }
    ensure(first.len() == second.len(), NAME, || {
        format!("{} answers, then {}", first.len(), second.len())
    })
}

/// One copy, opened, killed and reopened. Message states may differ because time has passed, but
/// the set of messages may not.
pub(crate) fn as_many(first: &Locations, again: &Locations) -> Check {
    let exists = |locations: &[MessageStatus; 2]| {
        let [main, dead_letters] = locations;
        *main != MessageStatus::Unknown || *dead_letters != MessageStatus::Unknown
    };
    for ((id, first), again) in first.iter().zip(again.values()) {
        ensure(exists(first) == exists(again), NAME, || {
            format!("{id:032x} is {first:?}, and after one more start {again:?}")
        })?;
    }
    Ok(())
}

/// Two copies of one disk, opened at the same time, have identical AMQP queues.
pub(crate) fn equal_amqp(first: &Emptied, second: &Emptied) -> Check {
    ensure(first == second, NAME, || {
        format!("{first:?} in one copy and {second:?} in the other")
    })
}

/// One copy, opened, killed and reopened, has as many messages in each AMQP queue without expiry.
pub(crate) fn as_many_amqp(history: &Amqp, first: &Emptied, again: &Emptied) -> Check {
    ensure(first.found == again.found, NAME, || {
        format!(
            "{:?}, and after one more start {:?}",
            first.found, again.found
        )
    })?;
    let count = |emptied: &Emptied| {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for (queue, taken) in &emptied.taken {
            *counts.entry(origin_of(queue).to_owned()).or_default() += taken.len();
        }
        counts.retain(|queue, _| !history.leaves_by_time(queue));
        counts
    };
    let (first, again) = (count(first), count(again));
    ensure(first == again, NAME, || {
        format!("{first:?}, and after one more start {again:?}")
    })
}
