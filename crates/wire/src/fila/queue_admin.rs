//! Creating, changing, removing and listing queues.

use super::error_code::ErrorCode;
use super::property_key::PropertyKey;
use super::table::named_values;
use super::wire_struct::wire_struct;

named_values! {
    /// How a queue orders deliveries.
    pub enum QueueOrdering {
        /// No ordering guarantee.
        None = 0,
        /// One message of the queue at a time.
        WholeQueue = 1,
        /// One message at a time per value of the ordering key.
        ByKey = 2,
    }
}

named_values! {
    /// What an ordered queue does with a message that lacks a part of the ordering key.
    pub enum WhenOrderingKeyMissing {
        /// Reject the message.
        Reject = 0,
        /// Accept the message without an ordering group.
        Unordered = 1,
    }
}

named_values! {
    /// What a queue does with a message on which its `on_enqueue` script fails.
    pub enum ScriptFailure {
        /// Reject the message.
        Reject = 0,
        /// Park the message, undelivered, until the script succeeds.
        Park = 1,
    }
}

named_values! {
    /// How the delay before retries grows.
    pub enum Backoff {
        /// The server's configured default.
        ServerDefault = 0,
        /// No delay.
        None = 1,
        /// The initial delay every time.
        Fixed = 2,
        /// Doubling from the initial to the maximal delay.
        Exponential = 3,
    }
}

named_values! {
    /// Whether a lease is persisted before its message is delivered.
    pub enum DeliveryDurability {
        /// The lease is on disk before delivery.
        Committed = 0,
        /// Delivery does not wait for the disk; a crash may cause a redelivery.
        Fast = 1,
    }
}

named_values! {
    /// What an update does to a script.
    pub enum ScriptChange {
        /// Keep the script.
        Unchanged = 0,
        /// Replace the script.
        Set = 1,
        /// Remove the script.
        Remove = 2,
    }
}

wire_struct! {
    /// Creates a queue and its dead-letter queue. Zeros select the server's defaults.
    pub struct CreateQueue<'a>: CreateQueue {
        /// The name; must not end in `.dlq`.
        name: &'a str,
        /// Lua source of the hook that classifies new messages.
        on_enqueue_script: Option<&'a str> as optional_text,
        /// Lua source of the hook that handles failed deliveries.
        on_failure_script: Option<&'a str> as optional_text,
        /// Length of a lease; 0 = server default.
        visibility_timeout_ms: u64,
        /// A [`QueueOrdering`].
        ordering: u8,
        /// Empty unless `ordering` is 2.
        ordering_key: PropertyKey<'a>,
        /// A [`WhenOrderingKeyMissing`]; used only when `ordering` is 2.
        when_ordering_key_missing: u8,
        /// The deduplication key; empty if the queue defines none.
        dedup_key: PropertyKey<'a>,
        /// How long a key is kept after its message leaves the queue; 0 = server default.
        dedup_window_ms: u64,
        /// A [`ScriptFailure`].
        script_failure: u8,
        /// Failed classifications before a parked message is dead-lettered; 0 = never.
        park_dead_letter_after: u32,
        /// Deliveries before dead-lettering; 0 = server default.
        max_attempts: u32,
        /// A [`Backoff`].
        backoff: u8,
        /// First or fixed delay; 0 = server default.
        backoff_initial_ms: u64,
        /// Largest delay, exponential only; 0 = server default.
        backoff_max_ms: u64,
        /// A [`DeliveryDurability`].
        delivery_durability: u8,
        /// How long a fast queue honours leases granted before a crash; 0 = server default.
        reclaim_grace_ms: u64,
    }

    /// Answers `CreateQueue`.
    pub struct CreateQueueResult<'a>: CreateQueueResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
        /// The new queue's ID; empty on an error.
        queue_id: &'a str,
    }

    /// Changes settings of a queue. Absent fields are left unchanged.
    pub struct UpdateQueue<'a>: UpdateQueue {
        /// The queue to change.
        queue: &'a str,
        /// A [`ScriptChange`].
        on_enqueue_change: u8,
        /// Empty unless `on_enqueue_change` is 1.
        on_enqueue_script: &'a str as text,
        /// A [`ScriptChange`].
        on_failure_change: u8,
        /// Empty unless `on_failure_change` is 1.
        on_failure_script: &'a str as text,
        /// See [`CreateQueue::visibility_timeout_ms`].
        visibility_timeout_ms: Option<u64>,
        /// See [`CreateQueue::dedup_window_ms`].
        dedup_window_ms: Option<u64>,
        /// See [`CreateQueue::max_attempts`].
        max_attempts: Option<u32>,
        /// A [`Backoff`].
        backoff: Option<u8>,
        /// See [`CreateQueue::backoff_initial_ms`].
        backoff_initial_ms: Option<u64>,
        /// See [`CreateQueue::backoff_max_ms`].
        backoff_max_ms: Option<u64>,
        /// A [`DeliveryDurability`].
        delivery_durability: Option<u8>,
        /// See [`CreateQueue::reclaim_grace_ms`].
        reclaim_grace_ms: Option<u64>,
        /// See [`CreateQueue::park_dead_letter_after`].
        park_dead_letter_after: Option<u32>,
    }

    /// Answers `UpdateQueue`.
    pub struct UpdateQueueResult: UpdateQueueResult {
        /// `Ok`, or why nothing changed.
        error_code: ErrorCode,
    }

    /// Removes a queue and its dead-letter queue.
    pub struct DeleteQueue<'a>: DeleteQueue {
        /// The queue to remove.
        queue: &'a str,
    }

    /// Answers `DeleteQueue`.
    pub struct DeleteQueueResult: DeleteQueueResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
    }

    /// Lists the queues the caller can access.
    pub struct ListQueues: ListQueues {}

    /// Answers `ListQueues`.
    pub struct ListQueuesResult<'a>: ListQueuesResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
        /// 0 on a single node.
        cluster_node_count: u32,
        /// The queues.
        queues: Vec<QueueInfo<'a>>,
    }

    /// One queue of a listing.
    pub struct QueueInfo<'a> {
        /// The queue name.
        name: &'a str,
        /// Waiting messages, excluding leased ones.
        depth: u64,
        /// Leased messages.
        in_flight: u64,
        /// Number of subscriptions.
        active_consumers: u32,
        /// 0 on a single node.
        leader_node_id: u64,
    }
}
