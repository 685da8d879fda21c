//! The counters of one queue.

mod busy_time;
pub(crate) mod costs;
pub(crate) mod failures;
pub(crate) mod job_types;
pub(crate) mod jobs;
pub(crate) mod key_matches;
mod recent;
pub(crate) mod returned;
mod served_keys;
pub(crate) mod tally;
mod times;
pub(crate) mod timing;
pub(crate) mod trend;

use tanda_model::manage::monitor::{Counter, Readings, Served};
use tanda_model::{DeadLetterReason, Meter, Millis, PublishError, Reading};

use self::failures::FailureWatch;
use self::jobs::Jobs;
use self::key_matches::KeyMatches;
use self::returned::ReturnedJobs;
use self::timing::TimingWatch;
use self::trend::{Level, Trend};
use crate::leader::queue::Queue;

/// A meter for each [`Counter`] that has had an event. Most queues use three of them.
#[derive(Debug, Default)]
pub(crate) struct Meters {
    counters: Vec<(Counter, Meter)>,
    by_reason: Option<Box<[u64; DeadLetterReason::ALL.len()]>>,
}

impl Meters {
    #[inline]
    pub(crate) fn add(&mut self, now: Millis, counter: Counter, count: usize) {
        match self.counters.iter_mut().find(|it| it.0 == counter) {
            Some((_, meter)) => meter.add(now, count as u64),
            None => self.add_first(now, counter, count),
        }
    }

    #[cold]
    fn add_first(&mut self, now: Millis, counter: Counter, count: usize) {
        let mut meter = Meter::default();
        meter.add(now, count as u64);
        self.counters.reserve_exact(1);
        self.counters.push((counter, meter));
    }

    pub(crate) fn add_dead_letters(&mut self, now: Millis, why: DeadLetterReason, count: usize) {
        self.add(now, Counter::DeadLetter, count);
        let by_reason = self.by_reason.get_or_insert_default();
        let mut totals = DeadLetterReason::ALL.iter().zip(by_reason.iter_mut());
        if let Some((_, total)) = totals.find(|(reason, _)| **reason == why) {
            *total += count as u64;
        }
    }

    pub(crate) fn read(&self, now: Millis) -> Readings {
        let mut counters = [Reading::ZERO; Counter::COUNT];
        for (counter, meter) in &self.counters {
            if let Some(reading) = counters.get_mut(*counter as usize) {
                *reading = meter.read(now);
            }
        }
        Readings {
            counters,
            by_reason: self.by_reason.as_deref().copied().unwrap_or_default(),
        }
    }
}

/// The counters that most queues never use.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RareCounts {
    pub(crate) cancelled: u64,
    pub(crate) postponed: u64,
    pub(crate) invalid_due_headers: u64,
    pub(crate) schedule_misses: u64,
    /// Retries with `retry-jitter`.
    pub(crate) jittered: u64,
    /// Why the last publish was refused.
    pub(crate) refusal: Option<PublishError>,
}

/// Allocated at a queue's first event, so that an unused queue pays only for the pointer.
#[derive(Debug)]
pub(crate) struct Activity {
    pub(crate) meters: Meters,
    pub(crate) trend: Trend,
    rare: Option<Box<RareCounts>>,
    /// The history of the messages is complete from this time on.
    history_since: Millis,
    /// When a pause or limit last stopped the whole queue; [`Millis::NEVER`] while one does.
    held_until: Millis,
    returned: Option<Box<ReturnedJobs>>,
    jobs: Option<Box<Jobs>>,
    key_matches: Option<Box<KeyMatches>>,
    timing: Option<Box<TimingWatch>>,
    failures: Option<Box<FailureWatch>>,
}

impl Activity {
    /// The counters of a queue in which something happens at `now`.
    #[inline]
    pub(crate) fn of(queue: &mut Queue, now: Millis) -> &mut Self {
        queue.active_at = now;
        let activity = queue.activity.take();
        let activity = activity.unwrap_or_else(|| Self::new(queue, now));
        queue.activity.insert(activity)
    }

