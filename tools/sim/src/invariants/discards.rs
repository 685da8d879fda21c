//! Under any combination of settings, a confirmed message stays in its queue or a dead-letter
//! target until it is acknowledged, cancelled or removed, unless a setting discards it.
//! Debounce discards it only for a successor under the ordering key that came with the debounce.
//!
//! Source: `docs/reference/guarantees.md`.

use std::collections::BTreeSet;

use tanda_model::{KeyKind, KeyPart};

use super::jobs::removals;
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
    let mut missing = Vec::new();
    for (tag, message) in &history.unsettled {
        if message.confirmed_at.is_some_and(|at| at <= since)
            && !history.jobs.may_have_cancelled(*tag)
            && !checks.skips(Skippable::DISCARDS, history.may_discard(message.sent_at))
            && !found.contains(tag)
        {
            missing.push(*tag);
        }
    }
    // A successor may have been replaced too, so the newest message comes first.
    let mut accounted = found.clone();
    for (&tag, message) in history
        .unsettled
        .iter()
        .rev()
        .filter(|it| !found.contains(it.0))
    {
        let keys = history.debounce_keys(message.sent_at);
        if keys
            .iter()
            .any(|it| has_successor(history, tag, it, &accounted))
        {
            accounted.insert(tag);
        }
    }
    for _ in missing.extract_if(.., |it| accounted.contains(it)) {
        checks.skips(Skippable::DISCARDS_REPLACED, false);
    }
    let has_removals = removals::effective(&history.jobs).next().is_some();
    ensure(missing.is_empty() || has_removals, NAME, || {
        format!(
            "the messages {missing:?} are in no queue of {:?}",
            history.family
        )
    })?;
    removals::when_missing(&history.jobs, checks, &missing)
}

/// Whether a later message of the group exists, or has left for a reason. A script or a redrive can
/// change a tenant, so only the pair test compares those.
fn has_successor(
    history: &FamilyHistory,
    old: u64,
    key: &[KeyPart],
    accounted: &BTreeSet<u64>,
) -> bool {
    let jobs = &history.jobs;
    let group = |tag| jobs.published.get(&tag)?.group.as_ref();
    jobs.published.iter().any(|(&new, sent)| {
        // A publish without a confirm may have arrived at any later time.
        let is_later = new > old || new < old && sent.id.is_none();
        let is_equal = |part: &KeyPart| {
            part.kind == KeyKind::FairnessKey
                || part.kind == KeyKind::Header && group(old).is_some() && group(old) == group(new)
        };
        is_later
            && key.iter().all(is_equal)
            && (accounted.contains(&new)
                || !history.unsettled.contains_key(&new)
                || jobs.may_have_cancelled(new)
                || removals::effective(jobs).any(|it| removals::may_match(jobs, it.0, new)))
    })
}
