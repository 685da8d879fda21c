//! The buckets of each queue's declarations, and their limits.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cost::FAIRNESS_COST_MAX;
use tanda_model::{Millis, ThrottleLimit};

use super::meter::Meter;
use super::scenario::Scenario;
use super::stream::{Bucket, StreamSpec};
use super::throttle::Throttle;
use crate::failure::Check;

pub(super) struct Buckets {
    /// By queue.
    pub(super) declared: BTreeMap<&'static str, Vec<Throttle>>,
    pub(super) meters: BTreeMap<Bucket, Meter>,
    /// The lowest declared limit of each bucket.
    limits: BTreeMap<Bucket, ThrottleLimit>,
    overridden: BTreeSet<Bucket>,
}

impl Buckets {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let declared = scenario.queues.iter().flat_map(|it| &it.throttles);
        let mut throttles = Vec::from_iter(declared.chain(&scenario.throttles));
        throttles.extend(&scenario.variants);
        // The last entry of a bucket stays.
        throttles.sort_by_key(|it| Reverse(it.limit.max_deliveries));
        let limits = BTreeMap::from_iter(throttles.into_iter().flat_map(|throttle| {
            let streams = scenario.streams.iter();
            streams.map(|it| (it.bucket(throttle), throttle.limit))
        }));
        let queues = scenario.queues.iter();
        let meter = |bucket: Bucket, limit| {
            let mut it = Meter::new(limit, scenario.layout.nodes);
            it.is_shared = bucket.is_shared();
            it
        };
        Self {
            declared: queues.map(|it| (it.name, it.throttles.clone())).collect(),
            meters: limits
                .iter()
                .map(|it| (*it.0, meter(*it.0, *it.1)))
                .collect(),
            limits,
            overridden: BTreeSet::new(),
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

    /// A job of the stream that costs more must not be delivered.
    pub(super) fn cost_max(&self, stream: StreamSpec) -> u64 {
        let shared = self
            .of(stream)
            .filter(|it| it.counts_cost && it.is_shared());
        let limits = shared.filter_map(|it| Some(self.meters.get(&it)?.limit.max_deliveries));
        limits.min().unwrap_or(u64::MAX)
    }

    /// A job of the stream that costs more must be dead-lettered.
    pub(super) fn own_cost_max(&self, stream: StreamSpec) -> u64 {
        let throttles = self.throttles(stream.queue).iter();
        let limits = throttles.filter_map(|throttle| {
            let bucket = stream.bucket(throttle);
            let limit = self.own_limit(bucket, throttle)?;
            (bucket.counts_cost && bucket.is_shared()).then_some(limit.max_deliveries)
        });
        limits.min().unwrap_or(u64::MAX)
    }

    pub(super) fn on_delivery(&mut self, at: Millis, stream: StreamSpec, cost: u64) -> Check {
        for bucket in Vec::from_iter(self.of(stream)) {
            if let Some(meter) = self.meters.get_mut(&bucket) {
                meter.on_delivery(at, if bucket.counts_cost { cost } else { 1 })?;
            }
        }
        Ok(())
    }

    fn own_limit(&self, bucket: Bucket, declared: &Throttle) -> Option<ThrottleLimit> {
        match self.overridden.contains(&bucket) {
            true => Some(self.meters.get(&bucket)?.limit),
            false => Some(declared.limit),
        }
    }

    /// An override applies only in its unit, and replaces one in the other unit.
    pub(super) fn set_limit(&mut self, of: Bucket, own: Option<ThrottleLimit>, old_until: Millis) {
        for counts_cost in [false, true] {
            let bucket = Bucket { counts_cost, ..of };
            let own = own.filter(|_| bucket == of);
            match own {
                Some(_) => self.overridden.insert(bucket),
                None => self.overridden.remove(&bucket),
            };
            if let Some((meter, declared)) =
                self.meters.get_mut(&bucket).zip(self.limits.get(&bucket))
            {
                meter.set_limit(own.unwrap_or(*declared), old_until);
            }
        }
    }
}
