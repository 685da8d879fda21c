//! A consumer's unacknowledged messages whose leases end with the connection.
//!
//! A tree would cost two lookups per delivery, so this is a list in delivery order with lazy
//! deletion: settled entries are removed at the front, or swept once they are the majority. An
//! entry may be stale or its slot reused, so readers must check that the consumer still holds it.

use tanda_base::collections::ChunkedDeque;
use tanda_model::Millis;

use crate::state::queue::entries::Slot;

#[derive(Debug, Default)]
pub(crate) struct Unacked {
    /// Slots with their delivery times; a superset of the held messages.
    line: ChunkedDeque<(Millis, Slot)>,
    /// Number of held messages.
    live: u32,
    /// Messages settled out of order since the last sweep.
    unswept: u32,
}

/// Stale entries tolerated beyond one per held message.
const SLACK: usize = 64;
/// Above that limit, part of the list is swept after this many settlements.
const SWEEP_EVERY: u32 = 512;

impl Unacked {
    pub(crate) const fn len(&self) -> u32 {
        self.live
    }

    /// The number of stale entries.
    pub(crate) const fn stale(&self) -> usize {
        self.line.len().saturating_sub(self.live as usize)
    }

    #[inline]
    pub(crate) fn push(&mut self, now: Millis, slot: Slot) {
        self.line.push_back((now, slot));
        self.live += 1;
    }

    /// Removes a held message. Returns true if the caller should call [`Self::sweep`].
    #[inline]
    #[must_use]
    pub(crate) fn remove(&mut self, slot: Slot) -> bool {
        self.live = self.live.saturating_sub(1);
        if self.live == 0 {
            self.line.clear();
            return false;
        }
        if self.line.front().is_some_and(|front| front.1 == slot) {
            self.line.pop_front();
            return false;
        }
        self.unswept += 1;
        self.unswept >= SWEEP_EVERY && self.line.len() > 2 * self.live as usize + SLACK
    }

    /// Drops stale entries from part of the list.
    pub(crate) fn sweep(&mut self, is_held: impl Fn(Millis, Slot) -> bool) {
        self.unswept = 0;
        self.line.sweep_some(|(at, slot)| is_held(*at, *slot));
    }

    /// The delivery time of the oldest held message.
    pub(crate) fn oldest(&mut self, is_held: impl Fn(Millis, Slot) -> bool) -> Option<Millis> {
        while let Some((at, slot)) = self.line.front().copied() {
            if is_held(at, slot) {
                return Some(at);
            }
            self.line.pop_front();
        }
        None
    }

    /// Takes all entries, including stale ones, in delivery order.
    pub(crate) fn take(&mut self) -> ChunkedDeque<(Millis, Slot)> {
        self.live = 0;
        core::mem::take(&mut self.line)
    }

    /// Iterates over all entries, including stale ones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Millis, Slot)> {
        self.line.iter().copied()
    }
}
