//! The tenants that use each bucket that counts cost. A job above the bucket's limit waits aside
//! while another tenant does ([ADR 44](../../../../docs/development/adr/0044-costs.md)).

use std::collections::BTreeMap;

use siphasher::sip::SipHasher13;
use tanda_model::ids::QueueIndex;
use tanda_model::{GroupId, Millis, ThrottleLimit};

use super::availability::Availability;
use super::registry::Throttles;

/// Stands for the tenant in a request for tokens if the group has several, so that the bucket is
/// busy for each of them.
pub(super) const SEVERAL_TENANTS: u32 = 0;

/// A tenant that waits is forgotten once this many others have used its bucket after it.
const TENANTS_MAX: usize = 8;

/// By bucket, the last tenants with a job that fits the limits; the latest one comes first.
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
    tenant: u32,
    at: Millis,
    /// The source of the last job that has begun to wait, and when it did.
    waiting: Option<(Source, Millis)>,
    /// The queue in which the tenant has taken the turn of a job above the limit.
    displaced_in: Option<QueueIndex>,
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
        let others = self.0.get(&bucket)?.iter().filter(|it| it.tenant != tenant);
        others.map(|it| it.at).max()
    }

    /// Counts it as a use if a tenant still waits in its lane, because its turn can come late.
    pub(crate) fn renew_waits(
        &mut self,
        bucket: u32,
        now: Millis,
        waits: impl Fn(u32, QueueIndex, u32) -> bool,
    ) {
        for it in self.0.get_mut(&bucket).into_iter().flatten() {
            if let Some((Source::Queue(queue, lane), since)) = &mut it.waiting
                && waits(it.tenant, *queue, *lane)
            {
                (it.at, *since) = (now, now);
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
        let others = self.0.get(&bucket)?.iter();
        let ends = others.filter(|it| it.tenant != tenant).filter_map(|it| {
            let turn_at = it.waiting.map(|it| it.1.after_ms(turn_ms(limit.window_ms)));
            let at = match turn_at.is_some_and(|at| now < at) {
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
        for last_use in self.0.get_mut(&bucket).into_iter().flatten() {
            if last_use.tenant == tenant {
                last_use.waiting.take_if(|it| it.0.queue() == Some(queue));
            } else if last_use.displaced_in.take_if(|it| *it == queue).is_some() {
                last_use.at = now;
            }
        }
    }

    pub(super) fn on_bucket_removed(&mut self, bucket: u32) {
        self.0.remove(&bucket);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.len() * TENANTS_MAX * size_of::<LastUse>()
    }

    /// Notes a use, which ends the ticket of another tenant's job above the limit.
    pub(crate) fn on_use(throttles: &mut Throttles, bucket: u32, new: Use) {
        let mut displaced_in = None;
        let first_other = |throttles: &Throttles| {
            let mut above = Availability::new(throttles, bucket, new.at).above_limit();
            above.find_map(|(at, it)| (it.job.tenant != new.tenant).then_some((at, it.job.queue)))
        };
        while let Some((at, queue)) = first_other(throttles) {
            throttles
                .buckets
                .change_tickets(bucket, |it| it.release(at));
            throttles.follow(bucket, new.at);
            displaced_in = displaced_in.or_else(|| new.source.queue().filter(|it| *it == queue));
        }
        throttles.recent_tenants.insert(bucket, new, displaced_in);
    }

    fn insert(&mut self, bucket: u32, new: Use, displaced_in: Option<QueueIndex>) {
        let tenants = self.0.entry(bucket).or_default();
        let own = tenants.extract_if(.., |it| it.tenant == new.tenant).next();
        let waiting = match new.is_waiting {
            true => Some((new.source, new.at)),
            false => own.and_then(|it| it.waiting.filter(|it| it.0 != new.source)),
        };
        let last_use = LastUse {
            tenant: new.tenant,
            at: new.at,
            waiting,
            displaced_in: displaced_in.or_else(|| own?.displaced_in),
        };
        tenants.truncate(TENANTS_MAX - 1);
        tenants.insert(0, last_use);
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
        tenants.insert(0, at_start(1, 1, true), None);
        (2..9).for_each(|tenant| tenants.insert(0, at_start(tenant, 2, false), None));
        assert!(tenants.busy_until(0, 8, LIMIT, Millis(1_000)).is_some());
    }

    #[test]
    fn only_its_own_queue_or_a_timeout_ends_the_wait_of_a_tenant() {
        let endings: [fn(&mut RecentTenants, QueueIndex); 2] = [
            |tenants, queue| tenants.on_above_limit(0, 1, queue, Millis(0)),
            |tenants, queue| tenants.insert(0, at_start(1, queue, false), None),
        ];
        let [own, other] = [1, 2];
        for (end, queue) in endings.into_iter().flat_map(|it| [(it, own), (it, other)]) {
            let mut tenants = RecentTenants::default();
            tenants.insert(0, at_start(1, own, true), None);
            tenants.insert(0, at_start(2, other, false), None);
            end(&mut tenants, queue);
            let is_busy = |ms| tenants.busy_until(0, 2, LIMIT, Millis(ms)).is_some();
            let times = [999, 1_000, turn_ms(1_000)];
            assert_eq!(times.map(is_busy), [true, queue == other, false]);
        }
    }
}
