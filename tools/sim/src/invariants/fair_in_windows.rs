//! In every window of deliveries, backlogged fairness keys are served in proportion to their
//! weights, within one round.
//!
//! The scheduler is deficit round robin: a key's turn adds `weight * quantum`, and each delivery
//! costs 1. A key that a cooldown or a throttle with a key has held back first makes up for the
//! turns that it has missed (ADR 36).
//!
//! Checked only where clients know the backlog: in the deliveries that one consumer gets at one
//! instant from an otherwise idle queue. A key is backlogged until its last delivery.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::GRACE_MS;
use crate::coverage::Skippable;
use crate::failure::{Check, Violation};
use crate::history::{Drained, Grouping, History, Sent};

pub(crate) const NAME: &str = "turns are fair in every window";

/// The most turns that a key may make up for.
const CREDIT_TURNS: u64 = 32;

/// Per key: its weight and the positions of its deliveries.
type Keys<'a> = BTreeMap<&'a str, (u64, Vec<usize>)>;

/// Checks the delivery order of each queue during the drain.
pub(crate) fn when_drained(history: &History, quantum: u32) -> Check {
    // The drain declares only quick throttles, but a new leader keeps those of former consumers.
    let changed = history.leaders.last_change(history.drain_began);
    let is_in_grace = history.leaders.exist && changed.until(history.drain_began) <= GRACE_MS;
    for (name, facts) in &history.queues {
        // Groups, scripts and throttles hide from clients which messages were ready.
        let is_throttled = (facts.throttle.as_ref()).is_some_and(|it| it.is_quick() || is_in_grace);
        let is_hidden =
            is_throttled || facts.draw.grouping != Grouping::None || facts.draw.script.classifies;
        let has_credits = history.cooled_queues.contains(name)
            || (facts.throttle.as_ref()).is_some_and(|it| it.by_key || it.by_header);
        let of_queue = history.drained.iter().filter(|it| it.queue == *name);
        let first = of_queue.clone().next().map(|it| it.leased_at);
        // A cluster's time passes in long slices. What became due in one is not ready all at once.
        let is_late = history.leaders.exist && first > Some(history.drain_began);
        if first.is_none()
            || history
                .checks
                .skips(Skippable::FAIR_IN_WINDOWS, is_hidden || is_late)
        {
            continue;
        }
        let sequence: Vec<&Drained> = of_queue
            .take_while(|it| Some(it.leased_at) == first)
            .collect();
        let keys = keys_of(history, &sequence)?;
        for (a, (weight, positions)) in &keys {
            for (b, (other_weight, other_positions)) in &keys {
                if a == b {
                    continue;
                }
                let turns = (
                    weight * u64::from(quantum),
                    other_weight * u64::from(quantum),
                );
                let compared = if has_credits {
                    compare_with_credit(turns, (positions, other_positions))
                } else {
                    compare(turns, (positions, other_positions), 1)
                };
                compared.map_err(|detail| Violation {
                    invariant: NAME,
                    detail: format!(
                        "in {name:?} key {a:?} of weight {weight} got too much compared to key \
                         {b:?} of weight {other_weight}, quantum {quantum}: {detail}"
                    ),
                })?;
            }
        }
    }
    Ok(())
}

/// Collects the keys whose weight is known because all their messages had the same one.
fn keys_of<'a>(history: &'a History, sequence: &[&'a Drained]) -> Result<Keys<'a>, Violation> {
    let mut keys = Keys::new();
    let mut unclear = BTreeSet::new();
    for (position, drained) in sequence.iter().enumerate() {
        let message = history.message(drained.id)?;
        let sent = history.sent(message.tag)?;
        let key = sent.fairness_key.as_deref().unwrap_or_default();
        let weight = u64::from(sent.weight.unwrap_or(1).max(1));
        let same = |other: &Sent| {
            let is_of_key = other.queue == sent.queue
                && other.fairness_key.as_deref().unwrap_or_default() == key;
            !is_of_key || u64::from(other.weight.unwrap_or(1).max(1)) == weight
        };
        if unclear.contains(key) {
            continue;
        }
        if !keys.contains_key(key) && !history.sent.iter().all(same) {
            unclear.insert(key);
            continue;
        }
        keys.entry(key)
            .or_insert_with(|| (weight, Vec::new()))
            .1
            .push(position);
    }
    Ok(keys)
}

/// The first key must have used its credit by the other's second delivery. The other's first one
/// can be earlier, because a new key does not wait for that.
fn compare_with_credit(turns: (u64, u64), (a, b): (&[usize], &[usize])) -> Result<(), String> {
    compare(turns, (a, b), CREDIT_TURNS + 1)?;
    let Some(b @ [second, ..]) = b.get(1..) else {
        return Ok(());
    };
    let (_, a) = a.split_at(a.partition_point(|position| position < second));
    compare(turns, (a, b), 1)
}

/// While both keys are backlogged, the first may be at most `turns_max` turns ahead of the second
/// in any window.
fn compare(turns: (u64, u64), (a, b): (&[usize], &[usize]), turns_max: u64) -> Result<(), String> {
    let both_until = a.last().min(b.last()).copied().unwrap_or(0);
    let mut worst = (0_i128, 0, 0);
    // The first key's excess, scaled by both turn sizes. One pass finds its maximum over all
    // windows.
    let (mut excess, mut from) = (0_i128, 0);
    let mut all: Vec<(usize, bool)> = a.iter().map(|position| (*position, true)).collect();
    all.extend(b.iter().map(|position| (*position, false)));
    all.sort_unstable();
    for (position, is_a) in all {
        if position > both_until {
            break;
        }
        if excess <= 0 {
            (excess, from) = (0, position);
        }
        excess += if is_a {
            i128::from(turns.1)
        } else {
            -i128::from(turns.0)
        };
        if excess > worst.0 {
            worst = (excess, from, position);
        }
    }
    let turn = i128::from(turns.0) * i128::from(turns.1);
    if worst.0 <= turn * i128::from(turns_max) {
        return Ok(());
    }
    Err(format!(
        "from delivery {} to {} it was more than {turns_max} turn(s) ahead; its deliveries {a:?}, \
         the other's {b:?}",
        worst.1, worst.2
    ))
}
