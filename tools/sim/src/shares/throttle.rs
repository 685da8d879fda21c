//! A model of a throttle's bucket.

use std::collections::VecDeque;

use tanda_model::{Millis, ThrottleLimit};

use super::scenario::QueueSpec;

/// The broker counts a high limit in slots, and may be late by one of them.
const SLOT_MS: u64 = 1;

pub(super) struct Bucket {
    limit: Option<ThrottleLimit>,
    /// The highest cost of a job, if the throttle counts costs.
    cost_max: Option<u64>,
    /// The times and amounts of the newest charges, as far as they can hold back a job.
    charges: VecDeque<(Millis, u64)>,
    sum: u64,
}

impl Bucket {
    pub(super) fn new(limit: Option<ThrottleLimit>, queue: &QueueSpec) -> Self {
        Self {
            limit,
            cost_max: queue.costs.filter(|it| it.is_throttled).map(|it| it.max),
            charges: VecDeque::new(),
            sum: 0,
        }
    }

    pub(super) fn on_delivery(&mut self, now: Millis, cost: u64) {
        let Some(room) = self.room() else {
            return;
        };
        let amount = self.cost_max.map_or(1, |_| cost);
        self.charges.push_back((now, amount));
        self.sum += amount;
        while let Some((_, oldest)) = self.charges.pop_front_if(|it| self.sum - it.1 > room) {
            self.sum -= oldest;
        }
    }

    /// When a job of any cost fits.
    pub(super) fn allows_at(&self) -> Millis {
        let reached = self.limit.filter(|_| Some(self.sum) > self.room());
        let oldest = reached.zip(self.charges.front());
        let late_ms = self.cost_max.map_or(0, |_| SLOT_MS);
        oldest.map_or(Millis(0), |(limit, it)| {
            it.0.after_ms(limit.window_ms + late_ms)
        })
    }

    /// The most jobs of this mean cost that the bucket allows in 1 ms.
    pub(super) fn rate_max(&self, cost: f64) -> Option<f64> {
        let amount = self.cost_max.map_or(1.0, |_| cost);
        self.limit
            .map(|it| it.max_deliveries as f64 / it.window_ms as f64 / amount)
    }

    /// The highest sum of charges that holds back no job.
    fn room(&self) -> Option<u64> {
        Some(self.limit?.max_deliveries - self.cost_max.unwrap_or(1))
    }
}