    #[cold]
    fn new(queue: &Queue, now: Millis) -> Box<Self> {
        Box::new(Self {
            meters: Meters::default(),
            rare: None,
            history_since: now,
            trend: Trend::new(now, Level::of(queue)),
            held_until: Millis(0),
            returned: None,
            jobs: None,
            key_matches: None,
            timing: None,
            failures: None,
        })
    }

    pub(crate) fn rare_mut(queue: &mut Queue, now: Millis) -> &mut RareCounts {
        Self::of(queue, now).rare.get_or_insert_default()
    }

    pub(crate) fn rare(queue: &Queue) -> RareCounts {
        let counts = queue.activity.as_ref().and_then(|it| it.rare.as_deref());
        counts.copied().unwrap_or_default()
    }

    pub(crate) const fn history_since(&self) -> Millis {
        self.history_since
    }

    pub(crate) const fn set_history_since(&mut self, since: Millis) {
        self.history_since = since;
    }

    /// Call after changing a queue.
    #[inline]
    pub(crate) fn on_change(queue: &mut Queue, now: Millis) {
        let level = Level::of(queue);
        let is_held = times::is_held(queue);
        if let Some(activity) = &mut queue.activity {
            activity.trend.set(now, level);
            activity.held_until = match is_held {
                true => Millis::NEVER,
                false => activity.held_until.min(now),
            };
        }
    }

    /// Notes that a pause has held back the waiting jobs of a queue, or of one key. The scheduler
    /// notices a pause only while the queue has a consumer.
    pub(crate) fn on_resume(queue: &mut Queue, now: Millis, key: Option<&str>) {
        if let Some(key) = key {
            queue.state.keys.visit_lanes(key, |lane, _| {
                if queue.lanes.has_ready_in(lane) {
                    queue.lanes.set_held_back(lane);
                }
            });
        } else if queue.messages() > 0 {
            let active_at = queue.active_at;
            Self::of(queue, now).held_until = now;
            queue.active_at = active_at;
        }
    }

    /// A refused publish does not make a queue active.
    pub(crate) fn on_refused(queue: &mut Queue, now: Millis, error: PublishError) {
        let active_at = queue.active_at;
        Self::rare_mut(queue, now).refusal = Some(error);
        queue.active_at = active_at;
    }

    pub(crate) fn has_served_keys(&self) -> bool {
        self.jobs.as_ref().is_some_and(|it| it.keys.is_some())
    }

    /// Drops the counts and waits of a fairness key.
    pub(crate) fn forget_key(queue: &mut Queue, key: &str) {
        let jobs = queue.activity.as_mut().and_then(|it| it.jobs.as_mut());
        if let Some(keys) = jobs.and_then(|it| it.keys.as_mut()) {
            keys.forget(key);
        }
    }

    /// The `top` keys by recent deliveries.
    pub(crate) fn served(&self, now: Millis, top: usize) -> Served {
        let all = self.meters.read(now).deliver_get();
        let mut keys = match self.jobs.as_ref().and_then(|it| it.keys.as_ref()) {
            Some(keys) => keys.read(now, all),
            None => vec![("", all)],
        };
        keys.retain(|(_, it)| it.total > 0);
        keys.sort_unstable_by_key(|(key, it)| {
            (core::cmp::Reverse((it.rate_milli, it.total)), *key)
        });
        Served {
            keys: keys
                .iter()
                .take(top)
                .map(|it| (it.0.to_owned(), it.1))
                .collect(),
            omitted: keys.len().saturating_sub(top),
            all,
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let meters = size_of_val(self.meters.counters.as_slice());
        let key_matches = self.key_matches.as_ref().map_or(0, |it| it.memory_bytes());
        let jobs = self.jobs.as_ref().map_or(0, |it| it.memory_bytes());
        let timing = self.timing.as_ref().map_or(0, |it| it.memory_bytes());
        let returned = self.returned.as_ref().map_or(0, |it| it.memory_bytes());
        let failures = self.failures.as_ref().map_or(0, |it| it.memory_bytes());
        size_of::<Self>() + meters + key_matches + jobs + timing + returned + failures
    }
}
