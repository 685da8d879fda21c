//! Pauses of queues and fairness keys, and the limits and weights of single keys.

use serde::{Deserialize, Serialize};

use crate::Field;

/// What holds back the messages of a queue: `GET /api/tanda/queues/{name}/controls`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Controls {
    pub vhost: String,
    /// The pause of the whole queue.
    pub pause: Option<Pause>,
    pub max_in_flight: Option<u32>,
    /// The limit of each key that has none of its own.
    pub max_in_flight_per_key: Option<u32>,
    /// Ready messages that a pause or an in-flight limit holds back.
    pub messages_held: u64,
    /// The keys with a pause, limit or weight, up to 1,024 with a cooldown, and those of up to
    /// 1,024 messages in flight.
    pub fairness_keys: Vec<KeyControls>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct KeyControls {
    pub key: String,
    pub pause: Option<Pause>,
    pub cooldown: Option<Cooldown>,
    /// The key's own limit.
    pub limit: Option<u32>,
    /// Replaces the weight of the key's messages.
    pub weight: Option<u32>,
    /// The limit in effect.
    pub max_in_flight: Option<u32>,
    /// A sample in a queue without limits, controls and time fairness.
    pub in_flight: u64,
    pub waiting: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Pause {
    pub started_at_ms: u64,
    /// Null if only a resume ends the pause.
    pub ends_at_ms: Option<u64>,
}

/// A fairness key starts no delivery, or only a trial.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Cooldown {
    /// 0 once the key may start a trial, and until that ends.
    pub remaining_ms: u64,
    /// A trial follows, because failures have caused the cooldown and not only a consumer.
    pub needs_trial: bool,
    /// The key's failures since its last acknowledgement.
    pub failures: u32,
    /// The start of the last error; null for a caller who may not consume from the queue.
    pub error: Option<String>,
}

/// What a list shows of a queue's controls.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ControlSummary {
    pub paused: bool,
    pub paused_fairness_keys: u64,
    pub messages_held: u64,
}

/// `PUT /api/queues/{vhost}/{name}/pause`.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct PauseRequest {
    /// Absent for the whole queue. Also named `tenant`.
    #[serde(alias = "tenant", skip_serializing_if = "Field::is_absent")]
    pub fairness_key: Field<String>,
    /// Absent or null for a pause that lasts until a resume.
    #[serde(skip_serializing_if = "Field::is_absent")]
    pub duration_ms: Field<Option<u64>>,
}

/// `PUT /api/queues/{vhost}/{name}/resume`.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct ResumeRequest {
    /// Absent for the whole queue. Also named `tenant`.
    #[serde(alias = "tenant", skip_serializing_if = "Field::is_absent")]
    pub fairness_key: Field<String>,
}

/// `PUT /api/queues/{vhost}/{name}/limit`. Null removes a value, and an absent one is kept.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct LimitRequest {
    /// Required. Also named `tenant`.
    #[serde(alias = "tenant", skip_serializing_if = "Field::is_absent")]
    pub fairness_key: Field<String>,
    #[serde(skip_serializing_if = "Field::is_absent")]
    pub limit: Field<Option<u32>>,
    #[serde(skip_serializing_if = "Field::is_absent")]
    pub weight: Field<Option<u32>>,
}
