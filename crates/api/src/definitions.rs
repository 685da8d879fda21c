//! Export and import of definitions. The document of an import has no type here: the server reads
//! each entry separately, so that an invalid one fails alone.

pub mod apply;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    Error,
    policy::{GlobalParameter, Loss, Parameter, Policy},
    queue::{DeliveryDurability, KeyPart, MaxLength, Ordering, Retry, ScriptFailure},
    schedule::ScheduleDefinition,
    throttle::ThrottleOverride,
    topology::{Binding, Exchange},
    user::{Permission, TopicPermission},
    vhost::Metadata,
};

/// `GET /api/definitions`. With `/{vhost}`, it has only the objects of that virtual host.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Export {
    /// The version of RabbitMQ whose format this is.
    pub rabbitmq_version: String,
    /// The same as `rabbitmq_version`. RabbitMQ selects the default password hash by it.
    pub rabbit_version: String,
    pub product_name: String,
    pub product_version: String,
    /// Only with `/{vhost}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub original_vhost_name: Option<String>,
    /// Only with `/{vhost}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhosts: Option<Vec<Vhost>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<Vec<User>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permissions: Option<Vec<Permission>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_permissions: Option<Vec<TopicPermission>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global_parameters: Option<Vec<GlobalParameter>>,
    /// The operator policies, and the limits of virtual hosts.
    pub parameters: Vec<Parameter>,
    pub policies: Vec<Policy>,
    /// Policies with `fila_queues` or another queue setting. RabbitMQ ignores this list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tanda_policies: Vec<Policy>,
    /// Operator policies with `fila_queues`. RabbitMQ ignores this list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tanda_operator_policies: Vec<Policy>,
    pub exchanges: Vec<Exchange>,
    pub queues: Vec<Queue>,
    pub bindings: Vec<Binding>,
    /// RabbitMQ ignores this list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tanda_schedules: Vec<ScheduleDefinition>,
    /// The overrides of throttles. RabbitMQ ignores this list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tanda_throttle_limits: Vec<ThrottleOverride>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Vhost {
    pub name: String,
    pub metadata: Metadata,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct User {
    pub name: String,
    /// Empty for a user without a password.
    pub password_hash: String,
    pub hashing_algorithm: String,
    pub tags: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, i64>,
}

/// RabbitMQ ignores the fields after `arguments`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Queue {
    pub name: String,
    /// Absent in the definitions of one virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub durable: bool,
    pub auto_delete: bool,
    /// As they were declared.
    pub arguments: Value,
    /// For a queue of the type `fila` whose settings Fila's `CreateQueue` can express.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fila: Option<FilaSettings>,
    /// The settings that differ from what the fields above give; `null` restores a default.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub settings: Map<String, Value>,
    /// The own settings of the automatic dead-letter queue.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub dead_letter_queue_settings: Map<String, Value>,
    /// The queue is an automatic dead-letter queue, and is listed because it has bindings.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
}

/// The settings of a Fila queue, named as in [`crate::queue::Config`]. An absent field or a zero
/// selects the broker's default.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FilaSettings {
    pub visibility_timeout_ms: u64,
    pub ordering: Option<Ordering>,
    pub dedup_key: Option<Vec<KeyPart>>,
    pub dedup_window_ms: u64,
    /// Lua source code.
    pub on_enqueue: Option<String>,
    /// Lua source code.
    pub on_failure: Option<String>,
    pub script_failure: Option<ScriptFailure>,
    pub park_dead_letter_after: u32,
    pub retry: Retry,
    pub delivery_durability: Option<DeliveryDurability>,
    pub reclaim_grace_ms: u64,
    pub max_length: Option<MaxLength>,
}

/// The response of `POST /api/definitions`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ImportReport {
    /// The number of imported entries of each list.
    pub imported: BTreeMap<String, u64>,
    /// Entries that failed, each with the reason.
    #[serde(rename = "refused")]
    pub rejected: Vec<String>,
    /// The same entries, with the name and the reason in separate fields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refused_entries: Vec<RefusedEntry>,
    /// Entries and fields that are not supported, each with the reason.
    pub skipped: Vec<String>,
    /// The document's queues that drop their failed jobs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// A sentence for each virtual host whose objects are imported into another.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub vhost_changes: Vec<String>,
    /// Only in a dry run: the messages that the import's policies would remove.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub losses: Option<Vec<Loss>>,
    /// Present when an entry failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<ImportError>,
    /// The failed entries in one text, where RabbitMQ's tools look for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RefusedEntry {
    /// The list and the identifying fields, such as `queues "a" in virtual host "/"`.
    pub entry: String,
    pub reason: String,
}

/// The name of an entry of `list` in a report. `field` returns the entry's string fields, and
/// `index` stands for an entry that has no identifying one.
pub fn entry_label<'a>(
    list: &str,
    index: usize,
    field: impl Fn(&str) -> Option<&'a str>,
) -> String {
    let destination = match field("destination_type") {
        Some(kind) if kind.eq_ignore_ascii_case("exchange") => " to exchange",
        _ => " to queue",
    };
    let parts = [
        ("name", ""),
        ("queue", " of queue"),
        ("throttle", " of throttle"),
        ("user", " of user"),
        ("exchange", " for exchange"),
        ("source", " from"),
        ("destination", destination),
        ("routing_key", " with key"),
    ];
    let part = |(key, words): &(&str, &str)| Some(format!("{words} {}", Value::from(field(key)?)));
    let mut label: String = parts.iter().filter_map(part).collect();
    if label.is_empty() {
        label = format!("[{index}]");
    }
    let vhost = part(&("vhost", " in virtual host")).unwrap_or_default();
    format!("{list}{label}{vhost}")
}

/// The `error` of a report, in the format of its route's other errors.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum ImportError {
    Code(String),
    Object(Error),
}
