//! Policies, operator policies and runtime parameters.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A policy or an operator policy. `PUT` takes the same fields, without `vhost` and `name`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Policy {
    /// Absent in the definitions of one virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub name: String,
    /// A regular expression, which may match anywhere in a name.
    pub pattern: String,
    /// `all`, `queues`, `classic_queues`, `quorum_queues`, `fila_queues`, `streams` or `exchanges`.
    #[serde(rename = "apply-to")]
    pub apply_to: String,
    /// Of the policies that match, only the one with the highest priority applies.
    pub priority: i64,
    pub definition: Map<String, Value>,
    /// The queue types, `classic` and `quorum`, that the policy can match within `apply-to`. An
    /// import from RabbitMQ sets them where RabbitMQ matches other types than Tanda would.
    #[serde(rename = "queue-types", skip_serializing_if = "Option::is_none")]
    pub queue_types: Option<Vec<String>>,
}

/// A runtime parameter of a virtual host.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Parameter {
    /// Absent in the definitions of one virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub component: String,
    pub name: String,
    pub value: Value,
    /// Of an operator policy. It is outside `value`, where RabbitMQ refuses unknown fields.
    #[serde(rename = "queue-types", skip_serializing_if = "Option::is_none")]
    pub queue_types: Option<Vec<String>>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GlobalParameter {
    pub name: String,
    pub value: Value,
}

/// `GET /api/tanda/vhosts/{vhost}/policies/{name}`, and the same for `operator-policies`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PolicyStatus {
    pub policy: Policy,
    /// Keys that Tanda accepts for compatibility and does not use.
    pub without_effect: Vec<String>,
    /// The queues that the policy applies to, of those that the client may see.
    pub queues: Vec<Target>,
    pub exchanges: Vec<Target>,
}

/// A queue or exchange that a policy applies to.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Target {
    pub name: String,
    /// Keys that cannot take effect yet.
    pub pending: Vec<String>,
    /// Keys that do not apply to this object, or that one of its arguments overrides.
    pub without_effect: Vec<String>,
}

/// The response to a dry run of setting or clearing a policy.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PolicyDryRun {
    pub losses: Vec<Loss>,
    /// Further queues that would lose messages, and that the client may not see.
    pub hidden_queues: u64,
    /// The first 100 visible queues that have the policy before or after the change, by name.
    pub queues: Vec<AffectedQueue>,
    pub queue_count: usize,
    /// The same for exchanges.
    pub exchanges: Vec<AffectedExchange>,
    pub exchange_count: usize,
}

/// An exchange with its policies.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AffectedExchange {
    pub name: String,
    pub policy_before: Option<String>,
    pub policy_after: Option<String>,
}

/// A queue with its policies of the kind that a dry run changes.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AffectedQueue {
    pub name: String,
    pub messages: u64,
    pub policy_before: Option<String>,
    pub policy_after: Option<String>,
}

/// One way in which a change of policies or settings would remove messages that a queue holds now.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Loss {
    pub vhost: String,
    pub queue: String,
    /// The policy key of the setting that causes the loss, such as `message-ttl`.
    pub key: String,
    /// The most messages that the queue would lose in this way.
    pub messages: u64,
    /// The most messages that would be discarded as a result, here or in the queues that the dead
    /// letters reach.
    pub discarded: u64,
    /// False if the loss depends on later events, such as messages that stay unconsumed.
    pub immediate: bool,
    /// The exchange that would receive the messages.
    pub dead_letter_exchange: Option<String>,
    /// The queue that would receive them first. If both are `null`, they would be discarded.
    pub dead_letter_queue: Option<String>,
    /// The queue's policy after the change.
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    /// The loss in one sentence.
    pub description: String,
}

impl Loss {
    /// The `key` of a lowered limit that counts cost, also if it is an override.
    pub const COST_LIMIT_KEY: &str = "throttles";

    /// A lowered cost limit needs one even if the jobs are kept, because they no longer run.
    pub fn needs_confirmation(&self) -> bool {
        self.discarded > 0 || self.key == Self::COST_LIMIT_KEY
    }
}
