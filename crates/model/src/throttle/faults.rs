//! What an operator must know about the throttles of a queue.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{MessageId, ThrottleLimit, VhostId};

/// The faults of one queue's throttles.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThrottleFaults {
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: Arc<str>,
    /// By name.
    pub conflicts: Vec<ThrottleConflict>,
    /// One of the jobs that wait because they cost more than a limit.
    pub above_limit: Option<AboveLimitJob>,
    /// A throttle for which jobs wait because it can create no more buckets.
    pub out_of_buckets: Option<String>,
}

/// A name whose declarations do not all share their buckets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ThrottleConflict {
    /// The declared name.
    pub throttle: String,
    /// They differ in `counts`, and not only in `key`.
    pub is_of_unit: bool,
}

/// A job that costs more than a limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AboveLimitJob {
    /// The message.
    pub message: MessageId,
    /// Its cost.
    pub cost: u32,
    /// The throttle's declared name.
    pub throttle: String,
    /// Of the limits that the job exceeds, the one with the longest window.
    pub limit: ThrottleLimit,
}

/// A job that has waited at a bucket for many windows, while the bucket served others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Starvation {
    /// The throttle's declared name.
    pub throttle: String,
    /// The values of the bucket's key.
    pub bucket: Vec<String>,
    /// `None` if the whole queue is starved.
    pub tenant: Option<String>,
    /// How long the job has waited at the bucket.
    pub waited_ms: u64,
    /// The window against which the wait was measured.
    pub window_ms: u64,
    /// Why the job has not been served.
    pub cause: StarvationCause,
}

/// The reason for a [`Starvation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StarvationCause {
    /// The bucket offered capacity, but no worker of the queue was free.
    BusyWorkers,
    /// Many other queues or tenants, or higher priorities, get the bucket's capacity first.
    Competition,
}
