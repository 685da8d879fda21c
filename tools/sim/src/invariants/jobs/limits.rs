//! No lease starts while the queue or the fairness key has as many as its limit allows.

use tanda_model::manage::controls::ControlChange;
use tanda_model::settings::Setting;

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::history::jobs::Lease;
use crate::history::settings::{FamilyHistory, Layer, number};

pub(crate) const NAME: &str = "no lease starts above a limit";

/// Compares the leases that the client certainly holds with the highest possible limits. A policy
/// can only lower those.
pub(crate) fn on_lease(history: &FamilyHistory, checks: &CheckCounter, lease: &Lease) -> Check {
    let (queue, since) = (&lease.queue, history.jobs.tick_before(lease.start));
    let highest = |setting| {
        let possible = history.possible(queue, Layer::Queue, setting, since);
        possible
            .into_iter()
            .try_fold(0, |max, it| Some(number(it?)?.max(max)))
    };
    let overrides =
        history
            .jobs
            .possible((queue, Some(&lease.key)), ControlChange::Limit(None), since);
    let key_limit = overrides.into_iter().try_fold(0, |max: u64, (_, change)| {
        let ControlChange::Limit(Some(own)) = change else {
            return Some(max.max(highest(Setting::MaxInFlightPerKey)?));
        };
        Some(max.max(own.into()))
    });
    let held = history.leases_at(queue, lease.start);
    let of_key = held.iter().filter(|it| it.key == lease.key).count();
    for (count, limit) in [
        (held.len(), highest(Setting::MaxInFlight)),
        (of_key, key_limit),
    ] {
        checks.skips(Skippable::JOBS_LIMITS, limit.is_none());
        ensure(limit.is_none_or(|it| (count as u64) < it), NAME, || {
            format!("{lease:?} exceeds the limit {limit:?}; the other leases: {held:?}")
        })?;
    }
    Ok(())
}
