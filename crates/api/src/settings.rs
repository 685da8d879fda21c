//! The settings of queues.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// `GET /api/tanda/queue-settings`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct SettingTable {
    /// In the order of the manual.
    pub settings: Vec<SettingSpec>,
}

/// The declaration of a setting.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct SettingSpec {
    pub name: String,
    /// The heading under which lists show the setting.
    pub group: String,
    pub help: String,
    #[serde(rename = "type")]
    pub value_type: SettingType,
    /// The valid values, in words.
    pub accepts: String,
    /// The valid values of a `choice`.
    pub choices: Vec<String>,
    /// The default of each queue type on this broker, if no other setting is given.
    pub defaults: BTreeMap<String, Value>,
    /// The queue argument; `null` if AMQP has a field for the setting.
    pub argument: Option<String>,
    /// Only a new queue can get the setting.
    pub fixed: bool,
    /// An operator policy can have the key.
    pub operator_key: bool,
    /// An automatic dead-letter queue cannot have the setting.
    pub source_only: bool,
}

string_enum! {
    /// A `limit` is a count or -1, and a `duration` is in milliseconds.
    SettingType {
        Flag, Integer, Limit, Bytes, Duration, Text, Choice, Queue, Key, Throttles, Script,
    }
}

/// `GET /api/tanda/vhosts/{vhost}/queues/{name}/settings`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Settings {
    pub name: String,
    pub vhost: String,
    pub id: String,
    /// The name of the automatic dead-letter queue.
    pub dead_letter_queue: Option<String>,
    /// For an automatic dead-letter queue, its source queue.
    pub parent: Option<String>,
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    /// Every setting, by name.
    pub settings: BTreeMap<String, EffectiveSetting>,
    /// The problems that follow from these settings together with those of other queues.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct EffectiveSetting {
    /// `null` if the feature is off.
    pub value: Value,
    /// What the keys in `value` mean, in words, if one could be either a header's name or parts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meaning: Option<String>,
    pub source: SettingSource,
    /// The value is not in effect yet.
    pub pending: bool,
    /// What the queue lacks, if it or its policy has the setting but that has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needs: Option<String>,
    /// The queue's own value, if a policy overrides or extends it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_value: Option<Value>,
    /// Earlier values of the queue, which an application may still declare.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<Value>,
}

string_enum! {
    /// Where an effective value comes from.
    SettingSource { Default, Queue, Policy, OperatorPolicy }
}

/// `POST .../queues/{name}/settings/dry-run` and `POST .../throttles/{name}/limits/dry-run`.
#[cfg(feature = "server")]
#[derive(Debug, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct SettingsDryRun {
    pub losses: Vec<crate::policy::Loss>,
}

/// `GET .../job-settings`: what a queue does with the options of a named job.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct JobSettings {
    /// Null if the attempts are unlimited.
    pub max_attempts: Option<u32>,
    /// `max_attempts` is a default, which a job's own limit overrides.
    pub has_default_attempts: bool,
    /// Null if the queue reads no such header, or has no priorities.
    pub priority_header: Option<String>,
    pub ttl_header: Option<String>,
    pub cost_header: Option<String>,
    pub batch_header: Option<String>,
    /// The header that is the ordering key, if the queue also has `debounce`.
    pub unique_header: Option<String>,
    /// Whether the publisher's idempotency key identifies duplicates.
    pub has_idempotency_keys: bool,
    /// Whether a lookup by idempotency key also needs `fairness_key`.
    pub lookup_needs_fairness_key: bool,
    /// Null if there is none, or the caller has no permission on it.
    pub dead_letter_queue: Option<String>,
    /// The queue has neither a dead-letter target nor `expect-drops`.
    pub loses_failed_jobs: bool,
    /// The broker stores reports, sends jobs for dead letters, and lets batches fail. In a cluster,
    /// that needs `cluster finalize`.
    pub has_reports: bool,
}
