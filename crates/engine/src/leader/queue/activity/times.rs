//! The waits and run times of a whole queue.

use tanda_model::Millis;
use tanda_model::manage::times::QueueTimes;

use super::recent::RecentTimes;
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::TenantLimits;
use crate::state::queue::entries::Slot;

#[derive(Debug, Default)]
pub(super) struct Times {
    /// The first delivery.
    since: Option<Millis>,
    quiet_wait: RecentTimes,
    backlogged_wait: RecentTimes,
    run: RecentTimes,
    pub(super) heap_bytes: usize,
}

/// The time until a job's first delivery.
#[derive(Clone, Copy, Debug)]
pub(super) struct FirstWait {
    pub(super) ms: u64,
    is_quiet: bool,
}

impl FirstWait {
    /// Call for every delivery, after the job has left its lane. `None` unless it is the first.
    #[inline]
    pub(super) fn take(queue: &mut Queue, now: Millis, slot: Slot) -> Option<Self> {
        let entry = queue.state.entries.at(slot);
        let is_first = entry.deliveries == 0 && entry.failures == 0 && entry.redrives == 0;
        let lane = entry.lane;
        let was_held_back = queue.lanes.pass_held_back(lane);
        let due = is_first.then(|| super::jobs::due_since(queue, slot))?;
        let is_quiet = !(was_held_back
            || (queue.activity.as_ref()).is_some_and(|it| it.held_until > due)
            || queue.throttled.has_woken() && queue.throttled.is_woken(lane, slot)
            || has_other_priority(queue, lane));
        let ms = due.until(now);
        Some(Self { ms, is_quiet })
    }
}

#[inline]
fn has_other_priority(queue: &Queue, lane: u32) -> bool {
    let mut found = false;
    if queue.lanes.ready() > 0 && queue.lanes.has_other_priority(queue.keys.priority(lane)) {
        let key = &queue.keys.at(lane).name;
        (queue.keys).visit_lanes(key, |it, _| {
            found |= it != lane && queue.lanes.has_ready_in(it)
        });
    }
    found
}

/// Whether a pause, `max-in-flight` or a throttle stops the whole queue.
#[inline]
pub(super) fn is_held(queue: &Queue) -> bool {
    queue.throttled.is_closed() || queue.tenants.is_some() && !TenantLimits(queue).is_open()
}

impl Times {
    #[inline]
    pub(super) fn on_delivery(&mut self, now: Millis, wait: Option<FirstWait>) {
        self.since.get_or_insert(now);
        if let Some(FirstWait { ms, is_quiet }) = wait {
            let times = match is_quiet {
                true => &mut self.quiet_wait,
                false => &mut self.backlogged_wait,
            };
            times.add(now, ms, &mut self.heap_bytes);
        }
    }

    #[inline]
    pub(super) fn on_end(&mut self, now: Millis, run_ms: u64) {
        self.run.add(now, run_ms, &mut self.heap_bytes);
    }

    pub(super) fn age_ms(&self, now: Millis) -> Option<u64> {
        self.since.map(|it| it.until(now))
    }

    pub(super) fn read(&self, now: Millis) -> QueueTimes {
        QueueTimes {
            age_ms: self.age_ms(now),
            quiet_wait: self.quiet_wait.read(now),
            backlogged_wait: self.backlogged_wait.read(now),
            run: self.run.read(now),
            ..QueueTimes::default()
        }
    }
}
