//! The tenants that use each bucket that counts cost. A job above the bucket's limit waits aside
//! while another tenant does ([ADR 44](../../../../docs/development/adr/0044-costs.md)).

use std::collections::BTreeMap;

use siphasher::sip::SipHasher13;
use tanda_model::ids::QueueIndex;
use tanda_model::{GroupId, Millis, ThrottleLimit};

use super::availability::Availability;
use super::registry::Throttles;
use super::tickets::Ticket;

/// Stands for the tenant in a request for tokens if the group has several, so that the bucket is
/// busy for each of them.
pub(super) const SEVERAL_TENANTS: u32 = 0;

/// A tenant that waits is forgotten once this many others have used its bucket after it.
const USES_MAX: usize = 16;

/// By bucket, the last job within the limits of each tenant and source; the latest one comes first.
#[derive(Debug, Default)]
pub(crate) struct RecentTenants(BTreeMap<u32, Vec<LastUse>>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Use {
    /// See [`tenant_hash`].
    pub(crate) tenant: u32,
    pub(crate) source: Source,
    pub(crate) at: Millis,
    /// That job has not been delivered, or the tenant has more in a wait list.
    pub(crate) is_waiting: bool,
}

/// Where a job is. Only a later job from the same source shows that it no longer waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A queue and its lane.
    Queue(QueueIndex, u32),
    Group(GroupId),
}

#[derive(Clone, Copy, Debug)]
struct LastUse {
    of: Use,
    /// The job has taken the turn of a job above the limit in its queue.
    has_displaced: bool,
}

impl Source {
    const fn queue(self) -> Option<QueueIndex> {
        match self {
            Self::Queue(queue, _) => Some(queue),
            Self::Group(_) => None,
        }
    }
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

impl RecentTenants {
    /// When another tenant has last used a bucket.
    pub(super) fn last_other(&self, bucket: u32, tenant: u32) -> Option<Millis> {
        self.others(bucket, tenant).map(|it| it.at).max()
    }

    fn others(&self, bucket: u32, tenant: u32) -> impl Iterator<Item = Use> {
        let all = self.0.get(&bucket).into_iter().flatten();
        all.map(|it| it.of).filter(move |it| it.tenant != tenant)
    }

    /// Counts it as a use if a tenant still waits in its lane, because its turn can come late.
    /// The wait ends if its queue has let a reservation lapse for lack of a free worker.
    pub(crate) fn renew_waits(
        &mut self,
        bucket: u32,
        now: Millis,
        tickets: &[Ticket],
        waits: impl Fn(u32, QueueIndex, u32) -> bool,
    ) {
        for LastUse { of, .. } in self.0.get_mut(&bucket).into_iter().flatten() {
            if let Source::Queue(queue, lane) = of.source
                && of.is_waiting
            {
                let own = || tickets.iter().filter(|it| it.job.queue == queue);
                if !own().any(Ticket::reserves) {
                    of.is_waiting = own().all(|it| it.busy.is_none());
                } else if waits(of.tenant, queue, lane) {
                    of.at = now;
                }
            }
        }
    }

    /// If other tenants use a bucket, the earliest time at which they have left a window unused.
    pub(crate) fn busy_until(
        &self,
        bucket: u32,
        tenant: u32,
        limit: ThrottleLimit,
        now: Millis,
    ) -> Option<Millis> {
        let ends = self.others(bucket, tenant).filter_map(|it| {
            let at = match it.is_waiting && now < it.at.after_ms(turn_ms(limit.window_ms)) {
                true => now.max(it.at),
                false => it.at,
            };
            Some(at.after_ms(limit.window_ms)).filter(|end| now < *end)
        });
        ends.max()
    }

