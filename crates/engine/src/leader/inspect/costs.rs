//! Reports the costs of one queue.

use std::collections::BTreeSet;

use tanda_model::Millis;
use tanda_model::cost::{CostFaults, CostReport, CostTurn};

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::activity::costs::CostWatch;
use crate::leader::inspect::activity::jobs::Jobs;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::throttle::wanted::{BucketFinder, Subject};
use crate::throttle::availability::Availability;
use crate::throttle::values;

const TURNS_MAX: usize = 256;
/// The lanes whose next cost a demand reads.
const HEADS_MAX: usize = 8;

#[derive(derive_more::Constructor)]
pub(super) struct QueueCosts<'a> {
    core: &'a LeaderCore,
    queue: &'a Queue,
    now: Millis,
}

impl QueueCosts<'_> {
    pub(super) fn report(&self) -> Option<CostReport> {
        let rule = self.queue.settings().costs.as_ref()?;
        let waits = self.queue.throttled.waits().take(TURNS_MAX);
        let buckets: BTreeSet<_> = waits.map(|it| it.0.bucket).collect();
        Some(CostReport {
            shares_cost: rule.shares_cost,
            turns: buckets.into_iter().filter_map(|it| self.turn(it)).collect(),
            ..Jobs::of(self.queue)
                .map(|it| it.cost_rates(self.now))
                .unwrap_or_default()
        })
    }

    pub(super) fn faults(&self) -> Option<Box<CostFaults>> {
        let faults = CostFaults {
            lacks_header: self
                .queue
                .settings()
                .costs
                .as_ref()
                .is_some_and(|it| it.header.is_none()),
            ..CostWatch::faults(self.queue, self.now).unwrap_or_default()
        };
        (faults != CostFaults::default()).then(|| Box::new(faults))
    }

    /// The costs of the next messages of some lanes, if a throttle may count them. Reading a whole
    /// backlog would stop the shard.
    pub(super) fn next_costs(&self, cx: &mut Cx<'_>) -> Vec<u32> {
        let queue = self.queue;
        if queue.settings().costs.is_none() || !queue.throttled.is_any() {
            return Vec::new();
        }
        let throttles = &self.core.throttles;
        let finder = BucketFinder { queue, throttles };
        let lanes = queue
            .lanes
            .on_rings()
            .chain(queue.throttled.blocked_lanes())
            .take(HEADS_MAX);
        let costs = lanes.filter_map(|lane| match queue.lanes.head_of(&queue.entries, lane) {
            Taken::Message(slot) => Some(finder.all(cx, Subject::in_memory(queue, slot)).cost()),
            Taken::InPage(_) | Taken::Nothing => None,
        });
        costs.collect()
    }

    fn turn(&self, bucket: u32) -> Option<CostTurn> {
        let throttles = &self.core.throttles;
        let job = &Availability::new(throttles, bucket, self.now)
            .first()?
            .0
            .job;
        let throttle = throttles.of_bucket(bucket).filter(|it| it.counts_cost())?;
        let is_own = self.core.index_of(self.queue.identity().id) == Some(job.queue);
        Some(CostTurn {
            throttle: throttle.declared_name().to_owned(),
            values: values::texts(&throttles.buckets.at(bucket).values),
            message: job.id().filter(|_| is_own),
            cost: job.cost,
        })
    }
}
