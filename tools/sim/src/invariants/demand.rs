//! An exact demand is the number of messages that unlimited consumers would have in flight. An
//! inexact one is not lower.
//!
//! Source: `docs/development/internals/demand.md`.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use tanda_model::manage::browse::MessageState;
use tanda_model::settings::Setting;

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::settings::Listing;

pub(crate) const NAME: &str = "demand is exact";

/// Recounts the demand. No time may have passed while the listing was read.
pub(crate) fn when_listed(checks: &CheckCounter, listing: &Listing) -> Check {
    let Some(demand) = listing.work.stats.demand else {
        return Ok(());
    };
    let mut ready = BTreeMap::<&str, u64>::new();
    for it in &listing.messages {
        let is_ready = matches!(it.state, MessageState::Ready | MessageState::Throttled);
        *ready.entry(&it.fairness_key).or_default() += u64::from(is_ready);
    }
    let in_flight = listing.leases(None);
    let count = |bound: fn(&RangeInclusive<u64>) -> &u64| {
        let of_keys = ready
            .iter()
            .map(|(key, ready)| *ready.min(bound(&listing.free_slots(Some(key)))));
        in_flight + of_keys.sum::<u64>().min(*bound(&listing.free_slots(None)))
    };
    let high = count(RangeInclusive::end);
    // A listing does not show how much capacity a throttle has left.
    let low = match listing.effective(Setting::Throttles) {
        Some(_) => in_flight.max(high.min(1)),
        None => count(RangeInclusive::start),
    };
    if high > in_flight {
        checks.skips(Skippable::DEMAND_RECOUNT, !demand.is_exact || low < high);
    }
    let is_right = demand.demand >= low && (demand.demand <= high || !demand.is_exact);
    ensure(is_right && demand.in_flight == in_flight, NAME, || {
        format!(
            "{:?} has {in_flight} leases and {ready:?} ready: \
             expected {low}..={high}, not {:?} under {:?}",
            listing.queue, listing.work, listing.controls
        )
    })
}

/// Between the listings, the clock has stood still and a consumer got unlimited credit.
pub(crate) fn when_served(checks: &CheckCounter, before: &Listing, after: &Listing) -> Check {
    let Some(demand) = before.work.stats.demand else {
        return Ok(());
    };
    let in_flight = after.leases(None);
    if demand.demand > demand.in_flight {
        checks.skips(Skippable::DEMAND_SERVED, !demand.is_exact);
    }
    let may_be_throttled = demand.demand == 1 && before.effective(Setting::Throttles).is_some();
    let may_be_higher = !demand.is_exact || may_be_throttled;
    ensure(
        demand.demand == in_flight || demand.demand > in_flight && may_be_higher,
        NAME,
        || {
            format!(
                "{:?} had {demand:?}, and its consumer got {in_flight} leases",
                after.queue
            )
        },
    )
}
