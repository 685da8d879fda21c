//! `same_fate`: after each step, a single node and groups have given the same replies, and hold the
//! same messages in the same order.

use core::fmt::Debug;

use super::audit::Audit;
use super::observation::{Observation, QueueState};
use super::topology::SINK;
use crate::failure::{Check, Violation, ensure};

const NAME: &str = "same_fate";

/// Whether the last step has left a difference. Only a race on both brokers may explain one.
pub(super) fn have_diverged(
    of_single: &Audit<'_>,
    of_groups: &Audit<'_>,
) -> Result<bool, Violation> {
    let (single, groups) = (&of_single.last, &of_groups.last);
    replies(single, groups)?;
    if queues(single, groups, |_| true, |_| true).is_ok() {
        return Ok(false);
    }
    let raced = &of_single.raced & &of_groups.raced;
    let must_match = |name: &str| !raced.contains(name.trim_end_matches(".dlq"));
    let raced_keys = &of_single.raced_keys & &of_groups.raced_keys;
    queues(single, groups, must_match, |it| !raced_keys.contains(it))?;
    Ok(true)
}

fn replies(single: &Observation, groups: &Observation) -> Check {
    let replies = [&single.replies, &groups.replies];
    same("the refusal", replies.map(|it| &it.refusal))?;
    same_list("the settings", replies.map(|it| &it.settings))?;
    same_list("the confirms", replies.map(|it| &it.confirms))?;
    same("the number of purged messages", replies.map(|it| it.purged))?;
    same(
        "the number of removed messages",
        replies.map(|it| it.removed),
    )?;
    same(
        "the number of redriven messages",
        replies.map(|it| it.redriven),
    )
}

fn queues(
    single: &Observation,
    groups: &Observation,
    is_compared: impl Fn(&str) -> bool,
    has_same_keys: impl Fn(&str) -> bool,
) -> Check {
    let queues = || {
        single
            .queues
            .iter()
            .zip(groups.queues.values())
            .filter(|((name, _), _)| is_compared(name))
    };
    for ((name, single), groups) in queues() {
        let messages = [single, groups].map(|queue| {
            let mut messages: Vec<_> = queue.messages.iter().collect();
            if name == SINK {
                messages.sort_by_key(|it| (it.tag, &it.death, &it.routing_key));
            }
            messages
        });
        let tags = messages
            .each_ref()
            .map(|all| all.iter().map(|it| it.tag).collect::<Vec<_>>());
        same_list(&format!("the messages of {name}"), tags.each_ref())?;
        same_list(&format!("the messages of {name}"), messages.each_ref())?;
    }
    for ((name, single), groups) in queues() {
        let both = [single, groups];

        same(&format!("the ledger of {name}"), both.map(ledger_entries))?;
        if has_same_keys(name) {
            let keys = both.map(|it| it.dedup_keys);
            same(&format!("the deduplication keys of {name}"), keys)?;
        }
    }
    Ok(())
}

fn ledger_entries(QueueState { ledger, .. }: &QueueState) -> Vec<(&'static str, u64)> {
    let publishes = [
        ("refused", ledger.refused),
        ("duplicates", ledger.duplicates),
    ];
    let departures = ledger
        .departures()
        .map(|(reason, count)| (reason.name(), count));
    departures.chain(publishes).filter(|it| it.1 > 0).collect()
}

fn same<T: PartialEq + Debug>(subject: &str, [single, groups]: [T; 2]) -> Check {
    ensure(single == groups, NAME, || {
        format!("{subject}: {single:?} on one node, but {groups:?} with groups")
    })
}

fn same_list<T: PartialEq + Debug>(subject: &str, [single, groups]: [&Vec<T>; 2]) -> Check {
    let index = single
        .iter()
        .zip(groups)
        .take_while(|(a, b)| a == b)
        .count();
    let subject = format!(
        "{subject} ({} and {}), at index {index}",
        single.len(),
        groups.len()
    );
    same(&subject, [single.get(index), groups.get(index)])
}
