//! Ensures that the bookkeeping follows every change of a queue.
//!
//! The engine can borrow the store mutably only through a [`QueueGuard`]. The store lists each
//! queue that it lends mutably, and a guard does the bookkeeping for the queues that were listed
//! while it existed.

use core::ops::{Deref, DerefMut};

use tanda_model::ids::QueueIndex;

use super::QueueStore;
use crate::Journal;
use crate::leader::paging::relocate::Relocator;

/// Owns the store, and lends it mutably only through a guard.
#[derive(derive_more::Constructor)]
pub(crate) struct Guarded<T>(T);

impl<T: AsMut<QueueStore>> Guarded<T> {
    #[inline(always)]
    pub(crate) const fn change(&mut self) -> QueueGuard<'_, T> {
        let owner = &mut self.0;
        QueueGuard { owner, first: 0 }
    }

    /// Relocation changes only log addresses, which need no bookkeeping.
    pub(crate) fn relocator<'a>(&'a mut self, journal: &'a mut dyn Journal) -> Relocator<'a> {
        let store = self.0.as_mut();
        Relocator::new(&mut store.state.queues, &mut store.storage, journal)
    }
}

impl<T> Deref for Guarded<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// Stands for the store while queues change. Dropping it updates their accounting, arms their
/// timers and schedules them, so one guard should span a whole batch of messages.
#[must_use]
pub(crate) struct QueueGuard<'a, T: AsMut<QueueStore>> {
    owner: &'a mut T,
    /// The earlier entries of [`ChangedQueues`] belong to the enclosing guards.
    first: usize,
}

impl<'a, T: AsMut<QueueStore>> QueueGuard<'a, T> {
    /// A guard within another, for a queue whose bookkeeping cannot wait for the enclosing guard.
    #[inline(always)]
    pub(crate) fn nested(owner: &'a mut T, index: QueueIndex) -> Self {
        let changed = &mut owner.as_mut().changed;
        let first = changed.order.len();
        changed.push(index);
        Self { owner, first }
    }
}

impl<T: AsMut<QueueStore>> Deref for QueueGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.owner
    }
}

impl<T: AsMut<QueueStore>> DerefMut for QueueGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.owner
    }
}

impl<T: AsMut<QueueStore>> Drop for QueueGuard<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        let store = self.owner.as_mut();
        if store.changed.order.len() > self.first {
            finish_changes(store, self.first);
        }
    }
}

impl AsMut<Self> for QueueStore {
    fn as_mut(&mut self) -> &mut Self {
        self
    }
}

fn finish_changes(store: &mut QueueStore, first: usize) {
    // A half-changed queue could cause a second panic, which would abort the process.
    if std::thread::panicking() {
        return;
    }
    for at in first..store.changed.order.len() {
        if let Some(index) = store.changed.take(at) {
            store.do_bookkeeping(index);
        }
    }
    store.changed.order.truncate(first);
}

/// The queues that were lent mutably since their last bookkeeping.
#[derive(Debug, Default)]
pub(super) struct ChangedQueues {
    /// By queue index.
    is_changed: Vec<bool>,
    /// May also name queues whose bookkeeping a nested guard has done.
    order: Vec<QueueIndex>,
}

impl ChangedQueues {
    #[inline(always)]
    pub(super) fn insert(&mut self, index: QueueIndex) {
        if self.is_changed.get(index as usize) != Some(&true) {
            self.push(index);
        }
    }

    #[inline(never)]
    fn push(&mut self, index: QueueIndex) {
        if let Some(is_changed) = self.is_changed.get_mut(index as usize) {
            *is_changed = true;
        } else {
            self.is_changed.resize(index as usize, false);
            self.is_changed.push(true);
        }
        self.order.push(index);
    }

    /// Returns the queue of this entry, if it still needs its bookkeeping.
    fn take(&mut self, at: usize) -> Option<QueueIndex> {
        let index = *self.order.get(at)?;
        core::mem::take(self.is_changed.get_mut(index as usize)?).then_some(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_is_returned_once_unless_it_changes_after_its_bookkeeping() {
        let mut changed = ChangedQueues::default();
        for index in [7, 0, 7, 3] {
            changed.insert(index);
        }
        // Nested guards finish queues 0 and 7, and then 7 changes again.
        for index in [0, 7] {
            changed.push(index);
            assert_eq!(changed.take(3), Some(index));
            changed.order.truncate(3);
        }
        changed.insert(7);
        let left: Vec<_> = (0..5).filter_map(|at| changed.take(at)).collect();
        assert_eq!(left, [7, 3]);
    }
}
