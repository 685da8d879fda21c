//! Frees the tables of queues that stay empty, and the reserves of those that have become short.

use std::collections::VecDeque;

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;

use crate::leader::queue::Queue;

/// A busy queue is often empty, and keeps its tables for this long.
const IDLE_MS: u64 = 1000;
/// Up to this many queues wait for the next pass instead of waking the engine.
const UNTIMED_MAX: usize = 64;

/// Queues that became empty or short recently, with the time at which each is checked again.
#[derive(Debug, Default)]
pub(crate) struct Emptied(VecDeque<(Millis, QueueIndex)>);

impl Emptied {
    /// Trims an empty queue now if it is idle. Otherwise schedules a check if the queue has memory
    /// to release.
    #[inline]
    pub(crate) fn on_change(&mut self, index: QueueIndex, queue: &mut Queue, now: Millis) {
        let is_empty = queue.messages() == 0;
        if is_empty && (queue.activity.is_none() || queue.active_at.after_ms(IDLE_MS) <= now) {
            queue.trim();
        } else if (is_empty || queue.state.is_sparse() || queue.leases.is_sparse())
            && !core::mem::replace(&mut queue.awaits_trim, true)
        {
            self.0.push_back((now.after_ms(IDLE_MS), index));
        }
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        let first = self.0.front().filter(|_| self.0.len() > UNTIMED_MAX);
        first.map(|(at, _)| *at)
    }

    /// The next queue to check. It may have been deleted.
    pub(crate) fn pop_due(&mut self, now: Millis) -> Option<QueueIndex> {
        let (_, index) = self.0.pop_front_if(|(at, _)| *at <= now)?;
        if self.0.len() < self.0.capacity() / 4 {
            self.0.shrink_to(UNTIMED_MAX.max(2 * self.0.len()));
        }
        Some(index)
    }
}
