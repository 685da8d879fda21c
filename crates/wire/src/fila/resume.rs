//! A Tanda extension: what follows the body of a `Consume`, `Ack`, `Nack` or `ExtendLease` on a
//! connection with [`Capabilities::RESUME`](super::Capabilities::RESUME).
//!
//! ```text
//! Consume:                u64 worker | u32 epoch | u32 count
//!                         | items: uuid id | u32 epoch | u32 attempt_count | u32 redrive_count
//! Ack, Nack, ExtendLease: for each item: u64 worker | u32 epoch | u32 attempt_count
//!                         | u32 redrive_count
//! ```

use super::MessageId;
use super::wire_struct::wire_struct;

/// Metadata key of the `NodeNotReady` that ends a subscription although its connection works.
pub const META_RESUBSCRIBE: &str = "resubscribe";
/// The value of [`META_RESUBSCRIBE`]: subscribe again on this connection, without a delay.
pub const RESUBSCRIBE_NOW: &str = "now";

wire_struct! {
    /// Identifies a subscription across its reconnects. The broker requeues the worker's leases of
    /// earlier epochs that `held` lacks, without counting an attempt.
    pub struct Resumption {
        /// Random and not 0; the same in every `Consume` of the subscription.
        worker: u64,
        /// 1 in the first `Consume`, and greater in each later one.
        epoch: u32,
        /// The received deliveries whose settlement the broker has not answered; at most
        /// [`Resumption::HELD_MAX`].
        held: Vec<HeldDelivery>,
    }

    /// A delivery that the worker has received.
    pub struct HeldDelivery {
        /// The message.
        message_id: MessageId,
        /// The epoch of the `Consume` on which it arrived.
        epoch: u32,
        /// As in the delivery.
        attempt_count: u32,
        /// As in the delivery.
        redrive_count: u32,
    }

    /// The delivery that an item of a settlement refers to.
    pub struct DeliveryName {
        /// The worker that received it; 0 if the item settles any delivery of its message.
        worker: u64,
        /// The epoch of the `Consume` on which it arrived.
        epoch: u32,
        /// As in the delivery.
        attempt_count: u32,
        /// As in the delivery.
        redrive_count: u32,
    }
}

impl Resumption {
    /// The most deliveries that one `Consume` names.
    pub const HELD_MAX: usize = 65_536;
}
