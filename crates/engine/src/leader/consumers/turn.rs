//! What the scheduler collects for consumers during the turn of one queue.

use core::ops::Range;

use tanda_model::{DeliveryBatch, FrameLimit, LeaseMode, LeaseOwner, SubId};

use crate::leader::paging::READS_MAX;
use crate::leader::queue::leases::Holder;
use crate::leader::throttle::admit::CONTENT_READS_MAX;
use crate::leader::throttle::wanted::Scratch;
use crate::record::lease::LoggedLease;
use crate::state::queue::entries::Slot;

/// Buffers reused across passes.
#[derive(Debug, Default)]
pub(crate) struct PassScratch {
    pub(crate) positions: Vec<u64>,
    pub(crate) batches: Vec<OpenDeliveryBatch>,
    /// Positions leased without a timeout.
    pub(crate) untimed: Vec<u64>,
    /// Leases with an owner or a client-chosen duration, and their positions.
    pub(crate) custom_leases: Vec<(LoggedLease, u64)>,
    /// One-shot consumers that were served.
    pub(crate) served: Vec<u32>,
    /// Messages removed on delivery.
    pub(crate) gone: Vec<Slot>,
    /// Jobs of cancelled job batches whose turn came before their removal.
    pub(crate) cancelled: Vec<Slot>,
    /// Log positions that this turn has found in memory.
    pub(crate) cached: Range<u64>,
    /// Pages that this pass may still read.
    pub(crate) reads: u32,
    pub(crate) throttle: Scratch,
}

impl PassScratch {
    /// Resets the page read budget.
    pub(crate) const fn allow_reads(&mut self) {
        self.reads = READS_MAX;
        self.throttle.reads = CONTENT_READS_MAX;
    }
}

/// Deliveries gathered for one consumer in one turn.
#[derive(Debug)]
pub(crate) struct OpenDeliveryBatch {
    pub(crate) sub: SubId,
    pub(crate) consumer: u32,
    pub(crate) batch: DeliveryBatch,
}

/// The consumer that a message is taken for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Recipient {
    /// The consumer's number; irrelevant without a lease.
    pub(crate) number: u64,
    pub(crate) holder: Holder,
    pub(crate) lease: LeaseMode,
    pub(crate) owner: Option<LeaseOwner>,
    /// The largest message the consumer can receive.
    pub(crate) frame_limit: FrameLimit,
    /// How long a timed lease lasts; `None` = the queue's visibility timeout.
    pub(crate) lease_ms: Option<u64>,
}
