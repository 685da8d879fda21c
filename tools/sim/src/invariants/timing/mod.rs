//! The invariants of the timing workload.
//!
//! Source: `docs/reference/guarantees.md`.

pub(crate) mod cooldowns;
mod debounce;
mod due_times;
mod postponements;
pub(crate) mod schedules;

use std::collections::BTreeMap;

use tanda_model::manage::browse::Peeked;

use crate::failure::Check;
use crate::history::History;
use crate::history::settings::tag_of;
use crate::history::timing::{Lease, TimingHistory};
use crate::settings::Listing;

/// The listed messages by tag.
type Found<'a> = BTreeMap<u64, &'a Peeked>;

/// Call before the history records the lease.
pub(crate) fn on_lease(run: &History, history: &TimingHistory, lease: &Lease) -> Check {
    postponements::on_lease(run, history, lease)?;
    cooldowns::on_lease(run, history, lease)?;
    due_times::on_lease(run, lease)?;
    debounce::on_lease(history, lease)
}

/// The listing must show what was confirmed by the tick `since`.
pub(crate) fn when_listed(
    run: &History,
    history: &TimingHistory,
    since: u64,
    listing: &Listing,
    dead_letters: &[Peeked],
) -> Check {
    let found = listing
        .messages
        .iter()
        .chain(dead_letters)
        .filter_map(|it| Some((tag_of(it)?, it)));
    let found: Found<'_> = found.collect();
    cooldowns::when_listed(listing)?;
    due_times::when_listed(run, history, &found)?;
    debounce::when_listed(run, history, since, &found)
}
