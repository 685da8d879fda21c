//! The tenants that use each bucket that counts cost. A job above the bucket's limit waits aside
//! while another tenant does ([ADR 44](../../../../docs/development/adr/0044-costs.md)).

use std::collections::BTreeMap;

use siphasher::sip::SipHasher13;
use tanda_model::{Millis, ThrottleLimit};

use super::availability::Availability;
use super::registry::Throttles;

/// Stands for the tenant in a request for tokens if the group has several, so that the bucket is
/// busy for each of them.
pub(super) const SEVERAL_TENANTS: u32 = 0;

/// By bucket, the last two tenants with a job that fits the limits; the later one comes first.
#[derive(Debug, Default)]
pub(crate) struct Users(BTreeMap<u32, [Option<Use>; 2]>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Use {
    /// See [`tenant_hash`].
    pub(crate) tenant: u32,
    pub(crate) at: Millis,
    /// That job has not been delivered, or the tenant has more in a wait list.
    pub(crate) is_waiting: bool,
}

/// Identifies a fairness key in every group.
pub(crate) fn tenant_hash(fairness_key: &str) -> u32 {
    let [a, b, c, d, ..] = SipHasher13::new()
        .hash(fairness_key.as_bytes())
        .to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

/// A tenant that waits for a bucket gets a turn within this time.
pub(super) const fn turn_ms(window_ms: u64) -> u64 {
    window_ms.saturating_mul(3).saturating_add(2_000)
}

impl Users {
    /// When another tenant has last used a bucket.
    pub(super) fn last_other(&self, bucket: u32, tenant: u32) -> Option<Millis> {
        let mut all = self.0.get(&bucket)?.iter().flatten();
        all.find(|it| it.tenant != tenant).map(|it| it.at)
    }

    /// If other tenants use a bucket, the earliest time at which they have left a window unused.
    pub(crate) fn busy_until(
        &self,
        bucket: u32,
        tenant: u32,
        limit: ThrottleLimit,
        now: Millis,
    ) -> Option<Millis> {
        let others = self.0.get(&bucket)?.iter().flatten();
        let ends = others.filter(|it| it.tenant != tenant).filter_map(|it| {
            let at = match it.is_waiting && now < it.at.after_ms(turn_ms(limit.window_ms)) {
                true => now,
                false => it.at,
            };
            Some(at.after_ms(limit.window_ms)).filter(|end| now < *end)
        });
        ends.max()
    }

    /// A tenant whose next job exceeds the limit no longer waits with one that fits.
    pub(crate) fn on_oversized(&mut self, bucket: u32, tenant: u32) {
        let all = self.0.get_mut(&bucket).into_iter().flatten().flatten();
        all.filter(|it| it.tenant == tenant)
            .for_each(|it| it.is_waiting = false);
    }

    pub(super) fn on_bucket_removed(&mut self, bucket: u32) {
        self.0.remove(&bucket);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.len() * 2 * size_of::<[Option<Use>; 2]>()
    }

    /// Notes a use, which ends the claim of another tenant's job above the limit.
    pub(crate) fn on_use(throttles: &mut Throttles, bucket: u32, new: Use) {
        let [last, earlier] = throttles.users.0.entry(bucket).or_default();
        if let Some(other) = last.replace(new).filter(|it| it.tenant != new.tenant) {
            *earlier = Some(other);
        }
        let claim = Availability::new(throttles, bucket, new.at).oversized_claim();
        if claim.is_some_and(|it| it.job.tenant != new.tenant) {
            throttles.claims.remove(bucket);
            throttles.buckets.arm(bucket, Some(new.at));
        }
    }
}
