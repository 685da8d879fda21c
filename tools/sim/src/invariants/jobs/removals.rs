//! A removal takes only matching messages, as many as it reports, and they never return. Only a
//! forced cancellation or removal takes a leased message.

use tanda_model::Millis;
use tanda_model::manage::browse::{Filter, MessageState};

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::history::jobs::{JobHistory, JobRequest};
use crate::history::settings::{FamilyHistory, tag_of};
use crate::invariants::scripted;
use crate::settings::Listing;

pub(crate) const NAME: &str = "a removal takes only what it selects";

/// The filter of each removal that may have taken messages, and how many at most.
pub(crate) fn effective(jobs: &JobHistory) -> impl Iterator<Item = (&Filter, u64)> {
    jobs.calls.values().filter_map(|call| {
        let JobRequest::Removal { step, progress, .. } = &call.request else {
            return None;
        };
        let count = progress.map_or(step.count, |it| it.removed.min(step.count));
        (count > 0 && !step.dry_run).then_some((&step.filter, count))
    })
}

/// Checks the tags of the messages that nothing else can have taken.
pub(crate) fn when_missing(jobs: &JobHistory, checks: &CheckCounter, missing: &[u64]) -> Check {
    let (count, all) = (missing.len() as u64, Vec::from_iter(effective(jobs)));
    for tag in missing {
        checks.skips(Skippable::JOBS_REMOVALS, false);
        ensure(
            all.iter().any(|it| may_match(jobs, it.0, *tag)),
            NAME,
            || format!("message {tag} is missing, and matches none of {all:?}"),
        )?;
    }
    ensure(count <= all.iter().map(|it| it.1).sum(), NAME, || {
        format!("the messages {missing:?} are missing after {all:?}")
    })
}

/// Checks the positions that removals have examined. A message's state may have changed since, and
/// a script may have given it another fairness key.
pub(crate) fn when_listed(jobs: &JobHistory, since: u64, listing: &Listing) -> Check {
    for call in jobs.calls.values().filter(|it| it.is_confirmed_by(since)) {
        if let JobRequest::Removal {
            queue,
            step,
            progress: Some(progress),
            ..
        } = &call.request
            && *queue == listing.queue
            && !step.dry_run
            && step.filter.state.is_none()
        {
            let left = listing.messages.iter().filter(|it| {
                let is_key = |key: &String| *key == it.fairness_key && !key.starts_with("script");
                (step.positions.start..progress.next).contains(&it.position)
                    && step.filter.fairness_key.as_ref().is_none_or(is_key)
            });
            let left: Vec<_> = left
                .filter_map(tag_of)
                .filter(|it| may_match(jobs, &step.filter, *it))
                .collect();
            ensure(
                left.len() as u64 <= progress.in_use + progress.unreadable,
                NAME,
                || format!("the messages {left:?} remain after {call:?}"),
            )?;
        }
    }
    Ok(())
}

/// Checks that the running broker has the client's leases.
pub(crate) fn when_idle(history: &FamilyHistory, now: Millis, listing: &Listing) -> Check {
    let leased = listing
        .messages
        .iter()
        .filter(|it| it.state == MessageState::Leased);
    let leased: Vec<_> = leased.filter_map(tag_of).collect();
    history
        .leases_at(&listing.queue, now)
        .iter()
        .try_for_each(|it| {
            ensure(leased.contains(&it.tag), NAME, || {
                format!("{it:?} has ended by {now:?}")
            })
        })
}

/// The group is the only header in a filter, and the tag is the payload.
pub(crate) fn may_match(jobs: &JobHistory, filter: &Filter, tag: u64) -> bool {
    jobs.published.get(&tag).is_some_and(|sent| {
        let is_group = |value| sent.group.as_ref() == Some(value);
        filter.headers.iter().all(|it| is_group(&it.1))
            && filter
                .contains
                .iter()
                .all(|it| tag.to_string().contains(it))
            && filter
                .fairness_key
                .iter()
                .all(|it| possible_keys(jobs, tag).contains(it))
    })
}

/// The fairness keys that a message can have had.
pub(crate) fn possible_keys(jobs: &JobHistory, tag: u64) -> Vec<String> {
    let mut keys = vec![scripted::classified(usize::try_from(tag).unwrap_or(0)).0];
    if let Some(sent) = jobs.published.get(&tag) {
        keys.extend(sent.group.iter().chain([&sent.fairness_key]).cloned());
    }
    // A dead letter that passes through an exchange may lose its key.
    keys.push(String::new());
    keys
}
