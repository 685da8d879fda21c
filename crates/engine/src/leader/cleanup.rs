//! Incremental cleanup of deleted queues.
//!
//! Log references, pages and throttle registrations are released in slices. Freeing millions of
//! allocations is slow, so the remaining memory is handed to the caller to drop on another thread.

use tanda_model::ids::QueueIndex;

use crate::leader::queue::Queue;
use crate::state::queue::location::ReleaseCursor;

/// Deleted queues awaiting cleanup.
#[derive(Debug, Default)]
pub(crate) struct DeletedQueues {
    pub(crate) pending: Vec<DeletedQueue>,
    pub(crate) garbage: Vec<DeletedQueue>,
}

/// A deleted queue and its cleanup progress.
#[derive(Debug)]
pub(crate) struct DeletedQueue {
    pub(crate) index: QueueIndex,
    pub(crate) queue: Box<Queue>,
    pub(crate) cursor: ReleaseCursor,
}

/// The memory of deleted queues. Dropping it may be slow.
#[derive(Debug)]
pub struct Garbage {
    #[expect(dead_code, reason = "it is only dropped")]
    pub(crate) pending: Vec<DeletedQueue>,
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
}
