//! Limits how far a key is ahead of the others while a throttle leaves workers free.
//!
//! The other keys then use little time, so they could need hours to catch up with one hung job.

use std::collections::BTreeMap;

use tanda_model::Millis;

use super::accounts::Accounts;
use super::order::{LaneOrder, Rank};
use super::tier::Tier;

/// The most jobs, for each unit of weight, that a key waits for. Shares are therefore exact only if
/// the times of jobs differ by less than this factor.
const DEBT_JOBS: u64 = 32;
/// Bounds the work of one call. Later calls visit the remaining lanes.
const VISITS_MAX: usize = 64;

/// Forgives the time of finished jobs beyond [`DEBT_JOBS`] jobs of the key that goes next.
pub(super) fn apply(
    now: Millis,
    order: &mut LaneOrder,
    accounts: &mut Accounts,
    tiers: &BTreeMap<u8, Tier>,
) {
    let Some(max) = rank_max(order, accounts, tiers) else {
        return;
    };
    let ahead = order.lanes_after(max).take(VISITS_MAX);
    let ahead: Vec<_> = ahead.filter_map(|it| accounts.of_lane(it)).collect();
    for account in ahead {
        accounts.at_mut(account).forgive_beyond(max.round);
        order.rank_again(now, accounts, account);
    }
}

fn rank_max(order: &LaneOrder, accounts: &Accounts, tiers: &BTreeMap<u8, Tier>) -> Option<Rank> {
    let next = order.lanes().next()?;
    let rank = order.rank_of(next)?;
    let job_ms = accounts.at(accounts.of_lane(next)?).job_ms()?;
    // A key that is catching up is below the level, and the others have no debt for that.
    let level = tiers.get(&rank.tier)?.level.max(rank.round);
    let round = level.saturating_add(job_ms.saturating_mul(DEBT_JOBS));
    Some(Rank { round, ..rank })
}
