//! The budget of unacknowledged messages: a quarter of the memory limit.

use tanda_model::EngineConfig;

use crate::leader::queue::Queue;

/// A consumer or queue with fewer unacknowledged messages may use the reserves.
const FEW: u64 = 64;

/// Counts the leases of all queues, including those that have outlived their consumer.
#[derive(Debug)]
pub(crate) struct LeaseBudget {
    max: u64,
    /// The sum of [`Queue::leases_counted`].
    total: u64,
}

impl LeaseBudget {
    pub(crate) fn new(limit_bytes: u64, message_bytes: u64) -> Self {
        Self {
            max: limit_bytes / 4 / message_bytes.max(1),
            total: 0,
        }
    }

    /// Updates the total after a queue has changed.
    #[inline]
    pub(crate) fn recount(&mut self, queue: &mut Queue) {
        self.forget(queue);
        queue.leases_counted = u32::try_from(queue.leases.len()).unwrap_or(u32::MAX);
        self.total += u64::from(queue.leases_counted);
    }

    /// Removes a queue's leases from the total.
    #[inline]
    pub(crate) fn forget(&mut self, queue: &Queue) {
        self.total -= u64::from(queue.leases_counted);
    }

    /// Whether the queue may lease one more message to a consumer that holds `own`.
    ///
    /// A queue may hold twice what is free of the first three quarters, which is half of the budget
    /// if it is alone. The next eighth is reserved for consumers that hold few messages, and the
    /// last for queues that hold few. A queue without leases always gets one.
    #[inline]
    pub(crate) fn allows(&self, queue: &Queue, own: Option<u32>) -> bool {
        let held = queue.leases.len() as u64;
        let total = self.total - u64::from(queue.leases_counted) + held;
        let eighth = self.max / 8;
        held < 2 * (6 * eighth).saturating_sub(total)
            || (own.is_some_and(|own| u64::from(own) < FEW) && total < 7 * eighth)
            || (held < FEW && total < self.max)
            || held == 0
    }

    pub(crate) fn assert_invariants<'a>(&self, queues: impl Iterator<Item = &'a Queue>) {
        let counted: u64 = queues.map(|it| u64::from(it.leases_counted)).sum();
        assert_eq!(counted, self.total, "leases of all queues");
    }
}

/// The memory limit of which the budgets are shares.
pub(crate) const fn limit_bytes(config: &EngineConfig) -> u64 {
    match config.memory_limit_bytes {
        0 => u64::MAX,
        bytes => bytes,
    }
}
