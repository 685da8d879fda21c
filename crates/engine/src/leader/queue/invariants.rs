//! Checks that the parts of a queue agree, for tests and the simulator.

use tanda_model::Ordering;

use super::Queue;
use super::retention::expiry;
use super::tenants::TenantLimits;
use super::throttled::waking;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::state::queue::entries::{Flags, Location};

pub(crate) fn assert_all(queue: &Queue) {
    queue.lanes.assert_invariants(&queue.state);
    queue.groups.assert_invariants(&queue.state.entries);
    queue.leases.assert_invariants(&queue.state);

    queue.delayed.assert_invariants(&queue.state.entries);
    if let Some(unready) = &queue.entries.unready {
        let slots = queue.entries.live_slots(0, queue.entries.slots());
        unready.assert_invariants(slots.map(|slot| (slot, queue.entries.at(slot))));
    }
    queue.paged.assert_invariants(&queue.state.mixed);
    assert_parking(queue);
    if let Some(it) = queue
        .job_batches
        .as_ref()
        .filter(|_| queue.placement().is_here())
    {
        it.assert_invariants(queue);
    }
    waking::assert_invariants(queue);
    expiry::assert_invariants(queue);
    JobTypes::assert_invariants(queue);
    TenantLimits(queue).assert_invariants();
    let parked = queue.parking.unclassified() + queue.parking.stopped();
    let pending = queue.lanes.ready()
        + queue.delayed_len()
        + queue.groups.waiting()
        + parked as u64
        + queue.throttled.in_wait_lists
        + u64::from(queue.held_for_redrive);
    assert_eq!(
        pending,
        queue.depth(),
        "{}: a message is in no list or in two",
        queue.identity().name
    );
    let slots = queue.entries.live_slots(0, queue.entries.slots());
    let dead_lettering =
        slots.filter(|slot| queue.entries.at(*slot).location == Location::DeadLettering);
    assert_eq!(
        dead_lettering.count(),
        queue.pending_dead_letters.len(),
        "departing"
    );
    for slot in queue.entries.live_slots(0, queue.entries.slots()) {
        let entry = queue.entries.at(slot);
        assert!(
            entry.location != Location::New,
            "{} was never admitted",
            entry.id
        );
    }
}

fn assert_parking(queue: &Queue) {
    queue.parking.assert_invariants(&queue.state.entries);
    let (mut deciding, mut held_for_redrive, mut parked) = (0, 0, 0);
    for slot in queue.entries.live_slots(0, queue.entries.slots()) {
        let entry = queue.entries.at(slot);
        let is_unclassified = entry.flags.has(Flags::UNCLASSIFIED);
        match entry.location {
            Location::Deciding => {
                deciding += 1;
                assert!(
                    queue.deciding.contains_key(&slot),
                    "{} is missing from `deciding`",
                    entry.id
                );
            }
            Location::HeldForRedrive => held_for_redrive += 1,
            Location::Parked => parked += 1,
            Location::New
            | Location::Ready
            | Location::Delayed
            | Location::Behind
            | Location::Throttled
            | Location::Leased
            | Location::DeadLettering
            | Location::Stopped => {}
        }
        let must_be_parked =
            is_unclassified && !queue.is_dead_letter() && entry.location != Location::DeadLettering;
        let is_parked = entry.location == Location::Parked;
        assert_eq!(is_parked, must_be_parked, "{} parked", entry.id);
    }
    let counts = (
        queue.deciding.len(),
        queue.held_for_redrive,
        queue.parking.unclassified(),
    );
    assert_eq!(
        (deciding, held_for_redrive, parked),
        counts,
        "deciding, aside, parked"
    );
    for slot in queue.tried_slots() {
        let entry = queue.entries.at(slot);
        let known = entry.flags.has(Flags::UNCLASSIFIED);
        assert!(known, "slot {slot} is classified");
        let redriven = !queue.is_dead_letter() || entry.location == Location::HeldForRedrive;
        assert!(redriven, "{} is a dead letter with tries", entry.id);
    }
    if queue.settings().ordering == Ordering::None {
        assert_eq!(queue.parking.stopped(), 0, "stopped in an unordered queue");
    }
}