    /// A tenant whose next job exceeds the limit no longer waits in that queue with one that fits.
    /// A displaced job waits aside however late its next turn comes, so that those behind it go on.
    pub(crate) fn on_above_limit(
        &mut self,
        bucket: u32,
        tenant: u32,
        queue: QueueIndex,
        now: Millis,
    ) {
        let all = self.0.get_mut(&bucket).into_iter().flatten();
        for it in all.filter(|it| it.of.source.queue() == Some(queue)) {
            if it.of.tenant == tenant {
                it.of.is_waiting = false;
            } else if core::mem::take(&mut it.has_displaced) {
                it.of.at = now;
            }
        }
    }

    pub(super) fn on_bucket_removed(&mut self, bucket: u32) {
        self.0.remove(&bucket);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.len() * USES_MAX * size_of::<LastUse>()
    }

    /// Notes a use, which ends the ticket of another tenant's job above the limit.
    pub(crate) fn on_use(throttles: &mut Throttles, bucket: u32, new: Use) {
        let mut has_displaced = false;
        let first_other = |throttles: &Throttles| {
            let mut above = Availability::new(throttles, bucket, new.at).above_limit();
            above.find_map(|(at, it)| (it.job.tenant != new.tenant).then_some((at, it.job.queue)))
        };
        while let Some((at, queue)) = first_other(throttles) {
            throttles
                .buckets
                .change_tickets(bucket, |it| it.release(at));
            throttles.follow(bucket, new.at);
            has_displaced |= new.source.queue() == Some(queue);
        }
        throttles.recent_tenants.insert(bucket, new, has_displaced);
    }

    fn insert(&mut self, bucket: u32, of: Use, mut has_displaced: bool) {
        let uses = self.0.entry(bucket).or_default();
        let is_own = |it: &mut LastUse| (it.of.tenant, it.of.source) == (of.tenant, of.source);
        has_displaced |= uses.extract_if(.., is_own).any(|it| it.has_displaced);
        uses.truncate(USES_MAX - 1);
        uses.insert(0, LastUse { of, has_displaced });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: ThrottleLimit = ThrottleLimit {
        max_deliveries: 10,
        window_ms: 1_000,
    };

    fn at_start(tenant: u32, queue: QueueIndex, is_waiting: bool) -> Use {
        Use {
            tenant,
            source: Source::Queue(queue, 0),
            at: Millis(0),
            is_waiting,
        }
    }

    #[test]
    fn a_tenant_still_waits_after_others_have_come_and_gone() {
        let mut tenants = RecentTenants::default();
        tenants.insert(0, at_start(1, 1, true), false);
        (2..9).for_each(|tenant| tenants.insert(0, at_start(tenant, 2, false), false));
        assert!(tenants.busy_until(0, 8, LIMIT, Millis(1_000)).is_some());
    }

    #[test]
    fn a_tenant_still_waits_in_one_queue_after_its_wait_in_another_has_ended() {
        let mut tenants = RecentTenants::default();
        tenants.insert(0, at_start(1, 1, true), false);
        tenants.insert(0, at_start(1, 2, true), false);
        tenants.on_above_limit(0, 1, 2, Millis(0));
        assert!(tenants.busy_until(0, 2, LIMIT, Millis(1_000)).is_some());
    }

    #[test]
    fn only_its_own_queue_or_a_timeout_ends_the_wait_of_a_tenant() {
        let endings: [fn(&mut RecentTenants, QueueIndex); 2] = [
            |tenants, queue| tenants.on_above_limit(0, 1, queue, Millis(0)),
            |tenants, queue| tenants.insert(0, at_start(1, queue, false), false),
        ];
        let [own, other] = [1, 2];
        for (end, queue) in endings.into_iter().flat_map(|it| [(it, own), (it, other)]) {
            let mut tenants = RecentTenants::default();
            tenants.insert(0, at_start(1, own, true), false);
            tenants.insert(0, at_start(2, other, false), false);
            end(&mut tenants, queue);
            let is_busy = |ms| tenants.busy_until(0, 2, LIMIT, Millis(ms)).is_some();
            let times = [999, 1_000, turn_ms(1_000)];
            assert_eq!(times.map(is_busy), [true, queue == other, false]);
        }
    }
}
