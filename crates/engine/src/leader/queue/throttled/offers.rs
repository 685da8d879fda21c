//! The jobs whose own tickets have been woken. They go before the choice of the lanes.

use std::collections::VecDeque;

use tanda_model::{MessageId, Millis};

use crate::leader::queue::Queue;
use crate::leader::queue::tenants::TenantLimits;
use crate::state::queue::entries::{Entry, Location, Slot};
use crate::throttle::tickets::Busy;

#[derive(Debug, Default)]
pub(crate) struct Offers {
    /// Entries may be stale.
    pub(crate) jobs: VecDeque<(Slot, MessageId)>,
    pub(crate) awaited: Option<Box<AwaitedJob>>,
    pub(crate) overtaken: Option<OvertakenJob>,
}

/// A job that has given up its ticket. From `until` to its delivery, no job of its queue does.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OvertakenJob {
    pub(crate) job: (Slot, MessageId),
    pub(crate) until: Millis,
}

/// A job for which the queue keeps one worker free.
#[derive(Debug)]
pub(crate) struct AwaitedJob {
    pub(crate) job: (Slot, MessageId),
    pub(crate) busy: Busy,
    pub(crate) until: Millis,
}

impl Offers {
    pub(super) fn push(&mut self, job: (Slot, MessageId)) {
        match self.awaited.as_ref().is_some_and(|it| it.job == job) {
            true => self.jobs.push_front(job),
            false => self.jobs.push_back(job),
        }
    }

    /// `None` if the queue has a free worker.
    pub(crate) fn busy(queue: &Queue) -> Option<Busy> {
        let is_free = queue.consumers.turns.front(|_| true).is_some();
        (!is_free || !TenantLimits(queue).is_open()).then(|| Busy {
            leases: queue.leases.len(),
            consumers: queue.consumers.live().len(),
        })
    }

    /// Whether the queue's last free worker must wait for a job that is not yet offered.
    #[inline]
    pub(crate) fn keeps_worker(queue: &Queue) -> bool {
        let offers = &queue.throttled.offers;
        offers.awaited.as_ref().is_some_and(|it| {
            queue.leases.len() + 1 >= it.busy.leases
                && queue.consumers.live().len() <= it.busy.consumers
                && offers.jobs.front() != Some(&it.job)
                && pending_entry(queue, it.job).is_some()
        })
    }
}

/// Whether a queue is paused or has no consumer.
pub(crate) fn is_unattended(queue: &Queue) -> bool {
    queue.consumers.live().is_empty() || queue.control(None).pause.is_some()
}

/// A job's message, if it waits for its delivery and its fairness key may start one. A queue that
/// moves has dropped its wait lists.
pub(crate) fn pending_entry(queue: &Queue, (slot, id): (Slot, MessageId)) -> Option<&Entry> {
    queue.entries.live(slot).filter(|it| {
        it.id == id
            && queue.placement().is_here()
            && matches!(it.location, Location::Ready | Location::Throttled)
            && TenantLimits(queue).free_slots_of(queue.key_of(slot)) > 0
    })
}
