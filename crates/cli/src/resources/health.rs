//! Describes the broker's health.

use tanda_api::{
    attention::AttentionCounts,
    health::{Health, Link},
};
use tanda_text::{counted, grouped};

use crate::text::note;

/// The resources with an active alarm.
pub(crate) fn alarms(names: &[String]) -> String {
    names.join(" and ")
}

/// Prints the warnings of a health response on standard error.
pub(crate) fn note_warnings(health: &Health) {
    for warning in &health.warnings {
        note(format_args!("warning: {warning}"));
    }
}

/// "Round trips: 2 ms to node 2, 41 ms to node 3.", unless the node knows none.
pub(crate) fn round_trips(health: &Health) -> Option<String> {
    let describe = |it: &Link| format!("{} ms to node {}", it.round_trip_ms, it.node);
    let links: Vec<_> = health.links.iter().map(describe).collect();
    (!links.is_empty()).then(|| format!("Round trips: {}.", links.join(", ")))
}

/// "3 queues need attention: 2 stuck, 1 failing", unless none does.
pub(crate) fn summary(counts: &AttentionCounts) -> Option<String> {
    let verb = match counts.total() {
        0 => return None,
        1 => "needs",
        _ => "need",
    };
    let states = [
        (counts.unavailable, "unavailable"),
        (counts.stuck, "stuck"),
        (counts.failing, "failing"),
        (counts.slow, "slow"),
        (counts.growing, "growing"),
    ];
    let states = states.into_iter().filter(|(count, _)| *count > 0);
    let states: Vec<_> = states
        .map(|(count, state)| format!("{} {state}", grouped(count)))
        .collect();
    Some(format!(
        "{} {verb} attention: {}",
        counted(counts.total(), "queue"),
        states.join(", ")
    ))
}
