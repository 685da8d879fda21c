//! The buckets that each queue's declarations must keep to, whatever other queues declare.

use std::collections::BTreeMap;

use tanda_model::cost::FAIRNESS_COST_MAX;
use tanda_model::{Millis, ThrottleLimit};

use super::meter::Meter;
use super::scenario::Scenario;
use super::stream::{Bucket, StreamSpec, TENANTS};
use super::throttle::Throttle;
use crate::failure::Check;

/// A tenant uses a bucket for this many windows after a delivery that fits its limit.
const USE_WINDOWS: u64 = 2;

pub(super) struct Buckets {
    /// By queue.
    pub(super) declared: BTreeMap<&'static str, Vec<Throttle>>,
    pub(super) meters: BTreeMap<Bucket, Meter>,
    /// The limit of each bucket without its override.
    limits: BTreeMap<Bucket, ThrottleLimit>,
    /// By bucket and tenant, the last delivery that has fitted the limit.
    uses: BTreeMap<(Bucket, &'static str), Millis>,
    /// The last job above each bucket's limit, with its tenant.
    pub(super) above_limit: BTreeMap<Bucket, (Millis, &'static str)>,
}

impl Buckets {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let throttles = scenario.throttles.iter().chain(&scenario.variants);
        let limits = BTreeMap::from_iter(throttles.flat_map(|throttle| {
            let streams = scenario.streams.iter();
            streams.map(|it| (it.bucket(throttle), throttle.limit))
        }));
        let queues = scenario.queues.iter();
        let meter = |limit| Meter::new(limit, scenario.layout.nodes);
        Self {
            declared: queues.map(|it| (it.name, it.throttles.clone())).collect(),
            meters: limits.iter().map(|it| (*it.0, meter(*it.1))).collect(),
            limits,
            uses: BTreeMap::new(),
            above_limit: BTreeMap::new(),
        }
    }

    pub(super) fn throttles(&self, queue: &str) -> &[Throttle] {
        self.declared.get(queue).map_or(&[], Vec::as_slice)
    }

    pub(super) fn of(&self, stream: StreamSpec) -> impl Iterator<Item = Bucket> {
        let throttles = self.throttles(stream.queue).iter();
        throttles.map(move |it| stream.bucket(it))
    }

    pub(super) fn are_shared(&self, a: StreamSpec, b: StreamSpec) -> bool {
        self.of(a).any(|own| self.of(b).any(|it| it == own))
    }

    /// What `fairness: cost` charges for a job.
    pub(super) fn fairness_cost(&self, stream: StreamSpec, cost: u64) -> u64 {
        let buckets = self.of(stream).filter(|it| it.counts_cost);
        let limits = buckets.filter_map(|it| Some(self.meters.get(&it)?.limit.max_deliveries));
        let cost = cost.min(limits.max().unwrap_or(cost));
        cost.clamp(1, FAIRNESS_COST_MAX.into())
    }

    /// The buckets whose limit is below a cost.
    pub(super) fn exceeded(&self, stream: StreamSpec, cost: u64) -> impl Iterator<Item = Bucket> {
        self.of(stream).filter(move |bucket| {
            let meter = self.meters.get(bucket);
            bucket.counts_cost && meter.is_some_and(|it| cost > it.limit.max_deliveries)
        })
    }

    pub(super) fn has_other_tenant(&self, bucket: Bucket, tenant: &str, now: Millis) -> bool {
        let window_ms = self.meters.get(&bucket).map_or(0, |it| it.limit.window_ms);
        let others = TENANTS.into_iter().filter(|it| *it != tenant);
        let mut uses = others.filter_map(|it| self.uses.get(&(bucket, it)));
        uses.any(|at| at.until(now) < USE_WINDOWS * window_ms)
    }

    pub(super) fn on_delivery(&mut self, at: Millis, stream: StreamSpec, cost: u64) -> Check {
        let exceeded = Vec::from_iter(self.exceeded(stream, cost));
        for bucket in Vec::from_iter(self.of(stream)) {
            if exceeded.contains(&bucket) {
                self.above_limit.insert(bucket, (at, stream.tenant));
            } else {
                self.uses.insert((bucket, stream.tenant), at);
            }
            if let Some(meter) = self.meters.get_mut(&bucket) {
                meter.on_delivery(at, if bucket.counts_cost { cost } else { 1 })?;
            }
        }
        Ok(())
    }

    /// An override applies only in its unit, and replaces one in the other unit.
    pub(super) fn set_limit(&mut self, of: Bucket, own: Option<ThrottleLimit>, old_until: Millis) {
        for counts_cost in [false, true] {
            let bucket = Bucket { counts_cost, ..of };
            if let Some((meter, declared)) =
                self.meters.get_mut(&bucket).zip(self.limits.get(&bucket))
            {
                meter.set_limit(own.filter(|_| bucket == of).unwrap_or(*declared), old_until);
            }
        }
    }
}
