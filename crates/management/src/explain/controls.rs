//! Findings about pauses and in-flight limits.

use std::cmp::Reverse;

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{manage::controls::KeyReport, settings::Setting};
use tanda_text::{counted, durations::rough, grouped};

use super::{
    Draft, Facts,
    consumers::severity_of_age,
    cooldowns,
    text::{key_flag, key_or, quoted},
};
use crate::collections;

/// Fairness keys with a finding of their own.
const KEYS_MAX: usize = 5;
pub(super) const LIMIT_ENDS: &str =
    "Delivery resumes when jobs in flight are settled or their leases end.";

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let mut keys: Vec<_> = facts.state().stopped_keys().collect();
    collections::sort_by_key(&mut keys, |it| {
        (it.waiting == 0, it.pause.is_none(), Reverse(it.waiting))
    });
    let of_keys = keys.iter().take(KEYS_MAX).map(|it| of_key(facts, it));
    let mut all: Vec<_> = of_queue(facts).into_iter().chain(of_keys).collect();
    if let Some(last) = all.last_mut().filter(|_| keys.len() > KEYS_MAX) {
        let more = counted((keys.len() - KEYS_MAX) as u64, "more tenant");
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
    let cooldown = cooldowns::of_key(facts, key);
    let own = match facts.controls.keys.iter().find(|it| it.key == key) {
        Some(it) => facts.state().is_stopped(it).then(|| of_key(facts, it)),
        None if cooldown.is_some() => None,
        None => of_unlisted_keys(facts),
    };
    of_queue(facts)
        .into_iter()
        .chain(own)
        .chain(cooldown)
        .collect()
}

pub(super) fn key_pause(facts: &Facts<'_>, key: &str) -> Option<Finding> {
    let key = facts.controls.keys.iter().find(|it| it.key == key)?;
    paused(facts, Some(key))
}

pub(super) fn of_queue(facts: &Facts<'_>) -> Option<Finding> {
    let report = facts.controls;
    if let Some(finding) = paused(facts, None) {
        return Some(finding);
    }
    let max = report
        .max_in_flight
        .filter(|it| report.held > 0 && report.in_flight >= u64::from(*it))?;
    let (max, held) = (grouped(max.into()), counted(report.held, "job"));
    let cause = format!("The queue has reached its max-in-flight of {max}, with {held} ready.");
    Some(at_setting(facts, Setting::MaxInFlight, cause).ends(LIMIT_ENDS))
}

fn of_key(facts: &Facts<'_>, key: &KeyReport) -> Finding {
    if let Some(finding) = paused(facts, Some(key)) {
        return finding;
    }
    let cause = format!(
        "Tenant {} has reached its limit of {} in flight, with {} waiting.",
        quoted(&key.key),
        grouped(key.max_in_flight.unwrap_or_default().into()),
        counted(key.waiting, "job"),
    );
    let mut draft = at_setting(facts, Setting::MaxInFlightPerKey, cause);
    if key.limit == key.max_in_flight {
        let flags = key_flag(Some(&key.key));
        let command = facts
            .commands()
            .queue("queue limit", &[&facts.queue.name, "none"], &flags);
        draft = draft.advice(format!("{command} removes the tenant's own limit."));
    }
    draft
        .object(ObjectKind::FairnessKey, &key.key)
        .ends(LIMIT_ENDS)
}

/// The report leaves out long keys, and those beyond its sample of the leases.
fn of_unlisted_keys(facts: &Facts<'_>) -> Option<Finding> {
    let report = facts.controls;
    let listed: u64 = report.keys.iter().map(|it| it.in_flight).sum();
    let applies = report.held > facts.state().cooling_messages()
        && listed < report.in_flight
        && of_queue(facts).is_none();
    let max = grouped(report.max_key_in_flight.filter(|_| applies)?.into());
    let cause = format!("Some tenants have reached the max-in-flight-per-key of {max}.");
    Some(at_setting(facts, Setting::MaxInFlightPerKey, cause).ends(LIMIT_ENDS))
}

/// A busy queue is always at its limit, so only an old delivery makes this a warning.
fn at_setting(facts: &Facts<'_>, setting: Setting, mut cause: String) -> Draft {
    let severity = severity_of_age(facts.state().oldest_lease_ms().unwrap_or(0));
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

fn paused(facts: &Facts<'_>, key: Option<&KeyReport>) -> Option<Finding> {
    let (found, name) = (facts.state().paused(key)?, facts.queue.name.as_str());
    let (subject, age) = (
        key_or(found.key, "The queue"),
        rough(found.pause.elapsed_ms),
    );
    let waiting = counted(found.waiting, "job");
    let cause = format!("{subject} was paused {age} ago, and has {waiting} waiting.");
    let kind = key.map_or(ObjectKind::Queue, |_| ObjectKind::FairnessKey);
    let end = found.pause.remaining_ms.map(|ms| facts.now.after_ms(ms));
    let when = end.map_or_else(|| "only with a resume".to_owned(), |at| facts.when(at));
    let draft = Draft::new("paused", Severity::Warning, cause)
        .object(kind, found.key.unwrap_or(name))
        .advice(facts.commands().end_pause(name, found.key))
        .ends_at(end);
    Some(draft.ends(format!("The pause ends {when}.")))
}
