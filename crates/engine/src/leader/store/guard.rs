//! Ensures that the bookkeeping follows every change of a queue.
//!
//! The store lists each queue that it lends mutably. A [`QueueGuard`] does the bookkeeping when it
//! is dropped, and the engine does it for the queues that are still listed at the end of a step.

use core::ops::{Deref, DerefMut};
use std::collections::VecDeque;

use tanda_model::ids::QueueIndex;

use super::QueueStore;

/// The store, or a handler that borrows it.
pub(crate) trait ChangesQueues: Sized {
    fn store(&mut self) -> &mut QueueStore;

    /// Begins a change of a queue, which ends when the guard is dropped.
    #[inline(always)]
    fn changing(&mut self, index: QueueIndex) -> QueueGuard<'_, Self> {
        QueueGuard { owner: self, index }
    }
}

impl ChangesQueues for QueueStore {
    fn store(&mut self) -> &mut Self {
        self
    }
}

/// Implements [`ChangesQueues`] for a handler, given the field that holds the store.
macro_rules! changes_queues {
    ($handler:ident, $field:ident) => {
        impl ChangesQueues for $handler<'_> {
            #[inline(always)]
            fn store(&mut self) -> &mut $crate::leader::store::QueueStore {
                self.$field
            }
        }
    };
}
pub(crate) use changes_queues;

/// Stands for its owner while a queue changes. Dropping it updates the queue's accounting, arms its
/// timer and schedules it, so one guard should span a whole batch of messages.
#[must_use]
pub(crate) struct QueueGuard<'a, T: ChangesQueues> {
    owner: &'a mut T,
    index: QueueIndex,
}

impl<T: ChangesQueues> Deref for QueueGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.owner
    }
}

impl<T: ChangesQueues> DerefMut for QueueGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.owner
    }
}

impl<T: ChangesQueues> Drop for QueueGuard<'_, T> {
    #[inline]
    fn drop(&mut self) {
        // A half-changed queue could cause a second panic, which would abort the process.
        if !std::thread::panicking() {
            self.owner.store().touch(self.index);
        }
    }
}

/// The queues that were lent mutably since their last bookkeeping.
#[derive(Debug, Default)]
pub(super) struct ChangedQueues {
    /// By queue index.
    is_changed: Vec<bool>,
    /// May also name queues that have been removed from the set.
    order: VecDeque<QueueIndex>,
}

impl ChangedQueues {
    #[inline(always)]
    pub(super) fn insert(&mut self, index: QueueIndex) {
        if self.is_changed.get(index as usize) != Some(&true) {
            self.insert_new(index);
        }
    }

    #[inline(never)]
    fn insert_new(&mut self, index: QueueIndex) {
        if let Some(is_changed) = self.is_changed.get_mut(index as usize) {
            *is_changed = true;
        } else {
            self.is_changed.resize(index as usize, false);
            self.is_changed.push(true);
        }
        if self.order.back() != Some(&index) {
            self.order.push_back(index);
        }
    }

    /// Returns whether the queue was in the set.
    #[inline]
    pub(super) fn remove(&mut self, index: QueueIndex) -> bool {
        let is_changed = self.is_changed.get_mut(index as usize);
        is_changed.is_some_and(core::mem::take)
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<QueueIndex> {
        loop {
            let index = self.order.pop_front()?;
            if self.remove(index) {
                return Some(index);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_is_returned_once_if_it_changed_after_its_bookkeeping() {
        let mut changed = ChangedQueues::default();
        for index in [7, 0, 7, 3] {
            changed.insert(index);
        }
        assert!(changed.remove(0));
        assert!(changed.remove(7));
        assert!(!changed.remove(9));
        changed.insert(7);
        let left: Vec<_> = core::iter::from_fn(|| changed.pop()).collect();
        assert_eq!(left, [7, 3]);
    }
}
