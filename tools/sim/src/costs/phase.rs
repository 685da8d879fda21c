//! What must have happened before a phase can end.

use std::collections::BTreeMap;

use tanda_model::Millis;

use super::meter::Meter;
use super::scenario::Scenario;
use super::stream::{Bucket, Stream, StreamSpec};
use super::worker_time::WorkerTime;
use crate::failure::{Check, ensure};

const WINDOWS_MIN: u64 = 5;
/// A phase that has not passed after this many windows fails.
const WINDOWS_MAX: u64 = 100;

pub(super) struct Phase<'a> {
    scenario: &'a Scenario,
    start: Millis,
    /// The oldest job of each stream, or `None` if the stream is held back.
    oldest: Vec<Option<u64>>,
    /// Each stream that time fairness may keep waiting, and the stream that goes first.
    rivals: Vec<(StreamSpec, StreamSpec)>,
}

impl<'a> Phase<'a> {
    pub(super) fn new(
        scenario: &'a Scenario,
        start: Millis,
        oldest: Vec<Option<u64>>,
        time: &WorkerTime,
    ) -> Self {
        let streams = &scenario.streams;
        let pairs = streams
            .iter()
            .flat_map(|own| streams.iter().map(|rival| (*own, *rival)));
        let rivals = pairs.filter(|(own, rival)| {
            let mut throttles = scenario.throttles.iter();
            scenario.fairness == "time"
                && throttles.any(|it| own.bucket(it) == rival.bucket(it))
                && time.may_wait_for(own, rival)
        });
        Self {
            scenario,
            start,
            oldest,
            rivals: rivals.collect(),
        }
    }

    pub(super) fn may_pass(&self, now: Millis) -> bool {
        self.start.until(now) >= WINDOWS_MIN * self.scenario.scale.window_ms
    }

    pub(super) fn may_fail(&self, now: Millis) -> bool {
        self.start.until(now) >= WINDOWS_MAX * self.scenario.scale.window_ms
    }

    pub(super) fn check(
        &self,
        now: Millis,
        streams: &[Stream],
        meters: &BTreeMap<Bucket, Meter>,
    ) -> Check {
        let all = streams.iter().zip(&self.oldest);
        let active = all.filter_map(|(stream, oldest)| Some((stream, (*oldest)?)));
        for (stream, tag) in active.clone() {
            let mut served = active.clone().filter(|it| !it.0.waiting.contains(&it.1));
            let waits_rightly = self.may_fail(now)
                && served.any(|it| self.rivals.contains(&(stream.spec, it.0.spec)));
            let is_served = !stream.waiting.contains(&tag);
            ensure(is_served || waits_rightly, "no job starves", || {
                let cost = stream.costs.get(&tag).unwrap_or(&0);
                format!(
                    "job {tag} of {:?} costs {cost}, and is not delivered",
                    stream.spec
                )
            })?;
        }
        // With two throttles, either may keep the other from being used.
        let [throttle] = self.scenario.throttles.as_slice() else {
            return Ok(());
        };
        for (bucket, meter) in meters {
            let specs = active.clone().map(|it| it.0.spec);
            let own = specs.filter(|it| it.bucket(throttle) == *bucket);
            let costs = own.map(|it| it.costs.max(throttle.limit.max_deliveries));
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
