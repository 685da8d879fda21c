//! The totals that include a queue: metrics, quotas and memory.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::monitor::Counter;
use tanda_model::{DeadLetterReason, DeliveryBatch, Limit, PublishError};

use super::QueueStore;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::leader::queue::Queue;
use crate::leader::queue::incoming::Incoming;
use crate::leader::queue::pages::residency::Residency;
use crate::leader::quota::PlannedBytes;
use crate::state::queue::entries::Slot;
use crate::state::queues::QueueRole;

/// All queues share this fraction of the memory limit for types, and as much for tenants' waits.
const TIMES_DIVISOR: usize = 64;
const TIMES_BYTES_MIN: usize = 48 << 10;

/// Counts a queue's traffic, and adds the queue to the totals or removes it from them.
#[derive(derive_more::Constructor)]
pub(crate) struct Accounting<'a> {
    store: &'a mut QueueStore,
}

impl Accounting<'_> {
    #[inline]
    pub(crate) fn on_stored(&mut self, index: QueueIndex, new: &Incoming<'_>) {
        let queue = self.store.state.queues.at_mut(index);
        self.store.metrics.count(queue, Counter::Enqueue, 1);
        if self.store.config.samples_body_bytes {
            self.store.overheads.of(index, queue).on_stored(queue, new);
        }
    }

    #[inline]
    pub(crate) fn on_taken(&mut self, index: QueueIndex, slot: Slot) {
        let bytes_max = self.times_bytes_max();
        let queue = self.store.state.queues.at_mut(index);
        self.store.metrics.on_taken(queue, slot, bytes_max);
    }

    pub(crate) fn on_contents(&mut self, index: QueueIndex, batch: &DeliveryBatch) {
        let bytes_max = self.times_bytes_max();
        let queue = self.store.state.queues.at_mut(index);
        let memory_bytes = |it: &Queue| JobTypes::of(it).map(JobTypes::memory_bytes);
        let before = memory_bytes(queue);
        JobTypes::on_contents(queue, batch, bytes_max);
        if memory_bytes(queue) != before {
            self.count_queue(index);
        }
    }

    /// The memory from which a queue takes no further type, and no further tenant's waits.
    #[inline]
    pub(super) fn times_bytes_max(&self) -> usize {
        let limit = match usize::try_from(self.store.config.memory_limit_bytes) {
            Ok(limit @ 1..) => limit,
            Ok(0) | Err(_) => usize::MAX,
        };
        (limit / TIMES_DIVISOR / self.store.state.queues.len().max(1)).max(TIMES_BYTES_MIN)
    }

    pub(crate) fn on_delivery(&mut self, index: QueueIndex, how: Counter, batch: &DeliveryBatch) {
        let queue = self.store.state.queues.at_mut(index);
        self.store.metrics.on_delivery(queue, how, batch);
    }

    pub(crate) fn on_dead_letters(
        &mut self,
        index: QueueIndex,
        why: DeadLetterReason,
        count: usize,
    ) {
        let queue = self.store.state.queues.at_mut(index);
        self.store.metrics.on_dead_letters(queue, why, count);
    }

    /// Checks that the quotas leave a queue room for more stored bytes.
    #[inline]
    pub(crate) fn check_bytes(
        &mut self,
        index: QueueIndex,
        bytes: u64,
        planned: Option<&mut PlannedBytes>,
    ) -> Result<(), PublishError> {
        let queue = self.store.state.queues.at_mut(index);
        self.store.quotas.check_bytes(queue, bytes, planned)
    }

    pub(crate) fn count_bytes(&mut self, index: QueueIndex) {
        let queue = self.store.state.queues.at_mut(index);
        self.store.quotas.count_bytes(queue);
    }

    /// Returns the restrictions that have ended.
    pub(crate) fn update_pressure(&mut self) -> Vec<Limit> {
        let store = &mut *self.store;
        store.pressure.update(&store.state, store.queue_bytes)
    }

    /// Counts a queue that the replica had.
    pub(crate) fn on_started(&mut self, index: QueueIndex) {
        let state = &mut self.store.state;
        let queue = state.queues.at_mut(index);
        self.store.quotas.add_queue(queue, &state.topology);
    }

    /// Call before a queue is deleted.
    pub(crate) fn on_released(&mut self, index: QueueIndex) {
        let queue = self.store.state.queues.at_mut(index);
        self.store.quotas.remove_queue(queue);
        self.store.histories.clear(queue.identity().id);
    }

    /// Takes the deleted queues, whose memory counts until [`Self::on_freed`].
    pub(crate) fn take_deleted(&mut self) -> Vec<(QueueIndex, Box<Queue>)> {
        let deleted = self.store.state.queues.take_deleted();
        for (index, queue) in &deleted {
            self.store.agenda.unschedule(*index, queue);
            self.store.metrics.on_deleted();
            self.store.pressure.usage.on_deleted(*index, queue);
        }
        deleted
    }

    pub(crate) fn on_freed(&mut self, index: QueueIndex, queue: &Queue) {
        let store = &mut *self.store;
        store.queue_bytes = store.queue_bytes.saturating_sub(queue.memory_counted);
        store.leases.forget(queue);
        store.agenda.paging.forget(queue.pageable_counted, index);
        store.state.queues.free_index(index);
    }

    pub(crate) fn on_frozen(&mut self, index: QueueIndex) {
        let (queue, agenda) = (self.store.state.queues.at(index), &mut self.store.agenda);
        agenda.unschedule(index, queue);
        agenda.paging.forget(queue.pageable_counted, index);
        self.store.leases.forget(queue);
        self.store.histories.clear(queue.identity().id);
    }

    /// Replaces the leader's view of a queue that nothing refers to by an empty one.
    pub(crate) fn reset_view(&mut self, index: QueueIndex) {
        let store = &mut *self.store.changing(index);
        store.state.queues.replace(index, |old| {
            let counted = (old.memory_counted, old.is_counted_occupied, old.charge);
            let mut bare = Queue::new(old.state, &store.config);
            (bare.memory_counted, bare.is_counted_occupied, bare.charge) = counted;
            bare
        });
    }

    /// Updates the totals that include a queue.
    #[inline]
    pub(super) fn count_queue(&mut self, index: QueueIndex) {
        let store = &mut *self.store;
        let queue = store.state.queues.at_mut(index);
        store.quotas.count_bytes(queue);
        store.leases.recount(queue);
        let memory = queue.memory_bytes();
        let before = core::mem::replace(&mut queue.memory_counted, memory);
        store.queue_bytes = store.queue_bytes.saturating_add(memory) - before;
        store.pressure.usage.recount(index, queue, before);
        let config = &store.config;
        queue.is_hot = config.is_hot(memory, store.queue_bytes);
        queue.saves_memory =
            queue.is_hot || Residency { queue, config }.is_long(queue.entries.len() as usize);
    }
}
