//! A model of a throttle's bucket.

use std::collections::VecDeque;

use tanda_model::{Millis, ThrottleLimit};

pub(super) struct Bucket {
    pub(super) limit: Option<ThrottleLimit>,
    /// The times of the newest deliveries, up to the limit.
    deliveries: VecDeque<Millis>,
}

impl Bucket {
    pub(super) const fn new(limit: Option<ThrottleLimit>) -> Self {
        Self {
            limit,
            deliveries: VecDeque::new(),
        }
    }

    pub(super) fn on_delivery(&mut self, now: Millis) {
        self.deliveries.push_back(now);
        if self.deliveries.len() as u64 > self.limit.map_or(0, |it| it.max_deliveries) {
            self.deliveries.pop_front();
        }
    }

    pub(super) fn allows_at(&self) -> Millis {
        let reached = self
            .limit
            .filter(|it| it.max_deliveries == self.deliveries.len() as u64);
        let oldest = reached.zip(self.deliveries.front());
        oldest.map_or(Millis(0), |(limit, at)| at.after_ms(limit.window_ms))
    }
}
