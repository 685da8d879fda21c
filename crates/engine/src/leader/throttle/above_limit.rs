//! Sets aside a job that costs more than a limit while other tenants use its bucket.
//!
//! The job waits as a delayed one, so it holds back only its ordering group. The delay is leader
//! state, so the job stays in memory.

use tanda_model::ids::QueueIndex;
use tanda_model::throttle::faults::AboveLimitJob;
use tanda_model::{Millis, ThrottleLimit};

use super::admit::ThrottleGate;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::leader::queue::throttled::{AboveLimitWait, BucketRef};
use crate::state::queue::entries::Slot;
use crate::throttle::availability::Availability;

/// A job is checked again after at most this time, so that a raised limit takes effect.
const RETRY_MS: u64 = 1_000;
/// Each delayed job of the queue adds a millisecond, which bounds the rate of those checks.
const BACKOFF_MS_MAX: u64 = 600_000;

/// A pending job, and a limit that it exceeds.
#[derive(Clone, Copy)]
pub(super) struct AboveLimit {
    pub(super) index: QueueIndex,
    pub(super) slot: Slot,
    pub(super) cost: u32,
    pub(super) throttle: u32,
    pub(super) limit: ThrottleLimit,
}

pub(super) struct SetAside {
    /// The bucket whose wait list had woken the job, and keeps its turn.
    pub(super) woken_by: Option<BucketRef>,
}

impl AboveLimit {
    /// The job must be one that its lane can take.
    pub(super) fn set_aside(
        self,
        gate: &mut ThrottleGate<'_>,
        now: Millis,
        busy_until: Millis,
    ) -> SetAside {
        let Self { index, slot, .. } = self;
        let queue = gate.store.queue_mut(index);
        let backoff_ms = queue.delayed_len().min(BACKOFF_MS_MAX);
        let due = busy_until.min(now.after_ms(RETRY_MS)).after_ms(backoff_ms);
        queue.lanes.take_slot(&queue.state.entries, slot);
        let lane = queue.entries.at(slot).lane;
        let woken_by = queue.throttled.unwake(lane, slot);
        // The job returns to the front of its list, and would otherwise use up all its turns.
        if let Some(hold) = woken_by {
            let has_paid = !Availability::new(gate.throttles, hold.bucket, now).counts_cost();
            ListTurn::new(queue, hold, lane).keep(has_paid);
            gate.wake_again(now, index, hold);
        }
        gate.store.queue_mut(index).postpone(slot, due);
        self.report(gate, due.after_ms(RETRY_MS));
        SetAside { woken_by }
    }

    /// Lets `tanda status` name the job while it is in memory, and in any case until `until`.
    pub(super) fn report(self, gate: &mut ThrottleGate<'_>, until: Millis) {
        let Some(throttle) = gate.throttles.at(self.throttle) else {
            return;
        };
        let job = AboveLimitJob {
            message: gate.store.queue(self.index).entries.at(self.slot).id,
            cost: self.cost,
            throttle: throttle.declared_name().to_owned(),
            limit: self.limit,
        };
        let slot = self.slot;
        let throttled = &mut gate.store.queue_mut(self.index).throttled;
        throttled.above_limit = Some(Box::new(AboveLimitWait { job, slot, until }));
    }
}
