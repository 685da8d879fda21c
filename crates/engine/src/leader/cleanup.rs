//! Deleted queues.
//!
//! Their messages give back what they take of the log and of pages in slices, and buckets forget
//! them. What is then left is memory, and giving that back takes long where there are millions of
//! pieces: the engine hands it out, and whoever has time drops it.

use super::Cx;
use super::queue::Queue;
use crate::api::ids::QueueIndex;
use crate::state::queue::location::ReleaseCursor;
use crate::{Engine, Millis};

/// Buckets that forget a queue in one slice.
const SLICE_BUCKETS: usize = 1024;
/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Graveyard {
    graves: Vec<Grave>,
    garbage: Vec<Grave>,
}

/// A deleted queue, and how far its taking apart has come.
#[derive(Debug)]
struct Grave {
    index: QueueIndex,
    queue: Box<Queue>,
    cursor: ReleaseCursor,
}

/// The memory of deleted queues, to be dropped where that may take a while.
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

    /// Those that are not taken apart yet.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &Queue> {
        self.graves.iter().map(|grave| &*grave.queue)
    }

    /// A deleted queue has this index, so no other one does.
    pub(crate) fn holds(&self, index: QueueIndex) -> bool {
        self.graves.iter().any(|grave| grave.index == index)
    }
}

impl Engine {
    /// What is left of deleted queues, if there is any: to be dropped on a thread that nobody waits
    /// for.
    #[must_use]
    pub fn take_garbage(&mut self) -> Option<Garbage> {
        let graves = core::mem::take(&mut self.graveyard.garbage);
        (!graves.is_empty()).then_some(Garbage { graves })
    }

    /// One slice of the newest deleted queue.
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

    /// True when only memory is left.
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
