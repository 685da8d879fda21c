//! The guarantees to Amaquet clients: a confirmed write persists, an item is popped once and is put
//! back if no client received it, lock tokens increase, a lock has one holder, and an acknowledged
//! message is not redelivered.
//!
//! Source: `docs/reference/amaquet-tanda.md` and the command descriptions.

use tanda_model::Millis;

use crate::failure::{Check, Violation, ensure};
use crate::history::amaquet::{Amaquet, Granted, LEASE_MS, Presence, Queued};

pub(crate) const NAME: &str = "Amaquet's keys, queues and topics are as answered";

/// Creates a violation of this invariant.
pub(crate) fn of(detail: String) -> Violation {
    Violation {
        invariant: NAME,
        detail,
    }
}

/// A returned value was sent, and is no older than the value known before the request.
pub(crate) fn in_bounds(key: &str, found: u64, floor: u64, issued: u64) -> Check {
    ensure((floor..=issued).contains(&found), NAME, || {
        format!("{key} is {found}: at least {floor} was confirmed, {issued} was sent")
    })
}

/// No two additions return the same value.
pub(crate) fn once(key: &str, value: u64, is_new: bool) -> Check {
    ensure(is_new, NAME, || {
        format!("two additions to {key} returned {value}")
    })
}

/// A popped item was pushed and not popped before.
pub(crate) fn popped(list: &str, item: &str, before: Option<Presence>) -> Check {
    let is_fine = matches!(before, Some(Presence::Maybe | Presence::Yes));
    ensure(is_fine, NAME, || {
        format!("{item} was popped from {list}, where its state was {before:?}")
    })
}

/// Tokens increase, and a lock has one holder at a time.
pub(crate) fn granted(lock: &str, newest: u64, known: &[Granted], new: Granted) -> Check {
    ensure(new.token > newest, NAME, || {
        format!("{lock} was granted as {new:?} after a token of {newest}")
    })?;
    let other = known.iter().find(|it| {
        let overlap = it.at < new.ends_at && new.at < it.ends_at;
        let was_free = it.is_released && it.at <= new.at;
        it.token == new.token || overlap && !was_free
    });
    ensure(other.is_none(), NAME, || {
        format!("{lock} was granted as {new:?}, and is held: {other:?}")
    })
}

/// A release may fail only if the lock has expired.
pub(crate) fn released(lock: &str, now: Millis, ends_at: Millis, code: &str) -> Check {
    ensure(now >= ends_at, NAME, || {
        format!("at {now:?} {lock}, held until {ends_at:?}, cannot be released: {code}")
    })
}

/// A delivered message was sent, is not acknowledged and has no overlapping lease. A request sent
/// before the ack was confirmed may still receive it.
pub(crate) fn taken(
    text: &str,
    id: &str,
    known: Option<&Queued>,
    until: Millis,
    acked: u64,
) -> Check {
    let Some(known) = known else {
        return Err(of(format!("{text:?} was never sent")));
    };
    let is_gone = known.presence == Presence::No && known.gone_at <= acked;
    ensure(!is_gone, NAME, || {
        format!("{text} was redelivered after its acknowledgement")
    })?;
    let is_same = known.id.as_ref().is_none_or(|known| known == id);
    ensure(is_same, NAME, || format!("{text} is {known:?}, and {id}"))?;
    let apart = |other: &Millis| other.0.abs_diff(until.0) >= LEASE_MS;
    ensure(known.leased_until.iter().all(apart), NAME, || {
        format!("{text} is leased until {until:?}, and {known:?}")
    })
}

/// The events of one publisher were published, and arrive once and in order.
pub(crate) fn event(from: &str, number: u64, last: u64, issued: u64) -> Check {
    ensure(number > last && number <= issued, NAME, || {
        format!("event {number} of {from} comes after {last}; {issued} were published")
    })
}

/// Checks after the drain that no confirmed item or message is missing.
pub(crate) fn when_drained(amaquet: &Amaquet) -> Check {
    for (list, listed) in &amaquet.lists {
        let left = listed.items.iter().filter(|(_, it)| **it == Presence::Yes);
        let left: Vec<_> = left.map(|(item, _)| item).collect();
        ensure(left.len() as u64 <= listed.lost_pops, NAME, || {
            let pops = listed.lost_pops;
            format!("{left:?} are missing from {list}; {pops} pops had no response")
        })?;
    }
    let mut queued = amaquet.queued.iter();
    let lost = queued.find(|(_, it)| it.presence == Presence::Yes && it.acks_open == 0);
    ensure(lost.is_none(), NAME, || {
        format!("a message is missing from the queue: {lost:?}")
    })
}
