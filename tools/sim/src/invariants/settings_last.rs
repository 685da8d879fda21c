//! A queue has the settings and job controls that were confirmed last, after any crash, change of
//! leader, move or restore. A refused update changes nothing.
//!
//! Source: `docs/reference/guarantees.md`.

use tanda_model::manage::controls::ControlChange;
use tanda_model::manage::settings::{SettingsReport, ShowSettings};
use tanda_model::settings::{DefaultValue, KeyValue, Setting, SettingValue, Source};
use tanda_model::{AdminCall, AdminReply, Millis};
use tanda_wire::amqp::Table;

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, Violation, ensure};
use crate::history::jobs::JobHistory;
use crate::history::settings::{FamilyHistory, Layer};
use crate::settings::{CONTROLLED, Listing};

pub(crate) const NAME: &str = "confirmed settings last";

/// The report on a queue whose creation was confirmed.
pub(crate) fn report_in(queue: &str, reply: AdminReply) -> Result<Box<SettingsReport>, Violation> {
    ShowSettings::from_reply(reply)
        .and_then(Result::ok)
        .ok_or_else(|| Violation {
            invariant: NAME,
            detail: format!("{queue:?} is gone"),
        })
}

/// Checks the queue's own values in a report that was requested at `since`.
pub(crate) fn on_report(
    history: &FamilyHistory,
    checks: &CheckCounter,
    queue: &str,
    since: u64,
    report: &SettingsReport,
) -> Check {
    let definition = &report.definition;
    let own = match definition.is_dead_letter_queue {
        true => &definition.dead_letter_values,
        false => &definition.values,
    };
    for (setting, effective, source) in &report.effective {
        let possible = history.possible(queue, Layer::Queue, *setting, since);
        let is_fixed = setting.spec().is_fixed;
        let found = if is_fixed {
            effective.as_ref()
        } else {
            own.get(*setting)
        };
        // A queue stores the broker's defaults among its own values.
        let is_stored = matches!(
            setting.default_in(definition.queue_type),
            DefaultValue::Broker(_)
        );
        let is_default =
            possible.contains(&None) && (is_fixed || is_stored && *source != Source::Queue);
        if possible != [None] {
            checks.skips(Skippable::SETTINGS_LAST, possible.len() > 1);
        }
        let is_applied = *source != Source::Queue || effective.as_ref() == found;
        ensure(
            (possible.contains(&found) || is_default) && is_applied,
            NAME,
            || {
                format!(
                    "{setting:?} of {queue:?} is {found:?}, in effect {effective:?}; \
                     possible: {possible:?}"
                )
            },
        )?;
    }
    Ok(())
}

/// Checks the policy's values in a report that was requested at `since`.
pub(crate) fn of_policy(
    history: &FamilyHistory,
    queue: &str,
    since: u64,
    report: &SettingsReport,
) -> Check {
    let table = Table::new(&report.policy.definition).unwrap_or_default();
    let has_policy = report.policy.policy.as_deref() == Some(queue);
    for &setting in Setting::ALL {
        let entry = table
            .iter()
            .flatten()
            .find(|it| it.key.as_bytes() == setting.name().as_bytes());
        let found = entry
            .and_then(|it| SettingValue::from_amqp(&it.value))
            .filter(|_| has_policy);
        let possible = history.possible(queue, Layer::Policy, setting, since);
        // The report shows a key as users write it.
        let mut written = possible
            .iter()
            .map(|it| it.map(|it| KeyValue(setting, it).written()));
        // The policy operator's limits are higher than any of this workload.
        let is_of_operator = report.policy.operator_policy.is_some()
            && setting.spec().is_operator_key
            && possible.contains(&None);
        ensure(
            written.any(|it| it == found) || is_of_operator,
            NAME,
            || {
                format!(
                    "{setting:?} of the policy of {queue:?} is {found:?}; possible: {possible:?}"
                )
            },
        )?;
    }
    Ok(())
}

/// Checks the pauses, limits and weights in a listing that was complete at `now`.
pub(crate) fn of_controls(jobs: &JobHistory, since: u64, now: Millis, listing: &Listing) -> Check {
    use ControlChange as C;
    for key in CONTROLLED {
        let found = listing.controls_of(key);
        let explains =
            |&(sent, change): &(Millis, C)| match (change, found.pause.map(|it| it.remaining_ms)) {
                (C::Pause(Some(ms)), None) => sent.after_ms(ms) <= now,
                (C::Pause(Some(ms)), Some(Some(left))) => {
                    left <= ms && sent.after_ms(ms) <= now.after_ms(left)
                }
                (C::Pause(ms), left) => left == Some(ms),
                (C::Resume, left) => left.is_none(),
                (C::Limit(it), _) => it == found.limit,
                (C::Weight(it), _) => it == found.weight,
            };
        for reset in [C::Resume, C::Limit(None), C::Weight(None)] {
            let possible = jobs.possible((&listing.queue, key), reset, since);
            ensure(possible.iter().any(explains), NAME, || {
                format!(
                    "{key:?} of {:?} has {found:?} at {now:?}; possible: {possible:?}",
                    listing.queue
                )
            })?;
        }
    }
    Ok(())
}
