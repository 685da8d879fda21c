//! Finds a queue or tenant that has waited at a bucket for many windows while others were served.

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;
use tanda_model::throttle::faults::{Starvation, StarvationCause};

use crate::leader::queue::Queue;
use crate::leader::queue::tenants::TenantLimits;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::offers::{Offers, is_unattended};
use crate::throttle::entry::Scope;
use crate::throttle::registry::Throttles;
use crate::throttle::values;

const WINDOWS: u64 = 10;
const WAIT_MS_MIN: u64 = 30_000;
/// The waits, and the wait lists, that one check visits.
const VISITS_MAX: usize = 1024;

#[derive(derive_more::Constructor)]
pub(super) struct StarvationCheck<'a> {
    throttles: &'a Throttles,
    queue: &'a Queue,
    now: Millis,
}

/// Something of the queue that waits for a bucket.
struct Waiter {
    since: Millis,
    hold: BucketRef,
    lane: u32,
    is_busy: bool,
}

impl StarvationCheck<'_> {
    pub(super) fn longest(&self, index: QueueIndex) -> Option<Starvation> {
        let (queue, throttled) = (self.queue, &self.queue.throttled);
        if is_unattended(queue) {
            return None;
        }
        let holds = throttled.waits().take(VISITS_MAX).map(|it| it.0);
        let of_tickets = holds.chain(throttled.lapsed).flat_map(|hold| {
            let tickets = self.throttles.buckets.at(hold.bucket).tickets().iter();
            let own = tickets.filter(move |it| it.job.queue == index && !it.is_stalled);
            own.map(move |it| Waiter {
                since: it.since,
                hold,
                lane: it.job.lane,
                is_busy: it.busy.is_some(),
            })
        });
        let lists = throttled.lists.waits().take(VISITS_MAX);
        let of_lists = lists.map(|(hold, lane, since)| Waiter {
            since,
            hold,
            lane,
            is_busy: Offers::busy(queue).is_some(),
        });
        let all = of_tickets.chain(of_lists).filter_map(|it| self.of(&it));
        all.max_by_key(|it| it.waited_ms)
    }

    fn of(&self, waiter: &Waiter) -> Option<Starvation> {
        let bucket = self.throttles.buckets.live(waiter.hold.bucket)?;
        let throttle = (self.throttles.at(bucket.throttle))
            .filter(|_| bucket.throttle == waiter.hold.throttle)?;
        let window_ms = self.throttles.limits_of(bucket.key()).longest_ms();
        let waited_ms = waiter.since.until(self.now);
        let limit_ms = window_ms.saturating_mul(WINDOWS).max(WAIT_MS_MIN);
        // Otherwise the queue only lacks workers, which is another finding.
        let used_at = bucket.tickets.as_ref()?.used_at;
        if waited_ms < limit_ms || used_at.until(self.now) > limit_ms / 2 {
            return None;
        }
        let lane = self.queue.lanes.lane(waiter.lane);
        let tenant = (lane.filter(|it| it.pending() > 0 && throttle.scope != Scope::Queue))
            .map(|_| &*self.queue.keys.at(waiter.lane).name);
        if tenant.is_some_and(|it| TenantLimits(self.queue).free_slots_of(it) == 0) {
            return None;
        }
        Some(Starvation {
            throttle: throttle.declared_name().to_owned(),
            bucket: values::texts(&bucket.values),
            tenant: tenant.filter(|it| !it.is_empty()).map(str::to_owned),
            waited_ms,
            window_ms,
            cause: match waiter.is_busy {
                true => StarvationCause::BusyWorkers,
                false => StarvationCause::Competition,
            },
        })
    }
}
