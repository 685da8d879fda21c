//! The memory of a queue: the parts that are allocated on first use, their size, and their release.

use tanda_base::collections::{IncrementalMap, ShrinkIfSparse};
use tanda_model::Millis;

use super::Queue;
use super::behind_due::BehindDue;
use super::browse::windows::Windows;
use super::consumers::turns::Turns;
use super::dead_letters::backlog::PendingDeadLetters;
use super::delayed::Delayed;
use super::lanes::{LaneRules, Lanes};
use super::leases::{Lease, Leases};
use super::ordering::OrderingGroups;
use super::pages::index::PageIndex;
use super::retention::expiry::Expiry;
use super::retention::limits::BodyLens;
use super::scripts::parking::Parking;
use super::throttled::Throttled;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::leader::inspect::activity::jobs::Jobs;
use crate::state::lazy::{Seed, part};
use crate::state::queue::entries::{NIL, Slot};

/// Approximate per-element overhead of a tree or hash table.
const NODE_BYTES: usize = 16;
/// The allocator rounds sizes between 512 and 1,024 bytes up to a multiple of 128.
const QUEUE_BYTES: usize = size_of::<Queue>().next_multiple_of(128);
const _: () = assert!(
    QUEUE_BYTES <= 640,
    "an empty queue and its dead-letter queue must fit in 2 KiB"
);

part!(Lanes, LaneRules, |rules| Lanes::new(rules));

part!(OrderingGroups, OrderingGroups::new);

part!(Leases, Leases::new);

// No client chooses a slot, so this table needs no secret seed.
part!(IncrementalMap<Slot, Option<Millis>>, (), |()| IncrementalMap::new(Seed::default().hasher()));

part!(BehindDue);

part!(Expiry, (), |()| Expiry::new());

part!(PendingDeadLetters);

part!(Delayed);

part!(PageIndex);

part!(Parking);

part!(Windows);

part!(Turns);

part!(Throttled);

part!(BodyLens);

impl Queue {
    /// Approximate memory of the queue, with the contents of transient messages.
    pub(crate) fn memory_bytes(&self) -> usize {
        let lease_bytes = size_of::<Lease>() + 4 * NODE_BYTES;
        QUEUE_BYTES
            + self.state.memory_bytes()
            + self.lanes.bytes_with(|it| it.memory_bytes(&self.keys))
            + self.paged.bytes_with(PageIndex::memory_bytes)
            + self.delayed.bytes_with(Delayed::memory_bytes)
            + (self.leases).bytes_with(|it| it.len() * lease_bytes + it.owners_memory_bytes())
            + self.groups.bytes_with(OrderingGroups::memory_bytes)
            + self.behind_due.bytes_with(BehindDue::memory_bytes)
            + self.parking.bytes_with(Parking::memory_bytes)
            + self.hooks.as_ref().map_or(0, |hooks| hooks.memory_bytes())
            + self.activity.as_ref().map_or(0, |it| it.memory_bytes())
            + self.deciding.bytes_with(IncrementalMap::memory_bytes)
            + self.throttled.bytes_with(Throttled::memory_bytes)
            + self.expiry.bytes_with(Expiry::memory_bytes)
            + self.body_lens.bytes_with(BodyLens::memory_bytes)
            + self.policy.memory_bytes()
            + self.tenants.as_ref().map_or(0, |it| it.memory_bytes())
            + (self.pending_dead_letters).bytes_with(PendingDeadLetters::memory_bytes)
    }

    /// Frees the unused parts of a queue that has no messages.
    pub(crate) fn trim(&mut self) {
        self.state.trim();
        self.lanes.free_if(|it| it.lanes.is_empty());
        self.groups.free_if(|it| it.live_from(0).next().is_none());
        self.leases.free_if(|it| it.len() == 0);
        self.deciding.free_if(IncrementalMap::is_empty);
        self.behind_due.free_if(BehindDue::is_empty);
        self.expiry.free_if(Expiry::is_unused);
        (self.pending_dead_letters).free_if(PendingDeadLetters::is_unused);
        self.delayed.free_if(Delayed::is_unused);
        self.paged.free_if(PageIndex::is_empty);
        self.parking.free_if(Parking::is_unused);
        self.windows.free_if(Windows::is_empty);
        self.throttled.free_if(Throttled::is_unused);
        self.body_lens.free_if(BodyLens::is_unused);
        self.consumers.trim();
        Jobs::trim(self);
    }
}

impl ShrinkIfSparse for Queue {
    fn shrink_if_sparse(&mut self) {
        self.state.shrink_if_sparse();
        self.lanes.shrink_if_sparse();
        self.leases.shrink_if_sparse();
        JobTypes::shrink(self);
        self.throttled.shrink_if_sparse();
        if let Some(it) = self.paged.allocated_mut() {
            it.stalled.shrink_if_sparse();
        }
        if let Some(it) = &mut self.tenants {
            it.shrink_if_sparse();
        }
        if let Some(it) = &mut self.hooks {
            it.shrink_if_sparse();
        }
    }
}

/// The accounts of a queue's virtual host and creator, and the bytes that they count for it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Charge {
    pub(crate) accounts: [u32; 2],
    pub(crate) bytes: u64,
}

impl Charge {
    pub(crate) const NONE: Self = Self {
        accounts: [NIL; 2],
        bytes: 0,
    };
}
