//! Broker-wide information, as in RabbitMQ's management API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `GET` and `PUT /api/cluster-name`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClusterName {
    pub name: String,
}

/// An entry of `GET /api/feature-flags`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct FeatureFlag {
    pub name: String,
    pub desc: String,
    pub doc_url: String,
    /// Always `enabled`.
    pub state: String,
    /// Always `required`.
    pub stability: String,
    pub provided_by: String,
}

/// An entry of `GET /api/auth/attempts/{node}`: the logins of one protocol.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AuthAttempts {
    pub protocol: String,
    pub auth_attempts: u64,
    pub auth_attempts_failed: u64,
    pub auth_attempts_succeeded: u64,
}
