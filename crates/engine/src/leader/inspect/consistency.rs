//! Checks that the parts of the engine's state agree with each other.

use tanda_model::ids::QueueIndex;

use super::Inspector;
use crate::leader::cleanup::DeletedQueues;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::paging::reads::ReadWait;
use crate::leader::queue::{Queue, invariants};
use crate::leader::routing::RouteScratch;
use crate::leader::watch::Watches;

/// Compares counters and schedules with the queues.
pub(crate) struct Consistency<'a> {
    pub(crate) core: &'a LeaderCore,
    pub(crate) inbound: &'a Inbound,
    pub(crate) routes: &'a RouteScratch,
    pub(crate) watches: &'a Watches,
    pub(crate) deleted_queues: &'a DeletedQueues,
}

impl Consistency<'_> {
    pub(crate) fn assert_all(&self) {
        self.core.state().assert_invariants();
        self.core
            .quotas()
            .assert_invariants(self.core.state(), self.core.is_data_group());
        self.watches.assert_invariants(self.core.topology());
        self.routes.traffic.assert_invariants(self.core.topology());
        let mut needed = self
            .deleted_queues
            .queues()
            .map(|queue| queue.segment_refs())
            .sum::<u64>();
        for (index, queue) in self.core.queues().iter() {
            needed += queue.segment_refs();
            if !queue.placement().is_here() {
                assert!(
                    queue.placement().is_frozen()
                        || queue.messages() == 0
                        || self.core.agenda().discards.contains(&queue.identity().id),
                    "messages of another group"
                );
                continue;
            }
            self.assert_queue(index, queue);
        }
        Inspector::new(self.core, self.inbound, self.routes).assert_waiters();
        let all = self.core.queues().iter().map(|(_, queue)| queue);
        self.core.consumers.assert_invariants();
        self.core
            .leases()
            .assert_invariants(all.chain(self.deleted_queues.queues()));
        assert_eq!(
            needed,
            self.core.storage().segments.total(),
            "references to the log"
        );
        let all = self.core.queues().iter().map(|(_, queue)| queue);
        let counted = all
            .chain(self.deleted_queues.queues())
            .map(|it| it.memory_counted);
        assert_eq!(
            counted.sum::<usize>(),
            self.core.queue_bytes(),
            "memory of queues"
        );
        self.core
            .pressure()
            .usage
            .assert_invariants(self.core.queues());
        let left = (
            self.core.consumers.pass.positions.len(),
            self.core.consumers.pass.untimed.len(),
        );
        assert_eq!(left, (0, 0), "unwritten leases remain after a turn");
    }

    fn assert_queue(&self, index: QueueIndex, queue: &Queue) {
        invariants::assert_all(queue);
        Inspector::new(self.core, self.inbound, self.routes).assert_consumers(index, queue);
        // The end of the read schedules the queue.
        let awaits_read = self.core.read_wait(index) != ReadWait::None;
        let waiting = queue.can_deliver() && !awaits_read;
        let name = &queue.identity().name;
        assert!(
            queue.runnable || !waiting,
            "{name} can deliver but is not scheduled"
        );
        assert_eq!(
            queue.runnable,
            self.core.agenda().runnable.contains(&index),
            "{name}: scheduling state"
        );
        let awaits_page = awaits_read || queue.awaits_page || !queue.groups.wants_page();
        assert!(awaits_page, "{name} needs a page but is not listed");
        let hooks = queue.hooks.as_ref();
        assert!(
            hooks.is_none_or(|it| !it.must_be_listed(&queue.parking)),
            "{name} has script work but is not listed"
        );
        let armed = queue.next_deadline().is_none_or(|next| {
            next == tanda_model::Millis::NEVER
                || queue.armed <= next && self.core.agenda().timers.contains(&(queue.armed, index))
        });
        assert!(
            armed || awaits_read,
            "{name} has a deadline without a timer"
        );
    }
}
