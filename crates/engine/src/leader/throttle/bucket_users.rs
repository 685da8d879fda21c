//! Decides whether other tenants use a bucket, which holds back a job above its limit.
//!
//! The queues themselves show who still waits, so no event has to end a wait.

use tanda_model::Millis;
use tanda_model::cluster::throttle::NextJob;

use crate::leader::queue::Queue;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::state::queues::Queues;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::recent_tenants::{
    Backlog, RecentTenant, SEVERAL_TENANTS, Source, tenant_hash,
};
use crate::throttle::registry::Throttles;

#[derive(Clone, Copy, derive_more::Constructor)]
pub(crate) struct BucketUsers<'a> {
    queues: &'a Queues<Queue>,
    throttles: &'a Throttles,
    bucket: u32,
    now: Millis,
}

impl BucketUsers<'_> {
    /// If other tenants use the bucket, the time at which they have left a window unused, or
    /// [`Millis::NEVER`] while one of them waits.
    pub(crate) fn busy_until(self, tenant: u32, window_ms: u64) -> Option<Millis> {
        let all = self.throttles.recent_tenants.of(self.bucket).iter();
        let others = all.filter(|it| it.backlog.tenant != tenant);
        let ends = others.filter_map(|it| match self.waits(it) {
            true => Some(Millis::NEVER),
            false => it.used_until(window_ms),
        });
        ends.max().filter(|end| self.now < *end)
    }

    /// The job that a request for tokens names.
    pub(crate) fn next_job(self) -> Option<NextJob> {
        let mut job = Availability::new(self.throttles, self.bucket, self.now).next_job()?;
        let capacity = Capacity::of_bucket(self.throttles, self.bucket)?;
        let Some(it) = job.tenant.as_mut().filter(|it| it.cost > 0) else {
            return Some(job);
        };
        if capacity.exceeded_by(it.cost).is_some() {
            let mut users = self.throttles.recent_tenants.of(self.bucket).iter();
            job.is_mixed = users.any(|user| user.backlog.tenant == it.tenant && self.waits(user));
        } else if (self.busy_until(it.tenant, capacity.limits().longest_ms())).is_some() {
            it.tenant = SEVERAL_TENANTS;
        }
        Some(job)
    }

    /// Whether only the turns of other tenants keep a backlog's next job from the bucket.
    pub(super) fn has_next_job(self, backlog: Backlog) -> bool {
        let Self { bucket, .. } = self;
        let throttle = self.throttles.buckets.at(bucket).throttle;
        let Source::Queue(index, lane) = backlog.source else {
            return false;
        };
        self.queues.get(index).is_some_and(|queue| {
            ListTurn::is_coming(queue, BucketRef { throttle, bucket }, lane)
                && tenant_hash(&queue.keys.at(lane).name) == backlog.tenant
        })
    }

    /// A queue whose workers hang, or that another bucket blocks, has no ticket that reserves.
    fn waits(self, user: &RecentTenant) -> bool {
        let Source::Queue(index, _) = user.backlog.source else {
            return false;
        };
        let mut tickets = self.throttles.buckets.at(self.bucket).tickets().iter();
        user.fits
            && tickets.any(|it| it.job.queue == index && it.reserves())
            && self.has_next_job(user.backlog)
    }
}
