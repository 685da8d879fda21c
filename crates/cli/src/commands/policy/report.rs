//! Describes where a policy applies.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tanda_api::policy::{Policy, PolicyDryRun, PolicyStatus, Target};

use crate::text::grouped;

/// Maximum number of names in one line; `--json` lists all.
const NAMES_MAX: usize = 10;

/// The labelled lines of `policy show`.
pub(super) fn rows(status: &PolicyStatus, kind: &str) -> Vec<(String, String)> {
    let policy = &status.policy;
    let vhost = policy.vhost.as_deref().unwrap_or_default();
    let mut rows = Vec::new();
    let mut row = |label: &str, value: String| rows.push((label.to_owned(), value));
    row(kind, format!("{} in virtual host {vhost}", policy.name));
    let (pattern, priority) = (&policy.pattern, policy.priority);
    row(
        "matches",
        format!("{pattern} ({}, priority {priority})", objects(policy)),
    );
    for (key, value) in &policy.definition {
        row("sets", format!("{key} = {value}"));
    }
    for (label, targets) in [("queues", &status.queues), ("exchanges", &status.exchanges)] {
        if let Some(names) = names(targets.iter().map(|it| &it.name).collect()) {
            row(label, names);
        }
    }
    if status.queues.is_empty() && status.exchanges.is_empty() {
        let text = "nothing yet: no name matches, or a policy with a higher priority applies";
        row("applies to", text.to_owned());
    }
    for (key, names) in by_key(status, |it| &it.pending) {
        let until = match key {
            "ordering-key" => ", until the queue is empty",
            "debounce" => ", until the new ordering applies",
            "throttles" => ", while another declaration of the throttle differs in key or counts",
            _ => "",
        };
        row("pending", format!("{key} on {names}{until}"));
    }
    for key in &status.without_effect {
        row("no effect", format!("{key}, which Tanda does not use"));
    }
    for (key, names) in by_key(status, |it| &it.without_effect) {
        let reason = match key {
            "debounce" | "debounce-max" => {
                "the queue has its own value, no ordering, or not the policy's ordering"
            }
            "dedup-key" => "only a durable queue without its own dedup-key uses it",
            _ => {
                "the queue's own value overrides it, or it is for another kind of object; the type \
                 fila may need --apply-to fila_queues"
            }
        };
        row("no effect", format!("{key} on {names}: {reason}"));
    }
    rows
}

/// `apply-to`, with the queue types that restrict it.
pub(super) fn objects(policy: &Policy) -> String {
    let apply_to = &policy.apply_to;
    match policy.queue_types.as_deref() {
        None => apply_to.clone(),
        Some([]) => format!("{apply_to} [queue types: none]"),
        Some(types) => format!("{apply_to} [queue types: {}]", types.join(", ")),
    }
}

/// Warnings for the queues that had another policy in `previous`, a list of queues.
pub(super) fn replaced(status: &PolicyStatus, previous: &Value, field: &str) -> Vec<String> {
    let affected: BTreeMap<_, _> = status
        .queues
        .iter()
        .map(|it| (&*it.name, &it.name))
        .collect();
    let mut losers: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for queue in previous.as_array().into_iter().flatten() {
        let text = |key: &str| queue.get(key)?.as_str();
        if let Some(other) = text(field).filter(|it| *it != status.policy.name)
            && let Some(name) = text("name").and_then(|it| affected.get(it))
        {
            losers.entry(other).or_default().push(*name);
        }
    }
    let warning = |(other, queues)| {
        Some(format!(
            "policy {other} no longer applies to {}, because only one policy applies to a queue; \
             repeat its keys in this one to keep them",
            names(queues)?
        ))
    };
    losers.into_iter().filter_map(warning).collect()
}

/// The exchanges whose policy would change.
pub(super) fn affected_exchanges(found: &PolicyDryRun) -> Option<String> {
    let names = names(found.exchanges.iter().map(|it| &it.name).collect())?;
    let exchanges = tanda_text::counted(found.exchange_count as u64, "exchange");
    Some(format!("the change affects {exchanges}: {names}"))
}

/// The queues that would exchange one policy for another.
pub(super) fn displaced(found: &PolicyDryRun) -> Vec<String> {
    let mut changes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for queue in &found.queues {
        if let (Some(old), Some(new)) = (&queue.policy_before, &queue.policy_after)
            && old != new
        {
            let change = format!("policy {new} would replace policy {old}");
            changes.entry(change).or_default().push(&queue.name);
        }
    }
    let line = |(change, queues)| {
        Some(format!(
            "{change} on {}; only one policy applies to a queue",
            names(queues)?
        ))
    };
    let mut lines: Vec<_> = changes.into_iter().filter_map(line).collect();
    if found.queue_count > found.queues.len() {
        lines.push(format!(
            "the change affects {} queues; replaced policies are listed for the first {}",
            grouped(found.queue_count as u64),
            found.queues.len()
        ));
    }
    lines
}

/// The objects on which each of the selected keys occurs.
fn by_key(status: &PolicyStatus, keys: fn(&Target) -> &Vec<String>) -> Vec<(&str, String)> {
    let targets = || status.queues.iter().chain(&status.exchanges);
    let all: BTreeSet<_> = targets().flat_map(keys).collect();
    all.into_iter()
        .filter_map(|key| {
            let those = targets().filter(|it| keys(it).contains(key));
            Some((key.as_str(), names(those.map(|it| &it.name).collect())?))
        })
        .collect()
}

/// `a, b and 7 more`; `None` without names.
pub(super) fn names(mut all: Vec<&String>) -> Option<String> {
    let more = all.len().saturating_sub(NAMES_MAX);
    all.truncate(NAMES_MAX);
    let listed: Vec<_> = all.into_iter().map(String::as_str).collect();
    match more {
        0 => (!listed.is_empty()).then(|| listed.join(", ")),
        _ => Some(format!(
            "{} and {} more",
            listed.join(", "),
            grouped(more as u64)
        )),
    }
}
