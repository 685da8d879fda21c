//! Pages that cannot be read, and the memory of a queue.

use super::Queue;
use super::lanes::Lanes;
use super::leases::Lease;
use crate::Millis;

/// Approximate per-element overhead of a tree or hash table.
const NODE_BYTES: usize = 16;

impl Queue {
    /// Stalls a lane with an unreadable first page until `again`.
    pub(crate) fn stall(&mut self, lane: u32, again: Millis) {
        self.lanes.stall(lane);
        self.stalled.push_back((again, lane));
    }

    /// Resumes stalled lanes whose retry is due.
    pub(crate) fn end_stalls(&mut self, now: Millis) {
        while let Some((_, lane)) = self.stalled.pop_front_if(|(at, _)| *at <= now) {
            self.lanes.end_stall(&self.state.entries, lane);
        }
    }

    /// Approximate memory of the queue, with the contents of transient messages.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + self.state.memory_bytes()
            + Lanes::memory_bytes(&self.keys)
            + self.delayed.memory_bytes()
            + self.leases.len() * (size_of::<Lease>() + 4 * NODE_BYTES)
            + self.groups.memory_bytes()
            + self.behind_due.memory_bytes()
            + self.parking.memory_bytes()
            + self.hooks.as_ref().map_or(0, |hooks| hooks.memory_bytes())
            + self.activity.as_ref().map_or(0, |it| it.memory_bytes())
            + self.deciding.memory_bytes()
            + self.throttled.memory_bytes()
            + self.expiry.memory_bytes()
            + self.body_lens.memory_bytes()
            + self.policy.memory_bytes()
            + self.pending_dead_letters.memory_bytes()
    }
}
