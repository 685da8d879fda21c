//! Export and import of definitions. The document of an import has no type here: the server reads
//! each entry separately, so that an invalid one fails alone.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    Error,
    topology::{Binding, Exchange, Vhost},
    user::{Permission, TopicPermission},
};

/// `GET /api/definitions`. With `/{vhost}`, it has no virtual hosts, users or permissions.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Export {
    pub product_name: String,
    pub product_version: String,
    /// Only with `/{vhost}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub original_vhost_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhosts: Option<Vec<Vhost>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<Vec<User>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permissions: Option<Vec<Permission>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_permissions: Option<Vec<TopicPermission>>,
    pub exchanges: Vec<Exchange>,
    pub queues: Vec<Queue>,
    pub bindings: Vec<Binding>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct User {
    pub name: String,
    /// Empty for a user without a password.
    pub password_hash: String,
    pub hashing_algorithm: String,
    pub tags: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Queue {
    pub name: String,
    /// Absent in the definitions of one virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub durable: bool,
    pub auto_delete: bool,
    pub arguments: Value,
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
    /// Entries and fields that are not supported, each with the reason.
    pub skipped: Vec<String>,
    /// Present when an entry failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
}
