//! Incremental cleanup of deleted queues.
//!
//! Log references, pages and throttle registrations are released in slices. Freeing millions of
//! allocations is slow, so the remaining memory is handed to the caller to drop on another thread.

use tanda_model::ids::QueueIndex;

use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::state::queue::location::ReleaseCursor;
use crate::{Engine, Millis};

/// Throttle buckets detached in one slice.
const SLICE_BUCKETS: usize = 1024;

/// Deleted queues awaiting cleanup.
#[derive(Debug, Default)]
pub(crate) struct DeletedQueues {
    pending: Vec<DeletedQueue>,
    garbage: Vec<DeletedQueue>,
}

/// A deleted queue and its cleanup progress.
#[derive(Debug)]
struct DeletedQueue {
    index: QueueIndex,
    queue: Box<Queue>,
    cursor: ReleaseCursor,
}

/// The memory of deleted queues. Dropping it may be slow.
#[derive(Debug)]
pub struct Garbage {
    #[expect(dead_code, reason = "it is only dropped")]
    pending: Vec<DeletedQueue>,
}

impl DeletedQueues {
    pub(crate) fn add(&mut self, index: QueueIndex, queue: Box<Queue>) {
        self.pending.push(DeletedQueue {
            index,
            queue,
            cursor: ReleaseCursor::default(),
        });
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// The queues not yet cleaned up.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &Queue> {
        self.pending.iter().map(|deleted| &*deleted.queue)
    }

    /// Whether a deleted queue still occupies this index.
    pub(crate) fn holds(&self, index: QueueIndex) -> bool {
        self.pending.iter().any(|deleted| deleted.index == index)
    }
}

impl Engine {
    /// Takes the memory of cleaned-up queues, if any. Drop it on a background thread.
    #[must_use]
    pub fn take_garbage(&mut self) -> Option<Garbage> {
        let pending = core::mem::take(&mut self.deleted_queues.garbage);
        (!pending.is_empty()).then_some(Garbage { pending })
    }

    /// Runs one cleanup slice on the most recently deleted queue.
    pub(crate) fn clean_up_deleted(&mut self, cx: &mut Cx<'_>) {
        let Some(mut deleted) = self.deleted_queues.pending.pop() else {
            return;
        };
        if !self.clean_up_slice(cx, &mut deleted) {
            self.deleted_queues.pending.push(deleted);
            return;
        }
        self.queue_bytes = self
            .queue_bytes
            .saturating_sub(deleted.queue.memory_counted);
        self.consumers.budgets.leases.forget(&deleted.queue);
        (self.agenda.paging).forget(deleted.queue.pageable_counted, deleted.index);
        self.state.queues.free_index(deleted.index);
        self.deleted_queues.garbage.push(deleted);
    }

    /// Returns true when only memory remains to be freed.
    fn clean_up_slice(&mut self, cx: &mut Cx<'_>, deleted: &mut DeletedQueue) -> bool {
        if !self.forget_some_waiters(cx.now, deleted) {
            return false;
        }
        let free_page = |slot| cx.journal.free_page(slot);
        deleted
            .queue
            .state
            .release(&mut deleted.cursor, &mut self.storage.segments, free_page)
    }

    fn forget_some_waiters(&mut self, now: Millis, deleted: &mut DeletedQueue) -> bool {
        let mut buckets = Vec::new();
        let throttled = &mut deleted.queue.throttled;
        let done = throttled.forget_some(SLICE_BUCKETS, &mut buckets);
        self.throttles.forget_waiters(now, deleted.index, &buckets);
        done
    }
}
