//! Moves a single message from its lane to the wait list of a bucket.

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;

use super::admit::{Admission, ThrottleGate};
use super::limits::ThrottleLimits;
use super::wanted::Scratch;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::leader::queue::throttled::waking::Waker;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::state::queue::entries::Slot;

/// A message whose turn has come.
#[derive(Clone, Copy)]
pub(super) struct WaitListEntry {
    pub(super) index: QueueIndex,
    pub(super) slot: Slot,
    pub(super) now: Millis,
}

impl WaitListEntry {
    /// Whether waiting messages go first at a bucket that has room for this many.
    pub(super) fn would_overtake(self, store: &QueueStore, hold: BucketRef, room: u64) -> bool {
        let queue = store.queue(self.index);
        let entry = queue.entries.at(self.slot);
        let priority = queue.keys.priority(entry.lane);
        let throttled = &queue.throttled;
        // A trial overtakes the waiting messages, of which the oldest have usually failed.
        let is_trial = queue
            .tenants
            .as_ref()
            .is_some_and(|it| it.cooldowns.needs_trial(queue.key_of(self.slot)));
        let is_new = throttled.woken_from(entry.lane, self.slot).is_none();
        !is_trial
            && (is_new && throttled.is_needed(hold, priority, room)
                || throttled.has_earlier(hold, entry.lane, entry.position)
                || throttled.is_outranked(hold, priority))
    }

    /// `None` if the lane must wait for memory instead.
    pub(super) fn insert(
        self,
        gate: &mut ThrottleGate<'_>,
        hold: BucketRef,
        is_full: bool,
        scratch: &mut Scratch,
    ) -> Option<Admission> {
        let Self { index, slot, now } = self;
        let queue = gate.store.queue(index);
        let lane = queue.entries.at(slot).lane;
        let priority = queue.keys.priority(lane);
        let woken_from = queue.throttled.woken_from(lane, slot);
        // Only messages that come from pages add to the memory.
        let limits = ThrottleLimits::new(gate.store, gate.throttles);
        if woken_from.is_none() && queue.paged() > 0 && limits.wait_lists_are_full(queue) {
            gate.hold_lane(now, index, lane, scratch);
            return None;
        }
        let QueueParts { queue, config, .. } = gate.store.queue_parts(index);
        queue.lanes.take_slot(&queue.state.entries, slot);
        let woken_by = queue.throttled.unwake(lane, slot);
        let signature = scratch.signature(&config.hasher());
        let is_new = Waker::new(queue).add_to_wait_list(hold, slot, signature);
        if let (Some(list), Some(signature), true) = (woken_from, signature, is_full) {
            queue.throttled.suspend_for(list, hold, signature);
        }
        let throttle = gate.throttles.at(hold.throttle);
        if woken_by == Some(hold) && throttle.is_some_and(|it| !it.counts_cost()) {
            ListTurn::new(queue, hold, lane).refund();
        }
        gate.register_waiter(now, index, priority, hold, is_new);
        // This can be the same bucket, which would have been freed while it had no waiter.
        if let Some(woken_by) = woken_by {
            gate.throttles.follow(woken_by.bucket, now);
        }
        Some(Admission::Again)
    }
}
