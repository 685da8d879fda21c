//! Moves a single message from its lane to the wait list of a bucket.

use tanda_model::ids::QueueIndex;
use tanda_model::{EngineConfig, Millis};

use super::admit::{Admission, ThrottleGate};
use super::job_tickets::Refusal;
use super::wanted::Scratch;
use crate::leader::queue::Queue;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::leader::queue::throttled::waking::Waker;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::state::queue::entries::Slot;
use crate::throttle::availability::Availability;

/// The limit of wait lists and of their unpaged messages, as a multiple of `throttled_hot`.
const KEPT_PER_HOT: u64 = 4;
/// That limit leaves room for the messages of a few turns, since pages are written afterwards.
const KEPT_MIN: u64 = 4096;

/// A message whose turn has come.
#[derive(Clone, Copy)]
pub(super) struct WaitListEntry {
    pub(super) index: QueueIndex,
    pub(super) slot: Slot,
    pub(super) now: Millis,
}

impl WaitListEntry {
    /// Whether waiting messages go first at the bucket.
    pub(super) fn would_overtake(
        self,
        store: &QueueStore,
        hold: BucketRef,
        availability: Availability<'_>,
    ) -> bool {
        let queue = store.queue(self.index);
        let entry = queue.entries.at(self.slot);
        let priority = queue.keys.priority(entry.lane);
        let throttled = &queue.throttled;
        // A trial overtakes the waiting messages, of which the oldest have usually failed. Unless
        // those fit, an untried one among them could not have become the trial.
        let is_trial = queue
            .tenants
            .as_ref()
            .is_some_and(|it| it.cooldowns.needs_trial(queue.key_of(self.slot)))
            && availability.has_room_for(self.index);
        let is_new = throttled.woken_from(entry.lane, self.slot).is_none();
        !is_trial
            && (is_new && throttled.is_needed(hold, priority, availability.room())
                || throttled.has_earlier(hold, entry.lane, entry.position)
                || throttled.is_outranked(hold, priority))
    }

    /// `None` if the lane must wait for memory instead.
    pub(super) fn insert(
        self,
        gate: &mut ThrottleGate<'_>,
        hold: BucketRef,
        refusal: Refusal,
        scratch: &Scratch,
    ) -> Option<Admission> {
        let Self { index, slot, now } = self;
        let queue = gate.store.queue(index);
        let lane = queue.entries.at(slot).lane;
        let woken_from = queue.throttled.woken_from(lane, slot);
        // Only messages that come from pages add to the memory.
        if woken_from.is_none() && queue.paged() > 0 && are_full(queue, gate.store.config()) {
            gate.hold_lane(now, index, lane);
            return None;
        }
        let QueueParts { queue, config, .. } = gate.store.queue_parts(index);
        queue.lanes.take_slot(&queue.state.entries, slot);
        let woken_by = queue.throttled.unwake(lane, slot);
        let signature = scratch.signature(&config.hasher());
        Waker::new(queue).add_to_wait_list(hold, slot, signature);
        if let Some(since) = ListTurn::new(queue, hold, lane).since() {
            since.get_or_insert(now);
        }
        let availability = Availability::new(gate.throttles, hold.bucket, now);
        let counts_cost = availability.counts_cost();
        // A job with its own ticket has not missed its turn, so its list must not get another.
        let tickets = gate.throttles.buckets.at(hold.bucket).tickets.as_ref();
        let id = Some(queue.entries.at(slot).id);
        let has_ticket = tickets.is_some_and(|it| it.find(index, id).is_some());
        if let Some((list, signature)) = woken_from.zip(signature).filter(|_| !has_ticket)
            && (refusal == Refusal::Full || !availability.fits(1))
        {
            queue.throttled.suspend_for(list, hold, signature);
        }
        let has_returned = woken_by == Some(hold);
        match counts_cost {
            true if has_returned || refusal == Refusal::Full => {
                ListTurn::new(queue, hold, lane).keep(false)
            }
            false if has_returned && !has_ticket => ListTurn::new(queue, hold, lane).keep(true),
            true | false => {}
        }
        if let Some(woken_by) = woken_by {
            gate.wake_again(now, index, woken_by);
        }
        Some(Admission::Again)
    }
}

/// Whether there are too many wait lists, or their pages cannot be written.
fn are_full(queue: &Queue, config: &EngineConfig) -> bool {
    let lists = &queue.throttled.lists;
    let unwritten = lists.surplus().saturating_sub(config.pageable_hot) * u64::from(queue.is_hot);
    lists.kept() + unwritten >= (KEPT_PER_HOT * u64::from(config.throttled_hot)).max(KEPT_MIN)
}
