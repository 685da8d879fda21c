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
    /// `all`, `queues`, `classic_queues`, `quorum_queues`, `streams` or `exchanges`.
    #[serde(rename = "apply-to")]
    pub apply_to: String,
    /// Of the policies that match, only the one with the highest priority applies.
    pub priority: i64,
    pub definition: Map<String, Value>,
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
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GlobalParameter {
    pub name: String,
    pub value: Value,
}
