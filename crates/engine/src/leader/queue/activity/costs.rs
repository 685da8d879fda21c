//! Watches the costs of a queue's deliveries.

use tanda_model::Millis;
use tanda_model::cost::{Cost, CostFault, CostFaults};
use tanda_model::settings::QueueSettings;

use super::jobs::Jobs;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// The mean is an average of about this many jobs.
const AVERAGED_JOBS: u64 = 16;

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
    /// The sum of the recent costs, and their number.
    sum: u64,
    jobs: u64,
    missing: FaultCount,
    invalid: FaultCount,
    oversized: FaultCount,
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
        if this.jobs == AVERAGED_JOBS {
            this.sum -= this.sum / AVERAGED_JOBS;
        } else {
            this.jobs += 1;
        }
        this.sum += u64::from(if delivered.exceeded.is_some() {
            delivered.charged
        } else {
            cost
        });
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
            this.oversized.add(now, fault);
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
            this.oversized = FaultCount::default();
        }
    }

    /// The mean cost of the recent deliveries.
    pub(crate) fn mean(queue: &Queue) -> Option<u64> {
        let this = Jobs::of(queue)?.costs.as_ref()?;
        this.sum.checked_div(this.jobs)
    }

    pub(crate) fn faults(queue: &Queue, now: Millis) -> Option<CostFaults> {
        let this = Jobs::of(queue)?.costs.as_ref()?;
        Some(CostFaults {
            missing: this.missing.read(now),
            invalid: this.invalid.read(now),
            oversized: this
                .oversized
                .read(now)
                .map(|it| (it, this.exceeded.clone())),
            ..CostFaults::default()
        })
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
