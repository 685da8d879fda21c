//! Subscriptions: `Consume`, `ConsumeOk`, `Credit` and `CancelConsume`.
//!
//! The request ID of the `Consume` identifies the subscription in the other three and in
//! deliveries.

use super::property_key::PropertyKey;
use super::table::named_values;
use super::wire_struct::wire_struct;

named_values! {
    /// What a throttle does with a message that lacks a part of the key.
    pub enum WhenThrottleKeyMissing {
        /// All such messages share one bucket.
        SharedBucket = 0,
        /// Such messages are not limited.
        Unthrottled = 1,
    }
}

wire_struct! {
    /// Subscribes to a queue.
    pub struct Consume<'a>: Consume {
        /// The queue to read.
        queue: &'a str,
        /// The initial credit, in messages; 0 = unlimited.
        credit: u32,
        /// The throttles this subscriber declares.
        throttles: Vec<ThrottleDeclaration<'a>> as list_u16,
    }

    /// A named set of limits on deliveries, per value of the key.
    pub struct ThrottleDeclaration<'a> {
        /// The name under which subscribers share buckets.
        name: &'a str,
        /// At least one; all of them apply.
        limits: Vec<ThrottleLimit> as list_u16,
        /// The bucket key; empty for a single bucket.
        key: PropertyKey<'a>,
        /// A [`WhenThrottleKeyMissing`].
        when_key_missing: u8,
    }

    /// A limit on deliveries per sliding window.
    pub struct ThrottleLimit {
        /// Deliveries in one window.
        max_deliveries: u64,
        /// Length of the sliding window in milliseconds.
        window_ms: u64,
    }

    /// Confirms a subscription; sent before its first delivery.
    pub struct ConsumeOk<'a>: ConsumeOk {
        /// The server's name for the consumer.
        consumer_id: &'a str,
    }

    /// Grants credit to the subscription with this request ID. Has no response.
    pub struct Credit: Credit {
        /// Added to the balance, which saturates at `u32::MAX`.
        additional_credit: u32,
    }

    /// Cancels the subscription with this request ID. Has no response.
    pub struct CancelConsume: CancelConsume {}
}
