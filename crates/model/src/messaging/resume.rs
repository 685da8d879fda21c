//! What a worker says when it subscribes again (docs/development/adr/0048-lease-owners.md).

use core::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use crate::MessageId;

/// One subscription of a worker. Unlike a consumer's number, it is logged with each lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LeaseOwner {
    /// Random, and the same in all subscriptions of the worker.
    pub worker: NonZeroU64,
    /// Grows with each subscription.
    pub epoch: u32,
}

impl LeaseOwner {
    /// Tells owners apart in [`crate::SettleQueue::Owned`]. One worker's tags all differ.
    #[inline]
    pub const fn tag(self) -> u32 {
        let [a, b, c, d, e, f, g, h] = self.worker.get().to_be_bytes();
        u32::from_be_bytes([a ^ e, b ^ f, c ^ g, d ^ h]) ^ self.epoch
    }

    /// Whether this is a former subscription of the worker of `later`.
    pub fn precedes(self, later: Self) -> bool {
        self.worker == later.worker && self.epoch < later.epoch
    }
}

/// A new subscription of a worker, and the deliveries of its former ones that it holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resumption {
    /// The new subscription.
    pub owner: LeaseOwner,
    /// The received deliveries whose settlement the broker has not answered.
    pub held: Vec<ReceivedDelivery>,
}

/// A delivery that a worker has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReceivedDelivery {
    /// The message.
    pub id: MessageId,
    /// The epoch of the subscription that received it.
    pub epoch: u32,
    /// [`crate::SettleQueue::delivery`] of its attempt and its redrives.
    pub attempt: u32,
}
