//! Under any combination of settings, a confirmed message stays in its queue or a dead-letter
//! target until it is acknowledged, unless a setting discards it.
//!
//! Source: `docs/guarantees.md`.

use std::collections::BTreeSet;

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::history::settings::FamilyHistory;

pub(crate) const NAME: &str = "only a setting discards a message";

/// `found` has the tags in all queues of the family, as of `since` or later.
pub(crate) fn when_listed(
    history: &FamilyHistory,
    checks: &CheckCounter,
    since: u64,
    found: &BTreeSet<u64>,
) -> Check {
    for (tag, message) in &history.unsettled {
        if message.confirmed_at.is_some_and(|at| at <= since)
            && !checks.skips(Skippable::DISCARDS, history.may_discard(message.sent_at))
        {
            ensure(found.contains(tag), NAME, || {
                format!("message {tag} is in no queue of {:?}", history.family)
            })?;
        }
    }
    Ok(())
}
