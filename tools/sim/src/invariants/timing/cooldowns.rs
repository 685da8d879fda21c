//! Under one leader, a fairness key that cools down starts no lease, and then has one trial at a
//! time, of an untried message if it has one.
//! The settlement of an ended lease starts no cooldown.

use tanda_model::{SettleResult, Settlement};

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};
use crate::history::History;
use crate::history::timing::{FAILING_KEY, Lease, STALE_DELAY_MS, Settled, TimingHistory};
use crate::settings::Listing;

pub(crate) const NAME: &str = "a cooling key starts no lease";

pub(super) fn on_lease(run: &History, history: &TimingHistory, lease: &Lease) -> Check {
    let (key, since) = (lease.message.key, run.leaders.last_change(lease.start));
    let of_key = || {
        history
            .settlements
            .values()
            .filter(|it| it.lease.message.key == key)
    };
    let known = || of_key().filter(|it| it.sent > since && it.precedes(lease.start));
    let requests = known().filter(|it| {
        matches!(
            it.settlement,
            Settlement::Postpone {
                cools_key: true,
                ..
            }
        )
    });
    if let Some(it) = requests.max_by_key(|it| it.postponed_until()) {
        run.checks.skips(Skippable::TIMING_COOLDOWNS, false);
        ensure(it.postponed_until() <= Some(lease.start), NAME, || {
            format!("{lease:?} follows {it:?}")
        })?;
    }
    if key != FAILING_KEY || of_key().any(|it| it.settlement == Settlement::Ack) {
        return Ok(());
    }
    // Without an acknowledgement, each lease after enough failures is a trial.
    let failures = || known().filter(|it| matches!(it.settlement, Settlement::Fail { .. }));
    let mut confirms: Vec<_> = failures().filter_map(|it| it.confirmed).collect();
    confirms.sort_unstable();
    let Some(began) = confirms.get(history.cooldown_after as usize - 1) else {
        return Ok(());
    };
    run.checks.skips(Skippable::TIMING_TRIALS, false);
    let is_trial = |it: &Lease| it.message.key == key && it.start > *began;
    let other = history.leases_at(lease.start).find(|it| is_trial(it));
    ensure(other.is_none(), NAME, || {
        format!("{lease:?} and {other:?} are both trials")
    })?;
    let is_recent = |it: &&Settled| lease.start < it.sent.after_ms(history.cooldown_initial_ms);
    let failed = failures().filter(is_recent).find(|it| is_trial(&it.lease));
    ensure(failed.is_none(), NAME, || {
        format!("{lease:?} follows the trial {failed:?}")
    })?;
    // Only its first lease proves that a message was untried, because deliveries can get lost.
    let stored = lease.id.enqueued_at();
    let was_ready = stored > since && lease.message.delay_ms == 0 && lease.message.due.is_none();
    if !was_ready || lease.deliveries > 1 || history.leases.iter().any(|it| it.tag == lease.tag) {
        return Ok(());
    }
    let is_meanwhile = |it: &&Lease| is_trial(it) && stored < it.start && it.start < lease.start;
    let mut trials: Vec<_> = history.leases.iter().filter(is_meanwhile).collect();
    trials.sort_by_key(|it| it.start);
    // The first may have been chosen before the message arrived, and have waited for a throttle.
    let retry = trials.iter().skip(1).find(|it| it.deliveries > 1);
    ensure(retry.is_none(), NAME, || {
        format!("the trial {retry:?} went before the untried {lease:?}")
    })
}

pub(crate) fn on_stale_result(checks: &CheckCounter, result: SettleResult) -> Check {
    checks.skips(Skippable::TIMING_STALE, false);
    ensure(result.is_err(), NAME, || {
        "the settlement of an ended lease has succeeded".to_owned()
    })
}

pub(super) fn when_listed(listing: &Listing) -> Check {
    let stale = listing
        .work
        .cooldowns
        .iter()
        .find(|it| it.remaining_ms > STALE_DELAY_MS / 2);
    ensure(stale.is_none(), NAME, || {
        format!("the settlement of an ended lease has started {stale:?}")
    })
}
