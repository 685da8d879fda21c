//! The time at which each queue needs a pass, for one kind of work.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{Millis, QueueId};

/// An entry may be early, or outlive its queue.
#[derive(Debug, Default)]
pub(crate) struct QueueTimers {
    by_time: BTreeSet<(Millis, QueueId)>,
    by_queue: BTreeMap<QueueId, Millis>,
}

impl QueueTimers {
    /// A time that has always passed.
    const NOW: Millis = Millis(0);

    pub(crate) fn next_time(&self) -> Option<Millis> {
        self.by_time.first().map(|(at, _)| *at)
    }

    pub(crate) fn set(&mut self, queue: QueueId, at: Millis) {
        self.remove(queue);
        self.by_queue.insert(queue, at);
        self.by_time.insert((at, queue));
    }

    /// Like [`Self::set`], but keeps an earlier time.
    pub(crate) fn advance(&mut self, queue: QueueId, at: Millis) {
        if self.by_queue.get(&queue).is_none_or(|it| at < *it) {
            self.set(queue, at);
        }
    }

    pub(crate) fn remove(&mut self, queue: QueueId) {
        if let Some(at) = self.by_queue.remove(&queue) {
            self.by_time.remove(&(at, queue));
        }
    }

    pub(crate) fn wake(&mut self, queue: QueueId) {
        self.set(queue, Self::NOW);
    }

    /// Call when the clock has been set, because schedules may need a reset.
    pub(crate) fn wake_all(&mut self) {
        self.by_queue.values_mut().for_each(|at| *at = Self::NOW);
        self.by_time = self.by_queue.keys().map(|it| (Self::NOW, *it)).collect();
    }

    pub(crate) fn pop_due(&mut self, now: Millis) -> Option<QueueId> {
        let (_, queue) = *self.by_time.first().filter(|(at, _)| *at <= now)?;
        self.remove(queue);
        Some(queue)
    }
}
