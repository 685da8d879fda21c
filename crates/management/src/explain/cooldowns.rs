//! Findings about fairness keys that cool down.

use std::cmp::Reverse;

use tanda_api::{
    controls,
    explain::{Finding, ObjectKind, Severity},
};
use tanda_model::manage::work::Cooldown;
use tanda_text::{counted, durations::rough};

use super::{
    Draft, Facts,
    text::{Commands, key_flag, quoted},
};
use crate::collections;

/// Fairness keys with a finding of their own.
const KEYS_MAX: usize = 5;

/// The sentences about one cooldown, which the attention list uses too.
pub(crate) struct CooldownText<'a> {
    pub(crate) key: &'a str,
    pub(crate) cooldown: &'a controls::Cooldown,
}

impl CooldownText<'_> {
    pub(crate) fn cause(&self) -> String {
        let subject = match self.key {
            "" => "The jobs without a tenant are".to_owned(),
            key => format!("Tenant {} is", quoted(key)),
        };
        let reason = match self.cooldown.needs_trial {
            true => format!(
                "after {}",
                counted(self.cooldown.failures.into(), "failure")
            ),
            false => "at a consumer's request".to_owned(),
        };
        let error = self.cooldown.error.as_deref().filter(|it| !it.is_empty());
        let error = error.map(|it| format!(" The last error was {}.", quoted(it)));
        format!(
            "{subject} cooling down {reason}.{}",
            error.unwrap_or_default()
        )
    }

    pub(crate) fn ends(&self) -> String {
        match (self.cooldown.remaining_ms, self.cooldown.needs_trial) {
            (0, _) => {
                "The tenant gets one delivery as a trial, and its ack ends the cooldown.".into()
            }
            (ms, true) => format!("The next trial starts in {}.", rough(ms)),
            (ms, false) => format!("Delivery resumes in {}.", rough(ms)),
        }
    }

    pub(crate) fn advice(&self, commands: Commands<'_>, queue: &str) -> String {
        let resume = commands.queue("queue resume", &[queue], &key_flag(Some(self.key)));
        format!("If the jobs can succeed again, {resume} ends the cooldown now.")
    }
}

/// An error can quote a payload, so remove it for a caller who may not consume.
pub(crate) fn to_json(cooldown: &Cooldown) -> controls::Cooldown {
    controls::Cooldown {
        remaining_ms: cooldown.remaining_ms,
        needs_trial: cooldown.needs_trial,
        failures: cooldown.failures,
        error: Some(cooldown.error.clone()),
    }
}

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let mut keys: Vec<_> = facts.work.cooldowns.iter().collect();
    collections::sort_by_key(&mut keys, |it| Reverse(it.messages));
    let mut all: Vec<_> = (keys.iter().take(KEYS_MAX).map(|it| describe(facts, it))).collect();
    let more = facts
        .work
        .stats
        .cooling_keys
        .saturating_sub(all.len() as u64);
    if let Some(last) = all.last_mut().filter(|_| more > 0) {
        let more = counted(more, "more tenant");
        last.cause.push_str(&format!(" A cooldown stops {more}."));
    }
    all
}

pub(super) fn of_key(facts: &Facts<'_>, key: &str) -> Option<Finding> {
    Some(describe(facts, facts.state().cooldown(key)?))
}

fn describe(facts: &Facts<'_>, found: &Cooldown) -> Finding {
    let (queue, mut cooldown) = (&facts.queue.name, to_json(found));
    cooldown
        .error
        .take_if(|_| !facts.visibility.can_read(queue));
    let text = CooldownText {
        key: &found.key,
        cooldown: &cooldown,
    };
    let cause = format!(
        "{} The tenant has {}.",
        text.cause(),
        counted(found.messages, "job")
    );
    Draft::new("cooling_down", Severity::Warning, cause)
        .object(ObjectKind::FairnessKey, &found.key)
        .advice(text.advice(facts.commands(), queue))
        .ends_at((found.remaining_ms > 0).then(|| facts.now.after_ms(found.remaining_ms)))
        .ends(text.ends())
}
