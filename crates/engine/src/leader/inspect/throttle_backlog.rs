//! Counts the ready jobs that a bucket has no capacity for.
//!
//! The scheduler blocks a queue or a lane only when it tries to deliver a job. After each release
//! of capacity, the backlog therefore looks free until a consumer asks for more.

use tanda_model::Millis;

use crate::leader::queue::Queue;
use crate::throttle::buckets::BucketKey;
use crate::throttle::capacity::Capacity;
use crate::throttle::entry::Scope;
use crate::throttle::values;

/// Bounds the work for each bucket. Further queues count only the jobs that are blocked.
const QUEUES_MAX: usize = 32;

/// The queues of one throttle that have ready jobs.
#[derive(Default)]
pub(super) struct ThrottleBacklog<'a>(Vec<&'a Queue>);

impl<'a> ThrottleBacklog<'a> {
    pub(super) fn of(queues: impl Iterator<Item = &'a Queue>) -> Self {
        let queues = queues.filter(|it| it.lanes.ready() > 0);
        Self(queues.take(QUEUES_MAX).collect())
    }

    /// 0 unless three quarters of a limit are used, since the jobs then wait for consumers.
    pub(super) fn beyond(&self, capacity: Capacity<'_>, key: BucketKey<'_>, now: Millis) -> u64 {
        let mut limits = capacity.limits().iter();
        if limits.all(|it| capacity.counted(*it, now) < it.max_deliveries - it.max_deliveries / 4) {
            return 0;
        }
        let mut ready = 0;
        match capacity.throttle.scope {
            Scope::Queue => ready = self.0.iter().map(|it| it.lanes.ready()).sum(),
            Scope::Lane => {
                let tenant =
                    String::from_utf8_lossy(values::iter(key.values).next().unwrap_or(&[]));
                for queue in &self.0 {
                    queue.state.keys.visit_lanes(&tenant, |lane, _| {
                        ready += queue.lanes.lane(lane).map_or(0, |it| u64::from(it.ready()));
                    });
                }
            }
            // Such jobs stay in their wait lists.
            Scope::Message => {}
        }
        ready.saturating_sub(capacity.available(now))
    }
}
