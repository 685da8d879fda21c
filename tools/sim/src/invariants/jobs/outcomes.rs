//! A remembered key says how its job ended, and is forgotten only with the tenant of that job.

use tanda_model::manage::messages::{Action, ForgetTenant, KeyOutcome, Selector, ShowOutcome};
use tanda_model::{AdminCall, DepartureReason as Reason, VhostId};

use super::removals;
use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, Violation, ensure};
use crate::history::jobs::{JobRequest, idempotency_key};
use crate::history::settings::FamilyHistory;
use crate::settings::Ask;

pub(crate) const NAME: &str = "a key says how its job ended";

const SAMPLE_MAX: usize = 32;

/// Checks some keys on a broker that has what was confirmed by `since`. Returns their outcomes with
/// the tags, newest first.
pub(crate) fn sample(
    history: &FamilyHistory,
    checks: &CheckCounter,
    since: u64,
    ask: Ask<'_>,
) -> Result<Vec<(u64, KeyOutcome)>, Violation> {
    let tags = history.jobs.published.keys().copied();
    let keyed = Vec::from_iter(tags.filter(|it| idempotency_key(*it).is_some()));
    let mut ended = Vec::new();
    for &tag in keyed.iter().rev().step_by(keyed.len() / SAMPLE_MAX + 1) {
        if let Some(outcome) = read(history, tag, ask)? {
            checks.skips(Skippable::JOBS_OUTCOMES, false);
            ensure(is_possible(history, since, tag, outcome), NAME, || {
                format!("message {tag} cannot have {outcome:?}")
            })?;
            ended.push((tag, outcome));
        }
    }
    Ok(ended)
}

/// Like [`sample`], on a copy of the broker, where it also forgets tenants.
pub(crate) fn when_recovered(
    history: &FamilyHistory,
    checks: &CheckCounter,
    since: u64,
    ask: Ask<'_>,
) -> Check {
    let mut ended = sample(history, checks, since, ask)?;
    let Some(&(newest, _)) = ended.first() else {
        return Ok(());
    };
    for tenant in removals::possible_keys(&history.jobs, newest) {
        let request = ForgetTenant {
            vhost: VhostId::DEFAULT,
            name: history.family.source.clone(),
            fairness_key: tenant.clone(),
            dry_run: false,
        };
        ask(request.into_request())?;
        ended.retain(|it| !removals::possible_keys(&history.jobs, it.0).contains(&tenant));
        for &(tag, before) in &ended {
            ensure(read(history, tag, ask)? == Some(before), NAME, || {
                format!("the key of message {tag} was forgotten with the tenant {tenant:?}")
            })?;
        }
    }
    ensure(read(history, newest, ask)?.is_none(), NAME, || {
        format!("the key of message {newest} outlasts its tenant")
    })
}

fn read(history: &FamilyHistory, tag: u64, ask: Ask<'_>) -> Result<Option<KeyOutcome>, Violation> {
    let Some(key) = idempotency_key(tag) else {
        return Ok(None);
    };
    let request = ShowOutcome {
        vhost: VhostId::DEFAULT,
        name: history.family.source.clone(),
        selector: Selector::IdempotencyKey(key),
    };
    Ok(ShowOutcome::from_reply(ask(request.into_request())?).flatten())
}

fn is_possible(history: &FamilyHistory, since: u64, tag: u64, outcome: KeyOutcome) -> bool {
    let jobs = &history.jobs;
    let mut filters = removals::effective(jobs).map(|it| it.0);
    // The window of a dead letter's key may have started before its cancellation.
    let is_cancelled = jobs.calls.values().any(|call| {
        let JobRequest::OnMessage {
            queue,
            action: Action::Cancel { .. },
            found: Some(found),
            ..
        } = &call.request
        else {
            return false;
        };
        call.is_confirmed_by(since)
            && *queue == history.family.source
            && found.id == outcome.id
            && found.redrives == 0
    });
    match outcome.reason() {
        Some(Reason::Cancelled) => {
            jobs.may_have_cancelled(tag) || filters.any(|it| removals::may_match(jobs, it, tag))
        }
        Some(_) if is_cancelled => false,
        Some(Reason::Acknowledged) => !history.unsettled.contains_key(&tag),
        // Every purge of this workload forgets its keys.
        None | Some(Reason::Purged | Reason::Other) => false,
        Some(_) => true,
    }
}
