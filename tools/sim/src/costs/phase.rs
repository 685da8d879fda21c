//! What must have happened before a phase can end.

use tanda_model::Millis;

use super::meter::Meter;
use super::stream::{Bucket, Costs, Stream, StreamSpec};
use super::view::View;
use super::wait::Wait;
use crate::failure::{Check, Violation, ensure};

const WINDOWS_MIN: u64 = 5;
/// The buckets must have reached their limits after this many windows.
const WINDOWS_MAX: u64 = 100;
/// Besides reservations, a bucket may be unused for this many windows and this margin, while it
/// empties for a job above the limit or another group has its tokens.
const UNUSED_WINDOWS: u64 = 3;
const UNUSED_MARGIN_MS: u64 = 2_000;

pub(super) struct Phase {
    start: Millis,
    /// The queue that has consumers, but can start no job.
    hung_queue: Option<&'static str>,
    /// When the reservations of that queue have ended.
    unreserved_at: Millis,
    /// The streams that are not held back.
    active: Vec<StreamSpec>,
    /// Of each of those, the oldest job.
    waits: Vec<Wait>,
    has_used_limits: bool,
}

impl Phase {
    pub(super) fn new(
        view: View<'_>,
        active: &[&Stream],
        hung_queue: Option<&'static str>,
    ) -> Self {
        let reservations = view.buckets.meters.values().map(Meter::reservation_ms);
        let reservation_ms = hung_queue.and_then(|_| reservations.max()).unwrap_or(0);
        let mut phase = Self {
            start: view.now,
            hung_queue,
            unreserved_at: view.now.after_ms(reservation_ms),
            active: active.iter().map(|it| it.spec).collect(),
            waits: Vec::new(),
            has_used_limits: false,
        };
        let first = active
            .iter()
            .filter(|it| !phase.is_outranked(view, &it.spec));
        let waits = first.filter_map(|it| Some(Wait::new(view, it, it.backlog().next()?)));
        phase.waits = waits.collect();
        phase
    }

    /// Call after each step.
    pub(super) fn has_passed(&mut self, view: View<'_>) -> Result<bool, Violation> {
        let windows = self.unreserved_at.until(view.now) / view.scenario.scale.window_ms;
        let mut has_passed = windows >= WINDOWS_MIN;
        for wait in &mut self.waits {
            has_passed &= wait.is_over(view)?;
        }
        // With two throttles, either may keep the other from being used.
        if view.scenario.throttles.len() > 1 {
            return Ok(has_passed);
        }
        self.check_reservations(view)?;
        if windows >= WINDOWS_MAX && !self.has_used_limits {
            self.check_use(view)?;
            self.has_used_limits = true;
        }
        Ok(has_passed && (self.has_used_limits || self.check_use(view).is_ok()))
    }

    /// Whether a higher priority of the stream's queue may keep it waiting for ever.
    fn is_outranked(&self, view: View<'_>, own: &StreamSpec) -> bool {
        let mut others = self.active.iter();
        others.any(|it| it.priority > own.priority && view.are_rivals(own, it))
    }

    fn streams_of(&self, view: View<'_>, bucket: Bucket) -> impl Iterator<Item = &StreamSpec> {
        let all = self.active.iter();
        all.filter(move |it| view.buckets.of(**it).any(|it| it == bucket))
    }

    /// Each queue without a free worker may stop a bucket for one reservation at a time.
    fn check_reservations(&self, view: View<'_>) -> Check {
        let queues = view.scenario.queues.iter();
        let slow = queues.filter(|it| it.pool.is_some() || Some(it.name) == self.hung_queue);
        let count = slow.count() as u64;
        for (bucket, meter) in view.buckets.meters.iter().filter(|_| count > 0) {
            let mut streams = self.streams_of(view, *bucket);
            let idle =
                streams.find(|it| !view.is_busy(it) && it.costs != Costs::Mixed && view.fits(it));
            let used_at = meter.last_charge_at().unwrap_or(self.start).max(self.start);
            let unused_ms = used_at.until(view.now);
            let unused_ms_max = count * meter.reservation_ms()
                + UNUSED_WINDOWS * meter.limit.window_ms
                + UNUSED_MARGIN_MS;
            let name = "busy workers stop no other queue";
            ensure(idle.is_none() || unused_ms <= unused_ms_max, name, || {
                format!("{bucket:?} is unused for {unused_ms} ms, while {idle:?} has free workers")
            })?;
        }
        Ok(())
    }

    fn check_use(&self, view: View<'_>) -> Check {
        for (bucket, meter) in view.buckets.meters.iter().filter(|it| it.0.counts_cost) {
            // A busy queue may reserve a job's amount again after each of its deliveries.
            if self.streams_of(view, *bucket).any(|it| view.is_busy(it))
                || !self.streams_of(view, *bucket).any(|it| view.fits(it))
            {
                continue;
            }
            let streams = self.streams_of(view, *bucket);
            let costs = streams.map(|it| it.costs.max(view.scenario.scale.max_deliveries));
            let due = costs
                .max()
                .map_or(0, |it| self.charges_due(view, meter, it));
            let charged = meter.charged_since(self.unreserved_at);
            ensure(charged >= due, "a bucket's limit is used", || {
                format!(
                    "{bucket:?} with {:?} has delivered {charged} instead of {due}",
                    meter.limit
                )
            })?;
        }
        Ok(())
    }

    /// A job waits only while it does not fit. A window therefore lacks less than one job, and two
    /// windows together hold more than the limit.
    fn charges_due(&self, view: View<'_>, meter: &Meter, cost_max: u64) -> u64 {
        let limit = meter.limit.max_deliveries;
        let per_window = limit.saturating_sub(cost_max).max(limit / 2);
        let percent = if view.scenario.has_grants() { 75 } else { 95 };
        per_window * percent * self.unreserved_at.until(view.now) / (100 * meter.limit.window_ms)
    }
}
