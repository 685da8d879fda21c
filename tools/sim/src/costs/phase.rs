//! What must have happened before a phase can end.

use std::collections::BTreeMap;

use tanda_model::Millis;

use super::meter::Meter;
use super::scenario::Scenario;
use super::stream::{Bucket, Stream};
use crate::failure::{Check, ensure};

const WINDOWS_MIN: u64 = 5;
/// A phase that has not passed after this many windows fails.
const WINDOWS_MAX: u64 = 100;

pub(super) struct Phase<'a> {
    scenario: &'a Scenario,
    start: Millis,
    /// The oldest job of each stream, or `None` if the stream is held back.
    oldest: Vec<Option<u64>>,
}

impl<'a> Phase<'a> {
    pub(super) const fn new(
        scenario: &'a Scenario,
        start: Millis,
        oldest: Vec<Option<u64>>,
    ) -> Self {
        Self {
            scenario,
            start,
            oldest,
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
            ensure(!stream.waiting.contains(&tag), "no job starves", || {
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
