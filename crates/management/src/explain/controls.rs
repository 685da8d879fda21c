//! Findings about pauses and in-flight limits.

use std::cmp::Reverse;

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    manage::controls::{KeyReport, PauseReport},
    settings::Setting,
};
use tanda_text::{counted, durations::rough, grouped};

use super::{
    Draft, Facts,
    consumers::severity_of_age,
    rules::is_held,
    text::{flag, quoted},
};
use crate::collections;

/// Fairness keys with a finding of their own.
const KEYS_MAX: usize = 5;
const LIMIT_ENDS: &str =
    "Delivery resumes when messages in flight are settled or their leases end.";

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let mut keys: Vec<_> = stopped_keys(facts).collect();
    collections::sort_by_key(&mut keys, |it| {
        (it.waiting == 0, it.pause.is_none(), Reverse(it.waiting))
    });
    let of_keys = keys.iter().take(KEYS_MAX).map(|it| of_key(facts, it));
    let mut all: Vec<_> = of_queue(facts).into_iter().chain(of_keys).collect();
    if let Some(last) = all.last_mut().filter(|_| keys.len() > KEYS_MAX) {
        let more = counted((keys.len() - KEYS_MAX) as u64, "more key");
        last.cause
            .push_str(&format!(" A pause or limit stops at least {more}."));
    }
    if keys.iter().all(|it| it.waiting == 0) {
        all.extend(of_unlisted_keys(facts));
    }
    all
}

/// What holds back a ready message of `key`.
pub(super) fn of_message(facts: &Facts<'_>, key: &str) -> Vec<Finding> {
    let own = match facts.controls.keys.iter().find(|it| it.key == key) {
        Some(it) => is_stopped(it).then(|| of_key(facts, it)),
        None => of_unlisted_keys(facts),
    };
    of_queue(facts).into_iter().chain(own).collect()
}

pub(super) fn key_pause(facts: &Facts<'_>, key: &str) -> Option<Finding> {
    let key = facts.controls.keys.iter().find(|it| it.key == key)?;
    Some(paused(facts, key.pause?, Some(key)))
}

/// Whether more or faster consumers would receive nothing.
pub(super) fn stops_delivery(facts: &Facts<'_>) -> bool {
    let (report, counts) = (facts.controls, &facts.queue.counts);
    // The scheduler counts a key's messages as held only once a consumer could take one.
    let waiting: u64 = stopped_keys(facts).map(|it| it.waiting).sum();
    let ready = waiting.saturating_sub(counts.depth.saturating_sub(counts.ready));
    report.pause.is_some() || report.held.max(ready) >= counts.ready.max(1)
}

pub(super) fn of_queue(facts: &Facts<'_>) -> Option<Finding> {
    let report = facts.controls;
    if let Some(pause) = report.pause {
        return Some(paused(facts, pause, None));
    }
    let max = report
        .max_in_flight
        .filter(|it| report.held > 0 && report.in_flight >= u64::from(*it))?;
    let (max, held) = (grouped(max.into()), counted(report.held, "message"));
    let cause = format!("The queue has reached its max-in-flight of {max}, with {held} ready.");
    Some(at_setting(facts, Setting::MaxInFlight, cause).ends(LIMIT_ENDS))
}

fn stopped_keys<'a>(facts: &Facts<'a>) -> impl Iterator<Item = &'a KeyReport> {
    facts.controls.keys.iter().filter(|it| is_stopped(it))
}

fn is_stopped(key: &KeyReport) -> bool {
    key.pause.is_some() || is_held(key) && key.waiting > 0
}

fn of_key(facts: &Facts<'_>, key: &KeyReport) -> Finding {
    if let Some(pause) = key.pause {
        return paused(facts, pause, Some(key));
    }
    let cause = format!(
        "Fairness key {} has reached its limit of {} in flight, with {} waiting.",
        quoted(&key.key),
        grouped(key.max_in_flight.unwrap_or_default().into()),
        counted(key.waiting, "message"),
    );
    let mut draft = at_setting(facts, Setting::MaxInFlightPerKey, cause);
    if key.limit == key.max_in_flight {
        let flags = flag("fairness-key", &key.key);
        let command = facts
            .commands()
            .queue("queue limit", &[&facts.queue.name, "none"], &flags);
        draft = draft.advice(format!("{command} removes the key's own limit."));
    }
    draft
        .object(ObjectKind::FairnessKey, &key.key)
        .ends(LIMIT_ENDS)
}

/// The report leaves out long keys, and those beyond its sample of the leases.
fn of_unlisted_keys(facts: &Facts<'_>) -> Option<Finding> {
    let report = facts.controls;
    let listed: u64 = report.keys.iter().map(|it| it.in_flight).sum();
    let applies = report.held > 0 && listed < report.in_flight && of_queue(facts).is_none();
    let max = grouped(report.max_key_in_flight.filter(|_| applies)?.into());
    let cause = format!("Some fairness keys have reached the max-in-flight-per-key of {max}.");
    Some(at_setting(facts, Setting::MaxInFlightPerKey, cause).ends(LIMIT_ENDS))
}

/// A busy queue is always at its limit, so only an old delivery makes this a warning.
fn at_setting(facts: &Facts<'_>, setting: Setting, mut cause: String) -> Draft {
    let oldest = facts.details().oldest_lease.as_ref();
    let severity = severity_of_age(oldest.map_or(0, |it| facts.age_ms(it.since)));
    // A policy's name must not go into the advice.
    let place = if let Some(name) = facts.policy_of(setting) {
        cause.push_str(&format!(
            " Policy {} sets {}.",
            quoted(name),
            setting.name()
        ));
        "in that policy".to_owned()
    } else {
        facts.where_to_set(setting, "COUNT")
    };
    Draft::new("in_flight_limit", severity, cause)
        .object(ObjectKind::Queue, &facts.queue.name)
        .advice(format!(
            "If more jobs may run at once, raise the limit {place}."
        ))
}

fn paused(facts: &Facts<'_>, pause: PauseReport, key: Option<&KeyReport>) -> Finding {
    let name = &facts.queue.name;
    let subject = key.map_or_else(
        || "The queue".to_owned(),
        |it| format!("Fairness key {}", quoted(&it.key)),
    );
    let waiting = counted(
        key.map_or(facts.queue.counts.depth, |it| it.waiting),
        "message",
    );
    let age = rough(pause.elapsed_ms);
    let cause = format!("{subject} was paused {age} ago, and has {waiting} waiting.");
    let flags = key
        .map(|it| flag("fairness-key", &it.key))
        .unwrap_or_default();
    let command = facts.commands().queue("queue resume", &[name], &flags);
    let (kind, object) = key.map_or((ObjectKind::Queue, name), |it| {
        (ObjectKind::FairnessKey, &it.key)
    });
    let end = pause.remaining_ms.map(|ms| facts.now.after_ms(ms));
    let when = end.map_or_else(|| "only with a resume".to_owned(), |at| facts.when(at));
    Draft::new("paused", Severity::Warning, cause)
        .object(kind, object)
        .advice(format!("{command} ends the pause now."))
        .ends_at(end)
        .ends(format!("The pause ends {when}."))
}
