//! Incremental cleanup of deleted queues.
//!
//! Log references, pages and throttle registrations are released in slices. Freeing millions of
//! allocations is slow, so the remaining memory is handed to the caller to drop on another thread.

use super::Cx;
use super::queue::Queue;
use crate::api::ids::QueueIndex;
use crate::state::queue::location::ReleaseCursor;
use crate::{Engine, Millis};

/// Throttle buckets detached in one slice.
const SLICE_BUCKETS: usize = 1024;
/// Deleted queues awaiting cleanup.
#[derive(Debug, Default)]
pub(crate) struct Graveyard {
    graves: Vec<Grave>,
    garbage: Vec<Grave>,
}

/// A deleted queue and its cleanup progress.
#[derive(Debug)]
struct Grave {
    index: QueueIndex,
    queue: Box<Queue>,
    cursor: ReleaseCursor,
}

/// The memory of deleted queues. Dropping it may be slow.
#[derive(Debug)]
pub struct Garbage {
    #[expect(dead_code, reason = "it is only dropped")]
    graves: Vec<Grave>,
}

impl Graveyard {
    pub(crate) fn add(&mut self, index: QueueIndex, queue: Box<Queue>) {
        self.graves.push(Grave {
            index,
            queue,
            cursor: ReleaseCursor::default(),
        });
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.graves.is_empty()
    }

    /// The queues not yet cleaned up.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &Queue> {
        self.graves.iter().map(|grave| &*grave.queue)
    }

    /// Whether a deleted queue still occupies this index.
    pub(crate) fn holds(&self, index: QueueIndex) -> bool {
        self.graves.iter().any(|grave| grave.index == index)
    }
}

impl Engine {
    /// Takes the memory of cleaned-up queues, if any. Drop it on a background thread.
    #[must_use]
    pub fn take_garbage(&mut self) -> Option<Garbage> {
        let graves = core::mem::take(&mut self.graveyard.garbage);
        (!graves.is_empty()).then_some(Garbage { graves })
    }

    /// Runs one cleanup slice on the most recently deleted queue.
    pub(crate) fn dismantle(&mut self, cx: &mut Cx<'_>) {
        let Some(mut grave) = self.graveyard.graves.pop() else {
            return;
        };
        if !self.dismantle_slice(cx, &mut grave) {
            self.graveyard.graves.push(grave);
            return;
        }
        self.queue_bytes = self.queue_bytes.saturating_sub(grave.queue.memory_counted);
        self.state.queues.free_index(grave.index);
        self.graveyard.garbage.push(grave);
    }

    /// Returns true when only memory remains to be freed.
    fn dismantle_slice(&mut self, cx: &mut Cx<'_>, grave: &mut Grave) -> bool {
        if !self.forget_some_units(cx.now, grave) {
            return false;
        }
        let free_page = |slot| cx.journal.free_page(slot);
        grave
            .queue
            .state
            .release(&mut grave.cursor, &mut self.storage.segments, free_page)
    }

    fn forget_some_units(&mut self, now: Millis, grave: &mut Grave) -> bool {
        let mut buckets = Vec::new();
        let throttled = &mut grave.queue.throttled;
        let done = throttled.forget_some(SLICE_BUCKETS, &mut buckets);
        self.forget_units(now, grave.index, &buckets);
        done
    }
}
