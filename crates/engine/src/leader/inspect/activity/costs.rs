//! Watches the costs of a queue's deliveries.

use tanda_model::Millis;
use tanda_model::cost::{Cost, CostFault, CostFaults};
use tanda_model::settings::QueueSettings;

use super::jobs::Jobs;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// A cost is recent for one to two periods of this many deliveries.
const PERIOD_JOBS: u32 = 16;

pub(crate) struct DeliveredCost {
    pub(crate) header: Option<Cost>,
    /// What `fairness: cost` charges.
    pub(crate) charged: u32,
    /// A throttle whose limit is below the cost.
    pub(crate) exceeded: Option<String>,
}

/// Allocated at the first delivery of a queue that counts costs.
#[derive(Debug, Default)]
pub(crate) struct CostWatch {
    /// The lowest costs of the previous and the present period.
    lowest: [Option<u32>; 2],
    period_jobs: u32,
    missing: FaultCount,
    invalid: FaultCount,
    above_limit: FaultCount,
    exceeded: String,
}

/// The last fault, and its time.
#[derive(Debug, Default)]
struct FaultCount(Option<(CostFault, Millis)>);

impl CostWatch {
    pub(crate) fn on_delivery(
        queue: &mut Queue,
        now: Millis,
        slot: Slot,
        delivered: DeliveredCost,
    ) {
        let message = queue.entries.at(slot).id;
        let cost = delivered.header.map_or(1, Cost::amount);
        let Some(this) = Jobs::on_cost(queue, now, slot, delivered.charged) else {
            return;
        };
        this.on_cost(cost);
        let fault = CostFault {
            deliveries: 1,
            ago_ms: 0,
            message,
            cost,
        };
        match delivered.header {
            Some(Cost::Missing) => this.missing.add(now, fault),
            Some(Cost::Invalid) => this.invalid.add(now, fault),
            Some(Cost::Valid(_)) | None => {}
        }
        if let Some(throttle) = delivered.exceeded {
            this.above_limit.add(now, fault);
            this.exceeded = throttle;
        }
    }

    /// Forgets the faults that new settings may have corrected.
    pub(crate) fn follow_settings(queue: &mut Queue, before: &QueueSettings) {
        let header = |it: &QueueSettings| it.costs.as_ref().map(|it| it.header.clone());
        let has_new_header = header(before) != header(queue.settings());
        let has_new_limits = before.throttles != queue.settings().throttles;
        let Some(jobs) = queue.activity.as_mut().and_then(|it| it.jobs.as_mut()) else {
            return;
        };
        if has_new_header {
            jobs.costs = None;
        } else if let Some(this) = jobs.costs.as_mut().filter(|_| has_new_limits) {
            this.above_limit = FaultCount::default();
        }
    }

    /// The lowest cost of the recent deliveries.
    pub(crate) fn lowest(queue: &Queue) -> Option<u32> {
        let this = Jobs::of(queue)?.costs.as_ref()?;
        this.lowest.into_iter().flatten().min()
    }

    pub(crate) fn faults(queue: &Queue, now: Millis) -> Option<CostFaults> {
        let this = Jobs::of(queue)?.costs.as_ref()?;
        Some(CostFaults {
            missing: this.missing.read(now),
            invalid: this.invalid.read(now),
            above_limit: this
                .above_limit
                .read(now)
                .map(|it| (it, this.exceeded.clone())),
            ..CostFaults::default()
        })
    }

    fn on_cost(&mut self, cost: u32) {
        let [previous, present] = &mut self.lowest;
        *present = Some(present.map_or(cost, |it| it.min(cost)));
        self.period_jobs = (self.period_jobs + 1) % PERIOD_JOBS;
        if self.period_jobs == 0 {
            *previous = present.take();
        }
    }
}

impl FaultCount {
    fn add(&mut self, now: Millis, mut fault: CostFault) {
        fault.deliveries += self.0.map_or(0, |it| it.0.deliveries);
        self.0 = Some((fault, now));
    }

    fn read(&self, now: Millis) -> Option<CostFault> {
        self.0.map(|(fault, at)| CostFault {
            ago_ms: at.until(now),
            ..fault
        })
    }
}
