//! Requeues the unacknowledged messages of ended consumers.
//!
//! Large sets are requeued in slices. The queue pauses delivery meanwhile, so the order is the same
//! as for a single step; other queues are unaffected. The exception is a queue over its length
//! limit, which drops its oldest messages after each slice and may end up with a different next
//! fairness key.

use tanda_model::ids::QueueIndex;
use tanda_model::policy::delayed_retry::RequeueCause;

use crate::Engine;
use crate::leader::agenda::Return;
use crate::leader::context::Cx;

/// Up to this many slices are requeued immediately.
const SLICES_AT_ONCE: usize = 4;

impl Engine {
    /// Requeues a consumer's connection-scoped leases.
    pub(crate) fn requeue_held(&mut self, cx: &mut Cx<'_>, consumer: u32, cause: RequeueCause) {
        let Some(it) = self.consumers.at_mut(consumer) else {
            return;
        };
        let (index, queue) = (it.queue, self.state.queues.at_mut(it.queue));
        let mut all = Return {
            queue: queue.identity().id,
            consumer: it.number,
            held: it.holds.take(),
            cause,
        };
        if all.held.len() <= SLICES_AT_ONCE * self.config.slice() {
            return self.return_some(cx, index, &mut all, usize::MAX);
        }
        queue.returning += 1;
        self.agenda.returns.push_back(all);
    }

    /// Requeues those of the next `most` entries that the consumer still holds.
    fn return_some(&mut self, cx: &mut Cx<'_>, index: QueueIndex, it: &mut Return, most: usize) {
        let queue = self.state.queues.at(index);
        let some = core::iter::from_fn(|| it.held.pop_front()).take(most);
        let some = some.filter(|(at, slot)| queue.is_held(it.consumer, *at, *slot));
        let mut slots: Vec<_> = some.map(|(_, slot)| slot).collect();
        // Restore position order. A reused slot may appear twice.
        slots.sort_unstable_by_key(|slot| queue.entries.at(*slot).position);
        slots.dedup();
        self.requeue_all(cx, index, &slots, it.cause);
    }

    /// Runs one slice of the pending requeues.
    pub(crate) fn run_returns(&mut self, cx: &mut Cx<'_>) {
        let Some(mut it) = self.agenda.returns.pop_front() else {
            return;
        };
        // The queue may have been deleted.
        let Some(index) = self.state.queues.index_of(it.queue) else {
            return;
        };
        let most = self.config.slice();
        self.return_some(cx, index, &mut it, most);
        if !it.held.is_empty() {
            self.agenda.returns.push_front(it);
        } else {
            self.state.queues.at_mut(index).returning -= 1;
        }
        self.touch(index);
    }
}
