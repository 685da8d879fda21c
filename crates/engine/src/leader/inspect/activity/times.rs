//! The waits and run times of a whole queue.

use serde::{Deserialize, Serialize};
use tanda_model::Millis;
use tanda_model::manage::times::QueueTimes;

use super::recent::RecentTimes;
use super::returned::ReturnedJobs;
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::TenantLimits;
use crate::state::queue::entries::Slot;

#[derive(Debug)]
pub(super) enum Times {
    Live(Box<Histograms>),
    /// The serialized histograms of an empty queue, which take a fifth of the memory.
    Packed(Box<[u8]>),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Histograms {
    /// The first delivery.
    since: Option<Millis>,
    quiet_wait: RecentTimes,
    backlogged_wait: RecentTimes,
    run: RecentTimes,
    heap_bytes: usize,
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
        let is_first =
            is_first && !ReturnedJobs::remove(queue, slot) && !queue.has_consumer_delay(slot);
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

impl Default for Times {
    fn default() -> Self {
        Self::Packed(Box::default())
    }
}

impl Times {
    #[inline]
    pub(super) fn on_delivery(&mut self, now: Millis, wait: Option<FirstWait>) {
        self.change(|it| {
            it.since.get_or_insert(now);
            if let Some(FirstWait { ms, is_quiet }) = wait {
                let times = match is_quiet {
                    true => &mut it.quiet_wait,
                    false => &mut it.backlogged_wait,
                };
                times.add(now, ms, &mut it.heap_bytes);
            }
        });
    }

    #[inline]
    pub(super) fn on_end(&mut self, now: Millis, run_ms: u64) {
        self.change(|it| it.run.add(now, run_ms, &mut it.heap_bytes));
    }

    pub(super) fn pack(&mut self) {
        if let Self::Live(histograms) = self
            && let Ok(bytes) = postcard::to_vec(histograms)
        {
            *self = Self::Packed(bytes.into());
        }
    }

    pub(super) fn read(&self, now: Millis) -> QueueTimes {
        let read = |it: &Histograms| QueueTimes {
            age_ms: it.since.map(|since| since.until(now)),
            quiet_wait: it.quiet_wait.read(now),
            backlogged_wait: it.backlogged_wait.read(now),
            run: it.run.read(now),
            ..QueueTimes::default()
        };
        match self {
            Self::Live(histograms) => read(histograms),
            Self::Packed(bytes) => read(&unpack(bytes)),
        }
    }

    pub(super) const fn heap_bytes(&self) -> usize {
        match self {
            Self::Live(histograms) => size_of::<Histograms>() + histograms.heap_bytes,
            Self::Packed(bytes) => bytes.len(),
        }
    }

    #[inline]
    fn change(&mut self, change: impl FnOnce(&mut Histograms)) {
        if let Self::Packed(bytes) = self {
            *self = Self::Live(unpack(bytes));
        }
        if let Self::Live(histograms) = self {
            change(histograms);
        }
    }
}

/// There are no bytes before the first delivery.
#[cold]
fn unpack(bytes: &[u8]) -> Box<Histograms> {
    postcard::from_bytes(bytes).unwrap_or_default()
}
