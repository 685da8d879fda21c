//! What must have happened before a phase can end.

use tanda_model::Millis;

use super::buckets::Buckets;
use super::meter::Meter;
use super::scenario::Scenario;
use super::stream::{Costs, Stream, StreamSpec};
use super::worker_time::WorkerTime;
use crate::failure::{Check, ensure};

const WINDOWS_MIN: u64 = 5;
/// A phase that has not passed after this many windows fails.
const WINDOWS_MAX: u64 = 100;
/// After this many windows, every stream has had a turn at its bucket.
const SETTLING_WINDOWS: u64 = 3;

pub(super) struct Phase<'a> {
    scenario: &'a Scenario,
    start: Millis,
    /// Of each stream that is not held back, the oldest job and the oldest that exceeds no limit.
    oldest: Vec<(StreamSpec, u64)>,
    /// Each stream that fairness may keep waiting, and the stream that goes first.
    rivals: Vec<(StreamSpec, StreamSpec)>,
}

impl<'a> Phase<'a> {
    pub(super) fn new<'s>(
        scenario: &'a Scenario,
        start: Millis,
        active: impl Iterator<Item = &'s Stream>,
        buckets: &Buckets,
        time: &WorkerTime,
    ) -> Self {
        let streams = &scenario.streams;
        let pairs = streams
            .iter()
            .flat_map(|own| streams.iter().map(|rival| (*own, *rival)));
        let rivals = pairs.filter(|(own, rival)| {
            // A rival keeps credit from the time when another declaration gave it its own bucket.
            let has_credit = !scenario.variants.is_empty() && buckets.is_ahead(own, rival);
            (buckets.of(*own).zip(buckets.of(*rival))).any(|(a, b)| a == b)
                && (scenario.fairness == "time" && time.may_wait_for(own, rival)
                    || scenario.fairness == "cost" && has_credit)
        });
        let oldest = active.flat_map(|it| {
            let fits = |tag: &u64| buckets.exceeded(it.spec, it.cost(*tag)).next().is_none();
            let tags = it.backlog().next().into_iter();
            tags.chain(it.backlog().find(fits))
                .map(|tag| (it.spec, tag))
        });
        Self {
            scenario,
            start,
            oldest: oldest.collect(),
            rivals: rivals.collect(),
        }
    }

    pub(super) fn may_pass(&self, now: Millis) -> bool {
        self.start.until(now) >= WINDOWS_MIN * self.scenario.scale.window_ms
    }

    pub(super) fn may_fail(&self, now: Millis) -> bool {
        self.start.until(now) >= WINDOWS_MAX * self.scenario.scale.window_ms
    }

    /// A job above the limit must not go while another tenant has a backlog of cheap jobs.
    pub(super) fn check_oversized(&self, buckets: &Buckets) -> Check {
        // Otherwise, something else may keep the cheap jobs from the bucket.
        if self.scenario.throttles.len() > 1 || self.scenario.fairness == "time" {
            return Ok(());
        }
        let settled_at = (self.start).after_ms(SETTLING_WINDOWS * self.scenario.scale.window_ms);
        let cheap = self.oldest.iter().filter(|it| it.0.costs == Costs::Cheap);
        for (stream, _) in cheap {
            let mut jobs = buckets
                .of(*stream)
                .filter_map(|it| buckets.oversized.get(&it));
            let found = jobs.find(|(at, tenant)| *at > settled_at && *tenant != stream.tenant);
            let name = "a job above the limit holds back no other tenant";
            ensure(found.is_none(), name, || {
                format!("{found:?} has taken a window of {stream:?}")
            })?;
        }
        Ok(())
    }

    pub(super) fn check(&self, now: Millis, streams: &[Stream], buckets: &Buckets) -> Check {
        let active = self
            .oldest
            .iter()
            .filter_map(|(spec, tag)| Some((streams.iter().find(|it| it.spec == *spec)?, *tag)));
        for (stream, tag) in active.clone() {
            let (spec, cost) = (stream.spec, stream.cost(tag));
            let mut served = active.clone().filter(|it| !it.0.waiting.contains(&it.1));
            // Jobs above a limit keep their order while no other tenant uses the bucket.
            let is_in_line = |earlier: u64| {
                let mut exceeded = buckets.exceeded(spec, stream.cost(earlier)).peekable();
                exceeded.peek().is_some()
                    && !exceeded.any(|it| buckets.has_other_tenant(it, spec.tenant, now))
            };
            let waits_rightly = self.may_fail(now)
                && served.any(|it| {
                    self.rivals.contains(&(spec, it.0.spec))
                        || it.0.spec == spec
                            && stream.backlog().any(|it| it < tag && is_in_line(it))
                })
                || (buckets.exceeded(spec, cost))
                    .any(|it| buckets.has_other_tenant(it, spec.tenant, now));
            let is_served = !stream.waiting.contains(&tag);
            ensure(is_served || waits_rightly, "no job starves", || {
                format!("job {tag} of {spec:?} costs {cost}, and is not delivered")
            })?;
        }
        // With two throttles, either may keep the other from being used.
        if self.scenario.throttles.len() > 1 {
            return Ok(());
        }
        for (bucket, meter) in buckets.meters.iter().filter(|it| it.0.counts_cost) {
            let specs = active.clone().map(|it| it.0.spec);
            let own = specs.filter(|it| buckets.of(*it).any(|it| it == *bucket));
            let costs = own.map(|it| it.costs.max(self.scenario.scale.max_deliveries));
            let due = costs.max().map_or(0, |it| self.charges_due(now, meter, it));
            let charged = meter.charged_since(self.start);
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
    fn charges_due(&self, now: Millis, meter: &Meter, cost_max: u64) -> u64 {
        let limit = meter.limit.max_deliveries;
        let per_window = limit.saturating_sub(cost_max).max(limit / 2);
        let percent = if self.scenario.has_grants() { 75 } else { 95 };
        per_window * percent * self.start.until(now) / (100 * meter.limit.window_ms)
    }
}
