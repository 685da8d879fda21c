//! The node's lease, which connections compare with the clock themselves: after a pause of the
//! process, they may run before the member has noticed its end.

use std::{
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
};

use tanda_model::Millis;

/// The latest value of [`tanda_cluster::Member::lease`].
#[derive(Debug, Default)]
pub struct SharedLease {
    start: AtomicU64,
    end: AtomicU64,
}

impl SharedLease {
    /// Call it after publishing the users and keys.
    pub(super) fn store(&self, lease: &Range<Millis>) {
        if self.load() != *lease {
            self.start.store(lease.start.0, Ordering::Release);
            self.end.store(lease.end.0, Ordering::Release);
        }
    }

    /// The time during which the lease holds.
    pub fn load(&self) -> Range<Millis> {
        // In this order, a new end never appears with an old start.
        let end = self.end.load(Ordering::Acquire);
        Millis(self.start.load(Ordering::Acquire))..Millis(end)
    }
}
