//! Invariant checks of consumers, queues and connections, for tests and the simulator.

use std::collections::BTreeMap;

use tanda_model::ids::QueueIndex;
use tanda_model::{ConsumerState, LeaseMode};

use super::Inspector;
use crate::leader::queue::Queue;
use crate::leader::queue::consumers::awaited::DETACHED;
use crate::state::queue::entries::{Location, Slot};
use crate::throttle::tickets::State;

impl Inspector<'_> {
    /// Panics if a queue waits for a bucket without a ticket that will wake it.
    pub(crate) fn assert_waiters(&self) {
        self.throttles.assert_invariants();
        for (index, queue) in self.queues.iter() {
            for (hold, priority) in queue.throttled.waits() {
                let mut tickets = self.throttles.buckets.at(hold.bucket).tickets().iter();
                let is_blocked = queue.throttled.is_blocked_by(hold, priority);
                let name = &queue.identity().name;
                assert!(
                    tickets
                        .any(|it| it.job.queue == index
                            && (!is_blocked || it.state == State::Waiting))
                        || queue.throttled.withdrawn().any(|it| it == hold.throttle),
                    "{name} waits for {hold:?} without a ticket"
                );
            }
            for (throttle, _) in queue.throttled.applying() {
                let it = self.throttles.at(throttle);
                let declared = it.is_some_and(|it| it.queues.contains_key(&index));
                assert!(declared, "throttle {throttle} on {}", queue.identity().name);
            }
        }
    }

    /// Panics if a queue and its consumers are inconsistent.
    pub(crate) fn assert_consumers(&self, index: QueueIndex, queue: &Queue) {
        let name = &queue.identity().name;
        for consumer in queue.consumers.turns.iter() {
            let it = self.consumers.at(consumer);
            let waits = it.is_some_and(|it| it.is_ready && it.queue == index);
            assert!(
                waits,
                "{name}: consumer {consumer} is scheduled but not ready"
            );
            let known = queue.consumers.live().contains(&consumer)
                && queue.consumers.may_serve(queue.settings(), consumer);
            assert!(
                known,
                "{name}: consumer {consumer} is scheduled but not eligible"
            );
        }
        let held = held_by_number(queue);
        for consumer in queue
            .consumers
            .live()
            .iter()
            .chain(queue.consumers.cancelled())
        {
            let is_kept = queue.consumers.cancelled().contains(consumer);
            let it = self.consumers.at(*consumer);
            assert!(it.is_some(), "{name} refers to a removed consumer");
            let Some(it) = it else { continue };
            assert_eq!(it.state != ConsumerState::Live, is_kept, "{name}: standing");
            let is_there = queue.consumers.turns.iter().any(|other| other == *consumer);
            assert_eq!(
                it.is_ready, is_there,
                "{name}: scheduling state of consumer {consumer}"
            );
            let slots = held.get(&it.number).map_or(&[][..], Vec::as_slice);
            if it.options.lease == LeaseMode::Timed {
                assert_eq!(
                    it.holds.len(),
                    0,
                    "{name}: a consumer with timed leases tracks unacknowledged messages"
                );
                continue;
            }
            assert_eq!(
                it.holds.len() as usize,
                slots.len(),
                "{name}: messages held"
            );
            assert!(
                !is_kept || !slots.is_empty(),
                "{name}: a cancelled consumer has no unacknowledged messages"
            );
            for slot in slots {
                let is_known = it.holds.iter().any(|(at, other)| {
                    other == *slot && queue.leases.is_held(&queue.entries, it.number, at, other)
                });
                assert!(
                    is_known,
                    "{name}: slot {slot} is not tracked by its consumer"
                );
            }
            let is_watched = it
                .ack_timer
                .is_some_and(|at| self.agenda.ack_timers.contains(&(at, *consumer)));
            let is_limited = it.options.ack_timeout_ms.is_some() && it.holds.len() > 0;
            assert!(
                is_watched || !is_limited,
                "{name}: an acknowledgement timeout has no timer"
            );
        }
        self.assert_special_consumers(queue);
    }

    /// Checks the active and the exclusive consumer, and the owner of an exclusive queue.
    fn assert_special_consumers(&self, queue: &Queue) {
        let name = &queue.identity().name;
        let both = [queue.consumers.active(), queue.consumers.exclusive()];
        let known = both.into_iter().flatten().all(|consumer| {
            queue.consumers.live().contains(&consumer)
                || queue.consumers.cancelled().contains(&consumer)
        });
        assert!(
            known,
            "{name}: the active or exclusive consumer was removed"
        );
        let idle = queue.settings().single_active_consumer && queue.consumers.may_activate();
        assert!(
            !idle || queue.consumers.live().is_empty(),
            "{name}: no active consumer"
        );
        if let Some(owner) = queue
            .consumers
            .owner()
            .filter(|it| *it != DETACHED && !queue.consumers.is_closed())
        {
            let conn = self.consumers.conn(owner);
            let knows = conn.is_some_and(|it| it.owned.contains(&queue.identity().id));
            assert!(knows, "{name}: not listed by its owning connection");
        }
    }
}

/// Slots leased by each consumer, by number.
fn held_by_number(queue: &Queue) -> BTreeMap<u64, Vec<Slot>> {
    let mut held: BTreeMap<u64, Vec<Slot>> = BTreeMap::new();
    for slot in queue.entries.live_slots(0, queue.entries.slots()) {
        let entry = queue.entries.at(slot);
        if entry.location == Location::Leased
            && let Some(lease) = queue.leases.find(entry.id)
        {
            held.entry(lease.consumer).or_default().push(slot);
        }
    }
    held
}
