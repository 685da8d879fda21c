//! Finds the faults of one queue's throttles.

use std::sync::Arc;

use tanda_model::Millis;
use tanda_model::throttle::faults::{AboveLimitJob, ThrottleConflict, ThrottleFaults};

use crate::leader::queue::Queue;
use crate::state::queue::entries::Location;
use crate::throttle::declarations::Variants;
use crate::throttle::entry::Throttle;
use crate::throttle::registry::Throttles;

/// A job that waits for a bucket's memory tries again every second.
const OUT_OF_BUCKETS_MS: u64 = 3_000;

#[derive(derive_more::Constructor)]
pub(super) struct ThrottleCheck<'a> {
    throttles: &'a Throttles,
    queue: &'a Queue,
    now: Millis,
}

impl ThrottleCheck<'_> {
    pub(super) fn faults(&self) -> Option<ThrottleFaults> {
        self.applying().next()?;
        let mut conflicts = Vec::from_iter(self.applying().filter_map(|it| self.conflict(it)));
        conflicts.sort_unstable();
        conflicts.dedup();
        let is_recent = |at: Millis| at.until(self.now) < OUT_OF_BUCKETS_MS;
        let full = (self
            .applying()
            .find(|it| it.out_of_buckets_at.is_some_and(is_recent)))
        .filter(|_| self.queue.counts().throttled > 0);
        let above_limit = self.above_limit();
        (!conflicts.is_empty() || full.is_some() || above_limit.is_some()).then(|| ThrottleFaults {
            vhost: self.queue.identity().vhost,
            name: Arc::clone(&self.queue.identity().name),
            conflicts,
            above_limit,
            out_of_buckets: full.map(|it| it.declared_name().to_owned()),
        })
    }

    fn applying(&self) -> impl Iterator<Item = &Throttle> {
        (self.queue.throttled.applying()).filter_map(|it| self.throttles.at(it.0))
    }

    fn conflict(&self, throttle: &Throttle) -> Option<ThrottleConflict> {
        let all = Variants::new(self.throttles, &throttle.name).all();
        let others = all.filter(|it| *it != (&*throttle.key, throttle.counts));
        Some(ThrottleConflict {
            is_of_unit: others.map(|it| it.1 != throttle.counts).max()?,
            throttle: throttle.declared_name().to_owned(),
        })
    }

    fn above_limit(&self) -> Option<AboveLimitJob> {
        let wait = self.queue.throttled.above_limit.as_ref()?;
        let entry = self.queue.entries.live(wait.slot);
        let is_pending = match entry.filter(|it| it.id == wait.job.message) {
            Some(it) => it.location != Location::Leased,
            None => self.now < wait.until && self.queue.paged() > 0,
        };
        is_pending.then(|| wait.job.clone())
    }
}
