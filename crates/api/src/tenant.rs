//! One fairness key in all queues of a virtual host.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    controls::{Cooldown, Pause},
    explain::Finding,
    job_batch::JobBatch,
    message::MessageDetails,
    throttle::ThrottleOverride,
};

/// Stands in a URL for the `fairness_key` in the request's JSON body, which can be longer.
pub const KEY_IN_BODY: &str = "~body";

/// `GET /api/tanda/tenants/{key}`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Tenant {
    pub vhost: String,
    pub key: String,
    /// The broker's time.
    pub at_ms: u64,
    /// By name.
    pub queues: Vec<TenantQueue>,
    /// The pause in the whole virtual host, which also covers later queues.
    pub pause: Option<Pause>,
    /// The caller may start and end such a pause.
    pub may_pause: bool,
    /// The overrides of the tenant's buckets, for a caller who may list them.
    pub throttle_limits: Vec<ThrottleOverride>,
    /// The queues that have not answered. The answer is partial unless this is empty.
    pub unavailable_queues: Vec<String>,
}

/// `PUT /api/tanda/tenants/{key}/pause`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PauseTenant {
    /// Absent or null for a pause that lasts until a resume.
    pub duration_ms: Option<u64>,
}

/// What the tenant has in one queue.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TenantQueue {
    pub name: String,
    pub automatic_dead_letter_queue: bool,
    pub may_read: bool,
    pub may_configure: bool,
    /// The messages that are neither in flight nor dead letters.
    pub waiting: u64,
    pub in_flight: u64,
    pub dead_letters: u64,
    /// The oldest ready message, unless it is paged to disk.
    pub first_message_id: Option<String>,
    /// Up to 5 of the messages in flight, oldest first.
    pub running: Vec<RunningMessage>,
    pub schedules: u64,
    /// The first 5, for a caller who may read the queue.
    pub schedule_names: Vec<String>,
    /// The batches that are open or closed, or whose final job waits.
    pub batches: u64,
    /// Up to 5 that are open or closed. Only the first 20 queues with such batches list them.
    pub first_batches: Vec<JobBatch>,
    /// Null for a caller who may neither configure nor monitor the queue.
    pub controls: Option<TenantControls>,
    /// Why messages wait. Without `controls`, only the findings about dead letters, schedules and
    /// final jobs.
    pub findings: Vec<Finding>,
    /// Present only with `history=true`, and only if the queue has answered in time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<TenantHistory>,
}

/// What a queue may remember of the tenant's finished jobs.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TenantHistory {
    /// `DELETE .../history` would count something. False for a caller who may not read the queue.
    pub has_records: bool,
    /// The queue has `cooldown-after`, so it may hold a last error until a resume. False for a
    /// caller who may not configure the queue.
    pub counts_failures: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RunningMessage {
    pub id: String,
    /// The time since its delivery.
    pub age_ms: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TenantControls {
    pub pause: Option<Pause>,
    pub cooldown: Option<Cooldown>,
    /// The key's own limit.
    pub limit: Option<u32>,
    /// Replaces the weight of the key's messages.
    pub weight: Option<u32>,
    /// The limit in effect.
    pub max_in_flight: Option<u32>,
}

/// `GET /api/tanda/tenants/{key}/messages/{idempotency_key}`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TenantMessages {
    /// One for each queue that remembers the key, and at most 20.
    pub messages: Vec<MessageDetails>,
    /// Further queues that remember the key.
    pub omitted_queues: Vec<String>,
    /// The queues whose `dedup-key` does not allow this search.
    pub unindexed_queues: Vec<String>,
    /// The queues in which a job with the key has ended before the broker recorded tenants.
    pub unattributed_queues: Vec<String>,
    /// Without `messages`: the queues in which the tenant has dead letters that keep no key.
    pub dead_letter_queues: Vec<String>,
    /// The queues that could have the message, and that the caller may not read.
    pub forbidden_queues: Vec<String>,
    /// The queues that have not answered.
    pub unavailable_queues: Vec<String>,
}

/// `DELETE .../queues/{name}/tenants/{key}/history`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ForgottenHistory {
    /// The messages whose events were forgotten.
    pub histories: u64,
    /// The deduplication keys of finished messages that were forgotten.
    pub keys: u64,
    /// Keys of any tenant that an earlier release stored. They stay until their window ends.
    pub unattributed_keys: u64,
    /// The finished and cancelled batches that were forgotten.
    pub batches: u64,
}

impl TenantQueue {
    #[must_use]
    pub const fn messages(&self) -> u64 {
        self.waiting + self.in_flight + self.dead_letters
    }
}

impl TenantControls {
    /// Whether a resume would end something.
    #[must_use]
    pub const fn is_stopped(&self) -> bool {
        self.pause.is_some() || self.cooldown.is_some()
    }

    #[must_use]
    pub const fn has_override(&self) -> bool {
        self.limit.is_some() || self.weight.is_some()
    }
}
