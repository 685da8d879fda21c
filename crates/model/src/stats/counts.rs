//! Queue counters.

use serde::{Deserialize, Serialize};

use crate::Millis;

/// A queue's counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueCounts {
    /// Pending messages: ready, delayed or waiting for their ordering group.
    pub depth: u64,
    /// Leased messages.
    pub in_flight: u64,
    /// Of `depth`: waiting for a not-before time, retries included.
    pub delayed: u64,
    /// Of `depth`: waiting for their ordering group.
    pub behind: u64,
    /// Of `depth`: waiting for capacity in a throttle bucket.
    pub throttled: u64,
    /// Of `depth`: deliverable now.
    pub ready: u64,
    /// Fairness keys with pending messages.
    pub active_fairness_keys: u64,
    /// Live subscriptions.
    pub active_consumers: u32,
    /// Pending and leased content bytes.
    pub bytes: u64,
    /// Deduplication keys currently retained.
    pub remembered_keys: u64,
    /// Of `depth`: parked after a script failure, awaiting classification.
    pub unclassified: u64,
    /// When the oldest unclassified message was enqueued.
    pub oldest_unclassified_at: Option<Millis>,
    /// Of `depth`: on an ordered queue, behind the first unclassified message.
    pub stopped: u64,
    /// Messages dropped since startup because late classification gave them another message's
    /// deduplication key.
    pub late_duplicates: u64,
    /// Messages that expired undelivered since startup.
    pub expired: u64,
    /// Messages being dead-lettered to an exchange; not included in other counters.
    pub dead_lettering: u64,
    /// Messages sent to the dead-letter exchange since startup.
    pub dead_lettered: u64,
    /// Of `dead_lettering`: messages that could not be sent and await a retry.
    pub dead_letters_waiting: u64,
    /// Dead letters since startup that did not reach all their target queues.
    pub dead_letters_dropped: u64,
}
