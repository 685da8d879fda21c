//! The order in which the queues of one group get the capacity of a bucket.
//!
//! The first queue may take all the capacity. Capacity returns in bursts whose sizes repeat in
//! every window, so a plain rotation could always give one queue the largest burst.

use std::collections::BTreeMap;

use tanda_model::ids::{NIL, QueueIndex};

use super::buckets::Waiter;

#[derive(Debug)]
pub(crate) struct QueueTurns {
    /// The queue that was charged last loses a tie.
    last: QueueIndex,
    /// Only while several queues wait.
    usage: Option<Box<Usage>>,
}

#[derive(Debug, Default)]
struct Usage {
    /// How much more each queue has received than the one that has received the least.
    excess: BTreeMap<QueueIndex, u64>,
    /// Limits the excess, so that a queue without ready consumers saves at most one burst.
    burst_max: u64,
}

impl QueueTurns {
    pub(super) const NEW: Self = Self {
        last: NIL,
        usage: None,
    };

    pub(super) fn on_charged(&mut self, queue: QueueIndex, amount: u32) {
        self.last = queue;
        if let Some(usage) = &mut self.usage {
            *usage.excess.entry(queue).or_default() += u64::from(amount);
        }
    }

    /// Orders the queues by what they have received.
    pub(super) fn received(&self, queue: QueueIndex) -> impl Ord {
        let excess = self.usage.as_ref().and_then(|it| it.excess.get(&queue));
        (excess.copied(), queue == self.last)
    }

    /// Sorts the waiters for a burst. Returns the first queue if there are several.
    pub(super) fn sort(&mut self, waiters: &mut [Waiter], burst: u64) -> Option<QueueIndex> {
        let (first, _) = *waiters.first().filter(|_| burst > 0)?;
        if waiters.iter().all(|it| it.0 == first) {
            self.usage = None;
            return None;
        }
        let Usage { excess, burst_max } = &mut **self.usage.get_or_insert_default();
        *burst_max = burst.max(*burst_max);
        let least = waiters.iter().map(|it| excess.get(&it.0)).min().flatten();
        let most = excess.values().max().copied().unwrap_or(0);
        let base = most
            .saturating_sub(*burst_max)
            .max(least.copied().unwrap_or(0));
        excess.retain(|_, amount| {
            *amount = amount.saturating_sub(base);
            *amount > 0
        });
        waiters.sort_by_key(|(queue, _)| (excess.get(queue), *queue <= self.last, *queue));
        waiters.first().map(|it| it.0)
    }
}
